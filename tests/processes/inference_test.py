#!/usr/bin/env python3
"""Three sites get the table that statsmodels computes from all rows."""

import csv
import io
import json
import unittest

import numpy as np
import statsmodels.formula.api as smf
from sklearn.linear_model import Lasso

from studies import Study, oracle, patients, thirds


class Estimates(Study):
    def test_sites_with_other_levels_and_another_order_of_columns(self):
        table = patients("age smoker dose score")
        sites = thirds(table)
        sites[1] = sites[1][["smoker", "dose", "age", "score"]]
        for live in (False, True):
            self.fit(sites, live=live)
            self.expect(oracle("score ~ age + smoker + dose", table))

    def test_declared_categories_and_references(self):
        table = patients("stage smoker score")
        self.fit(table, categorical=["stage"], reference=["smoker=never"])
        expected = oracle("score ~ C(stage) + C(smoker, Treatment('never'))", table)
        self.expect(expected)
        self.fit(table, categorical=1, **{"reference.smoker": "never"})
        self.expect(expected)
        self.assertIn('"former"', self.fit(table, reference="smoker=pipe", code=2))

    def test_without_an_intercept_every_level_has_a_term(self):
        table = patients("age smoker score")
        self.fit(table, intercept=False)
        self.expect(oracle("score ~ 0 + smoker + age", table))

    def test_raw_files_with_site_effects_need_few_sums(self):
        table = patients("record age stage dose grade")
        table.loc[[3, 50], "age"], table.loc[100, "dose"] = -9, 99
        self.fit(table, "logistic", live=True, csv={"header": False}, names=list(table),
                 ignore="record", categorical="stage", event="> 0", site_effects=True,
                 missing="drop", missing_codes=[-9, "dose=99"])
        table = table.assign(site=table.index // 40, y=1 * (table.grade > 0)).drop([3, 50, 100])
        expected = oracle("y ~ age + C(stage) + dose + C(site)", table, "logistic")
        self.expect(expected)
        self.close(self.figures("odds_ratio"), np.exp(self.figures("estimate")))
        self.assertEqual([self.summary()[key] for key in ("label", "event")], ["grade", "> 0"])
        run = json.loads((self.out / "summary.json").read_text("utf-8"))
        self.assertLessEqual(run["mixing"]["sums"]["count"], 12)
        self.close(self.predict(table, "--probabilities"), expected.predict())
        raw = (self.folder / "2.csv").read_text("utf-8")
        own = self.predict(raw, "--probabilities", "--site=2")
        self.close(own, expected.fittedvalues.reindex(range(80, 120)))

    def test_the_event_is_printed_and_can_be_chosen(self):
        table = patients("age dose died")
        named = table.assign(died=table.died.map({1: "case", 0: "control"}))
        self.assertIn('event is "control"', self.fit(named, "logistic", classes="control, case"))
        self.fit(named, "logistic", event="case", more={"shared.stop.gradient_norm": 1e-6})
        self.expect(oracle("died ~ age + dose", table, "logistic"))
        self.assertIn("no row has such a label", self.fit(named, "logistic", event="ill", code=2))

    def test_poisson_with_small_and_large_counts_and_exposures(self):
        for events, years in ((1, 1), (1, 1e8), (1, 1e30), (10**6, 1)):
            table = patients("years age dose events") * [years, 1, 1, events]
            expected = oracle("events ~ age + dose", table, "poisson", exposure=table.years)
            told = self.fit(table, "poisson", exposure="years", errors="model")
            self.assertNotIn("warning", told)
            self.expect(expected)
            self.close(self.predict(table), expected.fittedvalues)
            self.close(self.evaluate(table)["deviance"], expected.deviance)

    def test_offsets_and_weights_of_any_size(self):
        labels = {"least_squares": "score", "logistic": "died", "poisson": "events"}
        for kind, label in labels.items():
            for unit in (1, 1e4, 1e-12):
                table = patients(f"years dose age {label}") * [unit, 1, 1, 1]
                self.fit(table, kind, live=unit == 1, weights="years", offset="dose",
                         errors="model")
                if kind == "least_squares":
                    self.expect(oracle("I(score - dose) ~ age", table, weights=table.years))
                    continue
                more = {"offset": table.dose, "var_weights": table.years / unit}
                expected = oracle(f"{label} ~ age", table, kind, **more)
                self.close(self.figures("estimate"), expected.params)
                self.close(self.figures("standard_error"), expected.bse / np.sqrt(unit))

    def test_other_algorithms_use_the_weights_too(self):
        table = patients("years age score")
        for kind in ("mudag", "lbfgs"):
            more = {"shared.algorithm.kind": kind, "shared.stop.gradient_norm": 1e-10}
            self.fit(table, weights="years", more=more)
            expected = oracle("score ~ age", table, weights=table.years)
            self.close(self.figures("estimate"), expected.params)
            if kind == "mudag":  # the check of lbfgs has a Hessian
                self.assertIn("newton", self.summary()["no_standard_errors"])

    def test_softmax_compares_each_class_with_the_first(self):
        table = patients("age dose grade")
        self.fit(table, "softmax")
        expected = smf.mnlogit("grade ~ age + dose", table).fit(disp=0)
        self.close(self.figures("estimate"), expected.params.values.T.ravel())
        self.close(self.figures("standard_error"), expected.bse.values.T.ravel())
        self.assertEqual(self.summary()["residual_df"], expected.df_resid)
        lines = self.apply("predict", table, "--probabilities").stdout.splitlines()
        self.close(np.loadtxt(lines, delimiter=","), expected.predict())

    def test_labels_in_tiny_and_huge_units(self):
        for unit in (1e-9, 1e10):
            table = patients("age dose score") * [1, 1, unit]
            self.fit(table, more={"shared.stop.gradient_norm": 1e-6})
            self.expect(oracle("score ~ age + dose", table))

    def test_a_year_and_its_square_without_a_target(self):
        table = patients("age score").eval("age = age + 1950").eval("square = age**2")
        self.fit(table, label=2)
        self.expect(oracle("score ~ age + square", table))

    def test_blanks_as_separators_and_natural_types(self):
        table = patients("age dose score record")
        self.fit(table, csv={"sep": " "}, header=True, label=3, columns=["age", "dose"])
        self.expect(oracle("score ~ age + dose", table))

    def test_lasso_has_estimates_only(self):
        table = patients("age dose score")
        self.fit(table, l1=0.1, scale="standardize")
        rows = table[["age", "dose"]]
        lasso = Lasso(0.1, tol=1e-14).fit(rows / rows.std(ddof=0), table.score)
        self.close(self.figures("estimate"), [lasso.intercept_, *lasso.coef_ / rows.std(ddof=0)])
        self.assertIn("no standard errors: a penalty", self.call("summary", self.model).stdout)
        self.assertIn("set intercept = true", self.fit(table, scale="standardize", intercept=False))

    def test_other_fits_without_standard_errors_say_why(self):
        noise = {"shared.privacy.noise": 1, "shared.algorithm.batch": 8, "shared.stop.steps": 2,
                 "shared.algorithm.step_size": 0.1, "shared.objective.intercept": False}
        for why, more in (("noise", noise), ("not converged", {"shared.stop.steps": 1}),
                          ("before its optimum", {"shared.stop.gradient_norm": 0.9}),
                          ("likelihood", {"shared.objective.weighting": "nodes"})):
            self.fit(patients("age dose died"), "logistic", classes=[0, 1], more=more)
            self.assertIn(why, self.summary()["no_standard_errors"])
            self.assertEqual(set(self.figures("p_value")), {None})
        self.assertIn("rare level", self.fit(patients("smoker score"), more=noise, code=2))


class Output(Study):
    def test_names_stay_text_in_the_report_and_in_spreadsheets(self):
        self.fit(patients("age dose died").set_axis(["<script>", "=1,2", "<b>"], axis=1),
                 "logistic", live=True)
        rows = list(csv.DictReader(io.StringIO(self.call("summary", self.model, "--csv").stdout)))
        self.assertEqual([row["name"] for row in rows], ["intercept", "<script>", "'=1,2"])
        self.assertEqual([float(row["estimate"]) for row in rows], self.figures("estimate"))
        page = (self.out / "report.html").read_text("utf-8")
        self.assertNotRegex(page, "<script>|<b>")
        self.assertIn("<td>&lt;script&gt;", page)
        self.assertEqual(page.split("forest plot")[1].split("</svg>")[0].count("<circle"), 2)
        self.call("compare", self.config, "--sweep", "shared.name==1+1,b", "--out", self.out / "c")
        self.assertIn("'=1+1", (self.out / "c/compare.csv").read_text("utf-8"))

    def test_a_ratio_near_one_keeps_its_digits(self):
        table = patients("dose died")
        table["dose"] *= 1e6
        self.fit(table, "logistic")
        expected = oracle("died ~ dose", table, "logistic")
        cells = self.call("summary", self.model).stdout.split("\ndose")[1].split()[4:7]
        np.testing.assert_allclose(np.log([float(cell) for cell in cells]),
                                   [expected.params.dose, *expected.conf_int().loc["dose"]],
                                   rtol=0.05)
        self.assertIn("node-0/model.safetensors", self.call("summary", self.out, code=1).stderr)


if __name__ == "__main__":
    unittest.main()
