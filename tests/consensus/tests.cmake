starling_tests(consensus_tests MODULE consensus FOLDER consensus LABELS consensus
  SOURCES aggregators_test algorithm_table_test algorithms_test automatic_algorithm_test cnn_test
    codecs_test contraction_monitor_test contraction_recorder_test contributing_example_test
    convergence_rate_test coroutines_test directed_algorithms_test golden_test hogwild_test
    kernels_test late_gradients_test lbfgs_test matrix_factorization_test mini_batch_test
    mixers_test mlp_test objective_constants_test objective_reference_test objective_terms_test
    objective_test optimizers_test own_steps_test parcels_test reference_counts_test relay_test
    requirements_test robust_lockstep_test robust_reference_test row_blocks_test snapshot_test
    spectrum_estimate_test stopping_test switch_test weights_setting_test methods_test privacy_test
    rounded_mix_test
    exact_sum_test fits_test tracked_fits_test short_mixes_test stability_test wide_fits_test
    large_fits_test team_test held_out_test
  SWEEPS "*"
  LIBRARIES starling::execution)
# This test replaces operator new to count allocations.
starling_tests(lockstep_memory_test MODULE consensus FOLDER consensus LABELS consensus
  SOURCES lockstep_memory_test LIBRARIES starling::execution)

# The algorithm that CONTRIBUTING.md adds step by step.
set(example ${CMAKE_CURRENT_BINARY_DIR}/lazy_dgd.cc)
set(page ${PROJECT_SOURCE_DIR}/CONTRIBUTING.md)
add_custom_command(OUTPUT ${example}
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/consensus/code_of_page.py ${page} ${example}
  DEPENDS ${page} ${CMAKE_CURRENT_SOURCE_DIR}/consensus/code_of_page.py)
target_sources(consensus_tests PRIVATE ${example})
