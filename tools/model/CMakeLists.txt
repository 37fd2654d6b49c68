add_executable(starling-model evaluation.cc main.cc predictions.cc predictor.cc summary.cc
  summary_text.cc)
starling_compile(starling-model)
target_link_libraries(starling-model PRIVATE starling::experiment nlohmann_json::nlohmann_json)
