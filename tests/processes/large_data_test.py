#!/usr/bin/env python3
"""Nodes that hold only their own rows: shares of a common file, parts, and wide files per host."""

import gzip
import shutil
import signal
import unittest

import oracles
from harness import Cluster, label, large_data, log_times, programs, run, scratch, skip
from namespaces_test import ADDRESSES, PORT, Hosts

try:
    import numpy as np
except ImportError:
    skip("there is no numpy (Debian: python3-numpy)")


def sparse_lines(rows, columns, seed):
    random = np.random.default_rng(seed)
    for row in range(rows):
        used = sorted({1 + row % 2, columns, *random.integers(3, columns, 20).tolist()})
        yield f"{int(random.random() < 0.2 + 0.6 * (row % 2))} " + " ".join(
            f"{j}:{random.integers(1, 9)}" for j in used) + "\n"


def table_lines(rows, seed=1):
    """With a rare level, gaps, and a column of digits."""
    random = np.random.default_rng(seed)
    yield "age,dose,ward,smoker,weight,died\n"
    for row in range(rows):
        age, dose = random.normal(60, 12), random.gamma(2)
        ward = "rare" if row % (rows // 7) == 3 else ("north", "south", "east")[row % 3]
        died = int(random.random() < 1 / (1 + np.exp(3 - 0.04 * age - 0.2 * dose)))
        given = "NA" if row % 13 == 0 else dose
        yield f"{age},{given},{ward},{row % 5 // 4},{row % 4 / 2},{died}\n"


def settings(nodes, **keys):
    return {"shared.topology.nodes": nodes, "shared.objective.kind": "logistic",
            **{key.replace("__", "."): value for key, value in keys.items()}}


def coefficients(cluster, node=0):
    model = oracles.read_safetensors(cluster.node_folder(node) / "model.safetensors")
    return np.array(model["coefficients"][1] + model["intercept"][1])


class CommonFile(unittest.TestCase):
    def test_a_node_holds_little_more_than_its_share(self):
        if "san" in programs().parent.name:
            self.skipTest("a sanitizer needs more memory")
        folder, nodes = scratch(self), 4
        random = np.random.default_rng(1)
        x = random.integers(0, 99, (40_000, 400)).astype(np.float32)
        y = random.integers(0, 2, len(x))
        np.save(folder / "x.npy", x)
        np.save(folder / "y.npy", y)
        np.savetxt(folder / "x.csv", np.column_stack([x, y]), "%d", ",")
        for name, more in (("x.npy", {"shared__objective__labels": str(folder / "y.npy")}),
                           ("x.csv", {})):
            with self.subTest(name):
                cluster = Cluster(self, settings(
                    nodes, shared__objective__data=str(folder / name), shared__stop__steps=10**6,
                    shared__algorithm__kind="dgd_atc", shared__algorithm__step_size=1e-3,
                    shared__objective__l2=0.1, **more)).start()
                cluster.reach(1)
                peak = max(node.memory_peak() for node in cluster.nodes.values())
                cluster.nodes[0].signal(signal.SIGINT)
                cluster.finish()
                self.assertLess(peak, 2 * 8 * x.size / nodes)

    def test_shares_of_a_table_give_the_model_and_the_description_of_one_process(self):
        table = scratch(self) / "table.csv"
        table.write_text("".join(table_lines(30_000)))
        for more in ({"shared__objective__missing": "mean", "shared__objective__weights": "weight"},
                     {"shared__objective__missing": "drop", "shared__objective__l2": 0.01,
                      "shared__objective__scale": "standardize",
                      "shared__objective__partition": "sorted"}):
            with self.subTest(**more):
                cluster = Cluster(self, settings(3, shared__objective__data=str(table), **more))
                cluster.start().finish()
                whole = cluster.lockstep_folder(0) / "node-1"
                for name in ("samples", "description.json"):
                    self.assertEqual((cluster.node_folder(1) / name).read_text(),
                                     (whole / name).read_text())
                self.assertEqual(oracles.read_model(whole / "model.safetensors"),
                                 cluster.models()[1])

    def test_a_start_without_a_node_has_the_scaling_of_the_whole_file(self):
        table = scratch(self) / "table.csv"
        table.write_text("".join(table_lines(30_000)))
        cluster = Cluster(self, settings(
            3, shared__objective__data=str(table), shared__objective__missing="mean",
            shared__membership__min_nodes=2, shared__membership__on_death="adopt",
            local__start_limit=2))
        cluster.start([1, 2]).finish()
        whole = oracles.read_safetensors(cluster.lockstep_folder(0) / "node-1/model.safetensors")
        model = oracles.read_safetensors(cluster.node_folder(1) / "model.safetensors")
        self.assertEqual(model["training.mean"], whole["training.mean"])
        np.testing.assert_allclose(model["coefficients"][1], whole["coefficients"][1], rtol=1e-8)


class Parts(unittest.TestCase):
    def setUp(self):
        self.folder = scratch(self)
        (self.folder / "parts").mkdir()
        header, *lines = table_lines(6000)
        (self.folder / "all.csv").write_text(header + "".join(lines))
        for k, (begin, end) in enumerate(((0, 2500), (2500, 3000), (3000, 4000), (4000, 6000))):
            (self.folder / f"parts/part-{k}.csv").write_text(header + "".join(lines[begin:end]))

    def cluster(self, data, nodes, **more):
        return Cluster(self, settings(nodes, shared__objective__data=str(self.folder / data),
                                      shared__objective__missing="mean", **more))

    def test_parts_give_the_model_of_one_file_however_they_are_divided(self):
        expected = coefficients(self.cluster("all.csv", 1).start().finish())
        for data, nodes, more in (("parts", 3, {}), ("parts/*.csv", 4, {}), ("parts", 5, {}),
                                  ("parts", 2, {"shared__objective__partition": "sorted"})):
            with self.subTest(data=data, nodes=nodes):
                cluster = self.cluster(data, nodes, **more).start().finish()
                np.testing.assert_allclose(coefficients(cluster), expected, rtol=1e-8)
                self.assertEqual(cluster.summary(0)["samples_used"], 6000)
                self.assertNotIn("reveal", cluster.log(0))

    def test_only_the_node_of_a_wrong_part_reads_it(self):
        with open(self.folder / "parts/part-1.csv", "a", encoding="utf-8") as part:
            part.write("1,2\n")
        cluster = self.cluster("parts", 4, local__start_limit=2).start()
        self.assertEqual(sorted(cluster.wait(60).values()), [2, 4, 4, 4])
        self.assertIn("part-1.csv:502", cluster.messages())

    def test_empty_and_tiny_parts_leave_no_node_without_rows(self):
        expected = coefficients(self.cluster("all.csv", 1).start().finish())
        header, first, *lines = (self.folder / "all.csv").read_text().splitlines(True)
        for k, text in enumerate(("", header, header + first, header + "".join(lines))):
            (self.folder / f"parts/part-{k}.csv").write_text(text)
        for nodes in (2, 4):
            cluster = self.cluster("parts", nodes).start().finish()
            np.testing.assert_allclose(coefficients(cluster), expected, rtol=1e-8)

    def test_a_check_on_any_node_finds_each_wrong_part(self):
        config = self.cluster("parts", 4).config_file
        for part in sorted((self.folder / "parts").iterdir()):
            text = part.read_text()
            for wrong, why in ((text + "1,2\n", part.name), ("p" + text, '"page"')):
                part.write_text(wrong)
                done = run("starling-node", "--config", config, "--id", "0", "--check")
                self.assertEqual(done.returncode, 2)
                self.assertIn(why, done.stderr)
            part.write_text(text)

    def test_an_index_0_in_any_part_counts_for_all(self):
        texts = ["".join(sparse_lines(100, 12 + k, k)) for k in range(3)]
        for zero, more in ((0, {}), (2, {}), (1, {"shared__objective__features": 15})):
            with self.subTest(zero=zero, **more):
                for k, text in enumerate(texts):
                    (self.folder / f"{k}.svm").write_text(text + "1 0:1 3:2\n" * (k == zero))
                one, three = (
                    Cluster(self, settings(nodes, shared__objective__l2=0.01, **more,
                                           shared__objective__data=str(self.folder / "*.svm")))
                    .start().finish() for nodes in (1, 3))
                self.assertEqual(len(coefficients(three)), 16)
                for node in range(3):
                    np.testing.assert_allclose(coefficients(three, node), coefficients(one),
                                               atol=1e-8)

    def test_sparse_matrices_of_different_widths_are_refused(self):
        for k in range(2):
            np.savez(self.folder / f"{k}.npz", format="coo", shape=[40, 5 + k], data=np.ones(40),
                     row=np.arange(40), col=np.arange(40) % 5, y=np.arange(40) % 2)
        for key, name in (("shared__objective__data", "*.npz"), ("local__data", "{id}.npz")):
            cluster = Cluster(self, settings(2, **{key: str(self.folder / name)})).start()
            self.assertEqual(set(cluster.wait(60).values()), {2})
            self.assertIn("columns differ: 5 on node 0 and 6 on node 1", cluster.messages())


class OwnFiles(unittest.TestCase):
    def files(self, nodes, rows, columns):
        folder = scratch(self)
        for i in range(nodes):
            (folder / f"rows-{i}.svm").write_text("".join(sparse_lines(rows, columns, i)))
        return folder

    def test_wide_files_with_keys_resume_also_if_a_node_has_lost_its_disk(self):
        folder = self.files(3, 8000, 300_000)
        cluster = Cluster(self, settings(
            3, local__data=str(folder / "rows-{id}.svm"), shared__objective__l2=0.01,
            shared__stop__gradient_norm=1e-9, shared__membership__checkpoint_every=2), keys=True)
        expected = oracles.read_model(cluster.lockstep_folder(0) / "node-0/model.safetensors")
        short = {i: ("--set", "shared.stop.steps=5") for i in range(3)}
        cluster.start(options=short).finish(code=3)  # short of its target
        shutil.rmtree(cluster.node_folder(0))
        cluster.start().finish()
        self.assertEqual(cluster.summary(0)["views"][0]["step"], 4)
        np.testing.assert_allclose(cluster.models()[0], expected, atol=1e-5)

    def test_each_node_has_its_own_file_of_labels(self):
        folder, random = scratch(self), np.random.default_rng(1)
        x = random.normal(size=(2, 200, 3))
        for i in range(2):
            np.save(folder / f"x-{i}.npy", x[i])
            np.save(folder / f"y-{i}.npy", x[i] @ [1, 2, 3] + 4)
        cluster = Cluster(self, settings(
            2, shared__objective__kind="least_squares", local__data=str(folder / "x-{id}.npy"),
            local__labels=str(folder / "y-{id}.npy")))
        np.testing.assert_allclose(coefficients(cluster.start().finish()), [1, 2, 3, 4])

    def test_the_others_wait_until_a_node_without_rows_is_corrected(self):
        folder = self.files(3, 100, 50)
        rows = (folder / "rows-2.svm").read_text()
        (folder / "rows-2.svm").write_text("# nothing\n")
        cluster = Cluster(self, settings(3, local__data=str(folder / "rows-{id}.svm"),
                                         shared__objective__l2=0.01)).start()
        self.assertEqual(cluster.wait(30, [cluster.nodes[2]]), {2: 2})
        self.assertIn("has no rows", cluster.nodes[2].errors())
        (folder / "rows-2.svm").write_text(rows)
        cluster.restart(2)
        self.assertEqual(cluster.finish().summary(0)["samples_used"], 300)

    @label("slow")
    def test_sixteen_million_columns(self):
        folder = self.files(2, 20_000, 16_000_000)
        cluster = Cluster(self, settings(2, local__data=str(folder / "rows-{id}.svm"),
                                         shared__objective__l2=0.01), keys=True)
        self.assertEqual(cluster.start().finish(600).summary(0)["status"], "converged")


class SlowLines(Hosts):
    """The time until step 0 is printed, and not judged."""

    COUNT = 8

    @label("slow")
    def test_eight_hosts_send_the_columns_of_a_vocabulary_once(self):
        folder, columns = scratch(self), 20_763
        lines = gzip.decompress(large_data("debpkg.train.libsvm.gz").read_bytes()).splitlines(True)
        for side in range(self.COUNT):
            (folder / f"part-{side}.svm").write_bytes(b"".join(lines[side::self.COUNT]))
            line = "root tbf rate 20mbit burst 32kb latency 200ms".split()
            if (self.within(side, "tc", "qdisc", "add", "dev", "wire", *line, check=False)
                    or self.within(-1, "tc", "qdisc", "add", "dev", f"to-{side}", *line)):
                skip("this kernel has no tbf")
        cluster = Cluster(self, settings(self.COUNT, local__data=str(folder / "part-{id}.svm"),
                                         shared__objective__l2=2e-5), keys=True)
        addresses = [f"tcp://{address}:{PORT}" for address in ADDRESSES]
        cluster.config_file = cluster.write_config("config.toml", addresses)
        self.start(cluster).finish(300)
        logs = "".join(cluster.log(i) for i in range(self.COUNT))
        seconds = max(log_times(logs, "running with 8")) - min(log_times(logs, "listening on"))
        sent = sum(cluster.summary(i)["control_bytes_sent"] for i in range(self.COUNT))
        print(f"step 0 after {seconds:.1f} s; {sent / 1e6:.1f} MB beside the fit", flush=True)
        self.assertTrue(1 < sent / (60 * columns * (self.COUNT - 1)) < 1.3, sent)


if __name__ == "__main__":
    unittest.main()
