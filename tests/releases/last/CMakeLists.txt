# The process tests of the last release, in the tree that run.py has made. Nothing is compiled.
cmake_minimum_required(VERSION 4.4)
project(last_release LANGUAGES NONE)
enable_testing()

load_cache(${BUILD} READ_WITH_PREFIX "" STARLING_DATA_DIR)
set(PROJECT_SOURCE_DIR ${TREE})
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${BUILD}/bin)
set(test_timeout 600)
include(../../runner/scripts.cmake)
include(${TREE}/tests/processes/tests.cmake)
