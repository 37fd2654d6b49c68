#!/usr/bin/env python3
"""Files that are large enough for narrow rows, sampled Hessians, working sets and blocks of
predictions. NumPy checks each result."""

import json
import unittest

import numpy as np
import pandas as pd
import scipy.sparse as sp
from scipy.special import expit, logsumexp, softmax
from sklearn.datasets import dump_svmlight_file

from confirmed_optimum_test import read_model
from harness import label, run, scratch, toml

KINDS = ("least_squares", "logistic", "poisson", "softmax")
NODES = 3


def labels_for(draw, kind, rows):
    causes = draw.normal(size=(rows.shape[1], 3)) * (draw.random((rows.shape[1], 1)) < 0.05)
    causes[0] = 1, 0.2, -1
    scores = rows @ causes
    scores = (scores - scores.mean(axis=0)) / scores.std(axis=0)
    noisy = 2 * scores + draw.gumbel(size=scores.shape)
    return {"least_squares": noisy[:, 0], "logistic": noisy[:, :2].argmax(axis=1),
            "poisson": draw.poisson(np.exp(np.clip(scores[:, 0], -3, 3))),
            "softmax": noisy.argmax(axis=1)}[kind]


def loss_and_slopes(kind, scores, labels):
    z, y = scores[:, 0], labels
    if kind == "softmax":
        right = np.eye(scores.shape[1])[y]
        return logsumexp(scores, axis=1) - (scores * right).sum(axis=1), softmax(scores, 1) - right
    losses, slopes = {
        "least_squares": lambda: ((z - y) ** 2 / 2, z - y),
        "logistic": lambda: (np.logaddexp(0, z) - y * z, expit(z) - y),
        "poisson": lambda: (np.exp(z) - y - y * (z - np.log(np.maximum(y, 1))), np.exp(z) - y),
    }[kind]()
    return losses, slopes[:, None]


class DrawnLargeFit:
    """Tall with l2, or wide with l1."""

    def __init__(self, seed):
        draw = self.draw = np.random.default_rng([seed, 7])
        self.kind, self.is_wide = KINDS[seed % 4], seed // 4 % 2 == 1
        count, columns = (450, 2500) if self.is_wide else (30_000, int(draw.integers(150, 250)))
        rows = draw.normal(size=(count, columns))
        for j in range(1, columns):
            rows[:, j] += draw.choice([0, 0.5, 0.95]) * rows[:, j - 1]
        self.form = str(draw.choice(["float32", "float32", "float64", "int16", "sparse"]))
        if self.form == "sparse":
            rows *= draw.random(rows.shape) < (0.1 if self.is_wide else 0.7)
            rows[:, 5::4] *= not self.is_wide  # unused columns
        else:
            rows = rows * draw.uniform(3, 30, columns) + draw.normal(0, 100, columns)
            rows[:, 2], rows[:, 3] = rows[:, 1], 0
            rows[draw.integers(count, size=2), 3] = 50  # a rare column
        self.rows = rows.astype(self.form.replace("sparse", "float64"))
        self.labels = labels_for(draw, self.kind, rows)
        self.l2 = 0 if self.is_wide else 10 ** draw.uniform(-5, -2)
        self.l1 = np.abs(self.slopes_at_start()).max() * draw.uniform(0.15, 0.5) * self.is_wide

    def slopes_at_start(self):
        y = np.eye(3)[self.labels] if self.kind == "softmax" else self.labels[:, None]
        return self.rows.T @ (y - y.mean(axis=0)) / len(y)

    def run(self, folder, *words, **keys):
        for node in range(NODES):
            np.save(folder / f"y{node}.npy", self.labels[node::NODES])
            with open(folder / f"x{node}", "wb") as file:
                share = self.rows[node::NODES]
                if self.form == "sparse":
                    sp.save_npz(file, sp.csr_matrix(share), False)
                else:
                    np.save(file, share)
        keys = {"topology.nodes": NODES, "objective.kind": self.kind, "objective.l2": self.l2,
                "objective.l1": self.l1, "algorithm.kind": "lbfgs"} | keys
        (folder / "run.toml").write_text(toml(
            {f"shared.{key}": value for key, value in keys.items()}
            | {"local.data": "x{id}", "local.labels": "y{id}.npy"}), "utf-8")
        return run("starling-sim", "--config", folder / "run.toml", "--out", folder / "run",
                   "--json", *words, seconds=300)

    def most_gap(self, folder):
        """A bound of the distance to the optimal value, as its share."""
        w, b = read_model(folder / "run/node-0/model.safetensors")
        rows = self.rows.astype(float)
        losses, slopes = loss_and_slopes(self.kind, rows @ w + b, self.labels)
        g = (rows - rows.mean(axis=0)).T @ slopes / len(rows) + self.l2 * w
        value = losses.mean() + self.l2 * (w**2).sum() / 2 + self.l1 * np.abs(w).sum()
        of_intercept = 100 * (slopes.mean(axis=0) ** 2).sum()
        if not self.is_wide:
            return ((g**2).sum() / (2 * self.l2) + of_intercept) / value
        g = np.where(w == 0, np.maximum(np.abs(g) - self.l1, 0), g + self.l1 * np.sign(w))
        return (g**2).sum() / self.l1**2 + of_intercept / value  # 1e-8 allows 1e-4 of l1


class Fits(unittest.TestCase):
    def check(self, seeds, *words, **keys):
        for seed in seeds:
            fit, folder = DrawnLargeFit(seed), scratch(self)
            with self.subTest(seed=seed, kind=fit.kind, form=fit.form):
                done = fit.run(folder, *words, **keys)
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertTrue(json.loads(done.stdout)["confirmed"])
                self.assertLessEqual(fit.most_gap(folder), 1e-8)

    def test_each_model_reaches_its_optimum(self):
        self.check(range(8))

    def test_a_node_dies_and_returns(self):
        for at, seed in (3, 9), (5, 12), (9, 15):
            self.check([seed], "--executor", "network", "--compute-time", "300ms",
                       "--faults", f"at {at} node 1 kill restart 5")

    def test_gossip_has_narrow_rows_too(self):
        self.check([17], **{"algorithm.kind": "gossip"})

    def test_gossip_reaches_the_target_although_it_ends_at_its_proof(self):
        self.check([0, 1, 5], **{"algorithm.kind": "gossip_lbfgs"})

    def test_a_copy_of_an_array_is_refused_also_in_float32(self):
        folder, draw = scratch(self), np.random.default_rng(1)
        rows, labels = draw.normal(size=(NODES, 200, 5)), draw.normal(size=(NODES, 200))
        (folder / "run.toml").write_text(toml({
            "shared.topology.nodes": NODES, "shared.objective.kind": "least_squares",
            "local.data": "x{id}.npy", "local.labels": "y{id}.npy"}), "utf-8")
        for sources, code in ((0, 1, 2), 0), ((1, 1, 2), 2):
            for node, source in enumerate(sources):
                np.save(folder / f"x{node}.npy", rows[source].astype("f8" if node else "f4"))
                np.save(folder / f"y{node}.npy", labels[source].astype("f8" if node else "f4"))
            done = run("starling-sim", "--config", folder / "run.toml")
            self.assertEqual(done.returncode, code, done.stderr)
        self.assertIn("the nodes 0 and 1 have the same rows", done.stderr)

    @label("slow")
    def test_many(self):
        self.check(range(100, 220))


class Predictions(unittest.TestCase):
    def setUp(self):
        self.folder, self.draw = scratch(self), np.random.default_rng(1)

    def train(self, **keys):
        (self.folder / "run.toml").write_text(toml(
            {f"shared.objective.{key}": value for key, value in keys.items()}
            | {"shared.topology.nodes": 1, "shared.objective.l2": 0.01}), "utf-8")
        done = run("starling-sim", "--config", self.folder / "run.toml",
                   "--out", self.folder / "run")
        self.assertEqual(done.returncode, 0, done.stderr)
        return read_model(self.folder / "run/node-0/model.safetensors")

    def apply(self, command, file, *words, code=0):
        done = run("starling-model", command, self.folder / "run/node-0/model.safetensors",
                   self.folder / file, *words)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout

    def test_a_long_table_with_gaps_and_a_mistake_at_its_end(self):
        count = 300_000
        table = pd.DataFrame({"a": self.draw.normal(size=count).round(3),
                              "g": self.draw.choice(["u", "v", "w"], count)})
        table["y"] = table.a + (table.g == "v") + self.draw.normal(size=count).round(2)
        table[:500].to_csv(self.folder / "train.csv", index=False)
        w, b = self.train(kind="least_squares", data="train.csv", missing="drop")
        table.loc[[0, 65_536, 65_537, 262_146, count - 1, *range(99, count, 977)], "a"] = np.nan
        table.to_csv(self.folder / "long.csv", index=False)
        right = (np.c_[table.a, table.g == "v", table.g == "w"] @ w + b)[:, 0]
        found = np.array(self.apply("predict", "long.csv").replace("NA", "nan").split(), float)
        np.testing.assert_allclose(found, right, atol=1e-13)
        self.assertAlmostEqual(json.loads(self.apply("evaluate", "long.csv", "--json"))["rmse"],
                               np.sqrt(((table.y - right) ** 2).mean()), 11)
        with open(self.folder / "long.csv", "a", encoding="utf-8") as file:
            file.write("many,u,1\n")
        self.assertEqual(self.apply("predict", "long.csv", code=2), "")

    def test_long_matrices_whose_first_column_shows_late(self):
        rows = self.draw.normal(size=(60_000, 12)).round(2) * (self.draw.random((60_000, 12)) < 0.6)
        labels = labels_for(self.draw, "softmax", rows)
        dump_svmlight_file(rows[:500], labels[:500], str(self.folder / "train"), zero_based=False)
        w, b = self.train(kind="softmax", data="train")
        rows[:-1, 0], rows[-1, 0] = 0, 1
        right = softmax(rows @ w + b, axis=1)
        for zero in True, False:
            dump_svmlight_file(rows, labels, str(self.folder / f"from-{zero}"), zero_based=zero)
        np.save(self.folder / "y.npy", labels)
        np.save(self.folder / "c.npy", rows)
        np.save(self.folder / "f.npy", np.asfortranarray(rows))
        (self.folder / "parts").mkdir()
        for k, part in enumerate(np.array_split(rows, 3)):
            sp.save_npz(self.folder / f"parts/{k}.npz", sp.csr_matrix(part))
        for file in "from-True", "from-False", "c.npy", "f.npy", "parts":
            with self.subTest(file):
                found = self.apply("predict", file, "--probabilities").replace(",", " ").split()
                np.testing.assert_allclose(np.array(found, float), right.ravel(), atol=1e-13)
        for words in ["from-True"], ["c.npy", "--labels", self.folder / "y.npy"]:
            self.assertEqual(json.loads(self.apply("evaluate", *words, "--json"))["accuracy"],
                             (right.argmax(axis=1) == labels).mean())


if __name__ == "__main__":
    unittest.main()
