#!/usr/bin/env python3
"""Connections that are cut, slow, damaged or half-open do not change the models.

Faults strike after a number of bytes, not by the clock, and the proxy counts them.
"""

import json
import re
import signal
import unittest

from harness import DATA, Cluster, heart, label, programs, run

NODES, STEPS = 8, 60
LOST = 4  # the exit code of a run that needs all nodes and lost one
# The grace limits the time to replace a closed connection. A starved proxy must not exceed it.
SLOW_REDIAL = {"local.grace": 30.0}


def disturbed(**more) -> dict:
    return heart(NODES, **{"shared.stop.steps": STEPS, **more})


class Disturbed(unittest.TestCase):
    def through(self, faults: str, config: dict | None = None, seconds: float = 120):
        """Runs through the proxy and expects the same models. Returns the report and the drops."""
        cluster = Cluster(self, config or disturbed())
        expected = cluster.lockstep(0)
        self.assertEqual(len(set(expected)), NODES, "the models must differ")
        proxy = cluster.disturb(faults)
        cluster.start().finish(seconds)
        report = proxy.report()
        cluster.expect_models(expected)
        drops: dict[str, int] = {}
        for i in range(NODES):
            for reason, count in cluster.summary(i)["dropped_frames"].items():
                drops[reason] = drops.get(reason, 0) + count
        done = {name: count for name, count in report["total"].items() if count}
        print(f"{faults}: {report['seconds']:.1f} s, {done}, dropped: {drops}", flush=True)
        self.assertEqual(len(report["edges"]), NODES, "every edge must use the proxy")
        return report, drops

    def expect_cuts(self, report: dict, least: int) -> None:
        total = report["total"]
        self.assertGreaterEqual(total["cuts"] + total["resets"], least)
        least = NODES + total["ended"] // 2
        self.assertGreater(total["connections"], least, "the nodes must connect again")
        for name, count in report["edges"].items():
            self.assertGreater(count["ended"], 0, f"edge {name} was never cut")


class SameBytes(Disturbed):
    @label("timing")
    def test_random_cuts_change_no_bit(self):
        report, _ = self.through("every 60kB all cut 0..0.3")
        self.expect_cuts(report, 20)

    def test_closed_and_reset_connections_change_no_bit(self):
        report, _ = self.through("every 60kB all reset; every 60kB all cut 0..0.02 fin",
                                 disturbed(**SLOW_REDIAL))
        self.expect_cuts(report, 30)

    def test_lead_reaches_the_same_optimum_if_a_tenth_of_its_messages_is_lost(self):
        config = disturbed(**SLOW_REDIAL, **{
            "shared.algorithm.kind": "exact_diffusion", "shared.compression.codec": "dither",
            "shared.objective.kind": "softmax", "shared.objective.intercept": False,
            "shared.objective.data": str(DATA / "digits.libsvm.gz"), "shared.objective.l2": 1.0,
            "shared.objective.scale": "max:16", "shared.chunk": 256, "shared.stop.steps": 200,
            "shared.topology.nodes": 4})
        quiet, lossy = Cluster(self, config).start().finish(), Cluster(self, config)
        lossy.disturb("all flip 500B")  # a damaged frame is lost, with all frames behind it
        # Only silence reveals a flipped bit in ZeroMQ's framing.
        lossy.start(options=dict.fromkeys(range(4), ("--set", "local.silence_limit=30")))
        lossy.finish().expect_models([quiet.model_bytes(i) for i in range(4)])
        summary = lossy.summarize()
        lost = 1 - quiet.summarize()["bytes_sent"] / summary["bytes_sent"]
        print(f"LEAD: {lost:.0%} of the messages lost, gradient {summary['gradient_norm']:.1e}")
        self.assertLess(summary["gradient_norm"], 1e-9)
        self.assertGreater(lost, 0.1)

    def test_delay_and_jitter_change_no_bit(self):
        report, drops = self.through("all delay 0..3ms")
        self.assertEqual((report["total"]["ended"], drops), (0, {}))

    def test_a_slow_connection_changes_no_bit(self):
        report, drops = self.through("all rate 1MB/s; edge 2-3 rate 100kB/s")
        self.assertEqual((report["total"]["ended"], drops), (0, {}))

    def test_connections_that_are_half_open_for_a_moment_change_no_bit(self):
        report, drops = self.through("every 100kB all half-open 0..0.3")
        self.assertGreaterEqual(report["total"]["half_opens"], 10)
        self.assertEqual((report["total"]["ended"], drops), (0, {}))

    @label("timing")
    def test_flipped_bits_are_detected_and_do_not_change_a_model(self):
        # A flipped bit in ZeroMQ's framing may block a connection until it counts as silent.
        report, drops = self.through("all flip 20kB")
        self.assertGreaterEqual(report["total"]["flips"], 50)
        found = drops.get("a session ended: a bad checksum", 0)
        self.assertGreaterEqual(found, 20, drops)
        least = NODES + found // 2
        self.assertGreater(report["total"]["connections"], least, "the sessions must resume")

    def test_replayed_greetings_are_refused_and_end_no_session(self):
        config = disturbed(**{"shared.stop.steps": 2 * STEPS})
        report, drops = self.through("every 20kB all replay", config)
        self.assertGreaterEqual(report["total"]["replays"], 100)
        # ZeroMQ rejects some replays itself. The others reach the node, which refuses them.
        self.assertGreaterEqual(drops.get("a repeated HELLO", 0), 10, drops)
        self.assertEqual(report["total"]["connections"], NODES + report["total"]["unreachable"])


class Loss(unittest.TestCase):
    """A connection stays half-open. The nodes notice the silence although no connection ends."""

    @label("timing")
    def test_a_leaf_with_a_half_open_connection_is_lost_to_all_and_loses_the_hub(self):
        cluster = Cluster(self, heart(5, "star"))
        proxy = cluster.disturb("after 20kB edge 4>0 half-open 3600")
        codes = cluster.start().wait(60)
        self.assertEqual(proxy.report()["total"]["half_opens"], 1)
        self.assertEqual(set(codes.values()), {LOST}, cluster.messages())
        for i in range(4):
            cause = "silent|connection closed|lost the cluster"
            pattern = rf"lost node 4 at step \d+: ({cause})"
            self.assertRegex(cluster.nodes[i].errors(), pattern)
        self.assertRegex(cluster.nodes[4].errors(), r"lost node 0 at step \d+: ")


class ClusterScript(unittest.TestCase):
    def test_the_option_faults_of_tools_cluster_puts_the_proxy_between_the_nodes(self):
        cluster = Cluster(self, disturbed(**SLOW_REDIAL))
        done = run("tools/cluster", "--config", cluster.config_file, "--out", cluster.out,
                   "--bin", programs(), "--faults", "every 60kB all reset; seed 3")
        self.assertEqual(done.returncode, 0, done.stderr)
        report = json.loads((cluster.out / "faults/report.json").read_text("utf-8"))
        self.assertGreater(report["total"]["resets"], 10)
        row = re.search(r"^faults +(\d+) resets$", done.stdout, re.MULTILINE)
        self.assertEqual(int(row.group(1)), report["total"]["resets"])


class NarrowLink(unittest.TestCase):
    """It is slow, so it runs only if the command line names it."""

    def test_ctrl_c_waits_for_a_host_whose_chunks_take_longer_than_the_limit_for_silence(self):
        # A chunk takes 6.5 s, and a step 12 s: longer than a stopped node waits without data.
        cluster = Cluster(self, {
            "shared.objective.kind": "vectors", "shared.objective.random": 60_000,
            "shared.topology.nodes": 3, "shared.stop.steps": 1000})
        cluster.disturb("node 2 rate 40kB/s")
        cluster.start().until_logged("running with 3 of 3")
        cluster.nodes[0].signal(signal.SIGINT)
        step, = {cluster.finish().summary(i)["step"] for i in range(3)}
        self.assertEqual([len(cluster.summary(i)["views"]) for i in range(3)], [1, 1, 1])
        cluster.expect_models_of_interruption(step)


if __name__ == "__main__":
    unittest.main(defaultTest=["SameBytes", "Loss", "ClusterScript"])
