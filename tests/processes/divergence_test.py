#!/usr/bin/env python3
"""Real nodes whose objective grows a thousandfold fail, and sound ones with odd rows do not."""

import itertools
import json
import unittest

import numpy as np

from harness import Cluster, run, scratch

WAYS = {"in step": {"shared.algorithm.kind": "gradient_tracking"},
        "own steps": {"shared.algorithm.kind": "gradient_push", "shared.synchrony.mode": "async"},
        "pairwise": {"shared.synchrony.mode": "pairwise", "local.hold_limit": 1.0}}


class Growth(unittest.TestCase):
    def cluster(self, rows, settings):
        data = scratch(self) / "rows.csv"
        np.savetxt(data, rows, "%.8g", ",", header="a,b,c,y", comments="")
        return Cluster(self, {
            "shared.objective.kind": "least_squares", "shared.objective.data": str(data),
            "shared.objective.partition": "contiguous", "shared.topology.kind": "path",
            "shared.topology.nodes": 2, **settings})

    def ends(self, rows, settings):
        cluster = self.cluster(rows, settings).start()
        return list(cluster.wait(120).values()), cluster.messages() + cluster.log(0)

    def long_steps(self, step_size):
        """Yields a name, equal rows for both nodes, and settings."""
        rows = np.random.default_rng(0).normal(size=(200, 4))
        for (name, way), scale in itertools.product(WAYS.items(), (1, 1e-6)):
            yield f"{name}, {scale}", np.r_[rows, rows] * [1, 1, 1, scale], way | {
                "shared.algorithm.step_size": step_size, "shared.stop.steps": 25}

    def test_nodes_with_equal_rows_and_a_long_step_fail_at_any_scale(self):
        # In step, anything above 2 is unstable here. But nodes that do not wait may converge with
        # 2.5, since push-sum divides a step by a weight of up to 2. So this step is far longer.
        for name, rows, settings in self.long_steps(10):
            with self.subTest(name):
                codes, text = self.ends(rows, settings)
                self.assertNotIn(0, codes, text)
                self.assertIn("diverged", text)

    def test_a_step_just_beyond_the_limit_fails_nodes_of_equal_speed(self):
        for name, rows, settings in self.long_steps(2.5):
            with self.subTest(name):
                done = run("starling-sim", "--config", self.cluster(rows, settings).config_file,
                           "--executor", "network", "--compute-time", "1ms", "--json")
                nodes = json.loads(done.stdout)["nodes_detail"]
                self.assertEqual([node["exit_code"] for node in nodes], [1, 1], done.stderr)
                self.assertIn("the objective has grown", nodes[0]["reason"])

    def test_labels_that_are_mostly_zero_are_no_growth(self):
        rows = np.random.default_rng(0).normal(size=(400, 4))
        rows[:, 3] = 0
        rows[200::20, 3] = 1e5  # and the first node has only zeros
        for name, way in WAYS.items():
            with self.subTest(name):
                codes, text = self.ends(rows, way | {"shared.algorithm.batch": 1,
                                                     "shared.stop.steps": 300})
                self.assertEqual(codes, [0, 0], text)

    def test_the_optimizer_lbfgs_stays_near_the_optimum_with_mini_batches(self):
        """The model must make at least three quarters of the way from f(0) to NumPy's optimum."""
        for way, seed in itertools.product(("in step", "pairwise"), range(8)):
            with self.subTest(way, seed=seed):
                rows = np.random.default_rng(seed).normal(size=(400, 4))
                rows[:, 3] += rows[:, :3].sum(axis=1)
                start = np.mean(rows[:, 3] ** 2) / 2
                best = np.linalg.lstsq(rows[:, :3], rows[:, 3], rcond=None)[1][0] / len(rows) / 2
                cluster = self.cluster(rows, WAYS[way] | {
                    "shared.optimizer.kind": "lbfgs", "shared.algorithm.batch": 8,
                    "shared.stop.steps": 200})
                done = run("starling-sim", "--config", cluster.config_file,
                           "--executor", "network", "--compute-time", "1ms", "--json")
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertLess(json.loads(done.stdout)["objective"], best + (start - best) / 4)

    def test_huge_columns_and_labels_are_no_divergence(self):
        rows = np.random.default_rng(0).normal(size=(400, 4))
        for kind, scales in (("acc_gt", [1e4, 1, 1, 1]), ("acc_gt", [1, 1, 1, 1e9]),
                             ("network_giant", [1, 1, 1, 1e9])):
            with self.subTest(kind, scales=scales):
                codes, text = self.ends(rows * scales, {"shared.algorithm.kind": kind,
                                                        "shared.stop.steps": 30})
                self.assertEqual((codes, "warning" in text), ([0, 0], False), text)

    def test_an_objective_that_ends_far_above_its_start_gets_a_warning(self):
        rows = np.random.default_rng(0).normal(size=(400, 4))
        rows[:, 3] = rows[:, 3] > 0
        codes, text = self.ends(rows, {
            "shared.objective.kind": "logistic", "shared.algorithm.kind": "dgd_atc",
            "shared.algorithm.step_size": 300, "shared.stop.steps": 30})
        self.assertEqual(codes, [0, 0], text)
        self.assertIn("ten times as high", text)


if __name__ == "__main__":
    unittest.main()
