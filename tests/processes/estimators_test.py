#!/usr/bin/env python3
"""starling.sklearn gives what scikit-learn gives for the pooled rows, or a clear error."""

import concurrent.futures
import importlib.util
import logging
import pathlib
import pickle
import signal
import subprocess
import sys
import tempfile
import unittest
import warnings

import numpy as np
import pandas as pd
import scipy.optimize
import scipy.sparse
from sklearn import linear_model, metrics, preprocessing, svm
from sklearn.base import clone
from sklearn.model_selection import GridSearchCV, PredefinedSplit
from sklearn.pipeline import make_pipeline

import built_package
from harness import ROOT, patience, scratch, skip, until

(starling,) = built_package.load()
logging.getLogger("starling").addHandler(logging.NullHandler())
ours = None


def setUpModule():
    global ours
    try:
        ours = importlib.import_module("starling.sklearn")
    except ImportError as error:
        skip(f"{error}; tools/test --newest has it")
    warnings.simplefilter("ignore")


RANDOM = np.random.default_rng(5)
HOST = np.repeat(range(5), [700, 60, 300, 140, 400])
X = (RANDOM.normal(size=(len(HOST), 8)) + 0.3 * HOST[:, None] * RANDOM.normal(size=8))
SCORE = X @ [0.6, -0.4, 0.3, 0, 0, 0.1, 0, 0] + 0.2 * HOST - 0.5
X *= [1, 3, 0.5, 1, 10, 1, 1, 2]
WEIGHTS = RANDOM.uniform(0.2, 3, len(HOST))
BINARY = (SCORE + RANDOM.logistic(size=len(HOST)) > 0.5) * 1
CLASSES = np.array(["low", "mid", "top"])[np.digitize(RANDOM.normal(SCORE), [0, 1])]
CLASSES[(HOST == 1) & (CLASSES == "top")] = "mid"
AMOUNT = RANDOM.gamma(2, np.exp(SCORE / 2) / 2)
COUNT = RANDOM.poisson(np.exp(SCORE / 2))
NUMBER = SCORE + RANDOM.standard_t(3, len(HOST))
EXACT = {"tol": 1e-11, "max_iter": 100_000}


def minimum(loss, y, l1, l2):
    """loss(z, y) gives the values and the slopes. The result is an object with coefficients."""
    spread = X.std(axis=0)
    columns, d = (X - X.mean(axis=0)) / spread, X.shape[1]

    def objective(v):
        w = (v[:d] - v[d:-1]) / spread
        values, slopes = loss(columns @ (w * spread) + v[-1], y)
        slopes = slopes * WEIGHTS / WEIGHTS.sum()
        pull = columns.T @ slopes + l2 * w / spread
        return (np.average(values, weights=WEIGHTS) + l2 * w @ w / 2
                + l1 * ((v[:d] + v[d:-1]) / spread).sum(),
                np.r_[l1 / spread + pull, l1 / spread - pull, slopes.sum()])

    v = scipy.optimize.minimize(objective, np.zeros(2 * d + 1), jac=True, method="L-BFGS-B",
                                bounds=[(0, None)] * 2 * d + [(None, None)],
                                options={"ftol": 0, "gtol": 1e-13, "maxcor": 30}).x
    w = (v[:d] - v[d:-1]) / spread
    return type("Minimum", (), {"coef_": w, "intercept_": v[-1] - X.mean(axis=0) @ w})


def tweedie(power):
    def loss(z, y):
        first = z if power == 2 else np.exp((2 - power) * z) / (2 - power)
        second = z if power == 1 else np.exp((1 - power) * z) / (1 - power)
        return first - y * second, np.exp((2 - power) * z) - y * np.exp((1 - power) * z)
    return loss


def huber(delta):
    def loss(z, y):
        slope = np.clip(z - y, -delta, delta)
        return slope * (z - y - slope / 2), slope
    return loss


def squared_hinge(z, y):
    miss = np.maximum(1 - (2 * y - 1) * z, 0)
    return miss ** 2, -2 * (2 * y - 1) * miss


def cases():
    """An estimator, its labels, and its model of the pooled rows with WEIGHTS."""
    def namesake(name, y, solver=None, **keys):
        theirs = getattr(linear_model, name)(**keys, **({"solver": solver} if solver else {}))
        theirs.set_params(**{key: EXACT[key] for key in EXACT if key in theirs.get_params()})
        return getattr(ours, name)(**keys), y, theirs.fit(X, y, WEIGHTS)

    newton, total = "newton-cholesky", WEIGHTS.sum()
    yield namesake("LogisticRegression", BINARY, newton, C=0.05)
    yield namesake("LogisticRegression", BINARY, newton, C=np.inf, fit_intercept=False)
    yield namesake("LogisticRegression", CLASSES, newton, C=0.05, class_weight="balanced")
    yield namesake("LogisticRegression", BINARY, "saga", C=0.01, l1_ratio=1)
    yield namesake("LogisticRegression", CLASSES, "saga", C=0.01, l1_ratio=0.5,
                   class_weight={"top": 2})
    yield namesake("LinearRegression", NUMBER)
    yield namesake("LinearRegression", NUMBER, positive=True)
    yield namesake("Ridge", NUMBER, alpha=100)
    yield namesake("Lasso", NUMBER, alpha=0.05)
    yield namesake("ElasticNet", NUMBER, alpha=0.1, l1_ratio=0.3)
    yield namesake("PoissonRegressor", COUNT, newton, alpha=0.1)
    yield namesake("GammaRegressor", AMOUNT, newton, alpha=0.1)
    yield namesake("TweedieRegressor", COUNT * AMOUNT, newton, alpha=0.1, power=1.3)
    yield (ours.LinearSVC(C=0.01, fit_intercept=False), BINARY,
           svm.LinearSVC(C=0.01, fit_intercept=False, dual=True, **EXACT).fit(X, BINARY, WEIGHTS))
    yield (ours.LinearSVC(C=0.01, penalty="l1"), BINARY,
           minimum(squared_hinge, BINARY, 100 / total, 0))
    for ratio in 0, 1:
        model = ours.HuberRegressor(alpha=30, l1_ratio=ratio)
        scale = clone(model).fit(X, NUMBER, WEIGHTS).scale_  # OneHost compares it
        penalty = 30 * scale / total
        yield model, NUMBER, minimum(huber(1.35 * scale), NUMBER, penalty * ratio,
                                     penalty * (1 - ratio))
    for power, y in (1, COUNT), (1.6, COUNT * AMOUNT), (2, AMOUNT):
        yield (ours.TweedieRegressor(0.04, power=power, l1_ratio=0.5), y,
               minimum(tweedie(power), y, 0.02, 0.02))


class Case(unittest.TestCase):
    def expect_model(self, found, expected):
        for name in "coef_", "intercept_":
            np.testing.assert_allclose(np.ravel(getattr(found, name)),
                                       np.ravel(getattr(expected, name)), rtol=0, atol=1e-6)


class OneHost(Case):
    def test_the_checks_of_scikit_learn(self):
        from sklearn.utils.estimator_checks import check_estimator
        for name in ours.__all__:
            with self.subTest(name):
                check_estimator(getattr(ours, name)())

    def test_each_layout_gives_one_model(self):
        rows = np.where(abs(X) > 1, X, 0).astype(np.float32)
        expected = linear_model.Ridge(5).fit(rows.astype(float), NUMBER)
        for same in (rows, np.asfortranarray(rows, float), np.repeat(rows, 2, axis=1)[:, ::2],
                     scipy.sparse.csr_array(rows), scipy.sparse.csc_matrix(rows), rows.tolist(),
                     pd.DataFrame(rows)):
            with self.subTest(type(same)):
                self.expect_model(ours.Ridge(5).fit(same, NUMBER), expected)

    def test_collinear_columns_get_the_shortest_coefficients(self):
        rows = np.c_[X, 100 * X[:, 0], X[:, 1] + X[:, 2]]
        self.expect_model(ours.LinearRegression().fit(rows, NUMBER),
                          linear_model.LinearRegression().fit(rows, NUMBER))

    def test_huber_finds_the_scale_in_any_unit(self):
        rows = X / X.std(axis=0)
        expected = linear_model.HuberRegressor(alpha=0, **EXACT).fit(rows, NUMBER, WEIGHTS)
        for unit, shift in (1, 0), (1e5, 0), (1e-5, 0), (1, 1e6):
            found = ours.HuberRegressor(alpha=0).fit(rows, unit * NUMBER + shift, WEIGHTS)
            np.testing.assert_allclose(np.append(found.coef_, found.scale_) / unit,
                                       np.append(expected.coef_, expected.scale_), atol=1e-4)

    def test_huber_ignores_wild_labels(self):
        for size, noise in (1e9, 1), (50, 0):
            y = X[:, 0] + noise * X[:, 3] + size * (np.arange(len(X)) % 10 == 0)
            self.assertAlmostEqual(ours.HuberRegressor().fit(X[:, :1], y).coef_[0], 1,
                                   delta=1e-3 + noise / 4)

    def test_columns_that_are_no_numbers_are_named(self):
        table = pd.DataFrame({"a": X[:, 0]})
        for column in X[:, 1].round(1).astype(str), pd.date_range("2020", periods=len(X)):
            with self.assertRaisesRegex(ValueError, "column 'b'"):
                ours.Ridge().fit(table.assign(b=column), NUMBER)

    def test_auto_is_as_good_as_a_fine_grid(self):
        folds = PredefinedSplit(np.arange(200) % 4)
        for rows in X[::8], X[::8] * 1e4, X[::8] / 1e4:
            found = ours.Lasso("auto", cv=folds).fit(rows, NUMBER[::8])
            best = linear_model.LassoCV(cv=folds).fit(rows, NUMBER[::8]).mse_path_.mean(1).min()
            self.assertLess(2 * found.cv_results_["loss"].min(), 1.01 * best)

    def test_an_export_needs_no_starling(self):
        table = pd.DataFrame(X[:, :2], columns=["a", "b"]).assign(kind=CLASSES)
        models = [(ours.LogisticRegression(C="auto"), table, BINARY),
                  (ours.LogisticRegression(standardize=True), X, CLASSES),
                  (ours.LinearSVC(), X, CLASSES), (ours.GammaRegressor(0.1), table, AMOUNT),
                  (ours.HuberRegressor(), X, NUMBER), (ours.ElasticNet([0.1, 0.01]), X, NUMBER)]
        for model, rows, y in models:
            with self.subTest(model):
                saved = pickle.dumps(model.fit(rows, y).to_sklearn())
                self.assertNotIn(b"starling", saved)
                np.testing.assert_equal(pickle.loads(saved).predict(rows), model.predict(rows))


class FiveHosts(Case):
    settings = {}

    @classmethod
    def setUpClass(cls):
        folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.pool = cls.enterClassContext(concurrent.futures.ThreadPoolExecutor(5))
        settings = {"shared.topology.nodes": 5, "local.grace_max": 120} | cls.settings
        cls.sites = [cls.enterClassContext(starling.Site(id=i, meet=folder / "meet", set=settings))
                     for i in range(5)]

    def outcomes(self, call):
        """call(site, own) on all hosts, where `own` selects its rows: its results or errors."""
        futures = [self.pool.submit(call, site, HOST == site.id) for site in self.sites]
        return [future.exception(patience(120)) or future.result() for future in futures]

    def results(self, call):
        found = self.outcomes(call)
        for one in found:
            if isinstance(one, Exception):
                raise one
        return found

    def fit(self, model, y, weights=None, rows=X, folds=None):
        def on_host(site, own):
            cv = {} if folds is None else {"cv": PredefinedSplit(folds[own])}
            return clone(model).set_params(site=site, **cv).fit(
                rows[own], y[own], None if weights is None else weights[own])
        return self.results(on_host)

    def expect_each_loss_and_penalty(self):
        for model, y, expected in cases():
            with self.subTest(model):
                for found in self.fit(model, y, WEIGHTS):
                    self.expect_model(found, expected)
        return found

    def expect_the_same_choice(self):
        folds = RANDOM.integers(0, 5, len(HOST))
        noise = np.c_[X, RANDOM.normal(size=(len(HOST), 120))]
        for name, y, rows, keys, more, scoring in (
                ("LogisticRegression", BINARY, noise, {"C": np.logspace(-4, 1, 8)},
                 {"solver": "newton-cholesky"}, "neg_log_loss"),
                ("LogisticRegression", CLASSES, scipy.sparse.csr_array(noise * (abs(noise) > 1)),
                 {"C": np.logspace(0, -4, 5)}, {"solver": "newton-cg"}, "neg_log_loss"),
                ("Lasso", NUMBER, noise, {"alpha": np.logspace(0, -3, 8)}, {},
                 "neg_mean_squared_error")):
            with self.subTest(name):
                search = GridSearchCV(getattr(linear_model, name)(**more, **EXACT), keys,
                                      scoring=scoring, cv=PredefinedSplit(folds)).fit(rows, y)
                (key, best), = search.best_params_.items()
                found = self.fit(getattr(ours, name)(**keys), y, rows=rows, folds=folds)[3]
                self.assertEqual(getattr(found, f"{key}_"), best)
                self.expect_model(found, search.best_estimator_)
                losses = -search.cv_results_["mean_test_score"] / (2 if name == "Lasso" else 1)
                np.testing.assert_allclose(
                    found.cv_results_["loss"][found.cv_results_[key].argsort()],
                    losses[keys[key].argsort()], rtol=1e-5)


class ExactSums(FiveHosts):
    def refused(self, call, *patterns):
        for error, pattern in zip(self.outcomes(call), patterns * 5):
            self.assertIsInstance(error, ValueError)
            self.assertRegex(str(error), pattern)

    def test_each_loss_and_penalty(self):
        self.expect_each_loss_and_penalty()

    def test_equal_folds_choose_the_same_penalty(self):
        self.expect_the_same_choice()

    def test_the_scale_is_that_of_all_hosts(self):
        expected = make_pipeline(preprocessing.StandardScaler(),
                                 linear_model.Lasso(0.1, **EXACT)).fit(X, NUMBER)
        found = self.fit(ours.Lasso(0.1, standardize=True), NUMBER)[1]
        np.testing.assert_allclose(found.predict(X), expected.predict(X), atol=1e-6)

    def test_figures_are_those_of_the_pooled_rows(self):
        def figures(model, y):
            models = self.fit(model, y)
            found = self.results(lambda site, own: (
                models[site.id].evaluate(X[own], y[own], WEIGHTS[own]),
                models[site.id].score(X[own], y[own])))
            self.assertEqual(found, found[:1] * 5)
            self.assertAlmostEqual(found[0][1], models[0].to_sklearn().score(X, y), 12)
            return found[0][0], models[0]

        weights = {"sample_weight": WEIGHTS}
        for y in BINARY, CLASSES:
            found, model = figures(ours.LogisticRegression(), y)
            chances, classes = model.predict_proba(X), model.predict(X)
            self.assertAlmostEqual(found["loss"], metrics.log_loss(y, chances, **weights), 12)
            np.testing.assert_allclose(list(found["recall"].values()),
                                       metrics.recall_score(y, classes, average=None, **weights))
            if y is BINARY:
                self.assertAlmostEqual(found["auc"],
                                       metrics.roc_auc_score(y, chances[:, 1], **weights), 3)
        found, model = figures(ours.GammaRegressor(0.01), AMOUNT)
        for key, figure in (("rmse", metrics.root_mean_squared_error), ("r2", metrics.r2_score),
                            ("mae", metrics.mean_absolute_error)):
            self.assertAlmostEqual(found[key], figure(AMOUNT, model.predict(X), **weights), 12)

    def test_tables_with_other_levels_on_each_host(self):
        import polars
        towns = np.array([f"town {k}" for k in HOST + np.arange(len(HOST)) % 2])
        table = pd.DataFrame({"town": towns, "a": X[:, 0], "b": X[:, 1]})
        encoded = np.c_[pd.get_dummies(towns), X[:, :2]]
        expected = linear_model.LogisticRegression(solver="newton-cholesky", **EXACT)
        models = self.results(lambda site, own: ours.LogisticRegression(site=site).fit(
            (polars.DataFrame(table[own].to_dict("list")) if site.id % 2 else table[own]),
            BINARY[own]))
        for model in models:
            self.expect_model(model, expected.fit(encoded, BINARY))
        with self.assertLogs("starling") as logged:
            score = models[0].decision_function(pd.DataFrame({"town": ["new"], "a": 0.0, "b": 0.0}))
        self.assertEqual(score, models[0].intercept_)
        self.assertIn("not seen in 1 row", logged.output[0])

    def test_mistakes_of_one_host_reach_all(self):
        def fit(change):
            def on_host(site, own):
                model, rows, y = ours.LogisticRegression(site=site), X[own], BINARY[own]
                return model.fit(*((change(model, rows, y) if site.id == 2 else None) or (rows, y)))
            return on_host

        self.refused(fit(lambda model, *_: model.set_params(C=2) and None), r"parameter C\b")
        self.refused(fit(lambda _, rows, y: (rows[:, 1:], y)), "number of columns")
        self.refused(fit(lambda _, rows, y: (rows, 2 * y - 1)), r"\[-1, 1\]")
        self.refused(fit(lambda _, rows, y: (np.where(rows > 9, np.nan, rows), y)),
                     "site 2", "site 2", "NaN", "site 2", "site 2")
        self.refused(fit(lambda _, rows, y: (pd.DataFrame(rows).iloc[:, ::-1], y)),
                     "name of column 1")
        self.refused(fit(lambda _, rows, y: (rows * np.where(np.arange(8) == 3, 1000, 1), y)),
                     'site 2: column "x3" may have another unit')
        self.refused(fit(lambda _, rows, y: (rows, 1 - y)), "site 2: .*exchanged")
        self.assertEqual(len(self.results(fit(lambda *_: None))), 5)

    def test_other_codes_and_another_unit_of_the_label(self):
        table = pd.DataFrame({"a": X[:, 0], "sex": np.where(X[:, 7] > 0, "M", "F")})

        def fit(change, **keys):
            return lambda site, own: ours.Ridge(site=site, **keys).fit(
                *(change if site.id == 4 else lambda *same: same)(table[own], NUMBER[own]))

        self.refused(fit(lambda rows, y: (rows.replace("F", "W"), y)), '"sex" may have other codes')
        self.refused(fit(lambda rows, y: (rows, 1000 * y)), '"y" may have another unit')
        self.results(fit(lambda rows, y: (rows, 1000 * y), accept="sites_differ=y"))

    def test_a_scaler_of_each_host_is_refused_and_a_common_one_is_not(self):
        for scaler in (preprocessing.StandardScaler(), preprocessing.MinMaxScaler(),
                       preprocessing.MaxAbsScaler(), preprocessing.RobustScaler()):
            with self.subTest(scaler):
                self.refused(lambda site, own: make_pipeline(clone(scaler), ours.Ridge(site=site))
                             .fit(X[own], NUMBER[own]), "scaler.*standardize=True")
                self.fit(ours.Ridge(), NUMBER, rows=scaler.fit_transform(X))


class Gossip(FiveHosts):
    settings = {"shared.algorithm.kind": "gossip_lbfgs", "shared.topology.kind": "ring"}

    def test_each_loss_and_penalty(self):
        self.assertIn("gossip_lbfgs", str(self.expect_each_loss_and_penalty().summary_))

    def test_equal_folds_choose_the_same_penalty(self):
        self.expect_the_same_choice()

    def test_the_score_is_global(self):
        models = self.fit(ours.Ridge(), NUMBER)
        scores = self.results(lambda site, own: models[site.id].score(X[own], NUMBER[own]))
        self.assertAlmostEqual(scores[1], linear_model.Ridge().fit(X, NUMBER).score(X, NUMBER))


LONG_FIT = """
import sys, numpy as np
from starling.sklearn import LogisticRegression
host, random = int(sys.argv[1]), np.random.default_rng(int(sys.argv[1]))
X = random.normal(size=(3000, 300))
site = {"id": host, "meet": "meet", "out": "runs", "set": {"shared.topology.nodes": 2,
                                                          "local.grace_max": 3}}
while True:
    LogisticRegression(C=np.logspace(-4, 4, 900), site=site).fit(X, (X[:, :9] ** 3).argmax(1))
"""


class Processes(unittest.TestCase):
    def errors_after(self, number):
        folder = scratch(self)
        hosts = [subprocess.Popen([sys.executable, "-c", LONG_FIT, str(i)], cwd=folder, text=True,
                                  env=built_package.ENVIRONMENT, stderr=subprocess.PIPE,
                                  preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
                 for i in range(2)]
        for host in hosts:
            self.addCleanup(host.kill)
        until(lambda: any("compare penalties" in log.read_text("utf-8")
                          for log in folder.glob("runs/*/node-1/log.txt")), 60, "the choice begins")
        hosts[1].send_signal(number)
        return [host.communicate(timeout=patience(30))[1].splitlines()[-1:] for host in hosts]

    def test_ctrl_c(self):
        other, own = self.errors_after(signal.SIGINT)
        self.assertEqual(own, ["KeyboardInterrupt"])
        self.assertRegex(other[0], r"^starling\.\w+: .*site 1")

    def test_a_dead_host(self):
        self.assertRegex(self.errors_after(signal.SIGKILL)[0][0], r"^starling\.Lost: .*site 1")

    def test_the_example_with_dask(self):
        if not importlib.util.find_spec("distributed"):
            skip("there is no distributed here; remove the folder of tools/test --newest")
        done = subprocess.run([sys.executable, ROOT / "examples/cluster/on_dask.py"], text=True,
                              env=built_package.ENVIRONMENT, cwd=scratch(self), check=False,
                              capture_output=True, timeout=patience(120))
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("3 workers", done.stdout)
        self.assertLess(float(done.stdout.split()[-1]), 1e-6)


if __name__ == "__main__":
    unittest.main()
