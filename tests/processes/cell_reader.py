"""A reader who has all outputs of a run, and wants the rows of one value at one site.

The unknowns are the counts of one column, by site and value. Each figure of the outputs that is a
sum, a difference or a moment of them becomes a linear constraint. An integer program then gives the
least and the greatest count that fit all figures.

The reader knows the values of the column. It also knows the true counts, but only to discard a
clue that is wrong, as that from a blurred mean. No real reader is so lucky.
"""

import html
import json
import re

import numpy as np
from scipy.optimize import LinearConstraint, milp
from scipy.special import entr

from oracles import read_safetensors


class Reader:
    def __init__(self, out, summary, column, values, truth):
        """values: the levels as in the outputs; truth: sites x values"""
        self.summary, self.column, self.values, self.truth = summary, column, values, truth
        self.rows = truth.sum(1)
        self.numbers = None if isinstance(values[0], str) else np.array(values, float)
        self.clues, self.sources = [], set()
        for site in summary["by_site"]:
            self.add("rows", site["node"], 1, site["rows"])
        for i in range(len(truth)):
            tables = json.loads((out / f"node-{i}/description.json").read_text("utf-8"))
            self.read_table(None, tables["all"])
            self.read_table(i, tables["own"])
        if (out / "report.html").exists():
            self.read_report((out / "report.html").read_text("utf-8"))
        if column == summary["label"]:
            self.read_outcomes()
        else:
            self.read_model(read_safetensors(out / "node-0/model.safetensors"))
            self.read_validated_rows()

    def add(self, source, site, factors, value, reach=1e-4):
        """The counts of this site, or of all, times the factors add up to the value."""
        row = np.zeros(self.truth.shape)
        row[slice(None) if site is None else site] = factors
        if abs((row * self.truth).sum() - value) <= reach:
            self.clues.append(LinearConstraint(row.ravel(), value - reach, value + reach))
            self.sources.add(source)

    def only(self, level):
        names = {"censored": "0", "event": "1", "total": "1"}
        return np.array([str(value) == names.get(level, level) for value in self.values], float)

    def read_table(self, site, table):
        n = table["rows"]
        for line in table["lines"]:
            if line["name"] != self.column:
                continue
            if "count" in line or "total" in line:
                self.add("counts", site, self.only(line["level"]),
                         line.get("count", line.get("total")))
            if "mean" in line:
                mean, deviation = line["mean"], line["deviation"]
                half = 10 ** (np.floor(np.log10(deviation)) - 2) / 2 if deviation else 1e-6
                self.add("moments", site, self.numbers - mean, 0, n * half)
                self.add("moments", site, (self.numbers - mean) ** 2, (n - 1) * deviation**2,
                         n * (2 * deviation * half + 2 * half**2))

    def read_report(self, page):
        for line in page.split("<h2>Data</h2>")[1].split("</table>")[0].split("<tr>")[2:]:
            title, *cells = map(html.unescape, re.findall(r"<td[^>]*>(.*?)</td>", line))
            for site, cell in zip([None, *range(len(self.rows))], cells, strict=True):
                if title.startswith(f"{self.column}: ") and cell[0].isdigit():
                    self.add("report", site, self.only(title.split(": ")[1]), int(cell.split()[0]))
        if self.column == self.summary["label"]:
            for events in re.findall(r"events: (\d+)", page):
                self.add("report", None, [0, 1], int(events))

    def read_outcomes(self):
        n = self.rows.sum()
        if self.summary["events"] is not None:
            self.add("events", None, [0, 1], self.summary["events"])
        share = np.arange(n + 1) / n
        null = {"logistic": 2 * n * (entr(share) + entr(1 - share)), "poisson": 2 * n * entr(share),
                "least_squares": n * share * (1 - share)}.get(self.summary["model"])
        if null is not None and self.summary["null_deviance"] is not None:
            for events in np.flatnonzero(abs(null - self.summary["null_deviance"]) < 1e-6):
                self.add("null deviance", None, [0, 1], events)
        for site in self.summary["by_site"]:
            if groups := site.get("validation", {}).get("groups"):
                self.add("groups", site["node"], [0, 1],
                         sum(group["rows"] * group["observed"] for group in groups))

    def read_model(self, tensors):
        n = self.rows.sum()
        names = [term["name"] for term in self.summary["terms"]]
        inputs = [name for name in names if name != "intercept"]
        for j, name in enumerate(inputs):
            if name.split("[")[0] != self.column:
                continue
            factors = self.only(name[:-1].split("[")[1]) if "[" in name else self.numbers
            for source in ("fill", "mean"):
                if f"training.{source}" in tensors:
                    self.add(source, None, factors, n * tensors[f"training.{source}"][1][j])
            mean = (factors * self.truth).sum() / n  # the choice among the roots of a square
            with np.errstate(all="ignore"):
                scale = np.divide(tensors["x"][1][j], tensors["coefficients"][1][j])
            for source, deviation in (("x", scale), ("scale", tensors["training.deviation"][1][j])):
                self.add(source, None, (factors - mean) ** 2, n * deviation**2)
            self.read_covariance(names, name, factors)

    def read_covariance(self, names, name, factors):
        summary = self.summary
        matrix = np.array(summary["covariance"], float)
        if summary["model"] != "least_squares" or not np.isfinite(matrix).all():
            return
        products = np.linalg.inv(matrix) * summary["deviance"] / summary["residual_df"]
        for other, product in zip(names, products[names.index(name)], strict=True):
            if other == "intercept" or other.startswith("site["):
                self.add("covariance", int(other[5:-1]) if "[" in other else None, factors, product)

    def read_validated_rows(self):
        for site in self.summary["by_site"]:
            found = site.get("validation", {})
            for value in np.eye(len(self.values)):
                if 0 < found.get("rows", 0) < site["rows"]:
                    self.add("validated rows", site["node"], value, site["rows"] - found["rows"])

    def bounds(self, site, value):
        """The least and the greatest count of this cell."""
        cell = np.zeros(self.truth.shape)
        cell[site, value] = 1
        ends = [milp(sign * cell.ravel(), constraints=self.clues, integrality=np.ones(cell.size),
                     options={"presolve": False}) for sign in (1, -1)]
        return round(ends[0].fun), round(-ends[1].fun)
