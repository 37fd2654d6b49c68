#!/usr/bin/env python3
"""Linear models with an intercept equal those of scikit-learn on the pooled rows.

Each problem runs on five nodes in starling-sim, with raw columns and with standardized ones.
"""

import json
import unittest
import warnings

from harness import Cluster, run, scratch, skip

try:
    import numpy as np
    from sklearn import datasets
    from sklearn.linear_model import LinearRegression, LogisticRegression, Ridge
except ImportError:
    np = None

NODES = 5


def fitted(kind: str, rows, labels, l2: float):
    """scikit-learn's model: l2 = 1 / (C m) for LogisticRegression, alpha = l2 m for Ridge."""
    if kind == "least_squares":
        return (Ridge(l2 * len(rows), solver="svd") if l2 else LinearRegression()).fit(rows, labels)
    solver = "newton-cholesky" if kind == "logistic" else "newton-cg"
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # newton-cg stops at the precision of a double
        return LogisticRegression(
            C=1 / (l2 * len(rows)), solver=solver, tol=1e-12, max_iter=1000
        ).fit(rows, labels)


def objective(kind: str, rows, labels, l2: float, model) -> float:
    """(1/m) sum of the losses + l2/2 |w|^2"""
    scores = rows @ model.coef_.T + model.intercept_
    if kind == "least_squares":
        loss = ((scores - labels) ** 2 / 2).mean()
    else:
        if kind == "logistic":
            scores = np.hstack([np.zeros_like(scores), scores])
        own = scores[np.arange(len(labels)), labels.astype(int)]
        loss = (np.logaddexp.reduce(scores, axis=1) - own).mean()
    return loss + l2 / 2 * (model.coef_**2).sum()


class Intercept(unittest.TestCase):
    def setUp(self):
        if np is None:
            skip("there is no scikit-learn (Debian: python3-sklearn)")

    def reach(self, name: str, kind: str, l2: float, scale: str, target: float, most: int):
        """Runs mudag to the target. Expects sklearn's optimum in at most this number of steps."""
        loader = getattr(datasets, "load_" + name)
        rows, labels = loader(return_X_y=True, **({"scaled": False} if name == "diabetes" else {}))
        file = scratch(self) / "data.csv"
        np.savetxt(file, np.column_stack([rows, labels]), fmt="%.17g", delimiter=",")
        config = Cluster(self, {
            "shared.name": name,
            "shared.objective.kind": kind,
            "shared.objective.data": str(file),
            "shared.objective.scale": scale,
            "shared.objective.l2": l2,
            "shared.topology.kind": "ring",
            "shared.topology.nodes": NODES,
            "shared.algorithm.kind": "mudag",
            "shared.stop.gradient_norm": target,
        }).config_file
        done = run("starling-sim", "--config", config, "--json")
        self.assertEqual(done.returncode, 0, done.stderr)
        found = json.loads(done.stdout)
        if scale == "standardize":
            rows = (rows - rows.mean(0)) / rows.std(0)
        model = fitted(kind, rows, labels, l2)
        wanted = objective(kind, rows, labels, l2, model)
        print(f"{name} {scale}: gap {found['objective'] - wanted:.1e}, steps {found['steps']}")
        self.assertAlmostEqual(found["objective"], wanted, delta=1e-9 * max(1, wanted))
        self.assertLessEqual(found["steps"], most)
        score = found["r2"] if kind == "least_squares" else found["accuracy"]["train"]
        self.assertAlmostEqual(score, model.score(rows, labels), delta=1e-9)
        return found

    def test_logistic_regression(self):
        self.reach("breast_cancer", "logistic", 1e-3, "standardize", 1e-7, 2000)
        self.reach("breast_cancer", "logistic", 1e-3, "none", 1e-7, 20000)

    def test_softmax(self):
        self.reach("iris", "softmax", 1e-3, "none", 1e-7, 2000)
        self.reach("iris", "softmax", 1e-3, "standardize", 1e-7, 2000)

    def test_linear_regression_without_and_with_regularization(self):
        found = self.reach("diabetes", "least_squares", 0.0, "none", 1e-5, 1000)
        self.assertAlmostEqual(found["r2"], 0.5177484222, delta=1e-9)
        self.assertAlmostEqual(found["rmse"], 53.47612876, delta=1e-7)
        # With a penalty, R2 has a slope at the optimum: a gradient of 1e-5 allows an error of 2e-8.
        self.reach("diabetes", "least_squares", 1e-3, "standardize", 1e-7, 1000)

    def test_after_the_loss_of_a_class_the_others_reach_the_optimum_without_it(self):
        rows, labels = datasets.load_iris(return_X_y=True)  # sorted: one class for each node
        file, l2 = scratch(self) / "iris.csv", 1e-3
        np.savetxt(file, np.column_stack([rows, labels]), fmt="%.17g", delimiter=",")
        cluster = Cluster(self, {
            "shared.name": "iris",
            "shared.objective.kind": "softmax",
            "shared.objective.data": str(file),
            "shared.objective.l2": l2,
            "shared.objective.partition": "contiguous",
            "shared.topology.kind": "complete",
            "shared.topology.nodes": 3,
            "shared.algorithm.kind": "mudag",
            "shared.stop.gradient_norm": 1e-7,
            "shared.membership.on_death": "drop",
        }).start(options={2: ("--kill-at", "60")})
        cluster.wait(60)
        self.assertEqual([cluster.nodes[i].poll() for i in (0, 1)], [0, 0], cluster.messages())
        self.assertIn('without class "2" until node 2 returns', cluster.log(0))
        # Softmax has a vector for each of the two classes. Together they cost half as much as the
        # difference, which is the vector of logistic regression.
        left = labels < 2
        model = fitted("logistic", rows[left], labels[left].astype(int), l2 / 2)
        wanted = objective("logistic", rows[left], labels[left].astype(int), l2 / 2, model)
        self.assertAlmostEqual(cluster.summarize()["objective"], wanted, delta=1e-9)


if __name__ == "__main__":
    unittest.main()
