add_executable(starling-control main.cc node_client.cc status_text.cc switch.cc switch_request.cc
  ../topology/subject.cc)
starling_compile(starling-control SMALL)
target_link_libraries(starling-control PRIVATE
  starling::status starling::config nlohmann_json::nlohmann_json)
