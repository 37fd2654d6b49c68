# Builds descent.cu with an installed Starling. For one that you have only built, add
# -Dstarling_DIR=STARLING/build/release, where STARLING is the folder with its source code.
cmake_minimum_required(VERSION 4.4)
# The default of nvcc leaves most GPUs to the driver, which fails if it is older than the toolkit.
if(NOT DEFINED CMAKE_CUDA_ARCHITECTURES)
  set(CMAKE_CUDA_ARCHITECTURES OFF)
  add_compile_options(-arch=all-major)
endif()
project(descent CXX CUDA)

find_package(starling REQUIRED)
add_executable(descent descent.cu)
target_compile_features(descent PRIVATE cuda_std_17)
# Without fused products, the GPU and the CPU compute the same bits.
target_compile_options(descent PRIVATE -fmad=false -Xcompiler=-ffp-contract=off)
target_link_libraries(descent PRIVATE starling::starling)
