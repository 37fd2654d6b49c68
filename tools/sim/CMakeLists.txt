add_library(starling_sim_tool STATIC
  command_line.cc list.cc predictions.cc replay.cc simulate.cc summarize.cc)
add_library(starling::sim_tool ALIAS starling_sim_tool)
starling_compile(starling_sim_tool SMALL)
target_link_libraries(starling_sim_tool PUBLIC starling::experiment nlohmann_json::nlohmann_json)

add_library(starling_network_tool STATIC network.cc seeds.cc simulated_run.cc soak.cc)
add_library(starling::network_tool ALIAS starling_network_tool)
starling_compile(starling_network_tool SMALL)
target_link_libraries(starling_network_tool PUBLIC starling::sim_tool starling::simulation)

add_executable(starling-sim main.cc start_network.cc)
starling_compile(starling-sim SMALL)
target_link_libraries(starling-sim PRIVATE starling::sim_tool)

add_executable(starling-sim-network main.cc)
starling_compile(starling-sim-network SMALL)
target_link_libraries(starling-sim-network PRIVATE starling::network_tool)
