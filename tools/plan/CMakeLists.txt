add_library(starling_plan STATIC agreement.cc candidates.cc design_tree.cc predict.cc report.cc
  step_clock.cc sums.cc whole_run.cc)
add_library(starling::plan ALIAS starling_plan)
starling_compile(starling_plan SMALL)
target_link_libraries(starling_plan PUBLIC starling::config nlohmann_json::nlohmann_json)
