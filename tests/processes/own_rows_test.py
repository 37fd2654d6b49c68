#!/usr/bin/env python3
"""Each host has rows of its own, in its own file. No row leaves its host."""

import csv
import json
import math
import pathlib
import signal
import socket
import struct
import threading
import unittest

import oracles
from harness import DATA, Cluster, programs, run, scratch

NAMES = ["age", "sex", "pain", "pressure", "cholesterol", "sugar", "ecg", "rate", "angina"]
CLASSES = {-1.0: "absent", 1.0: "present"}


def heart() -> list[list]:
    """Rows of nine columns and a class by name. The columns differ much in size."""
    rows, labels = oracles.read_libsvm(DATA / "heart_scale.libsvm")
    sized = [[(a + 2) * 10 ** (j % 4) for j, a in enumerate(row[: len(NAMES)])] for row in rows]
    return [[*row, CLASSES[label]] for row, label in zip(sized, labels)]


def write_table(path: pathlib.Path, rows: list[list]) -> None:
    with open(path, "w", newline="", encoding="utf-8") as file:
        csv.writer(file).writerows([[*NAMES, "disease"], *rows])


def shared(nodes: int, **more) -> dict:
    return {
        "shared.name": "own",
        "shared.objective.kind": "logistic",
        "shared.objective.l2": 1e-3,
        "shared.topology.kind": "ring",
        "shared.topology.nodes": nodes,
        "shared.stop.gradient_norm": 1e-8,
        "local.hold_limit": 20.0,
        **more,
    }


class Relay:
    """Forwards connections to an address and keeps every byte that passes."""

    def __init__(self, case: unittest.TestCase, target: int):
        self.target, self.streams = target, []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        case.addCleanup(self.listener.close)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            try:
                ours, _ = self.listener.accept()
            except OSError:
                return
            try:
                theirs = socket.create_connection(("127.0.0.1", self.target))
            except OSError:  # the node does not listen yet, or has ended
                ours.close()
                continue
            for source, sink in ((ours, theirs), (theirs, ours)):
                kept = bytearray()
                self.streams.append(kept)
                threading.Thread(target=self.copy, args=(source, sink, kept), daemon=True).start()

    @staticmethod
    def copy(source, sink, kept) -> None:
        try:
            while data := source.recv(1 << 16):
                kept += data
                sink.sendall(data)
        except OSError:
            pass
        for end in (source, sink):
            end.close()


def patterns(rows: list[list[float]]) -> list[bytes]:
    """Every row as it could stand in a frame: doubles, floats or text."""
    found = []
    for row in rows:
        found += [struct.pack(f"<{len(row)}{code}", *row) for code in "df"]
        found.append(",".join(map(repr, row)).encode())
    return found


class OwnRows(unittest.TestCase):
    def setUp(self):
        self.rows = heart()
        self.tables = scratch(self)

    def cluster(self, parts: list[list[list]], **more) -> Cluster:
        for i, part in enumerate(parts):
            write_table(self.tables / f"site-{i}.csv", part)
        return Cluster(self, shared(len(parts), **more))

    def own(self, node: int) -> tuple[str, str]:
        return "--set", f"local.data={self.tables / f'site-{node}.csv'}"

    def start(self, cluster: Cluster, nodes=None) -> Cluster:
        ids = range(cluster.size) if nodes is None else nodes
        return cluster.start(ids, options={i: self.own(i) for i in ids})

    def coefficients(self, folder: pathlib.Path) -> list[float]:
        tensors = oracles.read_safetensors(folder / "model.safetensors")
        return tensors["coefficients"][1] + tensors["intercept"][1]

    def pooled(self, cluster: Cluster) -> list[float]:
        """The coefficients for the same rows in one file that all nodes read."""
        write_table(self.tables / "all.csv", self.rows)
        out = self.tables / "pooled"
        words = ("--set", f"shared.objective.data={self.tables / 'all.csv'}", "--out", out)
        done = run("starling-sim", "--config", cluster.config_file, *words)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.optimum = json.loads((out / "summary.json").read_text("utf-8"))["objective"]
        return self.coefficients(out / "node-0")

    def check(self, cluster: Cluster, relative: float = 1e-6) -> None:
        expected = self.pooled(cluster)
        for i in range(cluster.size):
            for own, pooled in zip(self.coefficients(cluster.node_folder(i)), expected):
                self.assertTrue(math.isclose(own, pooled, rel_tol=relative, abs_tol=1e-8), (i, own))
            self.assertAlmostEqual(cluster.summary(i)["objective"], self.optimum, delta=1e-9)

    def test_three_files_give_the_model_of_one_shared_file(self):
        for keys in (False, True):
            with self.subTest(keys=keys):
                cluster = self.cluster([self.rows[i::3] for i in range(3)])
                if keys:
                    cluster = Cluster(self, cluster.config, keys=True)
                self.start(cluster).finish()
                self.check(cluster)

    def test_hosts_with_one_class_each_learn_both(self):
        parts = [[row for row in self.rows if row[-1] == name] for name in CLASSES.values()]
        cluster = self.cluster(parts)
        # The test data have a class that this host lacks.
        write_table(self.tables / "test.csv", self.rows[:20])
        options = {i: (*self.own(i), "--set", f"local.test_data={self.tables / 'test.csv'}")
                   for i in range(2)}
        cluster.start(options=options).finish()
        self.check(cluster)

    def test_settings_that_do_not_fit_are_refused_in_one_line(self):
        for key, value in (
            ("shared.objective.partition", "sorted"),
            ("shared.membership.on_death", "adopt"),
            ("shared.mixing.aggregator", "geometric_median"),
        ):
            with self.subTest(key):
                cluster = self.cluster([self.rows[i::2] for i in range(2)], **{key: value})
                self.start(cluster, [0])
                self.assertEqual(cluster.wait(20), {0: 2})
                lines = cluster.nodes[0].errors().strip().split("\n")
                self.assertEqual(len(lines), 1, lines)
                self.assertIn(f'{key} = "{value}": with local.data, ', lines[0])

    def test_no_frame_carries_a_row(self):
        for precision in ("float64", "float32"):
            with self.subTest(precision=precision):
                changed = {"shared.precision": precision, "shared.security": "none"}
                if precision == "float32":
                    changed["shared.stop.gradient_norm"] = 1e-3
                cluster = self.cluster([self.rows[i::3] for i in range(3)], **changed)
                relays = [Relay(self, cluster.port(i)) for i in range(3)]
                for i in range(3):
                    book = [f"tcp://127.0.0.1:{relay.port}" for relay in relays]
                    book[i] = cluster.addresses[i]
                    cluster.config_of[i] = cluster.write_config(f"node-{i}.toml", book)
                raw = [row[:-1] for row in self.rows]
                wanted = patterns(raw) + patterns(oracles.standardize(raw))
                self.start(cluster).until_logged("listening on", [0])
                # The search must find the one row that somebody sends.
                with socket.create_connection(("127.0.0.1", relays[0].port)) as planted:
                    planted.sendall(b"planted" + wanted[3])
                cluster.finish()
                streams = [bytes(stream) for relay in relays for stream in relay.streams]
                self.assertGreater(sum(map(len, streams)), 10_000)
                found = [s for s in streams if any(row in s for row in wanted)]
                self.assertEqual([s.startswith(b"planted") for s in found], [True])

    def test_a_host_that_is_killed_returns_with_its_rows(self):
        cluster = self.cluster([self.rows[i::4] for i in range(4)])
        options = {i: (*self.own(i), "--await", "2@3") for i in range(4)}
        options[2] += ("--kill-at", "1")
        cluster.start(options=options)
        cluster.wait(60, [cluster.nodes[2]])
        cluster.restart(2, options=self.own(2))
        cluster.finish()
        self.check(cluster)

    def test_a_model_without_a_host_says_so(self):
        for on_death, code, said in (("drop", 0, "lacks the data of node 2"),
                                     ("wait", 4, "is unfinished: lost node")):
            keys = {"shared.membership.on_death": on_death, "local.hold_limit": 2.0}
            cluster = self.cluster([self.rows[i::3] for i in range(3)], **keys)
            self.start(cluster, [0, 1]).start([2], {2: (*self.own(2), "--kill-at", "2")})
            self.assertEqual(cluster.wait(60), {0: code, 1: code, 2: 137}, cluster.messages())
            model = cluster.node_folder(0) / "model.safetensors"
            predicted = run("starling", "predict", model, self.tables / "site-0.csv")
            self.assertIn(said, predicted.stderr)
            self.assertIn(said, run("starling", "summary", model).stdout)
            if code == 0:
                self.assertEqual(cluster.summary(1)["missing_nodes"], [2])
                merged = cluster.folder / "merged"
                run("tools/collect", cluster.out, "--out", merged, "--bin", programs())
                report = (merged / "report.html").read_text("utf-8")
                self.assertIn("without the data of node<td>2", report)

    def test_the_rows_of_a_host_that_never_came_are_unknown(self):
        keys = {"shared.membership.min_nodes": 2, "local.start_limit": 3.0}
        cluster = self.cluster([self.rows[i::3] for i in range(3)], **keys)
        self.assertEqual(self.start(cluster, [0, 1]).wait(60), {0: 4, 1: 4})
        self.assertIsNone(cluster.summary(0)["samples_configured"])
        self.assertIn("node 2: 180 of an unknown number of samples", cluster.log(0))

    def test_a_class_that_the_run_does_not_know_refuses_only_the_late_host(self):
        late = [[*row[:-1], "unclear"] for row in self.rows[2::3]]
        endless = {"shared.stop.gradient_norm": 0, "shared.stop.steps": 1_000_000_000}
        endless["shared.algorithm.kind"] = "mudag"
        limits = {"shared.membership.min_nodes": 2, "local.start_limit": 3.0}
        cluster = self.cluster([self.rows[0::3], self.rows[1::3], late], **endless, **limits)
        self.start(cluster, [0, 1]).reach(10)
        self.start(cluster, [2])
        self.assertEqual(cluster.wait(60, [cluster.nodes[2]]), {2: 2})
        self.assertIn('unknown class "unclear"', cluster.nodes[2].errors())
        self.assertIn('"absent", "present"', cluster.nodes[2].errors())
        cluster.nodes[0].signal(signal.SIGINT)
        self.assertEqual(cluster.wait(60, [cluster.nodes[0], cluster.nodes[1]]), {0: 130, 1: 130})

    def test_hosts_with_other_columns_end_with_the_name_of_the_column(self):
        cluster = self.cluster([self.rows[i::3] for i in range(3)])
        text = (self.tables / "site-2.csv").read_text("utf-8")
        (self.tables / "site-2.csv").write_text(text.replace("pressure", "blood_pressure"), "utf-8")
        self.assertEqual(set(self.start(cluster).wait(60).values()), {2}, cluster.messages())
        for node in cluster.nodes.values():
            self.assertIn('column 4 is "blood_pressure" on node 2', node.errors())


if __name__ == "__main__":
    unittest.main()
