#!/usr/bin/env python3
"""An asynchronous node that stands still for long says why, although all its neighbors answer."""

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


class Pauses(unittest.TestCase):
    def reasons(self, *options):
        """Of each node, in a run that breaks no rule of the simulator."""
        out = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        done = subprocess.run(
            [SIM, "--config", CONFIG, "--executor", "network", "--nodes", str(NODES), "--out", out,
             "--faults", "none", "--seeds", "1..1", *options,
             *(word for setting in SETTINGS for word in ("--set", f"shared.{setting}"))],
            text=True, capture_output=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        logs = [(out / f"node-{node}/log.txt").read_text("utf-8") for node in range(NODES)]
        return [set(re.findall(f"{TESTS_TARGET}|{IS_AHEAD}", log)) for log in logs]

    def test_distant_nodes_name_the_test_of_the_target(self):
        self.assertEqual(self.reasons("--latency", "1s", "--set", "shared.stop.gradient_norm=1"),
                         [{TESTS_TARGET}] * NODES)

    def test_all_but_the_slow_node_say_that_they_are_ahead(self):
        self.assertEqual(self.reasons("--compute-time", "100ms", "--slow", "3:100"),
                         [set() if node == 3 else {IS_AHEAD} for node in range(NODES)])

    def test_close_and_equal_nodes_name_no_pause(self):
        self.assertEqual(self.reasons("--set", "shared.stop.gradient_norm=1"), [set()] * NODES)


if __name__ == "__main__":
    unittest.main()
