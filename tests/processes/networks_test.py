#!/usr/bin/env python3
"""A neural network trained on shards with few classes each is as good as one trained on all data.

The data are digits; slow cases add Fashion-MNIST (784-256-10), if its files are there.
Dirichlet(0.1) distributes the classes, so most nodes have two or three of them.
"""

import gzip
import json
import sys
import unittest

from harness import DATA, Cluster, label, large_data, run, scratch, toml

NODES = 8
POINT = 0.01  # one percentage point of accuracy


def training(steps: int, batch: int) -> dict:
    return {
        "shared.name": "networks",
        "shared.objective.kind": "mlp",
        "shared.objective.l2": 1e-4,
        "shared.topology.kind": "ring",
        "shared.algorithm.batch": batch,
        "shared.algorithm.step_size": 0.05,
        "shared.optimizer.kind": "momentum",
        "shared.step_schedule.kind": "cosine",
        "shared.stop.steps": steps,
    }


def digits(case: unittest.TestCase) -> dict:
    """Every fifth row is a test row."""
    folder = scratch(case)
    with gzip.open(DATA / "digits.libsvm.gz", "rt", encoding="ascii") as file:
        rows = file.readlines()
    (folder / "train").write_text("".join(row for i, row in enumerate(rows) if i % 5), "ascii")
    (folder / "test").write_text("".join(rows[::5]), "ascii")
    return training(600, 16) | {
        "shared.objective.hidden": "32",
        "shared.objective.scale": "max:16",
        "shared.objective.data": str(folder / "train"),
        "local.test_data": str(folder / "test"),
    }


def fashion() -> dict:
    def file(part: str, kind: str) -> str:
        return str(large_data(f"fashion-{part}-{kind}-ubyte.gz"))

    return training(1000, 64) | {
        "shared.precision": "float32",
        "shared.objective.hidden": "256",
        "shared.objective.scale": "max:255",
        "shared.objective.data": file("train", "images-idx3"),
        "shared.objective.labels": file("train", "labels-idx1"),
        "local.test_data": file("test", "images-idx3"),
        "local.test_labels": file("test", "labels-idx1"),
    }


CNN = {"shared.objective.kind": "cnn",
       "shared.objective.layers": "convolution:8:3,max:2,convolution:16:3,max:2,dense:32"}


def convolutional(keys: dict, normalization: str) -> dict:
    keys = {key: value for key, value in keys.items() if key != "shared.objective.hidden"}
    return keys | CNN | {"shared.objective.normalization": normalization}


def distributed(keys: dict, algorithm: str) -> dict:
    """The same on NODES nodes, each with a few classes."""
    return keys | {
        "shared.topology.nodes": NODES,
        "shared.objective.partition": "dirichlet:0.1",
        "shared.algorithm.kind": algorithm,
    }


def lockstep_accuracy(case: unittest.TestCase, keys: dict) -> float:
    folder = scratch(case)
    (folder / "run.toml").write_text(toml(keys), "utf-8")
    done = run("starling-sim", "--config", folder / "run.toml", "--json", "--out", folder / "out",
               seconds=3000)
    case.assertEqual(done.returncode, 0, done.stderr)
    return json.loads(done.stdout)["accuracy"]["test"]


class Networks(unittest.TestCase):
    def compare(self, keys: dict, accuracy: float) -> None:
        """This accuracy of gradient tracking must be within a point of a run on the pooled data."""
        alone = keys | {"shared.topology.nodes": 1, "shared.algorithm.kind": "dgd_atc",
                        "shared.algorithm.batch": NODES * keys["shared.algorithm.batch"]}
        pooled = lockstep_accuracy(self, alone)
        # D-PSGD has one plain gossip step per gradient step.
        plain = lockstep_accuracy(self, distributed(keys, "dgd_atc") | {
            "shared.mixing.acceleration": "none", "shared.mixing.steps": 1})
        print(f"test accuracy: pooled {pooled:.4f}, gradient tracking with momentum over {NODES} "
              f"nodes {accuracy:.4f}, D-PSGD {plain:.4f}", file=sys.stderr, flush=True)
        self.assertGreater(accuracy, pooled - POINT)
        self.assertLess(plain, accuracy)

    def test_a_perceptron_on_digits(self):
        self.compare_bytes(digits(self))

    @label("slow")
    def test_convolutions_on_digits(self):
        self.compare_bytes(convolutional(digits(self), "none"))

    def compare_bytes(self, keys: dict):
        short = distributed(keys, "gradient_tracking") | {"shared.stop.steps": 20}
        cluster = Cluster(self, short).start().finish()
        cluster.expect_models(cluster.lockstep(0))
        self.assertEqual(cluster.summarize()["accuracy"]["test"], lockstep_accuracy(self, short))
        self.compare_in_lockstep(keys)

    def compare_in_lockstep(self, keys: dict):
        """It has the bytes of processes, as compare_bytes shows, and sends no gigabytes."""
        self.compare(keys, lockstep_accuracy(self, distributed(keys, "gradient_tracking")))

    @label("slow")
    def test_a_perceptron_on_fashion(self):
        self.compare_in_lockstep(fashion())

    @label("slow")
    def test_convolutions_on_fashion(self):
        self.compare_in_lockstep(convolutional(fashion(), "none") | {
            "shared.stop.steps": 600, "shared.algorithm.batch": 32,
            "shared.objective.layers": "convolution:8:5,max:2,convolution:16:5,max:2,dense:64"})

    @label("slow")
    def test_on_skewed_shards_gossiped_statistics_are_better_than_local_ones(self):
        found = {}
        for partition in ("iid", "dirichlet:0.1"):
            for normalization in ("none", "local", "gossip"):
                keys = distributed(convolutional(digits(self), normalization), "gradient_tracking")
                found[partition, normalization] = lockstep_accuracy(
                    self, keys | {"shared.objective.partition": partition})
                print(f"{partition}, normalization {normalization}: test accuracy "
                      f"{found[partition, normalization]:.4f}", file=sys.stderr, flush=True)
        self.assertGreater(found["dirichlet:0.1", "gossip"], found["dirichlet:0.1", "local"])


if __name__ == "__main__":
    unittest.main()
