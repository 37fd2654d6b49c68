# The real CUDA module, linked to a stand-in for the CUDA runtime and cuBLAS (docs/cuda.md).
# The target starling_stand_ins builds stand_in/NAME/libstarling_cuda.so for each module below.
set(CMAKE_UNITY_BUILD OFF)
set(CMAKE_CXX_VISIBILITY_PRESET hidden)
add_custom_target(starling_stand_ins)

add_library(stand_in_runtime OBJECT arithmetic.cc cublas.cc grid.cc launches.cc memory.cc
  operations.cc ptx.cc report.cc runtime.cc transfers.cc)
target_link_libraries(stand_in_runtime PRIVATE starling::flags CUDA::toolkit Eigen3::Eigen)
set_target_properties(stand_in_runtime PROPERTIES CXX_VISIBILITY_PRESET default)

# Compiles sources of cuda/ with the options of the product, but kernels only to readable PTX.
function(stand_in_objects target)
  add_library(${target} OBJECT ${ARGN})
  set_target_properties(${target} PROPERTIES CUDA_STANDARD 20 CUDA_ARCHITECTURES 90-virtual
    CUDA_VISIBILITY_PRESET hidden CUDA_RUNTIME_LIBRARY None)
  target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR})
  if(ARGN MATCHES "\\.cu$")
    target_compile_options(${target} PRIVATE --no-compress
      $<TARGET_PROPERTY:starling_cuda_kernels,COMPILE_OPTIONS>)
    target_link_libraries(${target} PRIVATE starling::random123)
  else()
    target_link_libraries(${target} PRIVATE starling::flags CUDA::toolkit)
  endif()
endfunction()

function(stand_in_module name)
  add_library(stand_in_${name} MODULE ${ARGN} $<TARGET_OBJECTS:stand_in_runtime>)
  set_target_properties(stand_in_${name} PROPERTIES OUTPUT_NAME starling_cuda LINKER_LANGUAGE CXX
    CUDA_RUNTIME_LIBRARY None LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/stand_in/${name})
  target_link_libraries(stand_in_${name} PRIVATE starling::optimizers)
  target_link_options(stand_in_${name} PRIVATE LINKER:--exclude-libs,ALL LINKER:--no-undefined)
  add_dependencies(starling_stand_ins stand_in_${name})
endfunction()

stand_in_objects(stand_in_kernels ${STARLING_CUDA_KERNELS})
set(objects $<TARGET_OBJECTS:starling_cuda_twins> $<TARGET_OBJECTS:stand_in_kernels>)
stand_in_module(unchanged ${objects})

# A module in which a copy of cuda/FILE has the bug NAME of plant_bug.py.
function(stand_in_with_bug name file)
  set(source ${PROJECT_SOURCE_DIR}/cuda/${file})
  set(copy ${CMAKE_CURRENT_BINARY_DIR}/${name}/${file})
  set(script ${CMAKE_CURRENT_SOURCE_DIR}/plant_bug.py)
  add_custom_command(OUTPUT ${copy} DEPENDS ${source} ${script}
    COMMAND ${Python3_EXECUTABLE} ${script} ${name} ${source} ${copy})
  stand_in_objects(stand_in_${name}_copy ${copy})
  list(TRANSFORM objects REPLACE "^.+$" "$<FILTER:\\0,EXCLUDE,/${file}[.]o$>" OUTPUT_VARIABLE rest)
  stand_in_module(${name} ${rest} $<TARGET_OBJECTS:stand_in_${name}_copy>)
  add_dependencies(stand_in_${name} starling_cuda_twins stand_in_kernels)
endfunction()

stand_in_with_bug(upload_without_wait device.cc)
stand_in_with_bug(download_without_wait device.cc)
stand_in_with_bug(wrong_piece device.cc)
stand_in_with_bug(missing_barrier rows.cu)
stand_in_with_bug(wrong_index hessian.cu)
stand_in_with_bug(index_beyond_end hessian.cu)

# The example in CUDA C++ and a module that only stages. Both must use the same stand-in.
add_library(stand_in_shared SHARED $<TARGET_OBJECTS:stand_in_runtime>)
stand_in_objects(stand_in_example ${PROJECT_SOURCE_DIR}/examples/descent/descent.cu)
target_include_directories(stand_in_example PRIVATE ${PROJECT_SOURCE_DIR}/include)
foreach(name staging staging_without_wait)
  set(folder ${PROJECT_BINARY_DIR}/stand_in/${name})
  set(source ${PROJECT_SOURCE_DIR}/cuda/staging.cc)
  if(NOT name STREQUAL staging)
    add_custom_command(OUTPUT ${folder}/staging.cc DEPENDS ${source} plant_bug.py
      COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/plant_bug.py ${name} ${source}
      ${folder}/staging.cc)
    set(source ${folder}/staging.cc)
  endif()
  add_library(stand_in_${name} MODULE ${source})
  target_link_libraries(stand_in_${name} PRIVATE starling::flags CUDA::toolkit stand_in_shared)
  set_target_properties(stand_in_${name} PROPERTIES OUTPUT_NAME starling_cuda
    LIBRARY_OUTPUT_DIRECTORY ${folder})
  add_executable(stand_in_${name}_example $<TARGET_OBJECTS:stand_in_example>)
  target_link_libraries(stand_in_${name}_example PRIVATE starling_library stand_in_shared)
  set_target_properties(stand_in_${name}_example PROPERTIES OUTPUT_NAME descent
    LINKER_LANGUAGE CXX CUDA_RUNTIME_LIBRARY None RUNTIME_OUTPUT_DIRECTORY ${folder})
  add_dependencies(starling_stand_ins stand_in_${name} stand_in_${name}_example)
endforeach()
add_executable(stand_in_device_calls ../device_calls.cc)
target_link_libraries(stand_in_device_calls PRIVATE starling::flags CUDA::toolkit starling_library
  stand_in_shared GTest::gtest_main)
set_target_properties(stand_in_device_calls PROPERTIES OUTPUT_NAME device_calls
  RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/stand_in/staging)
add_dependencies(starling_stand_ins stand_in_device_calls)
