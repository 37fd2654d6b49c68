#!/usr/bin/env python3
"""The example of docs/privacy.md, with processes and in the simulator."""

import json
import unittest

from harness import ROOT, programs, run, scratch

CONFIG = ("--config", ROOT / "configs/privacy.toml")


class Privacy(unittest.TestCase):
    def train(self, *command) -> tuple[dict, bytes]:
        out = scratch(self) / "run"
        done = run(*command, *CONFIG, "--out", out)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("epsilon", done.stdout)
        summary = json.loads((out / "summary.json").read_text("utf-8"))
        self.assertGreater(summary["accuracy"]["train"], 0.8)
        for node in summary["nodes_detail"]:
            self.assertIsNone(node["objective"], "the loss would reveal rows")
        return summary["privacy"], (out / "node-0/model.safetensors").read_bytes()

    def test_the_seed_decides_the_noise_of_a_simulation_but_not_that_of_processes(self):
        simulated = self.train("starling-sim")
        self.assertEqual(simulated, self.train("starling-sim"))
        one, other = (self.train("tools/cluster", "--bin", programs()) for _ in range(2))
        self.assertEqual(one[0], simulated[0])
        self.assertEqual(len({one[1], other[1], simulated[1]}), 3)

    def test_settings_that_would_reveal_rows_are_refused(self):
        for setting in ("objective.intercept=true", "objective.scale=standardize",
                        "algorithm.batch=0", "algorithm.step_size=auto", "algorithm.kind=gt_saga",
                        "algorithm.kind=gt_hsgd", "algorithm.kind=d_admm", "stop.check_every=5",
                        "stop.gradient_norm=0.1", "membership.on_death=adopt"):
            done = run("starling-sim", *CONFIG, "--set", f"shared.{setting}")
            self.assertEqual(done.returncode, 2, setting)
            self.assertIn("shared.privacy.noise", done.stderr)


if __name__ == "__main__":
    unittest.main()
