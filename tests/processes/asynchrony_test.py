#!/usr/bin/env python3
"""Processes that do not wait for each other: their runs can be replayed, and they lose nothing."""

import signal
import unittest

from harness import Cluster, heart, run
from optimum_test import check_optimum, configuration, easy_problem

MODES = {"ssp": "gradient_tracking", "async": "push_diging"}


class Asynchrony(unittest.TestCase):
    def test_a_replay_gives_the_bytes_of_a_run_that_converged_or_was_stopped(self):
        for mode, algorithm in MODES.items():
            for target in (1e-3, 0.0):
                cluster = Cluster(self, heart(3, **{
                    "shared.synchrony.mode": mode, "shared.algorithm.kind": algorithm,
                    "shared.objective.l2": 0.05, "shared.stop.gradient_norm": target})).start()
                if not target:
                    cluster.reach(2000)  # the events no longer fit into one piece
                    cluster.nodes[2].signal(signal.SIGINT)
                cluster.finish().summarize()
                done = run("starling-sim", "replay", cluster.out)
                self.assertEqual(done.stdout, "all models have the same bytes\n", done.stderr)

    def test_after_a_kill_and_a_return_all_reach_the_optimum_of_all_rows(self):
        data = easy_problem(self)
        for mode, algorithm in MODES.items():
            cluster = Cluster(self, configuration(data, "ring", 4, algorithm, **{
                "shared.synchrony.mode": mode, "shared.membership.on_death": "drop",
                "shared.stop.steps": 10**6, "local.hold_limit": 20.0}))
            options = dict.fromkeys(range(4), ("--await", "2@50")) | {2: ("--kill-at", "20")}
            cluster.start(options=options).wait(60, [cluster.nodes[2]])
            cluster.restart(2)
            check_optimum(data, cluster.finish().out, 4, "ring")


if __name__ == "__main__":
    unittest.main()
