starling_tests(node_tests FOLDER node LABELS unit
  SOURCES address_book_test adoption_test balance_test cli_test cluster_state_test config_test
    configs_test contraction_file_test cpus_test data_optimum_test data_partition_test
    data_store_test data_test every_method_test hostile_cluster_test
    experiment_test fingerprint_test intercept_test keys_test link_test meeting_test own_rows_test
    parcel_cluster_test patience_test redial_test relay_test run_folder_test safetensors_test
    sim_cluster_test slow_nodes_test stored_data_test tables_test trained_model_test wire_test
  LIBRARIES starling::network_tool ZLIB::ZLIB)
starling_tests(real_links_tests FOLDER node LABELS simulation SOURCES real_links_test
  LIBRARIES starling::network_tool ZLIB::ZLIB)
starling_tests(program_tests FOLDER node LABELS simulation
  SOURCES program_faults_test program_mixing_test LIBRARIES starling::simulation starling::embedding)
starling_tests(change_coder_tests FOLDER node LABELS unit SOURCES change_coder_test
  LIBRARIES starling::embedding)
# Several threads work on the same objects: ThreadSanitizer checks these.
starling_tests(threads_tests FOLDER node LABELS threads
  SOURCES changing_graphs_test contraction_monitor_live_test encryption_test executor_equality_test
    resume_test robust_equality_test silence_test switching_test zmq_transport_test
    masked_sums_test
  LIBRARIES starling::participant cppzmq)
starling_tests(executor_equality_large_test FOLDER node SOURCES executor_equality_test LABELS slow
  LIBRARIES starling::participant)
target_compile_definitions(executor_equality_large_test PRIVATE STARLING_LARGE_DIMENSION=1000003)
# A program with nodes inside it sees the public headers only.
starling_tests(embedding_tests FOLDER node SOURCES embedding_test LABELS threads
  LIBRARIES starling_library)
target_compile_features(embedding_tests PRIVATE cxx_std_17)  # clang 14 starts at C++14
starling_tests(membership_tests FOLDER node LABELS simulation
  SOURCES membership_test network_driver_test network_edge_test soak_case_test state_entries_test
  LIBRARIES starling::network_tool)
