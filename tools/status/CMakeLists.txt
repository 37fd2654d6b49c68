add_executable(starling-control main.cc node_client.cc status_text.cc)
starling_compile(starling-control SMALL)
target_link_libraries(starling-control PRIVATE starling::status nlohmann_json::nlohmann_json)
