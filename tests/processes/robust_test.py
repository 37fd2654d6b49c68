#!/usr/bin/env python3
"""Processes with a robust rule tolerate a Byzantine node, and nodes that start again."""

import signal
import unittest

from harness import DATA, Cluster, heart

RULE = {
    "shared.topology.kind": "watts_strogatz",
    "shared.topology.degree": 6,
    "shared.topology.probability": 0.0,
    "shared.algorithm.kind": "dgd_atc",
    "shared.mixing.aggregator": "centered_clipping",
}
BYZANTINE = 3


def attacked(**more) -> dict:
    return RULE | {
        "shared.name": "robust",
        "shared.objective.kind": "logistic",
        "shared.objective.data": str(DATA / "breast_cancer.libsvm.gz"),
        "shared.objective.scale": "standardize",
        "shared.objective.l2": 1e-3,
        "shared.topology.nodes": 8,
        "shared.attack.kind": "sign_flip",
        "shared.attack.nodes": str(BYZANTINE),
        "shared.stop.steps": 100,
        **more,
    }


class Robust(unittest.TestCase):
    def test_with_a_byzantine_node_processes_give_the_bytes_of_lockstep_and_clip_it(self):
        cluster = Cluster(self, attacked())
        expected = cluster.lockstep(0)
        cluster.start().finish()
        cluster.expect_models(expected)
        summary = cluster.summarize()
        self.assertEqual(summary["attack"], {"kind": "sign_flip", "nodes": [BYZANTINE]})
        counts = summary["aggregation"]["nodes"]
        self.assertEqual([node["steps"] for node in counts], [600] * 8)
        self.assertGreater(counts[BYZANTINE]["clipped"], 590)
        self.assertGreater(summary["accuracy"]["train"], 0.96)

    def test_a_run_with_a_robust_rule_needs_every_node_whatever_on_death_is(self):
        cluster = Cluster(self, heart(8, **RULE) | {"shared.membership.on_death": "drop"})
        cluster.start(options={5: ("--kill-at", "40")})
        codes = cluster.wait(60)
        self.assertEqual(codes.pop(5), 128 + signal.SIGKILL)
        self.assertEqual(set(codes.values()), {4}, f"{codes}\n{cluster.messages()}")
        for i in codes:
            self.assertIn("lost node 5", cluster.nodes[i].errors())

    def test_a_node_that_starts_again_joins_and_the_rule_uses_all_neighbors(self):
        config = heart(8, **RULE) | {"shared.stop.steps": 200, "local.hold_limit": 30.0}
        cluster = Cluster(self, config)
        cluster.start(options={5: ("--kill-at", "40")})
        cluster.wait(60, [cluster.nodes[5]])
        cluster.restart(5)
        cluster.finish()
        everyone = list(range(8))
        for i in everyone:
            summary = cluster.summary(i)
            self.assertEqual(summary["steps"], 200)
            self.assertEqual(summary["views"][-1]["members"], everyone)
            # All six configured neighbors. If node 5 finds none of them within the grace, it adds
            # repair edges to other nodes, which stay. So there may be more edges, but only at 5.
            neighbors = {n["id"] for n in summary["mixing"]["aggregation"]["neighbors"]}
            configured = {(i + hop) % 8 for hop in (-3, -2, -1, 1, 2, 3)}
            self.assertLessEqual(configured, neighbors)
            if i != 5:
                self.assertLessEqual(neighbors - configured, {5})


if __name__ == "__main__":
    unittest.main()
