#!/usr/bin/env python3
"""The tutorials run as printed, in an empty folder, and the tables of the guides are true.

notebook_test.py runs the last tutorial.
"""

import json
import os
import pathlib
import re
import subprocess
import sys
import unittest

from harness import ROOT, label, patience, programs, run, scratch
from sklearn.datasets import load_svmlight_file
from sklearn.linear_model import LogisticRegression
from sklearn.metrics import log_loss
from sklearn.preprocessing import StandardScaler
from sklearn.svm import LinearSVC
from torch_environment import torch_python

BLOCK = re.compile(r"([^\n]*)\n\n```(\w+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
NEXT = "--- the next block ---"
LOOPBACK = {"STARLING_LOCAL_BIND": "tcp://127.0.0.1:*", "STARLING_LOCAL_START_LIMIT": "180"}


def page(name: str) -> str:
    return (ROOT / "docs" / name).read_text("utf-8")


def environment(python: str) -> dict[str, str]:
    path = f"{programs().absolute()}:{pathlib.Path(python).parent}:{os.environ['PATH']}"
    return os.environ | LOOPBACK | {"PATH": path, "OMP_NUM_THREADS": "1",
                                    "PYTHONPATH": str(programs().absolute().parent / "python")}


def shows(printed: str, output: str) -> bool:
    """Whether the output has these lines. "..." stands for any lines, or for a part of one."""
    lines = [r"(?:.*\n)*" if line == "..." else re.escape(line).replace(r"\.\.\.", ".*") + "\n"
             for line in printed.splitlines()]
    return bool(re.search("^" + "".join(lines), output, re.MULTILINE))


def table(text: str, heading: str) -> list[list[str]]:
    """The rows of the first table below a heading."""
    rows = re.search(r"(?:^\|.*\n)+", text.split(f"\n## {heading}\n")[1], re.MULTILINE)[0]
    return [[cell.strip() for cell in row.split("|")[1:-1]] for row in rows.splitlines()[2:]]


class Tutorials(unittest.TestCase):
    def follow(self, name: str, variables: dict[str, str]) -> list[str]:
        """Saves the files and types the commands, in one shell. Returns what each block prints."""
        self.folder = scratch(self)
        script, printed, excerpts = "", [], []
        for before, language, text in BLOCK.findall(page(name)):
            if language == "sh":
                script += f"{text}echo '{NEXT}'\n"
                printed.append("")
            elif language == "text":
                printed[-1] = text
            elif shown := re.findall(r" in `([\w.]+)`:$", before):
                excerpts.append((shown[0], text))
            else:
                file, = re.findall(r"as `([\w.]+)`:$", before)
                script += f"cat > {file} <<'END OF FILE'\n{text}END OF FILE\n"
        self.assertEqual(len(BLOCK.findall(page(name))), page(name).count("```") // 2)
        # `timeout` ends its whole process group, so also the nodes in the background.
        script = f"trap 'kill -9 $(jobs -p) 2>/dev/null || true' EXIT\n{script}"
        done = subprocess.run(["timeout", str(patience(240)), "bash", "-e", "-c", script],
                              text=True, cwd=self.folder, env=variables, capture_output=True,
                              check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        for file, text in excerpts:
            self.assertIn(text, (self.folder / file).read_text("utf-8"))
        outputs = done.stdout.split(NEXT + "\n")[:-1]
        for expected, output in zip(printed, outputs, strict=True):
            self.assertTrue(shows(expected, output), f"expected\n{expected}\ngot\n{output}")
        self.assertGreaterEqual(sum(map(bool, printed)), 4)
        return outputs

    def test_gossip_over_a_changing_graph(self):
        # `starling run` chooses loopback addresses itself, so it gets none.
        variables, wrapper = environment(sys.executable), scratch(self) / "starling"
        wrapper.write_text('#!/bin/sh\n[ "$1" != run ] || unset STARLING_LOCAL_BIND\n'
                           f'exec "{programs().absolute()}/starling" "$@"\n', "utf-8")
        wrapper.chmod(0o755)
        variables["PATH"] = f"{wrapper.parent}:{variables['PATH']}"
        outputs = self.follow("tutorials/gossip.md", variables)
        logistic, local_steps, svm, designed = map(
            float, re.findall(r"global objective f\(mean\) +(\S+)", "".join(outputs)))
        rows, labels = load_svmlight_file(str(self.folder / "breast_cancer.libsvm.gz"))
        rows, count = StandardScaler().fit_transform(rows.toarray()), len(labels)
        fit = LogisticRegression(C=1 / (0.01 * count), tol=1e-10).fit(rows, labels)
        best = log_loss(labels, fit.predict_proba(rows)) + 0.01 / 2 * (fit.coef_ ** 2).sum()
        self.assertAlmostEqual(logistic, best, delta=1e-9)
        self.assertAlmostEqual(local_steps, best, delta=1e-9)
        self.assertAlmostEqual(designed, best, delta=1e-9)
        fit = LinearSVC(C=1 / (0.1 * count), fit_intercept=False, dual=False, tol=1e-10)
        misses = (1 - labels * fit.fit(rows, labels).decision_function(rows)).clip(0)
        self.assertAlmostEqual(svm, (misses ** 2).mean() + 0.1 / 2 * (fit.coef_ ** 2).sum(),
                               delta=1e-9)

    def test_a_study_over_two_sites(self):
        variables = environment(sys.executable)
        del variables["STARLING_LOCAL_BIND"]  # `starling run` chooses its own addresses on loopback
        self.follow("tutorials/study.md", variables)
        for path in re.findall(r"Open `(.*?)`", page("tutorials/study.md")):
            self.assertIn("<svg", (self.folder / path).read_text("utf-8"))

    @label("pytorch")  # that Python has a new scikit-learn
    def test_from_large_files_to_a_tested_model(self):
        variables = environment(torch_python())
        del variables["STARLING_LOCAL_BIND"]
        self.follow("tutorials/large_files.md", variables)

    @label("pytorch")
    def test_pytorch_with_a_kill_and_a_return(self):
        variables = environment(torch_python())
        del variables["STARLING_LOCAL_BIND"]  # the first host names its port
        *_, returned, ended = self.follow("tutorials/pytorch.md", variables)
        self.assertGreaterEqual(int(re.search(r"progress (\d+)", returned)[1]), 200)
        results = re.findall(r"bias (\S+): .* accuracy (\S+)%", ended)
        self.assertEqual(results, [results[0]] * 3)
        self.assertGreater(float(results[0][1]), 90)

    def test_another_output_would_be_found(self):
        self.assertTrue(shows("a 1...\n...\nz\n", "x\na 12\nb\nc\nz\n"))
        for output in ("a 22\nz\n", "z\na 12\n", "a 12\nzy\n", "ba 12\nz\n"):
            self.assertFalse(shows("a 1...\n...\nz\n", output))


VALUES = 50_000  # so that the headers of frames hardly count
ONE_MIX = f"""
import array, concurrent.futures, json, sys, starling
def mix(i):
    x = array.array("d", [0] * {VALUES})
    with starling.Node(None, x, id=i, meet="meet", set=json.loads(sys.argv[1])) as node:
        x[0] = i
        node.mix(x)
        node.mean(0.0)
    return node.stats()
print(json.dumps(list(concurrent.futures.ThreadPoolExecutor(8).map(mix, range(8)))))
"""
VERDICTS = """
import json, sys, starling
def verdict(settings):
    try:
        return "yes" if starling.settings(None, settings)["in_place"] else "inside"
    except starling.Refused:
        return "no"
print(json.dumps({name: verdict(keys) for name, keys in json.loads(sys.argv[1]).items()}))
"""
WAYS_OF_PROGRAMS = {"tree": {}, "Chebyshev": {"shared.mixing.acceleration": "chebyshev"},
                    "pairwise": {"shared.synchrony.mode": "pairwise"}}


class Mixing(unittest.TestCase):
    """docs/method.md names rounds and vectors for a ring of 8."""

    def expect_costs(self, way: str, hops: int, bytes_of_all: int):
        row = next(row for row in table(page("method.md"), "Choose a communication mode")
                   if row[0].lstrip("[").startswith(way))
        printed = re.fullmatch(r"(\d+) rounds?, ([\d.]+) vectors", row[3])
        self.assertEqual(hops, int(printed[1]))
        self.assertAlmostEqual(bytes_of_all / (8 * 8 * VALUES) / float(printed[2]), 1, delta=0.01)

    def ask_program(self, program: str, settings: dict):
        done = subprocess.run([sys.executable, "-c", program, json.dumps(settings)], text=True,
                              cwd=scratch(self), env=environment(sys.executable), check=False,
                              capture_output=True, timeout=patience(60))
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)

    def test_the_costs_of_a_node_are_those_that_the_simulator_counts(self):
        ways = {"Chebyshev": ["acceleration=chebyshev"], "plain": ["acceleration=none"],
                "tree": ["acceleration=relay"],
                "robust": ["acceleration=none", "aggregator=centered_clipping"]}
        for way, keys in ways.items():
            with self.subTest(way):
                settings = ["topology.kind=ring", "stop.steps=1", f"objective.random={VALUES}",
                            *(f"mixing.{key}" for key in keys)]
                done = run("starling-sim", "--config", ROOT / "configs/average.toml", "--json",
                           "--nodes", 8, *(f"--set=shared.{key}" for key in settings))
                counted = json.loads(done.stdout)
                self.expect_costs(way, counted["gossip_steps"], counted["bytes_sent"])

    def test_the_costs_of_a_program_are_those_that_its_nodes_count(self):
        for way in "tree", "Chebyshev":
            with self.subTest(way):
                ring = {"shared.topology.nodes": 8, "shared.topology.kind": "ring"}
                counted = self.ask_program(ONE_MIX, ring | WAYS_OF_PROGRAMS[way])
                self.expect_costs(way, counted[0]["gossip_steps"],
                                  sum(node["bytes_sent"] for node in counted))

    def test_a_program_can_combine_what_the_table_says(self):
        rows = table(page("reference/mixing.md"), "What a program can combine")
        self.assertGreater(len(rows), 4)
        asked, printed = {}, {}
        for setting, *cells in rows:
            key, value = setting.strip("`").split(" = ")
            for way, cell in zip(WAYS_OF_PROGRAMS, cells, strict=True):
                if cell:
                    printed[name := f"{way} with {setting}"] = cell
                    asked[name] = {"shared.topology.nodes": 8, **WAYS_OF_PROGRAMS[way],
                                   f"shared.{key}": json.loads(value)}
        self.assertEqual(self.ask_program(VERDICTS, asked), printed)


if __name__ == "__main__":
    unittest.main()
