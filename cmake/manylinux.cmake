# The toolchain file of the wheel, for systems with glibc 2.28 such as RHEL 8. tools/package uses it.
#
# A program needs the newest symbol version that it was linked against. So the compiler and every
# compiled C++ library come from the environment of `tools/install-deps --wheel`, whose C library is
# 2.28. Headers and plain C archives still come from Debian, so that the wheel has the versions that
# the tests see (cmake/dependencies.cmake).
set(STARLING_MANYLINUX "" CACHE PATH "The conda environment with compiler and libraries")
list(APPEND CMAKE_TRY_COMPILE_PLATFORM_VARIABLES STARLING_MANYLINUX)
file(GLOB compiler ${STARLING_MANYLINUX}/bin/*-conda-linux-gnu-g++)
if(NOT STARLING_MANYLINUX OR NOT compiler)
  message(FATAL_ERROR "STARLING_MANYLINUX='${STARLING_MANYLINUX}' has no compiler of conda-forge; "
    "run tools/install-deps --wheel")
endif()
set(CMAKE_CXX_COMPILER ${compiler})
# nvcc needs an older compiler, which lies beside it.
if(CMAKE_CUDA_COMPILER)
  cmake_path(GET compiler FILENAME name)
  cmake_path(REPLACE_FILENAME CMAKE_CUDA_COMPILER ${name} OUTPUT_VARIABLE CMAKE_CUDA_HOST_COMPILER)
endif()
set(CMAKE_PREFIX_PATH ${STARLING_MANYLINUX})
foreach(kind EXE SHARED MODULE)
  set(CMAKE_${kind}_LINKER_FLAGS_INIT -pthread)
endforeach()
