#!/usr/bin/env python3
"""A node explains a delay in which no single wait is long: a pause, a step, or its exit."""

import os
import pathlib
import re
import subprocess
import tempfile
import unittest

SIM = pathlib.Path(os.environ["STARLING_BIN"], "starling-sim")
CONFIG = pathlib.Path(__file__).with_name("plain.toml")
NODES = 6
SETTINGS = ("topology.kind=star", "synchrony.mode=async", "stop.steps=54",
            "membership.checkpoint_every=0")
TESTS_TARGET = "the nodes pause to test shared.stop.gradient_norm on one model"
IS_AHEAD = "this node has made all its steps, and waits for slower ones"
os.environ.pop("STARLING_LOCAL_SILENCE_LIMIT", None)  # in virtual time, load makes nobody silent


def logs(nodes, settings, *options, faults="none", code=0):
    """Of each node. The code is 1 if a node stays dead, or the run breaks a rule."""
    with tempfile.TemporaryDirectory() as out:
        done = subprocess.run(
            [SIM, "--config", CONFIG, "--executor", "network", "--nodes", str(nodes), "--out", out,
             "--faults", faults, "--seeds", "1..1", *options,
             *(word for setting in settings for word in ("--set", f"shared.{setting}"))],
            text=True, capture_output=True, check=False)
        assert done.returncode == code, done.stdout + done.stderr
        return [pathlib.Path(out, f"node-{node}/log.txt").read_text("utf-8")
                for node in range(nodes)]


class Pauses(unittest.TestCase):
    def reasons(self, *options):
        return [set(re.findall(f"{TESTS_TARGET}|{IS_AHEAD}", log))
                for log in logs(NODES, SETTINGS, *options)]

    def test_distant_nodes_name_the_test_of_the_target(self):
        self.assertEqual(self.reasons("--latency", "1s", "--set", "shared.stop.gradient_norm=1"),
                         [{TESTS_TARGET}] * NODES)

    def test_all_but_the_slow_node_say_that_they_are_ahead(self):
        self.assertEqual(self.reasons("--compute-time", "100ms", "--slow", "3:100"),
                         [set() if node == 3 else {IS_AHEAD} for node in range(NODES)])

    def test_close_and_equal_nodes_name_no_pause(self):
        self.assertEqual(self.reasons("--set", "shared.stop.gradient_norm=1"), [set()] * NODES)


class LongSteps(unittest.TestCase):
    def counts(self, *options):
        settings = "topology.kind=path", "algorithm.kind=newton", "stop.steps=2"
        return [log.count(" takes long, ") for log in logs(NODES, settings, *options)]

    def test_a_first_step_of_many_slow_mixes_is_named_once(self):
        self.assertEqual(self.counts("--latency", "1.5s"), [1] * NODES)

    def test_a_long_gradient_is_no_long_exchange(self):
        self.assertEqual(self.counts("--compute-time", "15s", "--speeds", "constant"), [0] * NODES)

    def test_the_time_before_the_view_does_not_count(self):
        settings = "algorithm.kind=gradient_tracking", "membership.on_death=wait"
        found = logs(NODES, settings, "--compute-time", "100ms",
                     faults="at 2 node 5 kill restart 30")
        self.assertIn("from step ", found[0])
        self.assertNotIn(" takes long, ", "".join(found))


class Votes(unittest.TestCase):
    def test_failing_votes_on_slow_links_let_a_mean_pass(self):
        """The ninth request has from_step = 9. Node 2 returns past the mean of step 7, so only it
        can reach that step, and vote. The others wait for it in that mean."""
        requests = "".join(f"at 1.{k} node 0 change-graph; " for k in range(1, 10))
        done = subprocess.run(
            [SIM, "--programs", "--executor", "network", "--nodes", "3", "--seeds", "1..1", "--set",
             "shared.synchrony.mode=pairwise", "--latency", "400ms", "--compute-time", "1s",
             "--speeds", "constant", "--slow", "1:3", "--faults",
             requests + "at 12 node 2 kill restart 1"],
            text=True, capture_output=True, check=False, timeout=120)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertIn(" 3  changes of the graph", done.stdout)


class LastCalls(unittest.TestCase):
    """Node 5 dies in the last round, and was the only neighbor of node 6."""

    def logs_after(self, faults, *options):
        return logs(7, ("topology.kind=path", "stop.steps=30", "stop.gradient_norm=0"), "--speeds",
                    "constant", "--compute-time", "100ms", "--latency", "20ms", *options,
                    faults=faults, code=1)

    def test_the_node_that_is_cut_off_learns_of_the_end(self):
        found = self.logs_after("at 1.55 node 5 kill")
        self.assertIn("node 4 has ended the run", found[6])
        self.assertNotIn("could not tell", "".join(found))

    def test_calls_without_an_answer_explain_the_late_exit(self):
        found = self.logs_after("at 1.55 node 5 kill; at 1.55 node 6 kill")
        self.assertIn("could not tell node 6 that the run has ended", found[4])

    def test_varied_timings_move_that_exit_and_repeat_with_the_seed(self):
        faults = "at 1.55 node 5 kill; at 1.55 node 6 kill"
        usual, varied, again = (self.logs_after(faults, *more)[4]
                                for more in ((), ["--vary-timings"], ["--vary-timings"]))
        self.assertNotEqual(varied, usual)
        self.assertEqual(varied, again)


if __name__ == "__main__":
    unittest.main()
