#!/usr/bin/env python3
"""The commands of the README, and the settings of docs/method.md, give the printed results."""

import json
import os
import re
import shutil
import subprocess
import tomllib
import unittest

import oracles
from harness import ROOT, label, patience, programs, scratch
from launcher import quickstart, results
from torch_environment import torch_python

README = (ROOT / "README.md").read_text("utf-8")
QUICKSTART = "configs/quickstart.toml"
# These install, build or start all tests.
NOT_RUN = ("tools/quickstart", "tools/test", "tools/build", "export PATH=", "python3 -m venv")
LOOPBACK = "export STARLING_LOCAL_BIND='tcp://127.0.0.1:*'"
SITES_SUMMARY = """\
model          logistic
label          readmitted
event          yes
rows           240
events         81
sites          2
deviance       283.0853
null deviance  306.8944
residual df    235
aic            293.0853
errors         model
reference      smoker[never]

term              estimate  std. error      z   p-value  odds ratio  95 % from      to
intercept         -3.33673    0.730597  -4.57  4.94e-06     0.03555   0.008492  0.1489
age              0.0293904  0.00973141   3.02   0.00253        1.03       1.01    1.05
smoker[current]    1.24393    0.339048   3.67  0.000244       3.469      1.785   6.743
smoker[former]    0.547074    0.363212   1.51     0.132       1.728     0.8481   3.522
days              0.043932   0.0360718   1.22     0.223       1.045     0.9736   1.121
"""


def blocks(language: str, text: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.MULTILINE | re.DOTALL)


def block_with(command: str) -> str:
    block, = (block for block in blocks("sh", README) if command in block)
    return "".join(line for line in block.splitlines(True) if not line.startswith(NOT_RUN))


def rows(table: str) -> dict[str, str]:
    """The lines of a printed result, as name and value."""
    return dict(re.findall(r"^(\S.*?)  +(.*)$", table, re.MULTILINE))


class Readme(unittest.TestCase):
    """Each test has a new folder with the files that the examples name."""

    def setUp(self):
        self.folder = scratch(self)
        for name in ("configs", "data", "examples"):
            (self.folder / name).symlink_to(ROOT / name)

    def shell(self, script: str, codes=(0,)) -> subprocess.CompletedProcess:
        variables = {"PATH": f"{programs().absolute()}:{os.environ['PATH']}",
                     "PYTHONPATH": str(programs().absolute().parent / "python"),
                     "HOME": str(self.folder)}
        words = ["timeout", str(patience(60)), "bash", "-e", "-c", script]
        done = subprocess.run(words, cwd=self.folder, env=os.environ | variables, text=True,
                              capture_output=True, check=False)
        self.assertIn(done.returncode, codes, f"{script}\n{done.stderr}")
        return done

    def simulate(self, config: str, settings: list[str], codes=(0,)) -> subprocess.CompletedProcess:
        options = "".join(f" --set {setting}" for setting in settings)
        return self.shell(f"starling sim --json --config {config}{options}", codes)

    def test_no_command_is_left_out(self):
        tested = "".join(map(block_with, ("starling run", "starling node", "fit.py")))
        for line in "".join(blocks("sh", README)).splitlines():
            self.assertTrue(line.startswith(NOT_RUN) or line in tested, f"no test runs: {line}")

    def test_a_generated_graph_runs_on_localhost_and_then_one_node_per_host(self):
        printed = rows(self.shell(block_with("starling run")).stdout)
        self.assertEqual((printed["status"], printed["spectral_gap"]), ("converged", "0.5"))
        done = self.shell(f"cd gossip; {LOOPBACK}\n{block_with('starling node')}")
        self.assertRegex(rows(done.stdout)["accuracy"], "^9[89]")
        summaries = (self.folder / "gossip/runs/mine").glob("node-*/summary.json")
        self.assertEqual([json.loads(file.read_text("utf-8"))["ending"] for file in summaries],
                         ["converged"] * 6)

    @label("pytorch")  # that Python has a new scikit-learn
    def test_two_hosts_get_one_estimator(self):
        script, = (block for block in blocks("python", README) if "sklearn" in block)
        (self.folder / "fit.py").write_text(script, "utf-8")
        commands = block_with("fit.py").replace("env/bin/python", torch_python())
        buffered = "unset PYTHONUNBUFFERED"  # each process writes one whole line
        first, second = self.shell(f"{LOOPBACK}\n{buffered}\n{commands}").stdout.splitlines()
        self.assertEqual(first, second)
        self.assertGreater(float(first.split()[1]), 0.97)

    def test_the_first_result_is_that_of_the_quickstart(self):
        """The simulator returns the bits of the cluster, for a fraction of its time."""
        summary = json.loads(self.simulate(QUICKSTART, [quickstart.GOSSIP]).stdout)
        config = self.shell(f"starling run --config {QUICKSTART} --print-config").stdout
        found = dict(results.rows(summary, results.known_optimum(tomllib.loads(config))))
        for method, setting in quickstart.METHODS.items():
            other = summary
            if setting:
                other = json.loads(self.simulate(QUICKSTART, [quickstart.GOSSIP, *setting.split()])
                                   .stdout)
            found[method] = quickstart.costs(other)
        printed = rows(blocks("text", README)[0])
        self.assertLessEqual({"status", *quickstart.METHODS}, set(printed))
        self.assertEqual(printed, {name: found.get(name) for name in printed})

    def test_the_example_of_two_sites_predicts(self):
        shutil.copytree(ROOT / "examples/sites", self.folder / "sites")
        text = (self.folder / "sites/run.toml").read_text("utf-8")
        commands = "".join(re.findall(r"(?m)^#   (starling .*\n)", text))
        predictions = self.shell(f"cd sites; {LOOPBACK}\n{commands}wait $!").stdout.split()
        patients = (self.folder / "sites/new.csv").read_text("utf-8").splitlines()[1:]
        self.assertEqual(len(predictions), len(patients))
        self.assertLessEqual(set(predictions), {"yes", "no"})
        north, south = sorted(self.folder.glob("sites/runs/readmission/node-*/model.safetensors"))
        self.assertEqual(oracles.read_model(north), oracles.read_model(south))
        self.assertEqual(self.shell(f"starling summary {south}").stdout, SITES_SUMMARY)

    def test_the_quickstart_reaches_its_optimum_on_a_star_and_after_a_kill(self):
        run = f"starling run --config {QUICKSTART}"
        automatic = self.shell(f"{run} --set shared.algorithm.kind=auto"
                               " --set shared.topology.kind=star")
        killed = self.shell(f"{run} --nodes 4 --kill 3@100 --restart 3@300")
        for done in automatic, killed:
            self.assertEqual(rows(done.stdout)["status"], "converged")
            self.assertLess(abs(float(rows(done.stdout)["gap f(mean) - f*"])), 1e-10)
        self.assertIn("(auto: ", rows(automatic.stdout)["algorithm"])
        self.assertIn("node 3: killed", killed.stderr)
        self.assertRegex(rows(killed.stdout)["nodes"], "^4 of 4")

    def test_the_settings_of_each_communication_mode_run(self):
        table = (ROOT / "docs/method.md").read_text("utf-8").split("\n| mode |")[1].split("\n\n")[0]
        found = [re.findall(r'`(\w+\.\w+) = "?(\w+)"?`', row) for row in table.splitlines()]
        self.assertGreaterEqual(sum(map(bool, found)), 5)
        (self.folder / "run.toml").write_text(
            '[shared]\nobjective.kind = "reference_logistic"\ntopology.nodes = 8\n', "utf-8")
        for settings in filter(None, found):
            with self.subTest(settings):
                words = [f"shared.{key}={value}" for key, value in (*settings, ("stop.steps", 5))]
                done = self.simulate("run.toml", words, (0, 3))
                self.assertGreater(json.loads(done.stdout)["steps"], 0)


if __name__ == "__main__":
    unittest.main()
