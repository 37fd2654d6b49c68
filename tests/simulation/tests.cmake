# Simulated clusters with random faults, and bugs that these tests must find.
set(simulation ${CMAKE_CURRENT_SOURCE_DIR}/simulation)

# A short series with fixed seeds. Long sweeps are the job of tools/soak.
# BUG name rule: with this bug of mutate.py, the same series must break the rule.
function(simulation_seeds name faults seeds)
  cmake_parse_arguments(T "" "CONFIG;LABELS;NODES" "SET;BUG" ${ARGN})
  if(NOT T_CONFIG)
    set(T_CONFIG faults)
  endif()
  if(NOT T_NODES)
    set(T_NODES 3..10)
  endif()
  if(NOT T_LABELS)
    set(T_LABELS simulation)
  endif()
  set(options --config ${simulation}/${T_CONFIG}.toml --executor network
    --nodes ${T_NODES} --faults ${faults} --seeds ${seeds} ${T_SET})
  add_test(NAME simulation.${name} COMMAND starling-sim ${options})
  set_tests_properties(simulation.${name} PROPERTIES LABELS "${T_LABELS}" TIMEOUT 3600)
  if(T_BUG)
    list(POP_FRONT T_BUG bug rule)
    add_test(NAME simulation.finds_${bug} COMMAND starling-sim-with-bugs ${options} --first-failure)
    set_tests_properties(simulation.finds_${bug} PROPERTIES LABELS "${T_LABELS}" TIMEOUT 3600
      ENVIRONMENT STARLING_BUG=${bug} PASS_REGULAR_EXPRESSION "${rule}: ")
  endif()
endfunction()

# For stored orders of faults in which a silence of two seconds is a loss.
set(one_limit --set local.grace=1)

simulation_seeds(delays delays 1..10)
simulation_seeds(cuts cuts 1..23)
simulation_seeds(outages outages 1..25)
simulation_seeds(switches switches 1..25)
simulation_seeds(rewires rewires 1..20 NODES 3..7 BUG repair_edge_of_a_switch_not_dialed switches)
simulation_seeds(rewires_of_unequal_rows rewires 1..3 NODES 3..7 CONFIG sums
  SET --set shared.algorithm.kind=auto --set shared.topology.weights=fdla
      --set shared.objective.partition=sizes:powerlaw --set shared.objective.l2=0.01)
# A node with few rows adopts many from the one that flaps, so each loss takes long.
simulation_seeds(flaps_of_unequal_rows flaps 9..13 NODES 7..7 CONFIG sums
  SET --set shared.algorithm.kind=mudag --set shared.algorithm.batch=8 --set shared.stop.steps=60
      --set shared.objective.partition=sizes:powerlaw --set shared.objective.l2=0.5
      --set shared.stop.gradient_norm=1e-3)
simulation_seeds(rewires_of_programs rewires 1..5 NODES 3..7 CONFIG programs
  SET --programs --set shared.synchrony.mode=pairwise)
# A node learns of a death in the same moment as of the result of the vote for a switch.
simulation_seeds(death_with_the_result_of_a_vote rewires 353765776..353765776 NODES 7..7
  CONFIG programs BUG ranks_change_with_a_switch survivors
  SET --programs --set shared.topology.kind=star --set local.link_window=134217728
      --set shared.chunk=262144 --set shared.membership.checkpoint_every=0)
# One member keeps a node out that the others have let in, and a switch needs the edge between them.
simulation_seeds(switch_with_a_node_that_flaps rewires 159022864..159022864 NODES 4..4
  CONFIG programs BUG member_stays_kept_out switches
  SET --programs --set shared.topology.kind=complete --set shared.synchrony.mode=async
      --set shared.mixing.acceleration=none --set shared.membership.checkpoint_every=4
      --set shared.chunk=262144 --set local.link_window=134217728)
simulation_seeds(switch_with_a_node_that_flaps_in_small_chunks rewires 159022864..159022864
  NODES 4..4 CONFIG programs
  SET --programs --set shared.topology.kind=complete --set shared.synchrony.mode=async
      --set shared.mixing.acceleration=none --set shared.membership.checkpoint_every=3
      --set shared.chunk=64 --set local.link_window=134217728)
# A switch keeps three gossip steps, with which the nodes fly apart on a path.
simulation_seeds(weak_mixes_after_a_switch rewires 715337640..715337655 NODES 8..8 CONFIG plain
  SET --set shared.stop.steps=114 --set shared.stop.relative_error=1e-3 --vary-timings
      --set shared.topology.kind=grid --set shared.algorithm.kind=mudag --set shared.mixing.steps=3
      --set shared.topology.spectrum=gossip --set shared.membership.checkpoint_every=0)
simulation_seeds(mixed mixed 1..40)
simulation_seeds(lies lies 1..25 NODES 4..10)
simulation_seeds(swizzles swizzles 1..10)
simulation_seeds(broken broken 1..10)
simulation_seeds(firewalls firewalls 1..13)
simulation_seeds(distant distant 1..20 NODES 3..6)
foreach(algorithm exact_diffusion extra k_gt)
  simulation_seeds(mixed_${algorithm} mixed 1..8 SET --set shared.algorithm.kind=${algorithm})
endforeach()
# On a quadratic, Newton's method would end before the first fault.
foreach(method newton lbfgs gossip_lbfgs gossip_newton)
  foreach(faults mixed outages switches lies)
    simulation_seeds(${method}_${faults} ${faults} 1..7 NODES 4..8 CONFIG sums
      SET --set shared.algorithm.kind=${method})
  endforeach()
endforeach()
# These weights know no samples, and adopted rows make the equal shares unequal.
foreach(algorithm newton mudag)
  simulation_seeds(adoption_with_metropolis_${algorithm} crashes 1..12 NODES 6..6 CONFIG sums
    SET --set shared.algorithm.kind=${algorithm} --set shared.objective.l2=0.5
        --set shared.topology.weights=metropolis --set shared.membership.on_death=adopt)
endforeach()
foreach(kind base_graph one_peer_exponential random_matching)
  simulation_seeds(${kind} mixed 1..10 NODES 3..8 CONFIG schedules
    SET --set shared.topology.kind=${kind} --set shared.algorithm.kind=gradient_tracking)
endforeach()
simulation_seeds(sums_on_a_schedule mixed 1..10 NODES 4..8 CONFIG sums
  SET --set shared.topology.kind=base_graph --set shared.algorithm.kind=newton)
simulation_seeds(relay mixed 1..12
  SET --set shared.mixing.acceleration=relay --set shared.mixing.steps=auto)
simulation_seeds(late_gradients mixed 1..25 SET --set shared.synchrony.mode=ssp)
simulation_seeds(checkpoints_of_late_gradients outages 1..13 SET --set shared.synchrony.mode=ssp)
simulation_seeds(biased mixed 1..6 SET --set shared.algorithm.kind=dgd_atc
  --set shared.stop.steps=300)
set(async --set shared.synchrony.mode=async --set shared.algorithm.kind=push_diging
  --set shared.mixing.steps=1 --set shared.stop.check_every=auto
  --set shared.membership.checkpoint_every=0
  --set shared.objective.kappa=2 --set shared.stop.gradient_norm=1e-2)
simulation_seeds(parcels mixed 1..12 SET ${async})
set(pairwise --set shared.synchrony.mode=pairwise --set shared.algorithm.kind=dgd_atc
  --set shared.mixing.steps=1 --set shared.mixing.acceleration=auto
  --set shared.stop.check_every=auto --set shared.stop.gradient_norm=0 --set shared.stop.steps=200)
foreach(faults mixed outages growth)
  simulation_seeds(pairwise_${faults} ${faults} 1..20 NODES 5..8 SET ${pairwise})
endforeach()
simulation_seeds(programs mixed 1..25 CONFIG programs SET --programs)
simulation_seeds(programs_in_step mixed 1..25 CONFIG programs
  SET --programs --set shared.topology.kind=base_graph --set shared.mixing.steps=1)
simulation_seeds(programs_pairwise mixed 1..25 CONFIG programs
  SET --programs --set shared.synchrony.mode=pairwise)
simulation_seeds(request_on_an_edge_of_the_earlier_graph "at 0.1 node 1 change-graph" 1..20 NODES 5..8
  CONFIG programs SET --programs --set shared.synchrony.mode=pairwise)
simulation_seeds(quick_restart ${simulation}/quick_restart.faults 1..13)
simulation_seeds(old_request ${simulation}/old_request.faults 1..13 NODES 4..4)
simulation_seeds(done_and_dead ${simulation}/done_and_dead.faults 1..13 NODES 4..7)
set(each_step --set shared.membership.checkpoint_every=1 --set shared.membership.on_death=wait)
simulation_seeds(two_views ${simulation}/two_views.faults 1..13 NODES 3..3
  SET ${each_step} ${one_limit})
simulation_seeds(power_back ${simulation}/power_back.faults 1..66 NODES 5..5)
simulation_seeds(missing_node ${simulation}/missing_node.faults 1..20 NODES 5..9
  SET --set shared.topology.degree=1 --set shared.membership.min_nodes=3)
simulation_seeds(mudag_after_a_death crashes 1..20 NODES 5..7
  SET --set shared.algorithm.kind=mudag)
# All nodes slow down together. No rows move, so no view ends.
simulation_seeds(common_slowdown distant 107340543..107340543 NODES 5..5 CONFIG balance
  BUG paces_count_at_once progress
  SET --vary-timings --set shared.topology.kind=star --set shared.mixing.acceleration=none
      --set shared.objective.kind=least_squares --set shared.objective.l2=0.5
      --set shared.objective.intercept=false --set shared.algorithm.kind=mudag
      --set shared.stop.steps=51 --set shared.stop.gradient_norm=0 --set local.link_window=64)
simulation_seeds(rows_that_return switches 1..30 NODES 3..6 CONFIG balance)
simulation_seeds(dead_before_a_switch ${simulation}/dead_before_a_switch.faults 1..13)
simulation_seeds(repair_during_switch ${simulation}/repair_during_switch.faults 1..8 NODES 10..10
  SET ${one_limit})

simulation_seeds(growth growth 1..20 NODES 5..8)
simulation_seeds(disks disks 1..25)
simulation_seeds(books books 1..25 NODES 5..8)
simulation_seeds(programs_disks disks 1..30 CONFIG programs SET --programs)
set(pairwise_programs --programs --set shared.synchrony.mode=pairwise)
set(unequal_programs ${pairwise_programs} --compute-time 50ms --slow 0:4)
simulation_seeds(programs_pairwise_disks disks 1..30 CONFIG programs SET ${pairwise_programs})
simulation_seeds(programs_pairwise_outages outages 1..66 NODES 3..4 CONFIG programs
  SET ${unequal_programs})
simulation_seeds(programs_lattice mixed 1..20 CONFIG programs
  SET ${pairwise_programs} --set shared.compression.codec=lattice)
set(few_steps --set shared.stop.steps=8 --set shared.stop.gradient_norm=0)
simulation_seeds(long_gradients slow 1..4 NODES 3..5 SET ${few_steps})
simulation_seeds(donor_dies_late ${simulation}/donor_dies_late.faults 1..2
  NODES 4..4 SET ${few_steps} --compute-time 120s --set shared.topology.degree=1
  --set shared.membership.on_death=wait --set local.hold_limit=600)
set(long_run --set shared.stop.steps=120 --set shared.stop.gradient_norm=0
  --set shared.topology.degree=1)
foreach(story latecomers backups flaps hangs fetches)
  simulation_seeds(${story} ${story} 1..5 NODES 3..6 SET ${long_run})
  if(NOT story MATCHES "backups|fetches")
    simulation_seeds(programs_${story} ${story} 1..5 NODES 3..6 CONFIG programs SET --programs)
    simulation_seeds(programs_pairwise_${story} ${story} 1..5 NODES 3..6 CONFIG programs
      SET ${pairwise_programs})
  endif()
endforeach()
simulation_seeds(flaps_beside_repairs flaps 1..15 NODES 8..8 CONFIG flaps)
set(late_best_disk --programs --set local.start_limit=4 --set shared.membership.checkpoint_every=2
  --compute-time 1500ms --speeds constant --latency 5ms)
foreach(mode bsp pairwise)
  simulation_seeds(late_best_disk_${mode} ${simulation}/late_best_disk.faults 1..20 NODES 3..3
    CONFIG programs SET ${late_best_disk} --set shared.synchrony.mode=${mode})
endforeach()
# One neighbor of the dead node gives it a longer grace than the other.
set(slow_ring --programs --set shared.topology.kind=ring --compute-time 200ms --latency 2ms)
foreach(factor 150 400)
  simulation_seeds(death_behind_a_slow_link_${factor} "at 12 node 5 kill" 1..3 NODES 8..8
    CONFIG programs SET ${slow_ring} --slow 5-6:${factor})
endforeach()
simulation_seeds(async_node_hangs_at_the_end "at 5 node 1 hung-disk 200" 1..1 NODES 3..3
  SET ${async} ${few_steps} --set shared.stop.steps=30 --set shared.membership.checkpoint_every=3
  --compute-time 1s --set local.stall_limit=30)
set_property(TEST simulation.async_node_hangs_at_the_end
  PROPERTY FAIL_REGULAR_EXPRESSION " 0  views with fewer members")
simulation_seeds(gradients_of_hours "at 9000 node 2 kill restart 5" 1..1 NODES 3..3 LABELS slow
  SET ${few_steps} --set shared.stop.steps=4 --set local.stall_limit=0 --compute-time 3000s --slow 1:2)
simulation_seeds(growth_that_waits growth 1..10 NODES 5..7
  SET --set shared.membership.on_death=wait)
# One step takes longer than the deadline for SIGTERM, and the node finishes it before it leaves.
simulation_seeds(signal_in_a_long_step "at 10 node 2 leave" 1..1 NODES 3..3
  SET --slow 0-2:50 --set shared.mixing.steps=30 --set shared.stop.steps=5)

# Orders of faults that have once broken a rule. The seeds only vary the delays.
function(simulation_order name nodes seeds)
  simulation_seeds(${name} ${simulation}/${name}.faults ${seeds} NODES ${nodes}..${nodes} ${ARGN})
endfunction()
set(short_steps --speeds constant --compute-time 885ms)
set(long_steps --speeds constant --compute-time 2s --set shared.stop.steps=42)
set(plain_pairwise --set shared.synchrony.mode=pairwise --set shared.membership.checkpoint_every=3)
simulation_order(guest_of_its_own_view 7 620001930..620001939 CONFIG plain
  SET --set shared.topology.kind=grid --set shared.membership.checkpoint_every=0)
set(distant_path --set shared.topology.kind=path --compute-time 5ms --latency 20ms
  --set shared.objective.l2=0.5 --set shared.stop.steps=200 --set shared.stop.gradient_norm=0
  --set shared.membership.checkpoint_every=0)
simulation_order(stop_during_a_repair 4 1..25 CONFIG sums
  SET ${distant_path} --set shared.algorithm.kind=dgd_atc)
# The ends of the path are several strides apart when the view changes.
simulation_seeds(loss_between_long_strides "at 1 edge 3>2 half-open 8" 1..20 NODES 4..4 CONFIG sums
  SET ${distant_path} --set shared.algorithm.local_steps=auto)
simulation_order(early_copy_beside_an_old_disk 3 1..5 CONFIG plain
  SET --set shared.synchrony.mode=pairwise --set shared.stop.steps=60 --set local.grace=2
  --speeds constant --compute-time 1s --latency 200ms)
simulation_order(outage_in_the_check 7 9895245..9895245 CONFIG plain
  SET --vary-timings --set shared.algorithm.kind=lbfgs --set shared.stop.steps=35
  --set shared.membership.checkpoint_every=0 --set local.link_window=256 --set local.grace=2)
# While rows move, each node saves its model alone, so the disks have no exact checkpoint in common.
simulation_seeds(outage_while_rows_move "at 1.792 node 0 kill-all 0 restart 2.895" 1..2
  NODES 8..8 CONFIG balance SET --vary-timings --compute-time 50ms)
simulation_order(both_kept_out 3 1..20 CONFIG plain
  SET --compute-time 200ms --set shared.algorithm.kind=dgd_atc --set shared.stop.gradient_norm=0
  --set shared.membership.checkpoint_every=20 --set local.grace=2)
simulation_order(newton_lands_on_a_bound 4 610000200..610000209
  CONFIG plain SET --set shared.topology.kind=path --set shared.algorithm.kind=newton
  --set shared.objective.upper=0.05)
simulation_order(rows_after_faults 4 1..5 CONFIG balance)
simulation_order(session_of_an_old_view 3 1..10 BUG session_taken_for_resumed credit
  SET ${one_limit} --compute-time 10ms)
simulation_order(left_before_the_start 3 1..10)
simulation_order(restarted_before_the_start 5 1..10)
simulation_order(late_lie 5 1..20 CONFIG plain SET --set shared.stop.steps=33)
simulation_order(donor_restarts 4 1..3 CONFIG plain
  SET ${short_steps} --set shared.membership.on_death=wait)
simulation_order(second_fetch 3 1..10 CONFIG plain BUG second_fetch_ignored alive
  SET ${short_steps} --set shared.algorithm.kind=acc_gt --set shared.objective.dimension=2)
simulation_order(best_file_and_a_late_view 7 1..3 CONFIG plain SET ${long_steps} ${plain_pairwise})
simulation_order(best_file_ends_a_view 3 1..20 CONFIG plain
  SET --latency 200ms --compute-time 300ms --slow 0:3 --slow 1:3 --set shared.stop.steps=80
  --set shared.synchrony.mode=pairwise --set shared.membership.checkpoint_every=12)
simulation_order(reply_on_a_closing_edge 10 1..10 CONFIG programs BUG switch_before_the_replies mixes
  SET ${pairwise_programs} --set shared.topology.kind=complete --compute-time 40ms
  --latency 1ms --speeds constant)
simulation_seeds(wait_for_a_reply "at 9.7 node 1 hung-disk 45" 1..3 NODES 3..3 CONFIG plain
  BUG wait_for_a_reply_not_named waits SET ${short_steps} ${plain_pairwise}
  --set shared.topology.kind=path --set shared.synchrony.bound=2)
simulation_seeds(unstable_without_an_edge "at 0.4 edge 0-2 half-open 10000" 1..3 NODES 3..3
  CONFIG plain SET --set shared.algorithm.kind=mudag --set shared.mixing.steps=1 --compute-time 10ms)
simulation_seeds(unstable_with_a_repair_edge "at 2 edge 0-3 half-open 8" 1..3 NODES 8..8
  CONFIG plain SET --set shared.algorithm.kind=mudag --set shared.mixing.steps=2
  --set shared.topology.kind=star --compute-time 200ms)
# These mixes are too weak without faults, too. The simulator says so, and blames nothing else.
simulation_seeds(unstable_while_it_grows "at 0.3 node 7 join 0.3" 1..2 NODES 8..8 CONFIG plain
  SET --set shared.algorithm.kind=mudag --set shared.mixing.steps=1 --compute-time 50ms)
set_tests_properties(simulation.unstable_while_it_grows PROPERTIES
  PASS_REGULAR_EXPRESSION "fails without any fault" FAIL_REGULAR_EXPRESSION "growth: ")
simulation_order(return_in_the_last_round 6 373590613..373590613 CONFIG plain
  SET --set shared.topology.kind=grid --set shared.algorithm.kind=mudag --set shared.mixing.steps=1
  --set shared.stop.steps=41 --set shared.stop.gradient_norm=1e-2 --set shared.chunk=64
  --set shared.membership.checkpoint_every=0 --set local.link_window=64)
set_tests_properties(simulation.return_in_the_last_round PROPERTIES
  PASS_REGULAR_EXPRESSION "fails without any fault" FAIL_REGULAR_EXPRESSION "waits: ")
simulation_order(checkpoint_a_little_ahead 5 286..290 CONFIG plain
  SET --set shared.topology.kind=path --set shared.algorithm.kind=exact_diffusion --latency 20ms
  --set shared.stop.steps=60 --set shared.stop.gradient_norm=0 --set local.start_limit=3
  --speeds constant --compute-time 1s)
# The others cannot spare this node, so its signal ends the run.
simulation_seeds(pairwise_node_cannot_leave "at 0.606 node 1 leave" 1..30 NODES 5..5 CONFIG plain
  SET --set shared.synchrony.mode=pairwise --set shared.membership.on_death=wait
  --set shared.stop.steps=51)
# A node flaps before anybody has made a step, and the others must wait for it.
simulation_seeds(flaps_in_the_first_step flaps 1..12 NODES 3..4 CONFIG plain
  SET --set shared.synchrony.mode=pairwise --set shared.membership.on_death=wait
  --set shared.algorithm.local_steps=3 --set shared.stop.steps=20)
# Node 0 completes the last round, and the only neighbor of node 6 dies in it.
foreach(fault kill power-off)
  simulation_seeds(cut_off_by_a_${fault} "at 1.13 node 5 ${fault}" 1..3 NODES 7..7 CONFIG plain
    SET --set shared.topology.kind=path --set shared.stop.steps=30 --set shared.stop.gradient_norm=0
    --speeds constant --compute-time 100ms --latency 20ms)
endforeach()
simulation_order(cut_off_and_dead 7 1..3 CONFIG plain
  SET --set shared.topology.kind=path --set shared.stop.steps=30
  --set shared.stop.gradient_norm=0 --speeds constant --compute-time 100ms --latency 20ms)
simulation_order(cut_off_while_it_grows 6 1..6 CONFIG plain SET --compute-time 885ms
  --set shared.topology.kind=barbell --set shared.membership.checkpoint_every=0)
simulation_order(freeze_in_a_wait_for_records 5 1..4 CONFIG plain
  SET --set shared.algorithm.kind=dgd_cta --set shared.topology.kind=complete --compute-time 50ms)
# The nodes are right in these orders, and the judge must count each under its exemption.
function(simulation_exemption name exemption)
  simulation_order(${name} ${ARGN})
  set_tests_properties(simulation.${name} PROPERTIES
    PASS_REGULAR_EXPRESSION "${exemption}" FAIL_REGULAR_EXPRESSION "VIOLATED")
endfunction()
simulation_exemption(removed_node_waits "growth: a removed node still waited" 3 1..4 CONFIG plain
  SET --compute-time 50ms --set shared.algorithm.kind=dgd_atc --set shared.stop.gradient_norm=0
  --set local.hold_limit=30)
simulation_exemption(leaver_has_no_vote "survivors: a node that had left" 3 1..5 CONFIG programs
  SET --programs --compute-time 100ms)
simulation_exemption(switch_in_a_long_step "switches: a request has waited" 5 1..20 CONFIG sums
  SET --compute-time 2s --set shared.algorithm.kind=d_admm --set shared.stop.steps=4
  --set shared.stop.gradient_norm=0 --set shared.topology.spectrum=gossip)
# Few random orders find these bugs, so each has its own.
simulation_order(return_after_a_loss 5 1..5 BUG state_not_sent_again alive)
simulation_order(two_deaths 9 1..4 BUG view_not_checked frames)
simulation_order(cuts_around_a_switch 5 1..10 BUG age_of_counters_alone survivors)
simulation_order(restart_after_a_switch 3 1..3 BUG switch_not_announced alive SET --compute-time 50ms)
simulation_order(crossing_calls 4 1..60 BUG both_ends_dial survivors)
simulation_order(two_of_five 5 1..5 BUG a_third_is_enough parts)
simulation_order(repair_to_a_dead_node 5 1..10 BUG one_node_gets_repair_calls survivors
  SET --set shared.topology.degree=1)
simulation_order(torn_checkpoint 3 1..50 BUG torn_checkpoint_accepted bits
  SET --set shared.stop.steps=400)
simulation_order(outage_behind_a_slow_link 4 1..12 BUG one_checkpoint_kept checkpoints
  SET ${each_step} --slow 0-1:20 --slow 0:3 --compute-time 100ms
  --set shared.stop.steps=20 --set shared.stop.gradient_norm=0)
simulation_order(three_outages 4 1..5 CONFIG programs BUG files_compared_by_step restart
  SET ${unequal_programs})
# Without waiting, a node can give away nearly all of its weight.
set(little_weight --set shared.topology.kind=complete --set shared.synchrony.mode=async
  --set shared.algorithm.kind=push_diging --set shared.membership.checkpoint_every=0
  --set shared.precision=float32 --set shared.chunk=64 --set local.link_window=256)
simulation_seeds(tracks_with_little_weight delays 1..4 NODES 16..16 CONFIG plain
  SET ${little_weight} --set shared.stop.steps=65)
# With --json, this is one run, which exits with 3 if it misses its target.
simulation_seeds(converges_with_little_weight delays 1..1 NODES 16 CONFIG plain
  SET ${little_weight} --set shared.stop.steps=300 --set shared.stop.gradient_norm=1e-4 --json)
# The estimate of the spectrum lengthens the step, which a small weight must then shorten.
simulation_seeds(little_weight_with_an_estimated_spectrum delays 1..100 NODES 5..5 CONFIG plain
  SET --set shared.topology.kind=star --set shared.synchrony.mode=async --set shared.stop.steps=62
  --set shared.topology.spectrum=gossip --set shared.membership.checkpoint_every=0
  --set shared.seed=3 --set shared.chunk=64)
simulation_seeds(pushes_with_little_weight delays 1..15 NODES 6..6 CONFIG sums
  SET --set shared.objective.kind=least_squares --set shared.objective.l2=0.5
  --set shared.topology.kind=complete --set shared.synchrony.mode=async --set shared.stop.steps=72
  --set shared.algorithm.kind=gradient_push --set shared.stop.gradient_norm=0
  --set shared.membership.checkpoint_every=0)
# The test of the target takes 40 s on these distant links.
simulation_seeds(async_nodes_pause distant 761611371..761611371 NODES 6..6 CONFIG plain
  SET --set shared.topology.kind=star --set shared.synchrony.mode=async --set shared.stop.steps=54
  --set shared.stop.gradient_norm=1e-2 --set shared.membership.checkpoint_every=0
  --set local.link_window=256)
starling_script(simulation.pauses simulation/pauses_test.py LABELS simulation)
set(own_rows ${CMAKE_CURRENT_BINARY_DIR}/own_rows)
foreach(id RANGE 4)
  configure_file(${PROJECT_SOURCE_DIR}/data/heart_scale.libsvm ${own_rows}/${id}.libsvm COPYONLY)
endforeach()
simulation_order(late_wait_for_rows 5 1..4 CONFIG own_rows
  SET --set "local.data=${own_rows}/{id}.libsvm" --compute-time 500ms)
simulation_order(restart_in_a_wait_for_rows 5 1..4 CONFIG own_rows
  SET --set "local.data=${own_rows}/{id}.libsvm" --compute-time 500ms)
simulation_order(wait_named_at_once 3 1..6 CONFIG own_rows
  SET --set "local.data=${own_rows}/{id}.libsvm" --set local.hold_limit=30
  --set shared.algorithm.kind=acc_gt --set shared.stop.gradient_norm=1e-2)
simulation_order(survivor_wakes_in_a_restart 3 1..30 CONFIG own_rows
  SET --set "local.data=${own_rows}/{id}.libsvm" --compute-time 100ms --set local.grace=2
  --set shared.algorithm.kind=dgd_atc --set shared.stop.steps=130 --set shared.stop.gradient_norm=0
  --set shared.membership.checkpoint_every=5)
simulation_order(checkpoint_of_another_scaling 3 1..3 CONFIG own_rows
  SET --set "local.data=${own_rows}/{id}.libsvm" --compute-time 500ms --set local.start_limit=4
  --set shared.algorithm.kind=dgd_atc --set shared.stop.steps=60 --set shared.stop.gradient_norm=0
  --set shared.membership.checkpoint_every=5 --set shared.membership.min_nodes=2)

# starling-sim-with-bugs contains all bugs of mutate.py. It compiles changed copies of the batches
# with bugs. They define all symbols of the originals, so the linker leaves those in the libraries.
set(copies ${CMAKE_CURRENT_BINARY_DIR}/with_bugs)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${simulation}/mutate.py)
file(READ ${simulation}/mutate.py bugs)
add_executable(starling-sim-with-bugs ${PROJECT_SOURCE_DIR}/tools/sim/main.cc)
foreach(module algorithms execution cluster runtime algorithm files experiment embedding)
  get_target_property(all starling_${module} SOURCES)
  set(batches)
  set(batches_with_bugs)
  foreach(source IN LISTS all)
    get_source_file_property(batch ${source} TARGET_DIRECTORY starling_${module} UNITY_GROUP)
    get_source_file_property(alone ${source} TARGET_DIRECTORY starling_${module}
      SKIP_UNITY_BUILD_INCLUSION)
    file(RELATIVE_PATH file ${PROJECT_SOURCE_DIR} ${source})
    if(alone)
      string(MAKE_C_IDENTIFIER ${file} batch)
    endif()
    set_source_files_properties(${copies}/${file} PROPERTIES UNITY_GROUP ${batch})
    list(APPEND batches ${batch})
    if(bugs MATCHES "\"${file}\"")
      list(APPEND batches_with_bugs ${batch})
    endif()
  endforeach()
  set(sources)
  foreach(source batch IN ZIP_LISTS all batches)
    if(batch IN_LIST batches_with_bugs)
      list(APPEND sources ${source})
    endif()
  endforeach()
  get_target_property(libraries starling_${module} LINK_LIBRARIES)
  string(REPLACE "${PROJECT_SOURCE_DIR}/" "" files "${sources}")
  list(TRANSFORM files PREPEND ${copies}/ OUTPUT_VARIABLE changed)
  add_custom_command(OUTPUT ${changed}
    COMMAND ${Python3_EXECUTABLE} ${simulation}/mutate.py ${PROJECT_SOURCE_DIR} ${copies} ${files}
    DEPENDS ${sources} ${simulation}/mutate.py)
  add_library(starling_${module}_with_bugs OBJECT ${changed})
  set_target_properties(starling_${module}_with_bugs PROPERTIES UNITY_BUILD_MODE GROUP)
  starling_compile(starling_${module}_with_bugs SMALL)
  target_link_libraries(starling_${module}_with_bugs PRIVATE ${libraries})
  target_link_libraries(starling-sim-with-bugs PRIVATE starling_${module}_with_bugs)
endforeach()
target_link_libraries(starling-sim-with-bugs PRIVATE starling::network_tool)

add_test(NAME simulation.bugs_fit_the_code
  COMMAND ${Python3_EXECUTABLE} ${simulation}/mutate.py ${PROJECT_SOURCE_DIR} --check)
set_tests_properties(simulation.bugs_fit_the_code PROPERTIES LABELS tools)

# The first 500 seeds of these faults must find the bug. A rare one may need small clusters and more
# seeds, and others need more options: simulation_bug(name faults nodes seeds option...).
function(simulation_bug name faults)
  set(size --nodes 3..10 --seeds 1..500)
  if(ARGC GREATER 2)
    list(POP_FRONT ARGN nodes seeds)
    set(size --nodes ${nodes} --seeds ${seeds} ${ARGN})
  endif()
  add_test(NAME simulation.finds_${name}
    COMMAND starling-sim-with-bugs --config ${simulation}/faults.toml --executor network
            ${size} --faults ${faults} --first-failure)
  set_tests_properties(simulation.finds_${name} PROPERTIES LABELS simulation TIMEOUT 3600
    ENVIRONMENT STARLING_BUG=${name} PASS_REGULAR_EXPRESSION "replay: starling-sim")
endfunction()

simulation_bug(credit_before_mixing delays)
simulation_bug(early_frames_dropped delays 3..10 1..500 --set local.stall_limit=30)
simulation_bug(left_without_done delays)
simulation_bug(own_interval delays)
simulation_bug(one_resend_dropped cuts)
simulation_bug(checksum_not_read cuts)
simulation_bug(silence_before_draining cuts)
simulation_bug(record_of_another_view mixed)
simulation_bug(checkpoints_not_compared outages)
simulation_bug(states_not_restored outages)
simulation_bug(tracker_not_restarted crashes 3..10 1..500 --set shared.stop.steps=500)
simulation_bug(both_halves_run ${simulation}/two_halves.faults 6..6 1..100)
# With weight decay, no check of the optimum follows that would mend the result.
simulation_bug(late_gradients_trusted none 3..10 1..500 --slow 0:100
  --set shared.optimizer.weight_decay=1e-12
  --set shared.synchrony.mode=ssp --set shared.synchrony.bound=1000)
foreach(bug parcel_taken_twice parcel_not_subtracted)
  simulation_bug(${bug} cuts 3..10 1..500 ${async}
    --set shared.stop.gradient_norm=0 --set shared.stop.steps=50)
  set_property(TEST simulation.finds_${bug} PROPERTY PASS_REGULAR_EXPRESSION "sums: ")
endforeach()
simulation_bug(blank_model_enters disks)
simulation_bug(old_common_checkpoint_wins disks)
set_property(TEST simulation.finds_blank_model_enters simulation.finds_old_common_checkpoint_wins
  PROPERTY PASS_REGULAR_EXPRESSION "restart: ")
simulation_bug(long_gradient_not_announced slow 3..5 1..100 ${few_steps})
set_property(TEST simulation.finds_long_gradient_not_announced
  PROPERTY PASS_REGULAR_EXPRESSION "alive: ")
simulation_bug(credit_too_large delays)
simulation_bug(ids_used_as_ranks crashes)
simulation_bug(piggyback_merged_twice mixed)
simulation_bug(checkpoints_compared_by_step disks 3..3 1..3000 ${each_step})
simulation_bug(death_noticed_late crashes)
simulation_bug(first_part_sent_again crashes)
function(bug_against_rule name rule)
  simulation_bug(${name} ${ARGN})
  set_property(TEST simulation.finds_${name} PROPERTY PASS_REGULAR_EXPRESSION "${rule}")
endfunction()
bug_against_rule(record_with_the_age_of_the_next_view "switches: " rewires 3..3 1..500)
bug_against_rule(blank_disk_votes "restart: .* although" latecomers 3..7 1..100 ${long_run})
bug_against_rule(better_checkpoint_deleted "restart: .* not kept" latecomers 3..7 1..100
  ${long_run})
bug_against_rule(later_book_ignored "growth: " backups 3..7 1..100 ${long_run})
bug_against_rule(flapper_admitted_at_once "standstill: " flaps 3..7 1..100 ${long_run})
bug_against_rule(long_wait_not_named "waits: " hangs 3..7 1..100 ${long_run})
bug_against_rule(last_frame_lost "farewell: " delays 3..7 1..100 ${long_run})
bug_against_rule(slowest_node_sets_the_step "steps: " crashes 3..7 1..500 ${long_run})
bug_against_rule(parts_of_two_copies_joined "transfer: " fetches 5..6 1..100 ${long_run})
simulation_bug(old_request_repeated ${simulation}/old_request.faults 4..4 1..40)
# These need many seeds.
set_property(TEST simulation.finds_old_common_checkpoint_wins simulation.finds_blank_disk_votes
  simulation.finds_checkpoints_compared_by_step simulation.finds_parts_of_two_copies_joined
  PROPERTY LABELS slow)

# With a limit of 5 s, a run has too few freezes to show these.
function(bug_with_flaps name first)
  add_test(NAME simulation.finds_${name}
    COMMAND starling-sim-with-bugs --config ${simulation}/flaps.toml --executor network
            --faults flaps --seeds ${first}..500 --first-failure ${one_limit})
  set_tests_properties(simulation.finds_${name} PROPERTIES LABELS simulation TIMEOUT 3600
    ENVIRONMENT STARLING_BUG=${name} PASS_REGULAR_EXPRESSION "standstill: ")
endfunction()
bug_with_flaps(short_visit_not_counted 1)
bug_with_flaps(patience_not_shared 49)  # one seed in 50 finds it, and each takes a second

add_test(NAME simulation.programs_find_reply_lost
  COMMAND starling-sim-with-bugs --config ${simulation}/programs.toml --executor network --programs
          --faults delays --seeds 1..20 --first-failure --set shared.synchrony.mode=pairwise)
set_tests_properties(simulation.programs_find_reply_lost PROPERTIES LABELS simulation
  ENVIRONMENT STARLING_BUG=reply_lost PASS_REGULAR_EXPRESSION "mixes: node")

add_test(NAME simulation.programs_find_long_grace_not_announced
  COMMAND starling-sim-with-bugs --config ${simulation}/programs.toml --executor network
          --faults "at 12 node 5 kill" --nodes 8..8 --seeds 1..3 ${slow_ring} --slow 5-6:400)
set_tests_properties(simulation.programs_find_long_grace_not_announced PROPERTIES LABELS simulation
  ENVIRONMENT STARLING_BUG=long_grace_not_announced PASS_REGULAR_EXPRESSION "alive: node")

foreach(mode bsp pairwise)
  add_test(NAME simulation.programs_find_early_vote_${mode}
    COMMAND starling-sim-with-bugs --config ${simulation}/programs.toml --executor network
            --faults ${simulation}/late_best_disk.faults --nodes 3..3 --seeds 1..20 --first-failure
            ${late_best_disk} --set shared.synchrony.mode=${mode})
  set_tests_properties(simulation.programs_find_early_vote_${mode} PROPERTIES LABELS simulation
    ENVIRONMENT STARLING_BUG=vote_before_the_model PASS_REGULAR_EXPRESSION "restart: node")
endforeach()

# The tests of pairwise gossip must find its bugs, too.
add_executable(program_tests_with_bugs $<TARGET_OBJECTS:program_tests>)
target_link_libraries(program_tests_with_bugs PRIVATE starling_embedding_with_bugs
  starling::simulation GTest::gtest_main)
function(program_bug name test finding)
  add_test(NAME simulation.finds_${name}
    COMMAND program_tests_with_bugs --gtest_filter=PairGossip.${test}*)
  set_tests_properties(simulation.finds_${name} PROPERTIES LABELS simulation TIMEOUT 3600
    ENVIRONMENT "STARLING_BUG=${name};STARLING_SEEDS=25" PASS_REGULAR_EXPRESSION ${finding})
endfunction()
program_bug(reply_applied_twice KeepsTheWeightedMean "the mean is kept")
program_bug(reply_lost KeepsTheWeightedMean "the mean is kept")
program_bug(crossing_requests_served CrossingRequests "FAILED")

# The simulator needs minutes for these bugs, so unit tests find them in the default run.
add_executable(cluster_tests_with_bugs $<TARGET_OBJECTS:cluster_tests>)
target_link_libraries(cluster_tests_with_bugs PRIVATE starling_cluster_with_bugs starling::cluster
  starling::discovery GTest::gtest_main)
function(cluster_bug name test)
  add_test(NAME cluster.finds_${name} COMMAND cluster_tests_with_bugs --gtest_filter=${test}*)
  set_tests_properties(cluster.finds_${name} PROPERTIES LABELS simulation
    ENVIRONMENT STARLING_BUG=${name} PASS_REGULAR_EXPRESSION "1 FAILED TEST")
endfunction()
cluster_bug(checkpoints_compared_by_step StartRule.CheckpointsOfTwoViews)
cluster_bug(parts_of_two_copies_joined AGuest.BeginsAgain)

# A guest freezes for longer than its donor keeps a copy, and a step lasts even longer.
add_test(NAME simulation.guest_outlasts_its_copy
  COMMAND starling-sim --executor network --nodes 6 --seeds 128078993 --faults fetches
          --set shared.objective.data=${PROJECT_SOURCE_DIR}/data/heart_scale.libsvm
          --set shared.objective.kind=least_squares --set shared.objective.features=13
          --set shared.objective.l2=0.5 --set shared.objective.intercept=true
          --set shared.stop.steps=86 --set shared.topology.kind=star
          --set shared.algorithm.kind=network_giant --set shared.membership.on_death=adopt)
set_tests_properties(simulation.guest_outlasts_its_copy PROPERTIES LABELS simulation)

# Node 1 dies before the admission of node 2 reaches node 0. Node 2 grows, and node 0 must follow.
add_test(NAME simulation.missed_admission
  COMMAND starling-sim --executor network --nodes 4 --seeds 1..3
          --faults "at 0.244 node 3 join 0.5$<SEMICOLON> at 0.6 node 1 kill restart 2"
          --set shared.objective.kind=reference_quadratic --set shared.algorithm.kind=extra
          --set shared.mixing.steps=1 --set shared.stop.steps=300
          --set shared.topology.kind=path --set shared.membership.on_death=wait)
set_tests_properties(simulation.missed_admission PROPERTIES LABELS simulation)

add_test(NAME simulation.first_to_follow
  COMMAND starling-sim --executor network --nodes 3 --seeds 630002907..630002916
          --faults ${simulation}/first_to_follow.faults --set local.grace=1.5
          --set shared.objective.data=${PROJECT_SOURCE_DIR}/data/heart_scale.libsvm
          --set shared.objective.kind=least_squares --set shared.objective.l2=0.5
          --set shared.objective.intercept=false --set shared.stop.steps=45
          --set shared.algorithm.batch=8 --set shared.algorithm.step_size=0.05)
set_tests_properties(simulation.first_to_follow PROPERTIES LABELS simulation)

# Random configurations.
add_test(NAME simulation.soak COMMAND starling-sim --soak 60 --seeds 1..40)
foreach(seed 200723382 200729251)  # these are close to divergence
  add_test(NAME simulation.soak_${seed} COMMAND starling-sim --soak 60 --seeds ${seed}..${seed})
  set_tests_properties(simulation.soak_${seed} PROPERTIES LABELS simulation
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
endforeach()
# The folds of a wide model keep lockstep busy for longer than a node may compute.
add_test(NAME simulation.soak_of_wide_folds COMMAND starling-sim --soak 60 --seeds 954848403)
set_tests_properties(simulation.soak_of_wide_folds PROPERTIES LABELS slow
  WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
add_test(NAME simulation.soak_long COMMAND starling-sim --soak 60 --seeds 41..1500)
add_test(NAME simulation.soak_shrinks_a_finding
  COMMAND sh -c [[found=$("$0" --soak 60 --seeds 1..600 --first-failure) ||
    eval "\"$0\" $(echo "$found" | sed -n 's/.*replay: starling-sim//p')"]]
    $<TARGET_FILE:starling-sim-with-bugs>)
set_tests_properties(simulation.soak simulation.soak_long simulation.soak_shrinks_a_finding
  PROPERTIES LABELS simulation TIMEOUT 7200 WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
set_property(TEST simulation.soak_long simulation.soak_shrinks_a_finding PROPERTY LABELS slow)
# The printed command must fail, too, with only the one fault that it needs to lose a node.
set_tests_properties(simulation.soak_shrinks_a_finding PROPERTIES
  ENVIRONMENT STARLING_BUG=adopted_rows_replace_own
  PASS_REGULAR_EXPRESSION "faults=1 .*VIOLATED.*optimum: ")
simulation_seeds(adoption "at 0.3 node 2 kill" 1..3 NODES 5..5 CONFIG sums
  BUG adopted_rows_replace_own optimum
  SET --compute-time 50ms --set shared.algorithm.kind=gradient_tracking --set shared.objective.l2=0.5
      --set shared.stop.gradient_norm=1e-2 --set shared.membership.on_death=adopt)

starling_script(simulation.soak_tool simulation/soak_test.py LABELS simulation PARTS slow)

function(soak_bug name rule first)
  add_test(NAME simulation.soak_finds_${name}
    COMMAND starling-sim-with-bugs --soak 60 --seeds ${first}..5000 --first-failure)
  set_tests_properties(simulation.soak_finds_${name} PROPERTIES LABELS slow TIMEOUT 7200
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR} ENVIRONMENT STARLING_BUG=${name}
    PASS_REGULAR_EXPRESSION "${rule}: ")
endfunction()
soak_bug(better_checkpoint_deleted restart 133)
soak_bug(blank_disk_votes restart 1225)
soak_bug(later_book_ignored growth 14)
soak_bug(flapper_admitted_at_once standstill 441)
soak_bug(last_frame_lost farewell 151)
soak_bug(long_wait_not_named waits 112)
soak_bug(long_gradient_not_announced alive 42)
soak_bug(slowest_node_sets_the_step steps 13)
soak_bug(parts_of_two_copies_joined transfer 161)

include(${simulation}/mutants/tests.cmake)

# --- Open jobs. Each stored scenario passes, but breaks its rule with the bug of the same name.
function(scenario_breaks test program file comment)
  file(STRINGS ${file} rule REGEX "^# ${comment}: ")
  string(REPLACE "# ${comment}: " "" rule "${rule}")
  add_test(NAME simulation.${test} COMMAND ${program} --scenario ${file})
  set_tests_properties(simulation.${test} PROPERTIES LABELS simulation
    PASS_REGULAR_EXPRESSION "\n${rule}: " ${ARGN})
endfunction()
file(GLOB scenarios CONFIGURE_DEPENDS ${simulation}/open/*.scenario)
foreach(file IN LISTS scenarios)
  get_filename_component(name ${file} NAME_WE)
  add_test(NAME simulation.open_without_${name} COMMAND starling-sim --scenario ${file})
  set_tests_properties(simulation.open_without_${name} PROPERTIES LABELS simulation)
  scenario_breaks(open_finds_${name} starling-sim-with-bugs ${file} "with the bug of this name"
    ENVIRONMENT STARLING_BUG=${name})
endforeach()

# Orders of faults that must pass, and have no planted bug.
file(GLOB scenarios CONFIGURE_DEPENDS ${simulation}/open/stories/*.scenario)
foreach(file IN LISTS scenarios)
  get_filename_component(name ${file} NAME_WE)
  add_test(NAME simulation.open_${name} COMMAND starling-sim --scenario ${file})
  set_tests_properties(simulation.open_${name} PROPERTIES LABELS simulation
    FAIL_REGULAR_EXPRESSION "only safety was checked")
endforeach()
add_test(NAME simulation.open_lone_hang
  COMMAND starling-sim --scenario "at 0 host 0 start listen$<SEMICOLON> at finish+0 host 0 hang")
set_tests_properties(simulation.open_lone_hang PROPERTIES LABELS simulation
  PASS_REGULAR_EXPRESSION "nobody waits for it")
