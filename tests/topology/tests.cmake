starling_tests(topology_tests MODULE topology FOLDER topology LABELS topology
  SOURCES random_test graph_test digraph_test generators_test weights_test fastest_weights_test
    spectrum_test contraction_test edge_list_test formats_test graph_file_test drawing_test
    includes_test schedules_test random_rounds_test schedule_file_test directed_test plan_test
    tool_test graph_reader_test link_table_test design_test
  SWEEPS "*"
  LIBRARIES starling::topology)
add_dependencies(topology_tests starling-topology)
starling_tests(large_weights_test FOLDER topology SOURCES large_weights_test LIBRARIES starling::topology)
