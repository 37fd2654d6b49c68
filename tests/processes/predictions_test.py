#!/usr/bin/env python3
"""predict and evaluate read a file as the training did, with one record for each row."""

import csv
import io
import json
import unittest

import numpy as np
from sklearn.metrics import roc_auc_score

from harness import ROOT
from studies import Study, oracle, patients


class Predictions(Study):
    def test_no_header_and_the_label_first(self):
        table = patients("score age dose")
        expected = oracle("score ~ age + dose", table)
        self.fit(table, csv={"header": False}, label=1)
        self.assertEqual(self.figures("name"), ["intercept", "column 2", "column 3"])
        for rows in (table, table[["age", "dose"]]):
            self.close(self.predict(rows, header=False), expected.predict())
        self.close(self.evaluate(table, header=False)["r2"], expected.rsquared)

    def test_no_header_and_an_ignored_column(self):
        table = patients("years age smoker score")
        expected = oracle("score ~ age + smoker", table)
        self.fit(table, csv={"header": False}, ignore=1)
        for rows in (table, table.assign(score=""), table[["age", "smoker"]], table[:1]):
            self.close(self.predict(rows, header=False), expected.predict()[:len(rows)])
        self.close(self.evaluate(table, header=False)["r2"], expected.rsquared)
        self.assertIn("unclear", self.apply("predict", "1,50,never\n", code=2).stderr)

    def test_numbers_as_names(self):
        table = patients("age dose score")
        years = table.set_axis([2019, 2020, 2021], axis=1)
        self.assertIn("set header = true", self.fit(years, code=2))
        self.fit(years, header=True)
        self.close(self.predict(years), oracle("score ~ age + dose", table).predict())

    def test_a_row_without_values(self):
        table, rows = patients("age dose score"), "age,dose\n50,1\n,\n\n70,4\n"
        first, last = oracle("score ~ age + dose", table).predict({"age": [50, 70], "dose": [1, 4]})
        for rule, value in (("mean", table.score.mean()), ("drop", np.nan), ("refuse", np.nan)):
            self.fit(table, missing=rule, more={"local.min_level_rows": 1})  # exact means
            self.close(self.predict(rows), [first, value, last])
        self.assertIn('line 3, column "age"', self.apply("predict", rows).stderr)

    def test_one_column_with_decimal_commas_and_a_gap(self):
        table = patients("dose score")
        self.fit(table, missing="drop")
        first, last = oracle("score ~ dose", table).predict({"dose": [1.5, 2.5]})
        self.close(self.predict("dose\n1,5\n\n2,5\n\n"), [first, np.nan, last])

    def test_levels_probabilities_and_auc(self):
        table = patients("stage smoker died")
        self.fit(table, "logistic")
        expected = oracle("died ~ stage + smoker", table, "logistic").predict()
        shouted = table.assign(smoker=table.smoker.str.upper()).rename(columns=str.upper)
        self.close(self.predict(shouted, "--probabilities", sep=";"), expected)
        self.close(self.evaluate(table)["auc"], roc_auc_score(table.died, expected.round(12)))
        done = self.apply("predict", "stage,smoker\n9,current\n9,pipe\n", "--probabilities")
        self.assertRegex(done.stderr, "smoker.* not seen in 1 row.*pipe.*new_levels")
        self.assertEqual(*done.stdout.split())
        done = self.apply("predict", table.assign(smoker=table.smoker.str[0]), code=2)
        self.assertIn("new_levels=smoker", done.stderr)
        self.assertEqual(done.stdout, "")

    def test_classes_stay_text(self):
        table = patients("dose")
        table["kind"] = np.array(["two\nlines", 'a, "b"', "=1+1"])[table.index % 3]
        table["dose"] += 100 * (table.index % 3)
        self.fit(table, "softmax", l2=0.01)
        records = list(csv.reader(io.StringIO(self.apply("predict", table).stdout)))
        self.assertEqual(records, [["two\nlines"], ['a, "b"'], ["'=1+1"]] * 40)

    def test_a_stored_model_of_format_2(self):
        folder = ROOT / "tests/releases/model-2"
        self.model = folder / "model.safetensors"
        expected = json.loads((folder / "statsmodels.json").read_text("utf-8"))
        lines = self.call("predict", self.model, folder / "new.csv").stdout.split()
        self.close(list(map(float, lines)), expected["predictions"])
        for term in self.summary()["terms"]:
            self.close(term["standard_error"], expected["standard_errors"][term["name"]])


if __name__ == "__main__":
    unittest.main()
