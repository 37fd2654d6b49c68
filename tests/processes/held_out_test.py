#!/usr/bin/env python3
"""The commands choose a penalty, weigh classes and rows, and measure test rows over all hosts."""

import json
import unittest

import numpy as np
import pandas as pd
import scipy.sparse
from sklearn import datasets, linear_model, metrics
from sklearn.utils.class_weight import compute_sample_weight

from harness import Cluster, run, scratch, toml, until
from oracles import read_safetensors
from sites import Sites

RANDOM = np.random.default_rng(3)
X = RANDOM.normal(size=(2000, 30)).round(4)
SCORE = X[:, :4] @ [0.8, -0.6, 0.4, 0.2]
SICK = (SCORE + RANDOM.logistic(size=len(X)) > 1.5) * 1
COST = RANDOM.gamma(2, np.exp(SCORE / 2) / 2).round(4) + 0.01
HOST = RANDOM.choice(5, len(X), p=[0.4, 0.1, 0.2, 0.15, 0.15])
IS_TEST = np.arange(len(X)) % 4 == 0
PENALTIES = [3, 0.1, 0.003, 0.0001]


def logistic(l2, weights, rows=~IS_TEST):
    return linear_model.LogisticRegression(
        C=1 / (l2 * weights.sum()), solver="newton-cholesky", tol=1e-12
    ).fit(X[rows], SICK[rows], weights)


class Case(unittest.TestCase):
    def setUp(self):
        self.folder, self.runs = scratch(self), 0

    def write(self, labels=SICK):
        table = pd.DataFrame(X).add_prefix("x").assign(y=labels)
        for host in range(5):
            for name, rows in ("train", ~IS_TEST), ("test", IS_TEST):
                table[rows & (HOST == host)].to_csv(self.folder / f"{name}-{host}.csv", index=False)

    def fit(self, more=None, code=0, command=("run", "--keys"), **keys):
        """Returns the summary of the run, or its error."""
        config = {"shared.topology.nodes": 5, "local.data": "train-{id}.csv",
                  "local.test_data": "test-{id}.csv", **(more or {}),
                  **{f"shared.objective.{key}": value for key, value in keys.items()}}
        (self.folder / "run.toml").write_text(
            toml({key: value for key, value in config.items() if value is not None}), "utf-8")
        self.runs += 1
        self.out = self.folder / f"out-{self.runs}"
        done = run("starling", *command, "--config", self.folder / "run.toml", "--out", self.out)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stderr if code else json.loads((self.out / "summary.json").read_text("utf-8"))

    def expect_model(self, expected, path=None):
        found = read_safetensors(path or self.out / "node-1/model.safetensors")
        np.testing.assert_allclose([*found["coefficients"][1], *found["intercept"][1]],
                                   np.append(expected.coef_, expected.intercept_), atol=1e-6)

    def expect_figures(self, test, model):
        chances, classes = model.predict_proba(X[IS_TEST])[:, 1], model.predict(X[IS_TEST])
        self.assertEqual(test["rows"], IS_TEST.sum())
        self.assertAlmostEqual(test["loss"], metrics.log_loss(SICK[IS_TEST], chances), 6)
        self.assertAlmostEqual(test["accuracy"], np.mean(classes == SICK[IS_TEST]), 12)
        self.assertAlmostEqual(test["auc"], metrics.roc_auc_score(SICK[IS_TEST], chances), 3)
        np.testing.assert_allclose(list(test["recall"].values()),
                                   metrics.recall_score(SICK[IS_TEST], classes, average=None))


class Penalties(Case):
    def test_five_sites_with_one_command_each(self):
        sites = Sites(self, 5, 'objective.class_weights = "balanced"', PENALTIES)
        self.write()
        for i, address in enumerate(sites.free_addresses(5)):
            sites.keygen(i, "--listen", address)
        sites.send_lines(range(5))
        sites.finish([sites.start(i, "--set", f"local.data={self.folder}/train-{i}.csv", "--set",
                                  f"local.test_data={self.folder}/test-{i}.csv")
                      for i in range(5)], 0)
        first = sites.summary(0)
        self.assertEqual([point["l2"] for point in first["penalty"]["path"]], PENALTIES)
        weights = compute_sample_weight("balanced", SICK[~IS_TEST])
        expected = logistic(first["penalty"]["l2"], weights)
        self.expect_figures(first["test"], expected)
        for i in range(5):
            self.expect_model(expected, sites.result(i, "model.safetensors"))
            for key in "penalty", "test":
                self.assertEqual(sites.summary(i)[key], first[key])
        done = run("starling", "collect", "--site", sites.result(0, ""))
        self.assertEqual(done.returncode, 0, done.stderr)
        (report,) = sites.folder(0).rglob("report.html")
        self.assertIn("the held-out loss of each penalty", report.read_text("utf-8"))

    def test_test_rows_choose_under_each_method(self):
        self.write()
        models = [logistic(l2, np.ones((~IS_TEST).sum())) for l2 in PENALTIES]
        losses = [metrics.log_loss(SICK[IS_TEST], m.predict_proba(X[IS_TEST])) for m in models]
        for kind in "newton", "lbfgs", "gossip_lbfgs", "gossip_newton":
            with self.subTest(kind):
                summary = self.fit({"shared.algorithm.kind": kind}, l2=PENALTIES, folds=1)
                np.testing.assert_allclose([point["loss"] for point in summary["penalty"]["path"]],
                                           losses, rtol=1e-6)
                self.expect_model(models[np.argmin(losses)])
                self.expect_figures(summary["test"], models[np.argmin(losses)])

    def test_auto_drops_noise_and_the_simulator_agrees(self):
        self.write()
        chosen = self.fit(l1="auto")["penalty"]
        model = (self.out / "node-1/model.safetensors")
        slopes = np.array(read_safetensors(model)["coefficients"][1])
        self.assertTrue(slopes[:3].all() and np.count_nonzero(slopes) < 20, slopes)
        self.assertIn("held-out loss", (self.out / "report.html").read_text("utf-8"))
        self.assertEqual(self.fit(l1="auto", command=("sim",))["penalty"], chosen)

    def test_five_folds_share_their_hops(self):
        self.write()
        one, five = (self.fit({"shared.algorithm.kind": "lbfgs"}, command=("sim",), folds=folds,
                              l2=np.logspace(0, -4, 10).tolist())["gossip_steps"]
                     for folds in (1, 5))
        self.assertLess(five, 1.5 * one)

    def long_choice(self, penalties):
        np.save(self.folder / "x.npy", RANDOM.normal(size=(4000, 300)))
        np.save(self.folder / "y.npy", np.load(self.folder / "x.npy")[:, :4].argmax(axis=1))
        return {"shared.topology.nodes": 3, "shared.membership.on_death": "wait",
                "shared.objective.kind": "softmax",
                "shared.objective.data": f"{self.folder}/x.npy",
                "shared.objective.labels": f"{self.folder}/y.npy",
                "shared.objective.l2": penalties.tolist()}

    def test_the_status_counts_the_penalties(self):
        cluster = Cluster(self, self.long_choice(np.arange(1, 1000) / 1000)).start()
        until(lambda: cluster.nodes[1].progress().get("penalties", 0) > 0, 60, "the choice runs")
        self.assertRegex(run("starling", "status", cluster.out, "--id", 1).stdout,
                         r"at step 0, 3 of 3 nodes, penalties compared: [1-9]")

    def test_a_node_dies_and_returns_during_the_choice(self):
        config = self.long_choice(np.logspace(0, -3, 25))
        expected = Cluster(self, config, "calm").start().finish(code=0)
        cluster = Cluster(self, config).start()
        until(lambda: cluster.nodes[1].progress().get("penalties", 0) > 0, 60, "the choice runs")
        cluster.nodes[1].signal(9)
        cluster.restart(1)
        cluster.finish(code=0)
        self.assertEqual(cluster.summary(1)["penalty"]["l2"], expected.summary(1)["penalty"]["l2"])
        np.testing.assert_allclose(cluster.models()[1], expected.models()[1], atol=1e-4)

    def test_the_survivors_of_a_death_choose_again(self):
        self.write()
        for kind in "lbfgs", "gossip_lbfgs":
            settings = ["membership.on_death=drop", f"algorithm.kind={kind}", "objective.l2=0.5,2",
                        f"objective.data={self.folder}/train-0.csv"]
            done = run("starling-sim", "--executor", "network", "--nodes", 5,
                       "--compute-time", "1s", "--faults", "at 4 node 0 kill",
                       *(f"--set=shared.{key}" for key in settings))
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_mistakes_are_refused_before_the_fit(self):
        self.write()
        self.assertIn("test_data", self.fit({"local.test_data": None}, 2, l2=PENALTIES, folds=1))
        self.assertIn("l2", self.fit({"shared.algorithm.kind": "dgd_atc"}, 2, l2=PENALTIES))
        self.assertIn("delta", self.fit(code=2, kind="huber"))
        self.assertIn("l1", self.fit(code=2, l1=[1, 2, 3], l2=[1, 2]))
        self.assertIn("fold", self.fit({"local.min_rows": 40}, 2, l2=PENALTIES))
        self.assertIn('one of "0", "1"', self.fit(code=2, class_weights="well=2"))
        pd.read_csv(self.folder / "test-3.csv").drop(columns="x7").to_csv(
            self.folder / "test-3.csv", index=False)
        self.assertRegex(self.fit(code=2), "test-3.csv.*x7")
        self.assertEqual(list(self.out.glob("*/model.safetensors")), [])


class Models(Case):
    def test_gamma_and_tweedie(self):
        self.write(COST)
        for keys, power in ({"kind": "gamma"}, 2), ({"kind": "tweedie", "power": 1.2}, 1.2):
            with self.subTest(power):
                test = self.fit(l2=0.01, **keys)["test"]
                expected = linear_model.TweedieRegressor(
                    power=power, alpha=0.01, solver="newton-cholesky", tol=1e-12
                ).fit(X[~IS_TEST], COST[~IS_TEST])
                self.expect_model(expected)
                errors = expected.predict(X[IS_TEST]) - COST[IS_TEST]
                self.assertAlmostEqual(test["d2"], expected.score(X[IS_TEST], COST[IS_TEST]), 6)
                self.assertAlmostEqual(test["mae"], abs(errors).mean(), 6)
                done = run("starling", "predict", self.out / "node-0/model.safetensors",
                           self.folder / "test-0.csv")
                np.testing.assert_allclose(list(map(float, done.stdout.split())),
                                           expected.predict(X[IS_TEST & (HOST == 0)]), rtol=1e-5)

    def test_weights_of_classes_and_of_sparse_rows(self):
        weights = RANDOM.uniform(0.5, 2, len(X)).round(3)
        for host in range(5):
            own = HOST == host
            datasets.dump_svmlight_file(scipy.sparse.csr_matrix(X[own]), SICK[own],
                                        f"{self.folder}/{host}.svm", zero_based=False)
            np.savetxt(self.folder / f"{host}.svm.weight", weights[own])
        self.fit({"local.data": "{id}.svm", "local.test_data": None}, l2=0.01, weights=".weight",
                 class_weights="1=3")
        self.expect_model(logistic(0.01, weights * (1 + 2 * SICK), slice(None)))

    def test_weights_follow_their_rows_into_each_share(self):
        rows, labels = np.tile(X, (3, 1)), np.tile(SICK, 3)
        weights = RANDOM.uniform(0.5, 2, len(rows)).round(3)
        datasets.dump_svmlight_file(rows, labels, f"{self.folder}/all.svm", zero_based=False)
        (self.folder / "all.svm.weight").write_text(
            "\ufeff" + "".join(f"{weight}\r\n" for weight in weights), "utf-8")
        for k, part in enumerate(np.array_split(range(len(rows)), 6)):
            for name, values in ("x-{}.npy", rows), ("y-{}.npy", labels), ("x-{}.npy.w", weights):
                with open(self.folder / name.format(k), "wb") as file:
                    np.save(file, values[part])
        pd.DataFrame(rows).add_prefix("x").assign(w=weights, y=labels).to_csv(
            self.folder / "all.csv", index=False)
        balanced = weights / np.bincount(labels, weights)[labels]
        expected = linear_model.LogisticRegression(C=50, solver="newton-cholesky", tol=1e-12).fit(
            rows, labels, balanced)
        for keys in ({"data": "all.svm", "weights": ".weight"}, {"data": "all.csv", "weights": "w"},
                     {"data": "x-*.npy", "labels": "y-*.npy", "weights": ".w"}):
            with self.subTest(keys):
                self.fit({"local.data": None, "local.test_data": None}, command=("run",), l2=0.01,
                         class_weights="balanced", **keys)
                self.expect_model(expected)

    def test_each_host_starts_from_its_own_model(self):
        self.write()
        self.fit({"shared.algorithm.kind": "dgd_atc", "shared.stop.steps": 3}, l2=0.01)
        sites, earlier = Sites(self, 5, 'algorithm.kind = "lbfgs"', [0.01, 9]), self.out
        for i, address in enumerate(sites.free_addresses(5)):
            sites.keygen(i, "--listen", address)
        sites.send_lines(range(5))
        sites.finish([sites.start(i, "--set", f"local.data={self.folder}/train-{i}.csv", "--set",
                                  f"shared.objective.start={earlier}/node-{i}/model.safetensors")
                      for i in range(5)], 0)
        for i in range(5):
            self.expect_model(logistic(0.01, np.ones((~IS_TEST).sum())),
                              sites.result(i, "model.safetensors"))

    def test_a_category_with_100000_levels(self):
        levels = np.arange(400_000) % 100_000
        table = pd.DataFrame({"user": [f"u{k}" for k in levels], "y": RANDOM.normal(levels % 7)})
        for host in range(2):
            table[host * 200_000:][:200_000].to_csv(self.folder / f"train-{host}.csv", index=False)
        self.fit({"shared.topology.nodes": 2, "local.test_data": None, "local.min_level_rows": 1},
                 kind="least_squares", categorical=["user"], l2=1e-9)
        done = run("starling", "predict", self.out / "node-0/model.safetensors",
                   self.folder / "train-0.csv")
        np.testing.assert_allclose(np.array(done.stdout.split(), float)[1:100_000],
                                   table.groupby(levels).y.mean()[1:], atol=0.01)

    def test_mlp_learns_unscaled_columns_with_defaults(self):
        table = pd.DataFrame(X[:, :2] * [1000, 0.01] + [5e4, 0]).add_prefix("x")
        for host in range(5):
            for name, rows in ("train", ~IS_TEST), ("test", IS_TEST):
                table.assign(y=(X[:, 0] * X[:, 1] > 0) * 1)[rows & (HOST == host)].to_csv(
                    self.folder / f"{name}-{host}.csv", index=False)
        self.assertGreater(self.fit(kind="mlp")["test"]["auc"], 0.97)


if __name__ == "__main__":
    unittest.main()
