"""Sites that share no folder, set up as in docs/hosts.md."""

import json
import subprocess

import oracles
from harness import (Node, TcpAddresses, as_they_end, end, orderly_codes, patience, programs, run,
                     scratch, until)
from own_rows_test import heart, write_table


class Sites:
    """Each site has a folder with its table, its key, run.toml and sites.txt."""

    def __init__(self, case, count, settings="", l2=0.01):
        self.case, self.root, self.lines, self.processes = case, scratch(case), {}, []
        self.rows = [heart()[i::count] for i in range(count)]
        self.config = f'[shared]\nname = "study"\nobjective.l2 = {l2}\n{settings}\n'
        self.l2 = l2
        case.addCleanup(end, self.processes, seconds=0)
        for i in range(count):
            self.folder(i).mkdir()
            write_table(self.folder(i) / "rows.csv", self.rows[i])
            own = '[local]\ndata = "rows.csv"\n'
            (self.folder(i) / "run.toml").write_text(self.config + own, "utf-8")

    def folder(self, i):
        return self.root / f"site-{i}"

    def free_addresses(self, count):
        held = TcpAddresses(count)
        self.case.addCleanup(held.close)
        held.release()
        return [address.removeprefix("tcp://") for address in held.addresses]

    def keygen(self, i, *words):
        self.lines[i] = subprocess.check_output(
            [programs() / "starling", "keygen", "--id", str(i), *words], cwd=self.folder(i),
            text=True, stderr=subprocess.DEVNULL)

    def send_lines(self, ids):
        for i in ids:
            (self.folder(i) / "sites.txt").write_text("".join(self.lines.values()), "utf-8")

    def start(self, i, *words, before=()):
        command = [*before, "env", "-C", self.folder(i), programs() / "starling", "node",
                   "--config", "run.toml", "--sites", "sites.txt", *words]
        return Node(i, command, self.folder(i) / "output", self.processes)

    def finish(self, nodes, code=None):
        for node in as_they_end(nodes, patience(60)):
            codes = orderly_codes(self.result(node.id, "")) if code is None else (code,)
            self.case.assertIn(node.poll(), codes, node.errors() + node.stdout.read_text("utf-8"))

    def result(self, i, name):
        return self.folder(i) / f"runs/study/node-{i}" / name

    def logged(self, i, text):
        log = self.result(i, "log.txt")
        until(lambda: log.exists() and text in log.read_text("utf-8"), 60, f"node {i}: {text}")

    def summary(self, i):
        return json.loads(self.result(i, "summary.json").read_text("utf-8"))

    def status(self, i):
        done = run("starling", "status", self.folder(i) / "runs/study", "--json")
        return json.loads(done.stdout)["nodes"][0] if done.stdout else {}

    def running(self, i, members, step=0):
        """The status of site i, as soon as it runs with these members beyond this step."""
        def now():
            status = self.status(i)
            runs = status.get("phase") == "running" and status["members"] == list(members)
            return status if runs and status["step"] >= step else None

        return until(now, 60, f"site {i} runs with {list(members)} at step {step}")

    def expect_pooled_optimum(self, ids=None):
        ids = ids or range(len(self.rows))
        rows = sum((self.rows[i] for i in ids), [])
        write_table(self.root / "all.csv", rows)
        config = self.root / "all.toml"
        config.write_text(f'[shared.objective]\ndata = "all.csv"\nl2 = {self.l2}\n', "utf-8")
        done = run("starling-sim", "--config", config, "--out", self.root / "all", "--set",
                   "shared.topology.nodes=1")
        self.case.assertEqual(done.returncode, 0, done.stderr)
        expected = oracles.read_safetensors(self.root / "all/node-0/model.safetensors")
        for i in ids:
            summary = self.summary(i)
            self.case.assertEqual((summary["samples_used"], summary["missing_nodes"]),
                                  (len(rows), []))
            found = oracles.read_safetensors(self.result(i, "model.safetensors"))
            for a, b in zip(found["coefficients"][1], expected["coefficients"][1], strict=True):
                self.case.assertAlmostEqual(a, b, delta=1e-7)
