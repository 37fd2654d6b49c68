#!/usr/bin/env python3
"""The two sites of the examples. Whichever is killed and started again, both get the full model.

--twenty  twenty rounds instead of two
"""

import csv
import itertools
import json
import sys
import unittest

import numpy as np

from harness import ROOT, Node, as_they_end, end, patience, programs, scratch, until
from oracles import read_safetensors

EXAMPLE = ROOT / "examples/sites"
SITES = ("north", "south")
# The victim, the step of its death, and whether it returns only after the other site has said that
# it waits. The fit has four steps.
ROUNDS = [(0, 1, True), (1, 2, False)]
ALL_ROUNDS = [*itertools.product((0, 1), range(4), (True, False)), *ROUNDS, (1, 1, True),
              (0, 2, False)]


def pooled_fit() -> tuple[int, np.ndarray]:
    """The number of rows, and intercept and coefficients by Newton's method in NumPy."""
    rows = [row for site in SITES
            for row in csv.DictReader((EXAMPLE / f"{site}.csv").read_text("utf-8").splitlines())]
    table = np.array([[1, float(row["age"]), row["smoker"] == "current", row["smoker"] == "former",
                       float(row["days"])] for row in rows])
    events = np.array([row["readmitted"] == "yes" for row in rows])
    x = np.zeros(5)
    for _ in range(20):
        p = 1 / (1 + np.exp(-table @ x))
        x += np.linalg.solve(table.T * (p * (1 - p)) @ table, table.T @ (events - p))
    return len(rows), x


class TwoSites(unittest.TestCase):
    def kill_and_restart(self, victim: int, step: int, late: bool) -> None:
        folder, processes = scratch(self), []
        self.addCleanup(end, processes, seconds=0)
        results = [folder / site / f"node-{i}" for i, site in enumerate(SITES)]

        def start(i: int, *words) -> Node:
            command = [programs() / "starling", "node", "--config", EXAMPLE / "run.toml", "--id", i,
                       "--meet", folder / "meet", "--out", folder / SITES[i],
                       "--set", f"local.data={EXAMPLE / SITES[i]}.csv", *words]
            return Node(i, command, folder / f"process-{len(processes)}", processes)

        def other_waits() -> bool:
            log = (results[1 - victim] / "log.txt").read_text("utf-8")
            return f"waiting for node {victim} (at most" in log.rpartition("running with")[2]

        other, killed = start(1 - victim), start(victim, "--kill-at", step)
        self.assertEqual([node.poll() for node in as_they_end([killed], patience(60))], [137])
        if late:
            until(other_waits, 60, "the other site waits")
        for node in as_they_end([other, start(victim)], patience(120)):
            self.assertEqual(node.poll(), 0, node.errors())
        rows, expected = pooled_fit()
        for result in results:
            summary = json.loads((result / "summary.json").read_text("utf-8"))
            self.assertEqual((summary["status"], summary["samples_used"]), ("converged", rows))
            self.assertEqual({tuple(view["members"]) for view in summary["views"]}, {(0, 1)})
            model = read_safetensors(result / "model.safetensors")
            found = model["intercept"][1] + model["coefficients"][1]
            np.testing.assert_allclose(found, expected, rtol=1e-7)

    def test_both_sites_get_the_model_of_all_rows(self):
        for victim, step, late in ROUNDS:
            with self.subTest(victim=victim, step=step, late=late):
                self.kill_and_restart(victim, step, late)


if __name__ == "__main__":
    if "--twenty" in sys.argv:
        sys.argv.remove("--twenty")
        ROUNDS = ALL_ROUNDS
    unittest.main()
