# starling_script(NAME SCRIPT LABELS label... [PARTS label...] [ARGUMENTS word...] [ENVIRONMENT ...]):
# a test in Python, through runner/cases.py. For each of PARTS, the cases with that @label are the
# test NAME.<label>. Tests with one of these labels are not in the default run:
#
#   slow      long sweeps                       pytorch   needs PyTorch
#   servers   needs sshd or promtool            browser   needs Chromium
#
# All have the label `python`. Add `numpy` if the test runs our own code for NumPy or pandas, in the
# package or in an example: CI repeats it with the newest libraries (tools/test --newest).
#
# A test with the label `timing` depends on the wall clock. It runs alone, with the default limits.
function(starling_script name script)
  cmake_parse_arguments(T "" "" "LABELS;PARTS;ARGUMENTS;ENVIRONMENT" ${ARGN})
  list(JOIN T_PARTS "," parts)
  set(environment "STARLING_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY}"
    "STARLING_BUILD_TOOLS=${build_tools}"
    "STARLING_DATA_DIR=${STARLING_DATA_DIR}" ${test_environment} ${T_ENVIRONMENT})
  foreach(part "" ${T_PARTS})
    set(test ${name})
    set(choice)
    if(part)
      set(test ${name}.${part})
      set(choice --part ${part})
    endif()
    set(labels python ${T_LABELS} ${part})
    if("timing" IN_LIST labels)
      list(APPEND choice --timing)
    endif()
    add_test(NAME ${test} COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/tests/runner/cases.py
      ${choice} --parts=${parts} ${PROJECT_SOURCE_DIR}/tests/${script} ${T_ARGUMENTS})
    math(EXPR timeout "3 * ${test_timeout}")  # several tests share the CPU
    if("slow" IN_LIST labels)
      set(timeout 7200)
    endif()
    set_tests_properties(${test} PROPERTIES LABELS "${labels}" TIMEOUT ${timeout}
      SKIP_RETURN_CODE 77 ENVIRONMENT "${environment}")
    # Nodes with a sanitizer or without optimization need many times the CPU or the memory.
    if("timing" IN_LIST labels
       OR ("processes" IN_LIST labels AND (STARLING_SANITIZE OR CMAKE_BUILD_TYPE STREQUAL "Debug")))
      set_tests_properties(${test} PROPERTIES RUN_SERIAL TRUE)
    endif()
  endforeach()
endfunction()
