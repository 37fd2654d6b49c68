#!/usr/bin/env python3
"""The commands in the table of docs/examples.md do what the table says."""

import collections
import math
import os
import re
import shutil
import subprocess
import unittest

import oracles
from embedding_test import PYTHON, require
from harness import ROOT, label, programs, scratch
from torch_environment import torch_python

EXAMPLES = (ROOT / "docs/examples.md").read_text("utf-8")
# A busy machine causes these warnings. No example may leave a program training on alone.
BY_TIMING = r"starling: (this program (waits|has waited)|no start yet:) .*\n"
SCIKIT_LEARN = """
import numpy as np
from sklearn.datasets import load_breast_cancer
from sklearn.linear_model import LogisticRegression
from sklearn.preprocessing import StandardScaler
rows, benign = load_breast_cancer(return_X_y=True)
rows = np.column_stack([StandardScaler().fit_transform(rows), np.ones(len(rows))])
model = LogisticRegression(fit_intercept=False, solver="newton-cholesky", tol=1e-12)
print(*model.fit(rows, benign).coef_[0])
"""
LEAST_SQUARES = """
import numpy as np
table = np.loadtxt("examples/robots/measurements.txt")
one = np.eye(6)
differences = one[table[:, 1].astype(int)] - one[table[:, 0].astype(int)]
places = np.linalg.lstsq(differences, table[:, 2:], rcond=None)[0]
print(*(places - places[0]).ravel())
"""


class Examples(unittest.TestCase):
    """Each test has a new folder with a copy of the examples."""

    python = PYTHON

    def setUp(self):
        self.folder = scratch(self)
        shutil.copytree(ROOT / "examples", self.folder / "examples")

    def run_shell(self, command: str) -> list[str]:
        """The lines that a command prints, sorted. It must leave stderr empty."""
        variables = {"PYTHONPATH": str(programs().parent / "python"),
                     "PATH": f"{programs()}:{os.environ['PATH']}",
                     "PYTHONUNBUFFERED": ""}  # each process writes one whole line
        words = ["timeout", "300", "bash", "-c", command.replace("python3", self.python)]
        done = subprocess.run(words, cwd=self.folder, env=os.environ | variables, text=True,
                              capture_output=True, check=False)
        self.assertEqual((done.returncode, re.sub(BY_TIMING, "", done.stderr)), (0, ""),
                         done.stdout)
        return sorted(done.stdout.splitlines())

    def run_example(self, name: str, processes: int) -> list[str]:
        command, = re.findall(rf"^\| \[{name}\].*`(for .*)` \|$", EXAMPLES, re.MULTILINE)
        lines = self.run_shell(command)
        self.assertEqual(len(lines), processes, lines)
        return lines

    def printed_by(self, program: str) -> list[float]:
        """The numbers that this Python program prints."""
        return [float(word) for word in self.run_shell(f"python3 -c '{program}'")[0].split()]

    def expect_models(self, run: str, expected: list[list[float]], delta: float) -> None:
        """Node i has found the model expected[i]."""
        for i, model in enumerate(expected):
            found = oracles.read_model(self.folder / f"runs/{run}/node-{i}/model.safetensors")
            self.assertEqual(len(found), len(model))
            self.assertLess(max(abs(a - b) for a, b in zip(found, model)), delta)

    def expect_accuracy_of_one_process(self, lines: list[str]) -> None:
        """The same training in one process, with all images, is at most 2 points better."""
        config = self.folder / "examples/digits/run.toml"
        config.write_text(config.read_text("utf-8").replace("nodes = 4", "nodes = 1"), "utf-8")
        alone, = self.run_shell("python3 examples/digits/digits.py 0")
        self.assertIn("[0, 1, 2, 3, 4, 5, 6, 7, 8, 9]", alone)
        best, *others = (float(re.search(r"([\d.]+)%", line)[1]) for line in (alone, *lines))
        self.assertGreater(min(others), best - 2, lines)

    @label("pytorch")
    def test_digits_each_process_learns_digits_that_only_the_others_have_seen(self):
        self.python = torch_python()
        lines = self.run_example("digits", 4)
        self.assertIn("[2, 6]", lines[2])
        self.expect_accuracy_of_one_process(lines)

    @label("pytorch")
    def test_halves_replicas_agree_and_are_as_good_as_one_process(self):
        self.python = torch_python()
        self.expect_accuracy_of_one_process(self.run_example("halves", 3))
        for half in ("first-half", "second-half"):
            model = oracles.read_model(self.folder / f"runs/{half}/node-0/model.safetensors")
            self.expect_models(half, [model] * 3, 1e-6)

    @label("pytorch")
    def test_language_learns_a_text_with_a_small_share_of_its_model(self):
        """A short run. starling-bench language measures a whole one."""
        self.python = torch_python()
        pages = sorted((ROOT / "docs").rglob("*.md"))
        text = b"".join(page.read_bytes() for page in pages)
        (self.folder / "text.txt").write_bytes(text)
        command, = re.findall(r"^\| \[language\].*`(for .*)` \|$", EXAMPLES, re.MULTILINE)
        lines = self.run_shell(command.replace("text.txt", "text.txt 120"))
        self.assertEqual(len(lines), 4, lines)
        shares = [count / len(text) for count in collections.Counter(text).values()]
        without_context = -sum(share * math.log(share) for share in shares)
        _, losses, sent, sizes = zip(*(map(float, re.findall(r"[\d.]+", line)) for line in lines))
        self.assertEqual(len(set(losses)), 1, lines)
        self.assertLess(losses[0], without_context - 0.2)
        self.assertLess(max(sent), sizes[0] / 40)

    def test_hospitals_find_the_coefficients_of_scikit_learn(self):
        require("sklearn", "python3-sklearn")
        self.run_example("hospitals", 4)
        self.expect_models("hospitals", [self.printed_by(SCIKIT_LEARN)] * 4, 1e-6)

    def test_robots_find_the_least_squares_solution_for_all_measurements(self):
        require("numpy", "python3-numpy")
        build, = re.findall("^cmake -S examples/robots .*\ncmake --build .*$", EXAMPLES,
                            re.MULTILINE)
        self.run_shell(build.replace("$PWD/build/release", str(programs().parent)))
        lines = self.run_example("robots", 6)
        x = self.printed_by(LEAST_SQUARES)
        self.expect_models("robots", [x] * 6, 1e-8)
        for i, line in enumerate(lines):
            east, north = x[2 * i:2 * i + 2]
            self.assertIn(f"robot {i} is {east:.2f} m east and {north:.2f} m north", line)

    def test_plants_meet_their_constraints_with_the_powers_of_scipy(self):
        require("scipy", "python3-scipy")
        command, = re.findall(r"^\| \[dispatch\].*`(.*)` \|$", EXAMPLES, re.MULTILINE)
        _, capacity, power, central = zip(*(map(float, line.split())
                                            for line in self.run_shell(command)[:-1]))
        self.assertEqual(len(power), 8)
        self.assertLess(max(abs(a - b) for a, b in zip(power, central)), 2e-6)
        self.assertIn(0, power)
        self.assertTrue(set(power) & set(capacity), "no upper bound holds")

    def test_admm_finds_the_meeting_point_of_scipy(self):
        require("scipy", "python3-scipy")
        command, = re.findall(r"^\| \[admm\].*`(.*)` \|$", EXAMPLES, re.MULTILINE)
        lines = {line.split()[0]: line.split()[1:] for line in self.run_shell(command)}
        for robot in "012345":
            for found, central in zip(lines[robot], lines["SciPy"]):
                self.assertAlmostEqual(float(found), float(central), delta=2e-4)
        self.assertEqual(min(float(lines[robot][2]) for robot in "012345"), 0)

    def test_sensors_converge_and_draw_their_errors(self):
        require("matplotlib", "python3-matplotlib")
        command, = re.findall(r"^\| \[sensors\].*`(.*)` \|$", EXAMPLES, re.MULTILINE)
        line, = self.run_shell(command + " && grep -q optimum sensors/errors.svg")
        self.assertRegex(line, r"^converged after \d+ meetings")
        self.assertLess(float(line.split()[-1]), 1e-7)


if __name__ == "__main__":
    unittest.main()
