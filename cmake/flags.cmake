# The oldest compilers that are tested. conda-forge's cross compiler is one release behind.
set(oldest_GNU 16)
set(oldest_Clang 22)
if(CMAKE_CROSSCOMPILING)
  set(oldest_GNU 15)
endif()
if(CMAKE_CXX_COMPILER_VERSION VERSION_LESS "${oldest_${CMAKE_CXX_COMPILER_ID}}")
  message(FATAL_ERROR "Starling needs GCC ${oldest_GNU} or clang ${oldest_Clang}, but "
    "${CMAKE_CXX_COMPILER} has the version ${CMAKE_CXX_COMPILER_VERSION}. Set CXX to a newer "
    "compiler, and remove ${CMAKE_BINARY_DIR}. See docs/install.md.")
endif()

# By itself, clang would take the older C++ library of the system.
find_program(STARLING_GXX g++)
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND STARLING_GXX)
  execute_process(COMMAND ${STARLING_GXX} -print-libgcc-file-name OUTPUT_VARIABLE libgcc)
  cmake_path(GET libgcc PARENT_PATH gcc_folder)
  add_compile_options($<$<COMPILE_LANGUAGE:CXX>:--gcc-install-dir=${gcc_folder}>)
  add_link_options(--gcc-install-dir=${gcc_folder})
endif()

# starling::flags carries what every target of ours is compiled with.
# Equal bits: no contraction into fused multiply-adds, on any target
# (docs/internals/architecture.md).
add_library(starling_flags INTERFACE)
add_library(starling::flags ALIAS starling_flags)
target_compile_features(starling_flags INTERFACE cxx_std_23)
target_compile_options(starling_flags INTERFACE
  -Wall -Wextra -Wpedantic -Wshadow -Wconversion -ffp-contract=off -fno-semantic-interposition
  # g++ warns falsely on coroutines in a unity build.
  $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>
  # clang counts this among the conversions, and g++ does not.
  $<$<CXX_COMPILER_ID:Clang>:-Wno-sign-conversion>)
target_include_directories(starling_flags INTERFACE ${PROJECT_SOURCE_DIR})
if(STARLING_SANITIZE)
  # A report needs only the lines of a call stack, and more optimization doubles the time to build.
  set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O1 -g1 -DNDEBUG")
  add_compile_options(-fsanitize=${STARLING_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${STARLING_SANITIZE})
else()
  # The libstdc++ of a host is often older than the compiler, and Python may have loaded it first.
  # So each program and library contains its own, and exports nothing of it.
  add_link_options(-static-libstdc++ LINKER:--exclude-libs,libstdc++.a)
  # An older libgcc_s lacks the conversions of bfloat16. So the static libgcc comes first, and only
  # the unwinder stays shared.
  string(APPEND CMAKE_CXX_STANDARD_LIBRARIES " -lgcc")
endif()
