starling_module(kernels LIBRARIES Threads::Threads)
starling_module(mixing USES topology kernels)
starling_module(objectives USES topology kernels
  LIBRARIES Eigen3::Eigen nlohmann_json::nlohmann_json Threads::Threads)
starling_module(program USES mixing objectives)
target_link_libraries(starling_program PUBLIC Eigen3::Eigen)
starling_module(optimizers USES program)
starling_module(robust USES program)
starling_module(descent USES program)
starling_module(records USES descent LIBRARIES starling::xxhash)
starling_module(algorithms USES optimizers descent)
starling_module(monitoring USES program)
starling_module(execution USES algorithms robust monitoring)

# It instantiates all of Runner. In one unit with the files that instantiate single members of it,
# those would be instantiated twice, which clang refuses.
set_source_files_properties(execution/runner.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

# g++ vectorizes the optimizers' loops only with -O3, and if no root sets errno.
set_source_files_properties(optimizers/optimizer.cc objectives/network/unweighted.cc PROPERTIES
  COMPILE_OPTIONS "-O3;-fno-math-errno;-fno-trapping-math" SKIP_PRECOMPILE_HEADERS ON)

# The same holds for the codecs. Nobody reads floating-point flags, so min and max need no branch.
set_source_files_properties(mixing/codec.cc program/short_mix.cc PROPERTIES
  COMPILE_OPTIONS "-O3;-fno-trapping-math" SKIP_PRECOMPILE_HEADERS ON)

# The inner loops, once per instruction set. g++ vectorizes them only with -O3.
set(simd kernels/mix_simd.cc kernels/product_simd.cc kernels/row_blocks_simd.cc)
set_source_files_properties(${simd} PROPERTIES COMPILE_OPTIONS -O3)
# g++ also unrolls and jams the loop over neighbors, which halves the speed from degree 4 on.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  set_property(SOURCE kernels/mix_simd.cc APPEND PROPERTY COMPILE_OPTIONS -fno-loop-unroll-and-jam)
endif()

function(starling_simd level name)
  add_library(starling_simd_${level} OBJECT ${ARGN})
  target_compile_definitions(starling_simd_${level} PRIVATE
    STARLING_SIMD=${level} STARLING_SIMD_NAME="${name}")
  target_link_libraries(starling_simd_${level} PRIVATE starling::flags)
  target_sources(starling_kernels PRIVATE $<TARGET_OBJECTS:starling_simd_${level}>)
endfunction()
starling_simd(baseline baseline ${simd})
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  starling_simd(v3 x86-64-v3 ${simd})
  target_compile_options(starling_simd_v3 PRIVATE -march=x86-64-v3)
  starling_simd(v4 x86-64-v4 ${simd})
  target_compile_options(starling_simd_v4 PRIVATE -march=x86-64-v4 -mprefer-vector-width=512)
endif()
