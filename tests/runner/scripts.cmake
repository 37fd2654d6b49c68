# starling_script(NAME SCRIPT LABELS label... [PARTS label...] [ARGUMENTS word...] [ENVIRONMENT ...]):
# a test in Python, through runner/cases.py. For each of PARTS, the cases with that @label are the
# test NAME.<label>. Tests with one of these labels are not in the default run:
#
#   slow      long sweeps                       pytorch   needs PyTorch
#   servers   needs sshd or promtool            browser   needs Chromium
function(starling_script name script)
  cmake_parse_arguments(T "" "" "LABELS;PARTS;ARGUMENTS;ENVIRONMENT" ${ARGN})
  list(JOIN T_PARTS "," parts)
  set(environment "STARLING_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY}"
    "STARLING_DATA_DIR=${STARLING_DATA_DIR}" ${test_environment} ${T_ENVIRONMENT})
  foreach(part "" ${T_PARTS})
    set(test ${name})
    set(choice)
    if(part)
      set(test ${name}.${part})
      set(choice --part ${part})
    endif()
    set(labels ${T_LABELS} ${part})
    add_test(NAME ${test} COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/tests/runner/cases.py
      ${choice} --parts=${parts} ${PROJECT_SOURCE_DIR}/tests/${script} ${T_ARGUMENTS})
    math(EXPR timeout "3 * ${test_timeout}")  # several tests share the CPU
    if("slow" IN_LIST labels)
      set(timeout 7200)
    endif()
    set_tests_properties(${test} PROPERTIES LABELS "${labels}" TIMEOUT ${timeout}
      SKIP_RETURN_CODE 77 ENVIRONMENT "${environment}")
    if("processes" IN_LIST labels
       AND ("slow" IN_LIST labels OR STARLING_SANITIZE OR CMAKE_BUILD_TYPE STREQUAL "Debug"))
      # These nodes need many times the CPU or the memory, within the same grace.
      set_tests_properties(${test} PROPERTIES RUN_SERIAL TRUE)
    endif()
  endforeach()
endfunction()
