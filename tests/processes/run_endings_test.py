#!/usr/bin/env python3
"""A model says how its run has ended, and a restart keeps the results of a node."""

import json
import os
import pty
import re
import shlex
import signal
import subprocess
import sys
import unittest

import oracles
from harness import DATA, ROOT, Cluster, Process, end, heart, programs, run, until

TARGET = {"shared.stop.gradient_norm": 1e-3}
FAR = {"shared.stop.gradient_norm": 1e-12, "shared.algorithm.step_size": 1e-9}
PAIRWISE = {"shared.synchrony.mode": "pairwise", "shared.algorithm.kind": "auto"}
CHECKPOINTS = {"shared.membership.checkpoint_every": 20}
WARNINGS = {"target missed": "has missed its target", "interrupted": "was interrupted",
            "failed": "is unfinished"}


def steps(count: int) -> dict:
    return {"shared.stop.steps": count}


def read_json(path) -> dict:
    return json.loads(path.read_text("utf-8"))


def launcher(cluster: Cluster, *words) -> list:
    return ["--bin", programs(), "--config", cluster.config_file, "--out", cluster.out, *words]


class Endings(unittest.TestCase):
    def expect(self, out, status: str, ending: str, nodes=(0, 1)) -> None:
        for i in nodes:
            summary = read_json(out / f"node-{i}/summary.json")
            self.assertEqual((summary["status"], summary["ending"]), (status, ending))
            model = out / f"node-{i}/model.safetensors"
            header, _ = oracles.split_safetensors(model.read_bytes())
            self.assertEqual(header["__metadata__"]["ending"], ending)
        rows = DATA / "heart_scale.libsvm"
        for words in ("summary", model), ("predict", model, rows), ("evaluate", model, rows):
            done = run("starling-model", *words)
            self.assertEqual(done.returncode, 0, done.stderr)
            said = re.findall("^warning.* this model .*", done.stdout + done.stderr, re.MULTILINE)
            self.assertEqual(len(said), ending in WARNINGS, said)
            self.assertIn(WARNINGS.get(ending, ""), "".join(said))

    def test_nodes_and_simulators_name_the_target_or_the_budget(self):
        seconds = {"shared.stop.seconds": 0.05}
        for keys, code, status, ending in (
            (TARGET, 0, "converged", "converged"),
            (steps(5), 0, "stopped", "all steps done"),
            (seconds, 0, "stopped", "all steps done"),
            ({"shared.algorithm.kind": "newton"} | steps(1), 0, "stopped", "target missed"),
            (FAR | steps(5), 3, "budget", "target missed"),
            (FAR | seconds, 3, "budget", "target missed"),
            ({"shared.algorithm.step_size": 1e4} | steps(1000), 1, "failed", "failed"),
        ):
            with self.subTest(keys):
                cluster = Cluster(self, heart(2, "path", **keys)).start()
                self.assertEqual(cluster.wait(60), {0: code, 1: code})
                self.assertEqual(cluster.summarize()["ending"], ending)
                if status != "failed":  # a model that has diverged predicts nothing
                    self.expect(cluster.out, status, ending)
                has_clock = "shared.stop.seconds" in keys  # the network executor refuses it
                for executor in ["lockstep"] if has_clock else ["lockstep", "network"]:
                    out = cluster.lockstep_folder(code, "--executor", executor)
                    self.assertEqual(read_json(out / "summary.json")["ending"], ending)
                    if status != "failed":
                        self.expect(out, status, ending)

    def test_a_request_to_one_node_marks_the_models_of_all(self):
        for keys in {}, FAR, PAIRWISE:
            for number in signal.SIGINT, signal.SIGTERM, None:
                with self.subTest(keys=keys, signal=number):
                    cluster = Cluster(self, heart(2, "path", **keys)).start()
                    cluster.reach(1)
                    if number:
                        cluster.nodes[0].signal(number)
                    else:
                        run("starling", "stop", cluster.out, "--id", 0)
                    self.expect(cluster.finish().out, "stopped", "interrupted")
                    self.assertEqual(cluster.summarize()["ending"], "interrupted")

    def test_pairwise_nodes_have_done_all_steps_when_the_fastest_has(self):
        cluster = Cluster(self, heart(2, "path", **PAIRWISE, **steps(300))).start().finish()
        self.expect(cluster.out, "stopped", "all steps done")

    def test_a_node_that_leaves_is_interrupted(self):
        cluster = Cluster(self, heart(3, **{"shared.membership.on_death": "drop"})).start()
        cluster.reach(1)
        cluster.nodes[2].signal(signal.SIGTERM)
        cluster.wait(60, [cluster.nodes[2]])
        self.expect(cluster.out, "left", "interrupted", [2])

    def test_a_run_whose_terminal_closes_leaves_models_and_a_report(self):
        cluster = Cluster(self, heart(2, "path"))
        screen, terminal = pty.openpty()
        process = Process([sys.executable, ROOT / "tools/cluster", *launcher(cluster)],
                          prepare=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL),
                          stdout=terminal, stderr=terminal)
        self.addCleanup(end, [process], 0)
        os.close(terminal)
        until(lambda: all("running with" in cluster.log(i) for i in (0, 1)), 60, "the start")
        os.close(screen)
        for _ in range(2):  # from the shell and from the kernel
            process.signal(signal.SIGHUP)
        until(lambda: process.poll() is not None, 60, "the end")
        self.assertEqual(process.poll(), 128 + signal.SIGHUP)
        self.expect(cluster.out, "stopped", "interrupted")
        self.assertIn("was interrupted", (cluster.out / "report.html").read_text("utf-8"))


class Restarts(unittest.TestCase):
    def curve(self, cluster: Cluster, node: int) -> list[dict]:
        lines = (cluster.node_folder(node) / "metrics.jsonl").read_text("utf-8").splitlines()
        curve = list(map(json.loads, lines))
        for key in "step", "gossip_steps", "bytes_sent", "elapsed":
            values = [line[key] for line in curve]
            self.assertEqual(values, sorted(set(values) if key == "step" else values), key)
        return curve

    def start_alone(self, cluster: Cluster, *words) -> None:
        node = cluster.restart(1, options=("--set", "local.start_limit=0.1", *words))
        self.assertEqual(cluster.wait(60, [node]), {1: 4})

    def test_a_finished_node_that_finds_nobody_changes_only_its_log(self):
        for keys in TARGET, steps(5), FAR | steps(5), FAR | steps(50) | CHECKPOINTS:
            cluster = Cluster(self, heart(2, "path", **keys))
            cluster.start().wait(60)

            def files(folder=cluster.node_folder(1)):
                return {path: path.read_bytes() for path in folder.rglob("*")
                        if path.is_file() and not path.name.startswith("log.")}

            before = files()
            self.start_alone(cluster)
            self.assertEqual(files(), before, keys)

    def test_a_new_run_replaces_curves_and_summary(self):
        cluster = Cluster(self, heart(2, "path", **steps(30)))
        for _ in range(2):
            curve = self.curve(cluster.start().finish(), 1)
            self.assertEqual(curve[0]["step"], 0)
            self.assertLessEqual(curve[-1]["bytes_sent"], cluster.summary(1)["bytes_sent"])
        self.start_alone(cluster, "--set", "shared.objective.l2=0.5")
        self.assertEqual((cluster.summary(1)["status"], self.curve(cluster, 1)), ("failed", []))

    def test_a_run_that_resumes_continues_its_curves(self):
        cluster = Cluster(self, heart(2, "path", **CHECKPOINTS, **steps(50))).start().finish()
        before = [line for line in self.curve(cluster, 1) if line["step"] < 40]
        with open(cluster.node_folder(1) / "metrics.jsonl", "a", encoding="utf-8") as file:
            file.write('{"id":1,"st')  # as after a power failure
        cluster.start(options=dict.fromkeys((0, 1), ("--set", "shared.stop.steps=70"))).finish()
        done = run("tools/cluster", *launcher(cluster, "--set", "shared.stop.steps=95"))
        self.assertEqual(done.returncode, 0, done.stderr)
        curve = self.curve(cluster, 1)
        self.assertEqual(curve[:len(before)], before)
        self.assertEqual([line["step"] for line in curve[:95]], list(range(95)))

    def test_a_node_that_returns_without_a_checkpoint_keeps_its_curves(self):
        cluster = Cluster(self, heart(3, **steps(90), **{"local.hold_limit": 600.0}))
        cluster.start(options={1: ("--kill-at", 40)}).wait(60, [cluster.nodes[1]])
        before = self.curve(cluster, 1)[:30]
        cluster.restart(1)
        curve = self.curve(cluster.finish(), 1)
        self.assertEqual((len(before), curve[:30]), (30, before))
        self.assertGreaterEqual(curve[-1]["step"], 89)

    def test_the_services_start_only_a_run_that_is_not_over(self):
        def starts(unit: str) -> bool:
            text = (ROOT / "examples/deploy" / unit).read_text("utf-8").replace("%i", "1")
            line, = re.findall("^ExecCondition=(.*)$", text, re.MULTILINE)
            line = line.replace("/etc/starling/run.toml", str(cluster.config_file))
            words = shlex.split(line.replace("/var/lib/starling", str(cluster.out)))
            return subprocess.call(words, cwd=cluster.folder) == 0

        units = "starling@.service", "starling-site.service"
        for keys in TARGET, steps(5), FAR | steps(5):
            cluster = Cluster(self, heart(2, "path", **keys))
            os.utime(cluster.config_file, (0, 0))
            self.assertEqual(list(map(starts, units)), [True, True])
            cluster.start().wait(60)
            self.assertEqual(list(map(starts, units)), [False, False], keys)
        os.utime(cluster.config_file, (2**32, 2**32))
        self.assertTrue(starts(units[0]), "with a new configuration")
        endless = dict.fromkeys((0, 1), ("--set", "shared.stop.steps=1000000000"))
        os.utime(cluster.config_file, (0, 0))
        cluster.start(options=endless).reach(1)
        self.assertTrue(starts(units[0]), "after a power failure in the next run")
        cluster.nodes[1].signal(signal.SIGTERM)
        cluster.finish()
        self.assertTrue(starts(units[0]), "after a reboot in the next run")


if __name__ == "__main__":
    unittest.main()
