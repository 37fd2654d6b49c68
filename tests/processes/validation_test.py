#!/usr/bin/env python3
"""`validate` gives what statsmodels and scikit-learn give when each site is left out in turn."""

import unittest

import numpy as np
import statsmodels.formula.api as smf
from sklearn.linear_model import LogisticRegression
from sklearn.metrics import roc_auc_score
from statsmodels.duration.hazard_regression import PHReg

from studies import Study, follow_up, harrell, oracle, patients, thirds


class Validation(Study):
    def each_site(self, table):
        """The figures of each site, its rows, and those of the others."""
        found = [site["validation"] for site in self.summary()["by_site"]]
        return [(one, own, table.drop(own.index))
                for one, own in zip(found, thirds(table), strict=True)]

    def expect_groups(self, found, observed, predicted):
        rows = np.array([group["rows"] for group in found["groups"]])
        self.assertGreaterEqual(rows.min(), 10)
        for key, values in (("observed", observed), ("predicted", predicted)):
            self.close(rows @ [group[key] for group in found["groups"]], np.sum(values))

    def test_logistic_over_real_links(self):
        table = patients("age dose died", 450)
        self.fit(table, "logistic", live=True, validate=True)
        self.expect(oracle("died ~ age + dose", table, "logistic"))
        for found, own, others in self.each_site(table):
            chances = oracle("died ~ age + dose", others, "logistic").predict(own)
            slope = oracle("died ~ z", own.assign(z=np.log(chances / (1 - chances))), "logistic")
            self.close([found["score"], found["slope"], found["slope_error"]],
                       [roc_auc_score(own.died, chances), slope.params.z, slope.bse.z])
            self.expect_groups(found, own.died, chances)
            for group in found["groups"]:
                events = round(group["rows"] * group["observed"])
                self.assertGreaterEqual(min(events, group["rows"] - events), 3)
        self.assertIn("AUC at each site", (self.out / "report.html").read_text("utf-8"))

    def test_least_squares_poisson_and_softmax(self):
        for kind, y in (("least_squares", "score"), ("poisson", "events")):
            table = patients(f"age dose {y}", 300)
            self.fit(table, kind, validate=True, more={"shared.algorithm.kind": "lbfgs"})
            for found, own, others in self.each_site(table):
                predicted = oracle(f"{y} ~ age + dose", others, kind).predict(own)
                slope = oracle(f"{y} ~ z",
                               own.assign(z=np.log(predicted) if kind == "poisson" else predicted),
                               kind)
                self.close([found["score"], found["slope"], found["slope_error"]],
                           [np.sqrt(np.mean((predicted - own[y])**2)), slope.params.z, slope.bse.z])
                self.expect_groups(found, own[y], predicted)
        table = patients("age dose grade", 300)
        self.fit(table, "softmax", validate=True)
        for found, own, others in self.each_site(table):
            chances = smf.mnlogit("grade ~ age + dose", others).fit(disp=0).predict(own).values
            self.close(found["score"], np.mean(chances.argmax(1) == own.grade))

    def test_cox(self):
        table = follow_up(300)
        self.fit(table, "cox", label="died", time="time", entry="entry", columns="age,dose",
                 validate=True)
        for found, own, others in self.each_site(table):
            def fit(rows, columns):
                return PHReg(rows.time.values, np.asarray(columns), rows.died.values,
                             entry=rows.entry.values, strata=rows.site.values, ties="efron").fit()

            scores = own[["age", "dose"]] @ fit(others, others[["age", "dose"]]).params
            slope = fit(own, scores.to_frame())
            self.close([found["score"], found["slope"], found["slope_error"]],
                       [harrell(own, scores, own.site), *slope.params, *slope.bse])
            self.expect_groups(found, own.died, own.died)

    def test_a_penalty_keeps_its_weight_beside_the_mean_loss(self):
        table = patients("age dose died", 300)
        self.fit(table, "logistic", l2=0.5, validate=True)
        for found, own, others in self.each_site(table):
            model = LogisticRegression(C=1 / (0.5 * 200), solver="newton-cholesky", tol=1e-12)
            chances = model.fit(others[["age", "dose"]],
                                others.died).predict_proba(own[["age", "dose"]])
            self.expect_groups(found, own.died, chances[:, 1])

    def test_a_site_learns_nothing_from_its_own_effect_or_its_own_level(self):
        table = patients("age smoker died", 450)
        table.loc[:19, "smoker"] = "pipe"
        self.fit(table, "logistic", site_effects=True, validate=True)
        found, own, others = self.each_site(table.eval("site = index // 150"))[0]
        own = own[20:]
        chances = oracle("died ~ age + smoker + site", others, "logistic").predict(own)
        self.assertEqual((found["rows"], found["own_intercept"]), (130, True))
        self.close(found["score"], roc_auc_score(own.died, chances.round(12)))
        self.expect_groups(found, own.died, own.died)

    def test_a_large_site_beside_a_tiny_one_is_not_called_small(self):
        table = patients("age dose score", 200)
        self.fit([table[:198], table[198:]], "least_squares", validate=True)
        self.assertEqual(
            [site["validation"].get("not_measured") for site in self.summary()["by_site"]],
            ["the other sites give no fit", "too few rows"])

    def test_small_sites_are_not_measured_and_gossip_is_refused(self):
        sites = thirds(patients("age dose died", 300))
        sites[0] = sites[0][:9]
        sites[1]["died"] = 1 * (sites[1].index < 102)
        self.fit(sites, "logistic", validate=True)
        self.assertEqual(
            [site["validation"].get("not_measured") for site in self.summary()["by_site"]],
            ["too few rows", "too few events", None])
        self.assertIn(
            'use "newton"',
            self.fit(sites, "logistic", code=2, validate=True,
                     more={"shared.algorithm.kind": "extra"}))


if __name__ == "__main__":
    unittest.main()
