#!/usr/bin/env python3
"""The commands and settings of the README and of docs/examples.md give the printed results.

examples_test.py runs the table of examples.
"""

import json
import os
import re
import subprocess
import tomllib
import unittest

import oracles
from harness import ROOT, patience, programs, scratch
from launcher import quickstart, results

README = (ROOT / "README.md").read_text("utf-8")
EXAMPLES = (ROOT / "docs/examples.md").read_text("utf-8")
QUICKSTART = "configs/quickstart.toml"
# These install, build or start all tests. The last one is a part of examples_test.py.
NOT_RUN = ("tools/quickstart", "tools/test", "tools/install-deps", "pip install", "cmake ",
           "python3 -m venv")
FIRST_STEPS = ("starling demo ", "starling init study ")  # first_projects_test.py runs these
SITES, EXPERIMENTS = "Train on private data", "Run your own experiment"


def blocks(language: str, text: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.MULTILINE | re.DOTALL)


def block_with(command: str) -> str:
    block, = (block for block in blocks("sh", README) if f"\n{command} " in f"\n{block}")
    return block


def section(title: str) -> str:
    return EXAMPLES.split(f"\n## {title}\n")[1].split("\n## ")[0]


def printed_settings(text: str) -> list[tuple[str, list[str]]]:
    """The settings in each line outside code blocks, with the configuration that this line names
    or else that of the quickstart. A setting is any code with a dotted key and an equals sign."""
    found = []
    for line in re.sub(r"^```.*?^```", "", text, flags=re.MULTILINE | re.DOTALL).splitlines():
        spans = re.findall(r"`([^`]+)`", line)
        settings = [span for span in spans if re.match(r"\w+(\.\w+)+ *=", span)]
        configs = [span for span in spans if span.endswith(".toml")]
        if settings:
            found.append((configs[0] if configs else QUICKSTART, settings))
    return found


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
        variables = {"PATH": f"{programs().absolute()}:{os.environ['PATH']}"}
        words = ["timeout", str(patience(60)), "bash", "-e", "-c", script]
        done = subprocess.run(words, cwd=self.folder, env=os.environ | variables, text=True,
                              capture_output=True, check=False)
        self.assertIn(done.returncode, codes, f"{script}\n{done.stderr}")
        return done

    def simulate(self, config: str, settings: list[str], codes=(0,)) -> subprocess.CompletedProcess:
        options = "".join(f" --set {setting}" for setting in settings)
        return self.shell(f"starling sim --json --config {config}{options}", codes)

    def test_no_command_is_left_out(self):
        tested = blocks("sh", section(SITES) + section(EXPERIMENTS))
        self.assertEqual(len(tested), 2)
        tested += [block_with("starling run"), block_with("starling switch")]
        for block in blocks("sh", README + EXAMPLES):
            for line in [] if block in tested else block.splitlines():
                self.assertTrue(line.startswith(NOT_RUN + FIRST_STEPS), f"no test runs: {line}")

    def test_a_generated_graph_runs_on_localhost(self):
        printed = rows(self.shell(block_with("starling run")).stdout)
        self.assertEqual((printed["status"], printed["spectral_gap"]), ("converged", "0.5"))

    def test_one_node_per_host_switches_its_graph(self):
        """With a slower algorithm and no target, the run cannot end before the switch."""
        node, switch = block_with("starling switch").splitlines()
        node = node.replace("--id 0", "--id $i").replace("/shared/", "")
        done = self.shell(f"""
            export STARLING_LOCAL_BIND='tcp://127.0.0.1:*' STARLING_SHARED_STOP_GRADIENT_NORM=0
            export STARLING_SHARED_STOP_STEPS=1000000000 STARLING_SHARED_ALGORITHM_KIND=acc_gt
            starling init gossip --out . > /dev/null
            trap 'kill -9 $(jobs -p)' EXIT
            for i in $(seq 0 5); do {node} & done
            until starling status runs/mine > /dev/null; do sleep 0.2; done
            {switch}""")
        self.assertRegex(done.stdout, r"^switched at step \d+ to kind = base_graph")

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

    def test_two_sites_train_predict_and_print_the_table(self):
        (script,), (table,) = blocks("sh", section(SITES)), blocks("text", section(SITES))
        self.assertEqual(self.shell(script + "wait $!").stdout, table)
        north, south = (oracles.read_model(self.folder / "runs" / node / "model.safetensors")
                        for node in ("north/node-0", "south/node-1"))
        self.assertEqual(north, south)
        predictions = (self.folder / "predictions.csv").read_text("utf-8").split()
        patients = (ROOT / "examples/sites/new.csv").read_text("utf-8").splitlines()[1:]
        self.assertEqual(len(predictions), len(patients))
        self.assertLessEqual(set(predictions), {"yes", "no"})

    def test_the_experiments_reach_the_optimum(self):
        script, = blocks("sh", section(EXPERIMENTS))
        automatic, killed = (self.shell(command) for command in script.splitlines())
        for done in automatic, killed:
            self.assertEqual(rows(done.stdout)["status"], "converged")
            self.assertLess(abs(float(rows(done.stdout)["gap f(mean) - f*"])), 1e-10)
        self.assertIn("(auto: ", rows(automatic.stdout)["algorithm"])
        self.assertIn("node 3: killed", killed.stderr)
        self.assertRegex(rows(killed.stdout)["nodes"], "^4 of 4")

    def test_every_setting_runs_on_its_configuration(self):
        found = printed_settings(README + EXAMPLES)
        self.assertGreaterEqual(len(found), 5)
        for config, settings in found:
            with self.subTest(config=config, settings=settings):
                done = self.simulate(config, [*settings, "shared.stop.steps=5"], (0, 3))
                self.assertGreater(json.loads(done.stdout)["steps"], 0)

    def test_a_setting_that_does_not_fit_would_be_found(self):
        text = "Set `shared.compression.codec=dither`.\nOr `mixing.steps = 3`."
        found = printed_settings(text)
        self.assertEqual([config for config, _ in found], [QUICKSTART, QUICKSTART])
        for config, settings in found:
            self.simulate(config, settings, (2,))


if __name__ == "__main__":
    unittest.main()
