#!/usr/bin/env python3
"""Every subcommand works after tools/quickstart, and so do the commands of earlier releases.

Argument: the folder of the built programs.
"""

import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
SIMULATION = ROOT / "tests/simulation"
NETWORK = ("--config", SIMULATION / "faults.toml", "--executor", "network")


class Commands(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def call(self, program, *words, code=0):
        done = subprocess.run([PROGRAMS / program, *map(str, words)], cwd=self.folder, text=True,
                              capture_output=True, timeout=240, check=False)
        self.assertEqual(done.returncode, code, f"{words}\n{done.stdout}{done.stderr}")
        return done

    def write(self, name, text):
        (self.folder / name).write_text(text, "utf-8")
        return self.folder / name


class Subcommands(Commands):
    def copy_what_the_quickstart_builds(self):
        script = (ROOT / "tools/quickstart").read_text("utf-8").replace("\\\n", "")
        targets = re.search(r"^tools/build release (.*)", script, re.MULTILINE).group(1)
        (self.folder / "bin").mkdir()
        for name in targets.replace("starling_node_program", "starling-node").split():
            shutil.copy(PROGRAMS / name, self.folder / "bin")
        (self.folder / "share").symlink_to(PROGRAMS.parent / "share")
        return self.folder / "bin/starling"

    def test_every_subcommand_works_with_the_programs_of_the_quickstart(self):
        starling = self.copy_what_the_quickstart_builds()
        shutil.copy(ROOT / "data/heart_scale.libsvm", self.folder / "rows.libsvm")
        self.write("run.toml", 'shared.objective = {kind = "logistic", data = "rows.libsvm"}\n'
                   "shared.topology.nodes = 2\nshared.stop.steps = 2\n")
        self.write("ssh", f'#!/bin/sh\nshift\nHOME={self.folder} exec sh -c "$1"\n').chmod(0o755)
        self.write("hosts.txt", "a\nb\n")
        alone = "--config run.toml --id 0 --set shared.topology.nodes=1"
        expected = {
            "demo --help": "--out DIR",  # tests/processes/first_projects_test.py runs it
            "init study": "Wrote study/run.toml",
            "run --config run.toml --out run --json": r'"steps": 2\b',
            "status run": "node 1: ended at step 2",
            "stop run --id 0": "node 0: ended at step 2",
            "launch --hosts hosts.txt --ssh ./ssh run.toml --json": r'"steps": 2\b',
            "compare run.toml --algorithms extra,dgd_atc": "dgd_atc",
            "collect run --out merged --json": r'"steps": 2\b',
            f"node {alone} --meet meet --progress json": '"step"',
            f"check {alone}": "configuration OK",
            "keygen --nodes 2 --output keys": "public_keys.toml",
            "token": r"^stl1_[0-9a-f]{56}\n",
            "graph inspect ring --nodes 5": "spectral_gap",
            "predict run/node-0/model.safetensors rows.libsvm": r"([-+]?1\n){270}",
            "evaluate run/node-0/model.safetensors rows.libsvm": "accuracy",
            "summary run/node-0/model.safetensors": "not converged",
            "list codecs": "top_k",
            "sim --config run.toml --json": r'"steps": 2\b',
            "sim --config run.toml --executor network": "trace=",
            "completion bash": "_starling",
            "help keys": "shared.algorithm.kind",
        }
        expected["hub --help"] = r"--hub \[--sites FILE"  # it would run for ever
        expected["switch --help"] = r"usage: starling switch"  # it needs a cluster that runs
        self.assertEqual({command.split()[0] for command in expected},
                         set(self.call(starling, "complete", "").stdout.split()))
        for command, pattern in expected.items():
            with self.subTest(command):
                done = self.call(starling, *command.split())
                self.assertRegex(done.stdout + done.stderr, pattern)

    def test_options_after_a_subcommand_belong_to_it(self):
        for words in (("sim", "--help"), ("-h", "sim"), ("help", "sim")):
            self.assertIn("usage: starling sim", self.call("starling", *words).stdout)
        self.assertIn("starling-sim 0.", self.call("starling", "sim", "--version").stdout)
        self.assertIn("no subcommand '--json'", self.call("starling", "--json", code=2).stderr)


class EarlierReleases(Commands):
    def test_the_simulator_keeps_its_second_name(self):
        self.assertIn("trace=", self.call("starling-sim-network", *NETWORK).stdout)

    def test_compressors_are_the_codecs(self):
        old = self.call("starling-sim", "list", "compressors", "--json")
        new = self.call("starling-sim", "list", "codecs", "--json")
        self.assertEqual(json.loads(old.stdout)["compressors"], json.loads(new.stdout)["codecs"])
        self.assertRegex(old.stderr, 'warning: .*"codecs"')
        self.assertEqual(new.stderr, "")

    def test_options_of_the_graph_tool_may_stand_before_the_command(self):
        old = self.call("starling-topology", "--to", "json", "--nodes", 5, "convert", "ring")
        new = self.call("starling-topology", "convert", "ring", "--to", "json", "--nodes", 5)
        self.assertEqual(json.loads(old.stdout), json.loads(new.stdout))

    def test_robustness_takes_its_old_options(self):
        command = (ROOT / "tools/robustness", "--rules", "none", "--attacks", "sign_flip")
        old = self.call(*command, "--liars", "0,6", "--sim", PROGRAMS / "starling-sim")
        new = self.call(*command, "--byzantine", "0,6", "--bin", PROGRAMS)
        self.assertEqual(old.stdout, new.stdout)
        self.assertRegex(old.stderr, "warning: .*--byzantine\n.*warning: .*--bin")

    def test_the_fault_proxy_prints_the_version(self):
        version = self.call("starling", "--version").stdout.split()[1]
        done = self.call(ROOT / "tools/fault-proxy", "--version")
        self.assertEqual(done.stdout, f"starling {version}\n")

    def simulate(self, faults):
        """The hashes of the events of two seeds, and the lines that the warnings suggest."""
        done = self.call("starling-sim", *NETWORK, "--nodes", 10, "--seeds", "1..2",
                         "--faults", faults, "--set", "local.silence_limit=5")  # not endless
        traces = re.findall(r"trace=\w+", done.stdout)
        self.assertEqual(len(traces), 2)
        return traces, re.findall(r'warning: .*:\d+: .*"(.*)"', done.stderr)

    def test_old_fault_files_give_the_same_runs_as_their_successors(self):
        for old, new, faults in (("dead_before_a_switch", "dead_before_a_switch", 2),
                                 ("healed_amid_a_switch", "repair_during_switch", 7),
                                 ("quick_restart", "quick_restart", 2)):
            with self.subTest(old):
                traces, suggested = self.simulate(SIMULATION / f"56be1a8/{old}.faults")
                self.assertEqual(self.simulate(SIMULATION / f"{new}.faults"), (traces, []))
                self.assertEqual(len(suggested), faults)

    def test_the_other_old_faults_have_new_forms_too(self):
        forms = {
            "half_open 1-2": "edge 1>2 silent-close",
            "refuse 1, 0.1 s": "node 1 refuse 0.1",
            "leave 2": "node 2 leave",
            "crash 3": "node 3 kill",
            "flip 2-1": "edge 2>1 flip-bit",
            "twice 2-1": "edge 2>1 duplicate",
            "outage 4, 0 s, again after 1 s": "node 4 kill-all 0 restart 1",
            "full_disk 5, 0.1 s": "node 5 full-disk 0.1",
            "rot 6": "node 6 spoil-checkpoint",
            # Not all of these are edges of the graph.
            **{f"cut 0-{j}": f"edge 0-{j} reset" for j in range(1, 10)},
        }
        file = self.write("old.faults", "".join(f"0.9 s: {old}\n" for old in forms))
        self.assertEqual(self.simulate(file)[1], [f"at 0.9 {new}" for new in forms.values()])

    def test_a_wrong_old_fault_is_refused_with_its_line(self):
        for fault in ("cut 1", "cut 1-1", "cut 1-99", "melt 1-2", "stall 1-2", "crash 1, 2 s",
                      "pause 3, 1 s", "partition 1, 1 s", "cut 1-2, again after 1 s"):
            file = self.write("wrong.faults", f"# a comment\n1 s: {fault}\n")
            done = self.call("starling-sim", *NETWORK, "--faults", file, code=2)
            self.assertIn("wrong.faults:2: ", done.stderr)


if __name__ == "__main__":
    PROGRAMS = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
