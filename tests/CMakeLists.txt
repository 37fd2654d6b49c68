include(GoogleTest)
# The Python of the system has the packages of tools/install-deps; the first on the PATH may not.
if(NOT Python3_EXECUTABLE AND EXISTS /etc/debian_version AND EXISTS /usr/bin/python3)
  execute_process(COMMAND /usr/bin/python3 -c "import sys; sys.exit(sys.version_info < (3, 11))"
    RESULT_VARIABLE too_old)
  if(NOT too_old)
    set(Python3_EXECUTABLE /usr/bin/python3)
  endif()
endif()
find_package(Python3 3.11 REQUIRED COMPONENTS Interpreter)

# ThreadSanitizer sees no further than code built with it: of libzmq, which is not, it would see
# system calls on memory whose locks it did not see. What crosses to libzmq's threads in our own
# code says so by an atomic (HandedOver in zmq_socket.cc), and is checked. No suppressions besides.
set(test_environment)
set(test_timeout 600)
if(STARLING_SANITIZE MATCHES "thread")
  set(test_environment "TSAN_OPTIONS=ignore_noninstrumented_modules=1")
elseif(STARLING_SANITIZE MATCHES "address")
  set(test_environment "LSAN_OPTIONS=suppressions=${CMAKE_CURRENT_SOURCE_DIR}/lsan.supp:print_suppressions=0")
endif()
if(STARLING_SANITIZE)
  set(test_timeout 3600)
endif()

# Compiling the tests takes longer than running them. So their own code is hardly optimized, and they
# share one precompiled header.
function(starling_compile_test target)
  target_compile_options(${target} PRIVATE $<$<CONFIG:Release>:-O1> -fPIC)
  if(NOT CMAKE_UNITY_BUILD)
    return()
  elseif(target STREQUAL "starling_test_headers")
    target_precompile_headers(${target} PRIVATE ${starling_headers} <filesystem> <gtest/gtest.h>)
  else()
    target_precompile_headers(${target} REUSE_FROM starling_test_headers)
  endif()
endfunction()
file(CONFIGURE OUTPUT test_headers.cc CONTENT "")
add_library(starling_test_headers OBJECT EXCLUDE_FROM_ALL ${CMAKE_CURRENT_BINARY_DIR}/test_headers.cc)
target_link_libraries(starling_test_headers PRIVATE starling::flags GTest::gtest Eigen3::Eigen
  nlohmann_json::nlohmann_json)
starling_compile_test(starling_test_headers)

# starling_tests(NAME MODULE module FOLDER folder SOURCES stem... LIBRARIES target... LABELS label):
# one program of several test files. They are compiled a few at a time; each has a namespace of its
# own. The names of the tests begin with the module, and the target tests_of_<module> builds them.
#
#   SWEEPS suite...   these ask full_sweeps() (sweeps.h); a slow test runs them with all cases
#   PLAIN             without our precompiled header and flags
#   no MODULE         the program is one slow test, and build_slow_tests builds it
add_custom_target(slow_tests)
add_test(NAME build_slow_tests
  COMMAND ${CMAKE_COMMAND} --build ${PROJECT_BINARY_DIR} --target slow_tests)
set_tests_properties(build_slow_tests PROPERTIES LABELS slow TIMEOUT 3600 FIXTURES_SETUP slow_tests
  RUN_SERIAL TRUE)  # two builds in one folder disturb each other
function(starling_tests name)
  cmake_parse_arguments(T "PLAIN" "FOLDER;MODULE;LABELS" "SOURCES;LIBRARIES;SWEEPS" ${ARGN})
  list(TRANSFORM T_SOURCES PREPEND ${T_FOLDER}/)
  list(TRANSFORM T_SOURCES APPEND .cc)
  add_executable(${name} ${T_SOURCES})
  target_link_libraries(${name} PRIVATE ${T_LIBRARIES} starling_test_folders GTest::gtest_main)
  if(NOT T_PLAIN)
    target_link_libraries(${name} PRIVATE Eigen3::Eigen nlohmann_json::nlohmann_json)
    starling_compile_test(${name})
  endif()
  set(properties TIMEOUT ${test_timeout})
  if(test_environment)
    list(APPEND properties ENVIRONMENT "${test_environment}")
  endif()
  if(NOT T_MODULE)
    set_target_properties(${name} PROPERTIES EXCLUDE_FROM_ALL TRUE)
    add_dependencies(slow_tests ${name})
    add_test(NAME ${name} COMMAND ${name})
    set_tests_properties(${name} PROPERTIES LABELS slow ${properties} TIMEOUT 3600
      FIXTURES_REQUIRED slow_tests)
    return()
  endif()
  if(NOT TARGET tests_of_${T_MODULE})
    add_custom_target(tests_of_${T_MODULE})
  endif()
  add_dependencies(tests_of_${T_MODULE} ${name})
  gtest_discover_tests(${name} DISCOVERY_TIMEOUT 60 TEST_PREFIX ${T_MODULE}.
    PROPERTIES LABELS ${T_LABELS} ${properties})
  if(T_SWEEPS)
    list(JOIN T_SWEEPS ".*:*" suites)
    set(test ${T_MODULE}.full_sweeps)
    add_test(NAME ${test} COMMAND ${name} --gtest_filter=*${suites}.*)
    set_tests_properties(${test} PROPERTIES LABELS slow ${properties} TIMEOUT 7200)
    set_property(TEST ${test} APPEND PROPERTY ENVIRONMENT STARLING_FULL_SWEEPS=1)
  endif()
endfunction()

# For tests that build a project: the tools that a user has on the PATH (runner/cases.py).
set(build_tools ${CMAKE_CURRENT_BINARY_DIR}/build_tools)
file(MAKE_DIRECTORY ${build_tools})
foreach(tool cmake ctest cpack c++ g++ cc gcc)
  find_program(STARLING_TOOL_${tool} ${tool} PATHS ENV PATH NO_DEFAULT_PATH)
  if(STARLING_TOOL_${tool})
    file(CREATE_LINK ${STARLING_TOOL_${tool}} ${build_tools}/${tool} SYMBOLIC)
  endif()
endforeach()
include(runner/scripts.cmake)

# Real data beside the checkout; tests that need what is not committed skip, loudly, where it is absent.
set(STARLING_DATA_DIR "${PROJECT_SOURCE_DIR}/../shared/data" CACHE PATH "Folder of the larger data sets")
add_library(starling_test_folders STATIC folders.cc)
target_link_libraries(starling_test_folders PRIVATE starling::flags)
target_compile_definitions(starling_test_folders PRIVATE STARLING_SOURCE_DIR="${PROJECT_SOURCE_DIR}"
  STARLING_BINARY_DIR="${PROJECT_BINARY_DIR}" STARLING_DATA_DIR="${STARLING_DATA_DIR}")

include(topology/tests.cmake OPTIONAL)
include(consensus/tests.cmake OPTIONAL)
include(cuda/tests.cmake OPTIONAL)
include(node/tests.cmake OPTIONAL)
include(tools/tests.cmake OPTIONAL)
include(processes/tests.cmake OPTIONAL)
include(releases/tests.cmake)
include(model/tests.cmake OPTIONAL)
include(simulation/tests.cmake OPTIONAL)
add_subdirectory(fuzz)
