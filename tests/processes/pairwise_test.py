#!/usr/bin/env python3
"""dgd_atc by pairwise gossip, as processes with keys and in virtual time."""

import json
import signal
import unittest

from harness import DATA, Cluster, heart, run, scratch

PAIRWISE = {"shared.synchrony.mode": "pairwise", "shared.algorithm.kind": "auto",
            "shared.membership.on_death": "drop", "local.hold_limit": 60.0}


def simulated(cluster, *options, code=0):
    done = run("starling-sim", "--config", cluster.config_file, "--json", *options)
    cluster.case.assertEqual(done.returncode, code, done.stderr)
    return json.loads(done.stdout) if code == 0 else done.stderr


class Pairwise(unittest.TestCase):
    def cluster(self, keys=False, **more):
        return Cluster(self, heart(4, "complete", **PAIRWISE | more), keys=keys)

    def optimum(self, cluster):
        """Of the same objective, by Newton's method."""
        keys = ("synchrony.mode=bsp", "algorithm.kind=newton", "algorithm.step_size=auto",
                "stop.steps=auto", "membership.checkpoint_every=0")
        return simulated(cluster, *(w for key in keys for w in ("--set", f"shared.{key}")))

    def expect_near_the_optimum(self, cluster):
        summary = cluster.summarize()
        self.assertEqual(summary["algorithm"], "dgd_atc")
        self.assertEqual(len({tuple(model) for model in cluster.models()}), 1)
        self.assertAlmostEqual(summary["objective"], self.optimum(cluster)["objective"], delta=0.02)

    def test_a_node_dies_and_returns_and_all_end_with_one_model(self):
        cluster = self.cluster(keys=True, **{"shared.algorithm.step_size": 0.005})
        cluster.start(options={2: ("--kill-at", "200")}).wait(60, [cluster.nodes[2]])
        cluster.until_logged(r"from step \d+: ", nodes=[0])
        cluster.restart(2)
        cluster.until_logged("joining with a neighbor's model", nodes=[2])
        cluster.reach(cluster.nodes[0].step() + 12_000, 120)
        cluster.nodes[1].signal(signal.SIGINT)
        summary = cluster.finish().summarize()
        self.assertEqual((summary["members"], summary["outcome"]),
                         ([0, 1, 2, 3], "stopped on request; no optimum was confirmed"))
        self.assertEqual(len({tuple(model) for model in cluster.models()}), 1)
        self.assertAlmostEqual(summary["objective_worst"], self.optimum(cluster)["objective"],
                               delta=0.02)

    def test_the_first_node_with_all_steps_ends_the_run_and_checkpoints_continue_it(self):
        keys = {"shared.algorithm.step_size": 0.005, "shared.stop.steps": 20_000,
                "shared.membership.checkpoint_every": 5000}
        cluster = self.cluster(**keys).start().finish()
        self.expect_near_the_optimum(cluster)
        self.assertEqual(max(cluster.summary(i)["steps"] for i in range(4)), 20_000)
        self.assertIn("do not record", run("starling-sim", "replay", cluster.out).stderr)
        cluster.start().finish()
        self.assertTrue(any("resuming at step" in cluster.log(i) for i in range(4)))
        self.expect_near_the_optimum(cluster)

    def test_a_run_that_is_out_of_time_ends_with_one_model(self):
        cluster = self.cluster(**{"shared.stop.seconds": 1.0, "shared.stop.steps": 10**9})
        self.assertEqual(len({tuple(model) for model in cluster.start().finish().models()}), 1)

    def test_sites_with_rows_of_their_own_agree_on_the_scaling_first(self):
        folder, rows = scratch(self), (DATA / "heart_scale.libsvm").read_text().splitlines(True)
        for i, part in enumerate((rows[:30], rows[30:90], rows[90:150], rows[150:])):
            (folder / f"site-{i}.libsvm").write_text("".join(part))
        config = heart(4, "complete", **PAIRWISE, **{
            "local.data": str(folder / "site-{id}.libsvm"), "shared.objective.features": 13,
            "shared.objective.scale": "standardize", "shared.stop.steps": 2000})
        del config["shared.objective.data"], config["shared.objective.partition"]
        cluster = Cluster(self, config)
        self.assertAlmostEqual(simulated(cluster, "--compute-time", "10ms")["objective"],
                               self.optimum(cluster)["objective"], delta=0.005)
        self.assertEqual(len({tuple(model) for model in cluster.start().finish().models()}), 1)

    def test_a_slow_node_and_deaths_cost_no_time(self):
        cluster = self.cluster(**{"shared.stop.steps": 300})
        hosts = ("--compute-time", "100ms", "--latency", "25ms")
        calm = simulated(cluster, *hosts)
        troubled = simulated(cluster, *hosts, "--slow", "1:5", "--slow", "0-2:10")
        self.assertAlmostEqual(calm["virtual_seconds"], 30, delta=0.5)
        self.assertLess(troubled["virtual_seconds"], 32)
        self.assertAlmostEqual(troubled["nodes_detail"][1]["gradients"], 60, delta=3)
        with_deaths = simulated(cluster, *hosts, "--deaths", "0.2")
        self.assertGreater(len(with_deaths["views"]), 3)
        for summary in (calm, with_deaths):
            self.assertAlmostEqual(summary["objective"], self.optimum(cluster)["objective"],
                                   delta=0.005)

    def test_a_run_that_diverges_fails_and_says_so(self):
        cluster = self.cluster(**{"shared.algorithm.step_size": 1e4, "local.hold_limit": 2.0})
        codes = cluster.start().wait(120)
        self.assertNotIn(0, codes.values())
        self.assertIn("diverged", cluster.messages())

    def test_what_it_cannot_do_is_named(self):
        cluster = self.cluster()
        for options, words in ((("--executor", "lockstep"), "depends on time"),
                               (("--set", "shared.algorithm.kind=extra"), 'use "dgd_atc"'),
                               (("--set", "shared.stop.gradient_norm=1e-3"), "steps or seconds"),
                               (("--set", "shared.membership.resume=exact"), "no common step"),
                               (("--set", "shared.objective.l1=0.1"), '"pairwise"'),
                               (("--latency", "soon"), "as 25ms"), (("--deaths", "-1"), "deaths")):
            self.assertIn(words, simulated(cluster, *options, code=2))


if __name__ == "__main__":
    unittest.main()
