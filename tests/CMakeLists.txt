include(GoogleTest)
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

# starling_tests(NAME FOLDER folder SOURCES stem... LIBRARIES target... LABELS label...): one program
# of several test files. They are compiled a few at a time; each has a namespace of its own.
function(starling_tests name)
  cmake_parse_arguments(T "" "FOLDER" "SOURCES;LIBRARIES;LABELS" ${ARGN})
  list(TRANSFORM T_SOURCES PREPEND ${T_FOLDER}/)
  list(TRANSFORM T_SOURCES APPEND .cc)
  add_executable(${name} ${T_SOURCES})
  target_link_libraries(${name} PRIVATE ${T_LIBRARIES} GTest::gtest_main)
  target_compile_definitions(${name} PRIVATE
    STARLING_SOURCE_DIR="${PROJECT_SOURCE_DIR}" STARLING_BINARY_DIR="${PROJECT_BINARY_DIR}"
    STARLING_DATA_DIR="${STARLING_DATA_DIR}")
  set(environment)
  if(test_environment)
    set(environment ENVIRONMENT "${test_environment}")
  endif()
  gtest_discover_tests(${name} DISCOVERY_TIMEOUT 60
    PROPERTIES LABELS "${T_LABELS}" TIMEOUT ${test_timeout} ${environment})
endfunction()

# Real data beside the checkout; tests that need what is not committed skip, loudly, where it is absent.
set(STARLING_DATA_DIR "${PROJECT_SOURCE_DIR}/../shared/data" CACHE PATH "Folder of the larger data sets")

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
