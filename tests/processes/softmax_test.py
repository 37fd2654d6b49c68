#!/usr/bin/env python3
"""Softmax regression over processes reaches an optimum that another program found.

Each node has few classes. The tests compute f at the mean of the models themselves. --fashion uses
10,000 images of 784 pixels instead of the digits and takes some minutes.
"""

import gzip
import json
import math
import sys
import unittest

import oracles
from harness import DATA, Cluster, heart, large_data

NODES, CLASSES = 4, 10


def read_digits(path) -> tuple[list[list[float]], list[int]]:
    rows, labels = [], []
    for line in oracles.read_lines(path):
        label, *pairs = line.split()
        row = [0.0] * 64
        for k, v in (pair.split(":") for pair in pairs):
            row[int(k) - 1] = float(v) / 16
        rows.append(row)
        labels.append(int(label))
    return rows, labels


def read_images(images, labels) -> tuple[list[list[float]], list[int]]:
    pixels = gzip.decompress(images.read_bytes())[16:]
    of_byte = [byte / 255 for byte in range(256)]
    rows = [[of_byte[b] for b in pixels[at : at + 784]] for at in range(0, len(pixels), 784)]
    return rows, list(gzip.decompress(labels.read_bytes())[8:])


def value(rows, labels, l2: float, x) -> float:
    """(1/m) sum log sum_c exp(a.w_c) - a.w_label + l2/2 |x|^2;  w_c = x[c], x[CLASSES + c], ..."""
    weights = [x[c::CLASSES] for c in range(CLASSES)]
    losses = []
    for row, label in zip(rows, labels):
        z = [oracles.dot(row, w) for w in weights]
        highest = max(z)
        losses.append(highest + math.log(sum(math.exp(s - highest) for s in z)) - z[label])
    return math.fsum(losses) / len(rows) + l2 / 2 * oracles.dot(x, x)


class Softmax(unittest.TestCase):
    def reach(self, keys: dict, rows, labels, optimum: float, seconds: float,
              lockstep=False) -> Cluster:
        cluster = Cluster(self, {
            **heart(NODES, "ring"),
            "shared.name": "softmax",
            "shared.objective.kind": "softmax",
            "shared.objective.partition": "sorted",
            "shared.objective.intercept": False,
            "shared.algorithm.kind": "mudag",
            "shared.stop.steps": 100_000,
            "shared.stop.gradient_norm": 1e-6,
            **keys,
        })
        if lockstep:
            cluster.out = cluster.lockstep_folder(0)
        else:
            cluster.start().finish(seconds)
        samples = [
            list(map(int, (cluster.node_folder(i) / "samples").read_text("ascii").split()))
            for i in range(NODES)
        ]
        self.assertEqual(sorted(sum(samples, [])), list(range(len(rows))))
        self.assertLess(max(len({labels[row] for row in shard}) for shard in samples), CLASSES / 2)
        weights = [float(len(shard)) for shard in samples]
        x = oracles.mean_of(cluster.models(), weights)
        gap = value(rows, labels, keys["shared.objective.l2"], x) - optimum
        error = oracles.disagreement(cluster.models(), weights)
        print(f"gap {gap:.1e}, consensus error {error:.1e}, steps {cluster.summary(0)['steps']}",
              flush=True)
        self.assertLess(abs(gap), 1e-9)
        self.assertLess(error, 1e-6)
        return cluster


class Digits(Softmax):
    def reach_optimum(self, lockstep=False, **others) -> Cluster:
        entries = json.loads((DATA / "optima.json").read_text("utf-8"))["problems"]
        (known,) = (
            entry
            for entry in entries
            if entry["data"].startswith("digits") and not entry["intercept"]
        )
        self.assertEqual((known["scale"], known["l2"]), ("max:16", 1e-3))
        data = DATA / known["data"]
        keys = {"shared.objective.data": str(data), "shared.objective.scale": "max:16",
                "shared.objective.l2": 1e-3}
        return self.reach(keys | others, *read_digits(data), known["f_star"], 120, lockstep)

    def test_digits(self):
        self.reach_optimum()

    def test_digits_with_a_tenth_of_the_bytes(self):
        cluster = self.reach_optimum(
            lockstep=True,
            **{"shared.algorithm.kind": "auto", "shared.compression.codec": "dither"})
        summary = cluster.summary(0)
        whole = 64 * CLASSES * 8  # bytes of a vector
        neighbors = 2
        self.assertLess(summary["bytes_sent"], summary["steps"] * neighbors * whole / 10)


class Fashion(Softmax):
    def test_fashion(self):
        entries = json.loads(large_data("reference.json").read_text("utf-8"))
        (known,) = (entry for entry in entries if entry["name"] == "fashion")
        self.assertEqual((known["scaling"], known["lambda"]), ("divide_by_255", 0.01))
        images = large_data("fashion-train-images-idx3-ubyte.gz")
        labels = large_data("fashion-train-labels-idx1-ubyte.gz")
        keys = {"shared.objective.data": str(images), "shared.objective.labels": str(labels),
                "shared.objective.scale": "max:255", "shared.objective.l2": 0.01}
        self.reach(keys, *read_images(images, labels), known["f_star"], 1800)


if __name__ == "__main__":
    fashion = "--fashion" in sys.argv
    if fashion:
        sys.argv.remove("--fashion")
    unittest.main(defaultTest=["Fashion"] if fashion else ["Digits"])
