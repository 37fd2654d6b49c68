# tests/cuda also compiles these files, without a GPU. The .cu files are C++20, the newest
# standard that nvcc knows.
set(STARLING_CUDA_SOURCES module.cc resident_rows.cc linear_models.cc network_model.cc
  network_stages.cc hessian_model.cc)
set(STARLING_CUDA_KERNELS rows.cu losses.cu vectors.cu images.cu channels.cu hessian.cu)
list(TRANSFORM STARLING_CUDA_SOURCES PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/)
list(TRANSFORM STARLING_CUDA_KERNELS PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/)
set(STARLING_CUDA_SOURCES ${STARLING_CUDA_SOURCES} PARENT_SCOPE)
set(STARLING_CUDA_KERNELS ${STARLING_CUDA_KERNELS} PARENT_SCOPE)
if(NOT STARLING_CUDA_BUILT)
  return()
endif()

# Without contraction, CPU and GPU compute the same bits in an optimizer update.
add_library(starling_cuda_kernels OBJECT ${STARLING_CUDA_KERNELS})
set_target_properties(starling_cuda_kernels PROPERTIES
  CUDA_STANDARD 20 POSITION_INDEPENDENT_CODE ON CUDA_VISIBILITY_PRESET hidden)
target_include_directories(starling_cuda_kernels PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(starling_cuda_kernels PRIVATE starling::random123)
target_compile_options(starling_cuda_kernels PRIVATE
  --extended-lambda -fmad=false -Xcompiler=-Wall,-Wextra,-ffp-contract=off)

add_library(starling_cuda_twins OBJECT ${STARLING_CUDA_SOURCES} device.cc staging.cc)
set_target_properties(starling_cuda_twins PROPERTIES UNITY_BUILD OFF
  POSITION_INDEPENDENT_CODE ON CXX_VISIBILITY_PRESET hidden)
target_link_libraries(starling_cuda_twins PUBLIC starling::flags starling::optimizers
  nlohmann_json::nlohmann_json CUDA::cudart_static CUDA::cublas)

# The programs look for the module in their own folder first.
add_library(starling_cuda MODULE)
set_target_properties(starling_cuda PROPERTIES
  LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
target_link_libraries(starling_cuda PRIVATE starling_cuda_twins starling_cuda_kernels)
target_link_options(starling_cuda PRIVATE LINKER:--exclude-libs,ALL,--as-needed)

add_executable(starling_roofline EXCLUDE_FROM_ALL roofline.cc)  # a benchmark
set_target_properties(starling_roofline PROPERTIES OUTPUT_NAME starling-roofline)
target_link_libraries(starling_roofline PRIVATE starling_cuda_twins starling_cuda_kernels
  Boost::program_options)
