add_library(starling_plan STATIC agreement.cc candidates.cc predict.cc report.cc sums.cc)
add_library(starling::plan ALIAS starling_plan)
starling_compile(starling_plan SMALL)
target_link_libraries(starling_plan PUBLIC starling::execution nlohmann_json::nlohmann_json)
