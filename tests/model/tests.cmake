# Spin checks the model of the protocol (docs/internals/protocol.md). Without Spin, these tests are
# skipped. No change of the code can affect them, so the default run leaves them out.
add_test(NAME model.views COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_LIST_DIR}/views_test.py)
set_tests_properties(model.views PROPERTIES LABELS "model;slow" SKIP_RETURN_CODE 77 TIMEOUT 600)
add_test(NAME model.views_slow
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_LIST_DIR}/views_test.py --slow)
set_tests_properties(model.views_slow PROPERTIES LABELS "model;slow" SKIP_RETURN_CODE 77 TIMEOUT 7200)
