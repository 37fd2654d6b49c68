#!/usr/bin/env python3
"""Every call of a Site names the site with a mistake, and a limit refuses only what it must."""

import unittest

import numpy as np
import pandas as pd

from harness import run
from oracles import read_safetensors
from site_results_test import Calls

FORMULA = "died ~ weight + diabetes + sex"


def patients(seed, scale, rows=600):
    draw = np.random.default_rng(seed)
    diabetes = 1 * (draw.random(rows) < 0.3)
    years, end = draw.exponential(scale, rows) / 4**diabetes, draw.uniform(2, 8, rows)
    return pd.DataFrame({"weight": draw.normal(78, 12, rows).round(1), "diabetes": diabetes,
                         "sex": draw.choice(["F", "M"], rows), "years": np.minimum(years, end),
                         "died": 1 * (years <= end)})


MISTAKES = {"died": lambda t: 1 - t.died, "diabetes": lambda t: 2 - t.diabetes,
            "weight": lambda t: 2.2 * t.weight, "years": lambda t: 12 * t.years,
            "sex": lambda t: t.sex.replace("F", "W")}


class Mistakes(Calls):
    def calls(self, tables):
        """Each with the columns that it reads."""
        logistic = self.fit(FORMULA, tables, "logistic")
        cox = self.fit(FORMULA, tables, "cox", time="years")
        rate = self.fit("died ~ weight", tables, "poisson", exposure="years")
        terms = "died weight diabetes"
        return [(f"{terms} sex", lambda site, t: site.fit(FORMULA, t, "logistic").warnings),
                (terms, lambda site, t: site.evaluate(logistic, t)["warnings"]),
                (f"{terms} years", lambda site, t: site.evaluate(cox, t)["warnings"]),
                ("weight years", lambda site, t: site.evaluate(rate, t)["warnings"]),
                (f"{terms} sex years", lambda site, t: site.table(t, "died").attrs["warnings"]),
                ("diabetes sex", lambda site, t: site.table(t, "diabetes").attrs["warnings"]),
                ("died diabetes years", lambda site, t: site.survival(
                    t, "years", "died", [3], "diabetes").attrs["warnings"])]

    def test_each_call_finds_each_mistake_in_its_columns_and_none_in_right_rows(self):
        for scale in 40, 10:  # few events, and as many as censored rows
            right = [patients(seed, scale) for seed in range(3)]
            for k, (columns, call) in enumerate(self.calls(right)):
                for column in [None, *(columns.split() if scale == 40 else {"died"} & {
                        *columns.split()})]:
                    tables = right if column is None else [
                        *right[:2], right[2].assign(**{column: MISTAKES[column]})]
                    self.setUp()
                    found, *_ = self.results(lambda site: call(site, tables[site.id]))
                    found = "\n".join(text for text in found if " may have " in text)
                    with self.subTest(scale=scale, call=k, column=column):
                        self.assertRegex(found, rf'2 \(c\): .*"{column}"' if column else "^$")
                        self.assertNotRegex(found, r"\([ab]\)")

    def test_a_hidden_figure_comes_with_its_key(self):
        rows = patients(0, 10).assign(rare=lambda t: 1 * (t.index < 2))
        self.assertRegex(self.same("table", rows).attrs["warnings"][-1],
                         "figures of rare .*min_level_rows")
        self.refused(lambda site: site.table(rows[site.id::3], "rare"), "min_level_rows")

    def test_a_line_of_a_table_has_one_number_of_decimals(self):
        draw = np.random.default_rng(0)
        rows = pd.DataFrame({"old": np.arange(900) % 2 == 0})
        rows["age"] = np.where(rows.old, draw.normal(62, 8, 900), draw.normal(54, 13, 900))
        for text in self.same("table", rows, by="old").loc["age, mean (SD)"]:
            self.assertRegex(text, r"^\d\d\.\d \(\d+\.\d\)$")
        rows["dose"] = np.where(rows.old, 500, 500 + draw.normal(0, 2, 900))  # constant in a group
        for text in self.same("table", rows, by="old").loc["dose, mean (SD)"]:
            self.assertRegex(text, r"^\d{3}\.\d\d \(\d\.\d\d\)$")

    def test_an_additive_model_does_not_warn_of_the_cells_of_a_table(self):
        rows = patients(0, 10).assign(
            rare=lambda t: 1 * ((t.diabetes == 0) & (t.index % 3 == 0)))
        rows.loc[rows.diabetes.idxmax(), "rare"] = 1
        self.same("table", rows[["rare", "diabetes", "weight"]], by="diabetes")
        fit = self.fit("weight ~ rare + diabetes", rows)
        self.assertEqual((fit.warnings, fit.covariance), ([], None))


class TutorialLimit(Calls):
    limits = {"local.min_rows": 10}

    def test_a_model_of_complete_cases_may_follow_table_1(self):
        for gaps, is_accepted in (2, False), (3, True), (9, True):
            self.setUp()
            parts = [patients(k, 10).assign(weight=lambda t: t.weight.mask(t.index < gaps))
                     for k in range(3)]
            self.same("table", [rows.drop(columns="weight") for rows in parts])
            if is_accepted:
                self.assertEqual(self.fit(FORMULA, parts, "logistic", missing="drop").warnings, [])
            else:
                self.refused_fit(FORMULA, parts, "min_level_rows = 3, its default", missing="drop")

    def test_the_means_of_two_models_do_not_differ_by_a_patient(self):
        parts = [patients(k, 10, 200) for k in range(3)]
        for keys in ({}, {"missing": "mean"}, {"scale": "standardize", "l2": 0.1}):
            tensors = []
            for tables in parts, [parts[0], parts[1].drop(37), parts[2]]:
                self.setUp()
                fit = self.fit("died ~ weight + diabetes", tables, "logistic", **keys)
                tensors.append({name: np.array(values) for name, (_, values)
                                in read_safetensors(fit.folder / "model.safetensors").items()})
            rows, last = pd.concat(tables)[["weight", "diabetes"]], tensors[1]
            for name in filter(lambda name: name.startswith("training."), last):
                with self.subTest(name, **keys):  # equal, or apart by more than any row can cause
                    moved = abs(tensors[0][name] - last[name]) * 600 / rows.std()
                    self.assertTrue(((moved == 0) | (moved > 10)).all(), moved)
            np.testing.assert_array_less(abs(last["training.mean"] - rows.mean()), rows.std() / 30)
            scaled = (rows - last["training.mean"]) / last["training.deviation"]
            self.close(scaled @ last["x"][:2] + last["x"][2], fit.predict(rows, linear=True))
            rows.to_csv(file := self.folder / "new.csv", index=False)
            done = run("starling", "predict", fit.folder / "model.safetensors", file,
                       "--probabilities")
            self.close(np.array(done.stdout.split(), float), fit.predict(rows))


if __name__ == "__main__":
    unittest.main()
