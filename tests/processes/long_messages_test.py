#!/usr/bin/env python3
"""Wide models send 16 bits for each used column, and still end at the optimum."""

import json
import pathlib
import tempfile
import unittest

import numpy as np
import scipy.optimize
import scipy.sparse
import scipy.special

from convex_problems import GRAPHS
from gossip_lbfgs_test import simulate
from harness import DATA, label, run, scratch, toml

PARTITIONS = "iid", "sorted", "sizes:powerlaw"


class Texts:
    """Sparse rows whose words have unequal frequencies and units, among columns that stay empty."""

    def __init__(self, seed, folder, words=2600, columns=None):
        draw = np.random.default_rng(seed)
        self.kind = str(draw.choice(["least_squares", "logistic", "poisson", "softmax"]))
        self.columns = columns or int(draw.choice([3500, 20000]))
        count = int(draw.integers(600, 1200))
        self.places = np.sort(draw.choice(self.columns, words, replace=False))
        word = np.r_[np.arange(words), (words ** draw.random(8 * count)).astype(int) - 1]
        units = 10 ** (draw.choice([0, 0.5]) * draw.uniform(-1, 1, words))
        self.rows = scipy.sparse.csr_matrix(
            (draw.uniform(0.1, 0.5, len(word)) * units[word], (np.arange(len(word)) % count, word)))
        scores = self.rows @ (draw.normal(size=(words, 3)) / units[:, None])
        scores /= scores.std(0)
        self.labels = 1.0 * {
            "least_squares": scores[:, 0] + draw.normal(size=count),
            "logistic": scores[:, 0] + draw.logistic(size=count) > 0,
            "poisson": draw.poisson(np.exp(np.minimum(scores[:, 0], 2))),
            "softmax": np.argmax(scores + draw.gumbel(size=(count, 3)), 1)}[self.kind]
        self.l2, self.intercept = float(draw.choice([1e-2, 1e-3, 1e-4])), draw.random() < 0.7
        term = draw.choice(["", "", "", "l1", "bound"])
        self.l1, self.bound = 3e-4 * (term == "l1"), 0.3 if term == "bound" else np.inf
        file = folder / "rows.svm"
        file.write_text("".join(
            f"{y:.17g} " + " ".join(f"{self.places[j] + 1}:{a:.17g}"
                                    for j, a in zip(row.indices, row.data)) + "\n"
            for row, y in zip(self.rows, self.labels)), "utf-8")
        self.problem = {"objective.kind": self.kind, "objective.data": str(file),
                        "objective.features": self.columns, "objective.l2": self.l2,
                        "objective.intercept": json.dumps(bool(self.intercept))}
        self.smooth = dict(self.problem)
        if self.l1:
            self.problem["objective.l1"] = self.l1
        if term == "bound":
            self.problem |= {"objective.lower": -self.bound, "objective.upper": self.bound}
        self.cluster = {"topology.nodes": int(draw.choice([6, 8, 8, 16, 40])),
                        "topology.kind": str(draw.choice(GRAPHS)),
                        "objective.partition": str(draw.choice(PARTITIONS)),
                        "precision": "float32" if draw.random() < 0.15 else "float64"}

    def optimum(self):
        """By scipy, with each coefficient as the difference of two positive ones."""
        a, count, y = self.rows, len(self.labels), self.labels[:, None]
        if self.kind == "softmax":
            y = y == range(3)
        outputs = y.shape[1]

        def objective(v):
            (up, down), b = v[outputs:].reshape(2, -1, outputs), v[:outputs] * self.intercept
            w = up - down
            z = a @ w + b
            if self.kind == "least_squares":
                loss, mean = ((z - y) ** 2).sum() / 2, z
            elif self.kind == "poisson":
                mean = np.exp(np.minimum(z, 50))
                loss = (mean - y + y * (np.log(np.maximum(y, 1)) - z)).sum()
            else:
                total = (np.logaddexp(0, z) if self.kind == "logistic"
                         else scipy.special.logsumexp(z, 1)[:, None])
                loss, mean = total.sum() - (z * y).sum(), np.exp(z - total)
            slope = a.T @ (mean - y) / count + self.l2 * w
            return (loss / count + self.l2 * (w**2).sum() / 2 + self.l1 * (up + down).sum(),
                    np.r_[(mean - y).mean(0) * self.intercept, np.ravel(self.l1 + slope),
                          np.ravel(self.l1 - slope)])

        size = 2 * a.shape[1] * outputs
        bounds = [(None, None)] * outputs + [(0, self.bound)] * size
        point, value = np.zeros(outputs + size), np.inf
        while True:  # one short step ends a search, however far the optimum is
            found = scipy.optimize.minimize(objective, point, jac=True, bounds=bounds,
                                            options={"ftol": 1e-15, "gtol": 1e-10})
            if found.fun > value * (1 - 1e-12):
                return found.fun
            point, value = found.x, found.fun


class DrawnTexts(unittest.TestCase):
    def check(self, seeds):
        for seed in seeds:
            with self.subTest(seed=seed), tempfile.TemporaryDirectory() as folder:
                texts = Texts(seed, pathlib.Path(folder))
                best = texts.optimum()
                allowed = 1e-4 if texts.cluster["precision"] == "float32" else 1e-8
                for kind in "auto", "gossip":
                    summary = simulate({**texts.problem, **texts.cluster, "algorithm.kind": kind})
                    self.assertEqual((summary["code"], summary["confirmed"]), (0, True), kind)
                    self.assertLess(abs(summary["objective_worst"] / best - 1), allowed, kind)

    def test_a_sample_ends_at_the_optimum_of_another_solver(self):
        self.check(range(8))

    @label("slow")
    def test_two_hundred_do(self):
        self.check(range(200))


class Bytes(unittest.TestCase):
    def test_a_used_column_costs_two_bytes_and_an_empty_one_almost_none(self):
        texts = Texts(1, scratch(self), columns=100_000)
        values = len(texts.places) * (3 if texts.kind == "softmax" else 1)
        keys = {**texts.smooth, "objective.l2": 1e-5, "topology.nodes": 4}
        sums = simulate({**keys, "algorithm.kind": "lbfgs"})
        count = sums["mixing"]["sums"]["count"]
        self.assertLess(sums["bytes_sent"], 3.2 * values * 6 * count)  # a tree has 3 edges
        gossip = simulate({**keys, "algorithm.kind": "gossip"})
        self.assertLess(gossip["bytes_sent"], 2.3 * 2 * values * 8 * gossip["gossip_steps"])
        # One mix has both vectors of a step.
        self.assertLess(gossip["gossip_steps"], 1.3 * gossip["mixing_steps"] * gossip["steps"])


class Steps(unittest.TestCase):
    def test_rounding_costs_few_steps_and_few_second_sums_with_every_penalty(self):
        texts = Texts(1, scratch(self), columns=20_000)
        for term in {}, {"objective.l1": 1e-4}, {"objective.lower": -0.2, "objective.upper": 0.2}:
            keys = {**texts.smooth, "objective.l2": 1e-4, **term}
            alone = simulate({**keys, "topology.nodes": 1})["steps"]  # it rounds nothing
            sums = simulate({**keys, "topology.nodes": 5})
            self.assertLess(sums["mixing"]["sums"]["count"], 1.3 * alone + 8, term)
            for graph in "ring", "base_graph":
                gossip = simulate({**keys, "topology.nodes": 5, "topology.kind": graph,
                                   "algorithm.kind": "gossip"})
                self.assertLess(gossip["steps"], 1.5 * alone + 5, (term, graph))
                self.assertNotIn("remedies", gossip["mixing"], (term, graph))


class RealNodes(unittest.TestCase):
    def fit(self, keys, *words, code=0):
        keys = {**keys, "objective.intercept": json.loads(keys["objective.intercept"])}
        (self.folder / "run.toml").write_text(toml({f"shared.{k}": v for k, v in keys.items()}))
        out = self.folder / keys["algorithm.kind"]
        done = run("starling", "run", self.folder / "run.toml", "--keys", "--json", "--out", out,
                   *words)
        self.assertEqual(done.returncode, code, done.stderr)
        return json.loads(done.stdout)

    def setUp(self):
        self.folder = scratch(self)
        self.texts = Texts(1, self.folder, words=40_000, columns=100_000)
        self.keys = {**self.texts.smooth, "topology.nodes": 4}

    def test_they_have_the_bits_of_a_simulation(self):
        for kind in "auto", "gossip":
            keys = {**self.keys, "algorithm.kind": kind}
            real, simulated = self.fit(keys), simulate(keys)
            for figure in "steps", "objective", "gossip_steps":
                self.assertEqual(real[figure], simulated[figure], (kind, figure))

    def test_they_reach_the_optimum_after_a_switch_a_death_and_a_restart(self):
        best = simulate({**self.keys, "topology.nodes": 1})["objective"]
        (self.folder / "next.toml").write_text(toml({"shared.topology.kind": "star",
                                                     "shared.topology.from_step": 4}))
        for kind in "auto", "gossip":
            summary = self.fit({**self.keys, "algorithm.kind": kind}, "--kill", "3@12", "--restart",
                               "3@14", "--set", f"local.switch_file={self.folder}/next.toml")
            self.assertEqual((summary["confirmed"], len(summary["views"]) > 1), (True, True), kind)
            self.assertLess(summary["objective_worst"] / best - 1, 1e-8, kind)


NETWORK = {"objective.kind": "mlp", "objective.hidden": 16, "objective.scale": "max:16",
           "objective.data": DATA / "digits.libsvm.gz", "topology.nodes": 4, "algorithm.batch": 16,
           "algorithm.step_size": 0.2, "algorithm.local_steps": "auto", "stop.steps": 1500}


class AutomaticLocalSteps(unittest.TestCase):
    def mixes(self, latency, **more):
        summary = simulate({**NETWORK, **more}, "--executor", "network", "--compute-time", "1ms",
                           "--latency", latency)
        self.assertEqual((summary["code"], summary["steps"]), (0, 1500), summary["said"])
        self.assertEqual([node["step"] for node in summary["nodes_detail"]], [1500] * 4)
        return summary["gossip_steps"] / summary["mixing_steps"]

    def test_slow_links_get_fewer_mixes_and_unlike_rows_more(self):
        fast, slow = self.mixes("0.05ms"), self.mixes("30ms")
        self.assertLess(slow, 60)
        self.assertGreater(fast, 4 * slow)
        self.assertGreater(self.mixes("30ms", **{"objective.partition": "sorted"}), 2 * slow)

    def test_what_cannot_adapt_is_refused_by_name(self):
        for key, value in ("algorithm.kind", "k_gt"), ("synchrony.mode", "async"):
            words = [f"--set=shared.{k}={v}" for k, v in {**NETWORK, key: value}.items()]
            done = run("starling-sim", *words)
            self.assertEqual(done.returncode, 2)
            self.assertIn('local_steps = "auto"', done.stderr)


if __name__ == "__main__":
    unittest.main()
