#!/usr/bin/env python3
"""Nodes whose threads share parameters without locks come close to the optimum.

The data are sparse (debpkg: 50,589 rows, 20,763 columns). Four nodes with two threads each go over
all rows between two mixes. With one thread, processes give the same bytes as lockstep.
"""

import json
import math
import os
import unittest

import oracles
from harness import Cluster, heart, large_data

NODES = 4
L2 = 1e-4


def read_unit_rows(path) -> tuple[list[list[tuple[int, float]]], list[float]]:
    """Sparse rows, scaled to length 1, and labels in {-1, +1}."""
    rows, labels = [], []
    for line in oracles.read_lines(path):
        label, *pairs = line.split()
        row = [(int(k) - 1, float(v)) for k, v in (pair.split(":") for pair in pairs)]
        norm = math.sqrt(math.fsum(v * v for _, v in row)) or 1.0
        rows.append([(k, v / norm) for k, v in row])
        labels.append(1.0 if float(label) > 0 else -1.0)
    return rows, labels


def value(rows, labels, x) -> float:
    losses = []
    for row, label in zip(rows, labels):
        margin = label * sum(v * x[k] for k, v in row)
        losses.append(math.log1p(math.exp(-abs(margin))) + max(-margin, 0.0))
    return math.fsum(losses) / len(rows) + L2 / 2 * math.fsum(v * v for v in x)


class Hogwild(unittest.TestCase):
    def test_with_two_threads_per_node_the_gap_shrinks_to_less_than_a_hundredth(self):
        data = large_data("debpkg.train.libsvm.gz")
        entries = json.loads(large_data("reference.json").read_text("utf-8"))
        (known,) = (entry for entry in entries if entry["name"] == "debpkg")
        self.assertEqual((known["scaling"], known["lambda"]), ("unit_rows", L2))
        rows, labels = read_unit_rows(data)
        start = math.log(2) - known["f_star"]  # the gap at x = 0
        cluster = Cluster(self, {
            "shared.name": "hogwild",
            "shared.objective.kind": "logistic",
            "shared.objective.data": str(data),
            "shared.objective.scale": "unit_rows",
            "shared.objective.l2": L2,
            "shared.objective.intercept": False,
            "shared.topology.kind": "ring",
            "shared.topology.nodes": NODES,
            "shared.algorithm.kind": "dgd_atc",
            "shared.algorithm.batch": 1_000_000,  # more than a node has, so all its rows
            "shared.algorithm.step_size": 1.0,
            "shared.step_schedule.kind": "exponential",
            "shared.step_schedule.every": 1,
            "shared.step_schedule.factor": 0.8,
            "shared.stop.steps": 25,
            "local.solver": "hogwild",
            "local.threads": 2,
        }).start().finish(120)
        models = cluster.models()
        for x in [*models, oracles.mean_of(models, [1.0] * NODES)]:
            gap = (value(rows, labels, x) - known["f_star"]) / start
            self.assertLess(gap, 0.01)
        print(f"gap at the mean of the nodes, relative to the start: {gap:.1e}; consensus error "
              f"{oracles.disagreement(models, [1.0] * NODES):.1e}", flush=True)

    def test_one_thread_gives_the_bytes_of_lockstep(self):
        for algorithm in ("dgd_atc", "exact_diffusion", "k_gt"):
            with self.subTest(algorithm=algorithm):
                cluster = Cluster(self, {
                    **heart(NODES, "ring"),
                    "shared.algorithm.kind": algorithm,
                    "shared.algorithm.batch": 10,
                    "shared.algorithm.local_steps": 3,
                    "shared.algorithm.step_size": 0.01,
                    "shared.stop.steps": 40,
                    "local.solver": "hogwild",
                }).start().finish()
                cluster.expect_models(cluster.lockstep(0))
                self.assertGreater(max(map(abs, cluster.models()[0])), 0.01)

    def test_all_threads_of_a_node_run_on_its_cpus(self):
        (cpu, *_) = sorted(os.sched_getaffinity(0))
        cluster = Cluster(self, {
            **heart(2, "complete"),
            "shared.stop.steps": 1_000_000_000,
            "local.cpus": str(cpu),
        }).start()
        cluster.reach(10)
        for node in cluster.nodes.values():
            threads = os.listdir(f"/proc/{node.pid}/task")
            self.assertGreater(len(threads), 1)
            for thread in threads:
                self.assertEqual(os.sched_getaffinity(int(thread)), {cpu})


if __name__ == "__main__":
    unittest.main()
