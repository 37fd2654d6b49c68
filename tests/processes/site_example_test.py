#!/usr/bin/env python3
"""examples/cohort, by the command of the manual, agrees with statsmodels on the pooled rows."""

import re
import subprocess
import sys
import unittest

import numpy as np
import pandas as pd
import patsy
import statsmodels.formula.api as smf
from scipy.optimize import root
from statsmodels.duration.hazard_regression import PHReg
from statsmodels.duration.survfunc import SurvfuncRight

import built_package
from harness import ROOT, patience, scratch
from survival_test import efron

starling, _ = built_package.load("matplotlib")
TERMS = "treated * sex + bs(age, knots=[63], lower_bound=20, upper_bound=100)"


def weighted_cox(rows: pd.DataFrame, columns: np.ndarray) -> np.ndarray:
    """PHReg has no weights. But with log w as its offset, it weights the means of the risk sets.
    Without ties, the estimate makes the weighted sum of its Schoenfeld residuals 0."""
    model = PHReg(rows.time, columns, rows.died, strata=rows.site, offset=np.log(rows.w))
    deaths = [places[np.concatenate(dead)]
              for places, dead in zip(model.surv.stratum_rows, model.surv.ufailt_ix)]

    def score(beta):
        means = model.weighted_covariate_averages(beta)
        return sum(rows.w.values[dead] @ (columns[dead] - mean)
                   for dead, mean in zip(deaths, means))

    found = root(score, np.zeros(columns.shape[1]), tol=1e-11)
    assert np.abs(score(found.x)).max() < 1e-8
    return found.x


class Cohort(unittest.TestCase):
    def close(self, ours, theirs):
        self.assertEqual(np.shape(ours), np.shape(theirs))
        np.testing.assert_allclose(ours, theirs, rtol=1e-6)

    def test_models_and_curves(self):
        folder = scratch(self)
        (folder / "examples").symlink_to(ROOT / "examples")
        (command,) = re.findall(r"^\| \[cohort\].*`(.*)` \|$",
                                (ROOT / "docs/examples.md").read_text("utf-8"), re.MULTILINE)
        command = command.replace("python3", sys.executable)
        done = subprocess.run(
            ["timeout", str(patience(120)), "bash", "-c", command],
            cwd=folder, env=built_package.ENVIRONMENT, text=True,
            capture_output=True, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertNotRegex(done.stderr, "Traceback|starling: (?!waiting)")
        self.assertIn("treated:sex[T.male]", done.stdout)

        tables = [pd.read_stata(folder / "north.dta"), pd.read_csv(folder / "south.csv"),
                  pd.read_csv(folder / "west.csv")]
        rows = pd.concat([own.assign(site=i) for i, own in enumerate(tables)], ignore_index=True)
        rows = rows.astype({"stage": tables[0].stage.dtype}).assign(time=rows.years, entry=0)
        propensity = smf.logit("treated ~ age + sex + stage", rows).fit(disp=0, tol=1e-12)
        chance = propensity.predict(rows)
        rows["w"] = np.where(rows.treated == 1, 1 / chance, 1 / (1 - chance))
        fit = starling.Fit.load(folder / "results-1/propensity")
        self.assertEqual(list(fit.table.index), list(propensity.params.index))
        self.close(fit.table.estimate, propensity.params)
        self.close(fit.table.standard_error, propensity.bse)
        self.close(fit.predict(rows), chance)

        for name, group in (("everybody", rows), ("advanced", rows[rows.stage != "local"])):
            columns = patsy.dmatrix(TERMS, group, return_type="dataframe").iloc[:, 1:]
            fit = starling.Fit.load(folder / f"results-2/{name}")
            self.assertEqual(list(fit.table.index), list(columns))
            self.close(fit.table.estimate, beta := weighted_cox(group, columns.values))
            _, information, residuals = efron(group, columns.values, beta)
            moves = residuals @ np.linalg.inv(information)
            self.close(fit.covariance, moves.T @ moves)

        curves = pd.read_csv(folder / "results-0/survival.csv", index_col="year")
        for treated, group in rows.groupby("treated"):
            expected = SurvfuncRight(np.ceil(group.years), group.died)
            self.close(curves[str(treated)], expected.surv_prob[:5])
        self.assertIn("<svg", (folder / "results-0/survival.svg").read_text("utf-8"))


if __name__ == "__main__":
    unittest.main()
