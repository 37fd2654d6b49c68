#!/usr/bin/env python3
"""tools/soak, and runs of the simulator that do not end by themselves."""

import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/runner"))

from cases import label  # noqa: E402 (after the path is set)

WITH_BUGS = pathlib.Path(os.environ["STARLING_BIN"], "starling-sim-with-bugs")
os.environ.pop("STARLING_LOCAL_SILENCE_LIMIT", None)  # in virtual time, load makes nobody silent


def run(bug, *command):
    return subprocess.run(list(map(str, command)), cwd=ROOT, text=True, capture_output=True,
                          env=os.environ | {"STARLING_BUG": bug}, check=False)


def soak(bug, clusters, jobs):
    """tools/soak, with simulators that end after these seeds and not after a time."""
    with tempfile.TemporaryDirectory() as folder:
        sim = pathlib.Path(folder, "sim")
        sim.write_text(f'#!/bin/sh\nSIM="{WITH_BUGS}"\ncase "$*" in\n'
                       f'*--open-jobs*) exec "$SIM" --json --open-jobs --seeds {jobs};;\n'
                       f'*) exec "$SIM" --json --soak 60 --seeds {clusters};;\nesac\n', "utf-8")
        sim.chmod(0o755)
        return run(bug, sys.executable, ROOT / "tools/soak", 1, "--sim", sim)


class Soak(unittest.TestCase):
    def test_it_passes_without_a_bug_and_takes_fresh_seeds(self):
        runs = [soak("none", "1..2", "1..1") for _ in range(2)]
        for done in runs:
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
            self.assertIn("2 fixed clusters and 1 open jobs: 0 new findings", done.stdout)
        self.assertEqual(len({re.search(r"--seed (\d+)", done.stdout)[1] for done in runs}), 2)

    def test_it_says_how_the_jobs_have_ended(self):
        said = soak("none", "1..2", "1..40").stdout
        shares = {what: float(share)
                  for share, what in re.findall(r"([\d.]+)% of the open jobs (.*)", said)}
        causes = [share for what, share in shares.items() if what.startswith("lost a host: ")]
        self.assertLessEqual(max(causes), shares["lost a host"])
        self.assertLessEqual(shares["lost a host"], sum(causes))

    def test_it_names_the_rare_branches_that_neither_simulator_has_taken(self):
        marked = {name for file in (ROOT / "node").rglob("*.cc")
                  for name in re.findall(r'rare<"(.*?)">', file.read_text("utf-8"))}
        few, more = (set(re.findall(r"never reached: (.*)", soak("none", "1..2", jobs).stdout))
                     for jobs in ("1..1", "1..10"))
        self.assertIn("a switch in force is impossible", more)  # only a liar says that
        self.assertLess(more, few)
        self.assertLess(few, marked)

    def test_a_finding_comes_with_a_command_that_repeats_it(self):
        done = soak("own_interval", "1..2", "1..1")
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        words = shlex.split(re.search(r"replay: starling-sim (.*)", done.stdout)[1])
        self.assertEqual(run("own_interval", WITH_BUGS, *words).returncode, 1)
        self.assertEqual(run("none", WITH_BUGS, *words).returncode, 0)

    def test_each_open_job_that_fails_has_its_command(self):
        bug = "step_counted_twice"
        failing = [seed for seed in range(1, 4)
                   if run(bug, WITH_BUGS, "--open-jobs", "--seeds", f"{seed}..{seed}").returncode]
        self.assertGreater(len(failing), 1)
        found = re.findall(r"FAILED seed (\d+): .*\n  replay: starling-sim (.*)",
                           soak(bug, "100..100", "1..3").stdout)
        self.assertEqual(sorted({int(seed) for seed, _ in found}), failing)
        for _, command in found:
            self.assertEqual(run(bug, WITH_BUGS, *shlex.split(command)).returncode, 1)

    def test_a_crash_names_its_seed(self):
        done = soak("node_crashes", "1..1", "1..20")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, r"seed \d+ has crashed")

    @label("slow")
    def test_an_endless_loop_names_its_seed(self):
        done = run("node_computes_without_end", WITH_BUGS, "--open-jobs", "--seeds", "1..20")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, r"seed \d+ computes without end")

    def test_nodes_that_wait_for_each_other_are_stuck_within_minutes_of_virtual_time(self):
        # With --compute-time, a run that makes progress may last for months.
        done = run("early_frames_dropped", WITH_BUGS, "--config", "tests/simulation/faults.toml",
                   "--executor", "network", "--faults", "delays", "--compute-time", "1ms",
                   "--seeds", "1..500", "--first-failure")
        self.assertRegex(done.stdout, r"ends: node \d+ at step \d+")
        seconds = re.search(r"seed=\d+ .*virtual_seconds=(\d+).*VIOLATED", done.stdout)[1]
        self.assertLess(int(seconds), 300)


if __name__ == "__main__":
    unittest.main()
