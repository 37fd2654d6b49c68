add_executable(starling-topology commands.cc inspect.cc inspect_text.cc keys.cc plan.cc plan_question.cc subject.cc)
starling_compile(starling-topology SMALL)
target_link_libraries(starling-topology PRIVATE
  starling::topology starling::plan starling::experiment starling::discovery
  nlohmann_json::nlohmann_json)
