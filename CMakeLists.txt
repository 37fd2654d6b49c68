cmake_minimum_required(VERSION 4.4)
# The one source of the version. tests/tools/version_test.py lists the files that repeat it.
project(starling VERSION 0.8.0 LANGUAGES CXX
        DESCRIPTION "Decentralized gossip consensus optimizer")

option(STARLING_TESTS "Build the tests" ON)
option(STARLING_FUZZ "Build the libFuzzer targets (clang only)" OFF)
set(STARLING_SANITIZE "" CACHE STRING "Sanitizers for every target, e.g. address,undefined or thread")

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "" FORCE)
endif()
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)  # there are none, and a scan would end the unity build
set(CMAKE_POSITION_INDEPENDENT_CODE ON)  # the CUDA module is a shared library
include(cmake/ccache.cmake)
if(SKBUILD)  # pip starts more compilers than cores, and each needs about 1.5 GB
  cmake_host_system_information(RESULT megabytes QUERY AVAILABLE_PHYSICAL_MEMORY)
  math(EXPR compilers "${megabytes} / 1500")
  if(compilers LESS 1)
    set(compilers 1)
  endif()
  set_property(GLOBAL APPEND PROPERTY JOB_POOLS compilers=${compilers})
  set(CMAKE_JOB_POOL_COMPILE compilers)
endif()

include(cmake/flags.cmake)
include(cmake/modules.cmake)
include(cmake/dependencies.cmake)
include(cmake/cuda.cmake)

add_subdirectory(topology)
add_subdirectory(consensus)
add_subdirectory(cuda)
add_subdirectory(node)
add_subdirectory(tools)
include(cmake/install.cmake)
include(cmake/packages.cmake)
if(STARLING_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()
