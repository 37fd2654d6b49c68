#!/usr/bin/env python3
"""Site.survival() is close to the curve of the pooled rows on any grid, and says what it hides."""

import importlib
import unittest
from unittest import mock

import numpy as np
import pandas as pd
from statsmodels.duration.survfunc import SurvfuncRight

from harness import label
from in_r import table_from_r
from site_results_test import Calls
from site_test import starling

PUBLIC = {"colon": ("subset(colon, etype == 2)", "time", "status", "rx"),
          "lung": ("lung", "time", "status - 1", "sex"),
          "veteran": ("veteran", "time", "status", "trt"),
          "rotterdam": ("rotterdam", "dtime", "death", "as.integer(size)"),
          "nwtco": ("nwtco", "edrel", "rel", "histol")}


def cohort(seed):
    """Early or late events, a cure, any end of the follow-up, and perhaps many ties."""
    draw = np.random.default_rng(seed)
    size = draw.choice([120, 600, 3000])
    years = draw.choice([1, 3, 9]) * draw.weibull(draw.choice([0.6, 1, 2.5]), size)
    years[draw.random(size) < draw.choice([0, 0.5])] = np.inf
    end = [draw.uniform(1, 8, size), draw.exponential(5, size),
           np.where(draw.random(size) < 0.05, draw.uniform(0, 6, size), 6)][draw.integers(3)]
    rows = pd.DataFrame({"years": np.minimum(years, end), "died": 1 * (years <= end)})
    if per_year := draw.choice([0, 0, 12, 1]):
        rows["years"] = np.ceil(rows.years * per_year) / per_year
    return rows, [[5], [1, 5], [1, 2, 3, 4, 5], [0, 0.1, 3], [1, 1000]][draw.integers(5)]


def named_times(curves, group=""):
    return {float(time) for text in curves.attrs["warnings"]
            if text.startswith(f"the curve {group}")
            for time in text.partition(" = ")[2].partition(":")[0].split(", ")}


class Curves(Calls):
    def curves(self, rows, grid, **keys):
        self.setUp()
        return self.same("survival", [rows[k::3] for k in range(3)], "years", "died", grid, **keys)

    def expect_close(self, point, share, error, is_named):
        if is_named:
            self.assertTrue(point.survival != 0 or share == 0, point)
            self.assertFalse(share < point.lower or point.upper < share, (point, share))
        else:
            self.assertLessEqual(abs(point.survival - share), error / 4 + 1e-9, point)

    def expect_pooled_curves(self, seeds):
        points = named = 0
        for seed in seeds:
            rows, grid = cohort(seed)
            curve, exact = self.curves(rows, grid), SurvfuncRight(rows.years, rows.died)
            for time, point in curve[curve.index <= rows.years.max()].iterrows():
                k = np.searchsorted(exact.surv_times, time, "right")
                share = np.append(1, exact.surv_prob)[k]
                is_named = time in named_times(curve)
                points, named = points + 1, named + is_named
                with self.subTest(seed=seed, time=time):
                    self.expect_close(point, share, np.nan_to_num(
                        np.append(0, exact.surv_prob_se))[k], is_named)
                    if not is_named:
                        self.assertEqual([point.remaining, point.events], [
                            (rows.years > time).sum(), rows.died[rows.years <= time].sum()])
        self.assertLess(named, points / 3)

    def test_each_point_is_within_a_quarter_of_its_error_or_is_named(self):
        self.expect_pooled_curves(range(15))

    @label("slow")
    def test_in_many_more_cohorts(self):
        self.expect_pooled_curves(range(15, 300))

    @label("slow")
    def test_and_on_the_tables_of_r(self):
        for name, (table, time, event, by) in PUBLIC.items():
            rows = table_from_r(f"with({table}, data.frame(years = {time} / 365.25, "
                                f"died = {event}, group = {by}))")
            grid = np.arange(1, int(rows.years.max()) + 1)
            groups = [(None, rows), *rows.groupby("group")]
            for level, part in groups:
                curves = self.curves(rows, grid, by=None if level is None else "group")
                named = named_times(curves, "" if level is None else f"of group: {level} ")
                curve = curves if level is None else curves.loc[level]
                expected = table_from_r(
                    f"s <- summary(survfit(Surv(years, died) ~ 1, rows), times = 1:{grid[-1]});"
                    "data.frame(s$time, s$surv, s$std.err, t(s$table[7:9]))", part)
                for time, share, error, *_ in expected.to_numpy():
                    with self.subTest(name, level=level, time=time):
                        self.expect_close(curve.loc[time], share, error, time in named)
                found = curves.attrs["median"] if level is None else curves.attrs["median"][level]
                median, lower, upper = expected.iloc[0, 3:]
                with self.subTest(name, level=level):  # about one standard error
                    np.testing.assert_allclose(found, median, atol=np.nan_to_num(
                        np.nanmax([median - lower, upper - median, 0]) / 2))

    def test_the_median_needs_no_grid_around_it(self):
        draw = np.random.default_rng(0)
        years, end = draw.exponential(4, 3000), draw.uniform(0, 20, 3000)
        rows = pd.DataFrame({"years": np.minimum(years, end), "died": 1 * (years <= end)})
        exact = SurvfuncRight(rows.years, rows.died)
        for grid in [0.001], [1], [10], [365, 730]:
            found = self.curves(rows, grid).attrs
            np.testing.assert_allclose(
                [found[key] for key in ("median", "median_lower", "median_upper")],
                [exact.quantile(0.5), *exact.quantile_ci(0.5, method="log")], rtol=0.015)
        self.assertTrue(np.isnan(self.curves(rows[rows.years < 9].assign(
            died=lambda t: t.died * (t.years < 1)), [1]).attrs["median"]))

    def test_one_or_two_lost_patients_give_the_same_curve_and_no_hole(self):
        years = np.ceil(np.random.default_rng(0).exponential(6, 900))
        rows = pd.DataFrame({"years": np.minimum(years, 6), "died": 1 * (years < 6)})
        found = []
        for lost in 1, 2:
            rows.loc[rows.index[rows.years == 6][0], "years"] = 1
            found.append(self.curves(rows, range(1, 6)))
            self.assertEqual((rows.years[rows.died == 0] == 1).sum(), lost)
        pd.testing.assert_frame_equal(*found)
        self.assertTrue(found[0].notna().all(axis=None))
        self.assertRegex(found[0].attrs["warnings"][0], "years = 1, 2, 3, 4, 5:.*min_level_rows")

    def test_few_censored_rows_in_all_hide_only_the_events(self):
        years = np.random.default_rng(0).exponential(2, 300)
        found = [self.curves(pd.DataFrame({"years": years, "died": 1 * (np.arange(300) >= lost)}),
                             [1, 2, 3]) for lost in (1, 2)]
        self.close(found[0].survival, [np.mean(years > time) for time in (1, 2, 3)])
        self.close(found[0].survival, found[1].survival)
        self.assertTrue(found[0].events.isna().all())
        self.assertRegex(found[0].attrs["warnings"][0], "count as events")
        rows = pd.DataFrame({"years": years, "arm": np.arange(300) % 2})
        rows["died"] = 1 * ((rows.index > 60) | (rows.arm == 1) & (rows.index > 1))
        self.setUp()
        self.refused(lambda site: site.survival(rows[site.id::3], "years", "died", [1], "arm"),
                     "censored rows .*min_level_rows")

    def test_no_site_adds_the_time_of_a_single_row(self):
        rows, _ = cohort(4)
        pool = importlib.import_module("starling._site.pool").Pool
        with mock.patch.object(pool, "add", autospec=True, side_effect=pool.add) as add:
            self.curves(rows, [1, 5])
        own = [np.array(call.args[1]) for call in add.call_args_list
               if np.ndim(call.args[1]) == 3 and np.shape(call.args[1])[-1] > 2000]
        self.assertEqual(len(own), 3)
        for counts in own:
            placed = counts[..., :-1] // starling._site.curve._UNITS
            self.assertEqual(placed[placed > 0].min(), 3)


class WithoutLimits(Calls):
    limits = {"local.min_level_rows": 1}

    def test_the_key_that_a_warning_names_shows_everything(self):
        rows = pd.DataFrame({"years": np.arange(60) / 10 + 0.05, "died": np.arange(60) != 7})
        curve = self.same("survival", [rows[k::3] for k in range(3)], "years", "died", [1, 5])
        self.assertEqual(curve.attrs["warnings"], [])
        self.close(curve.survival, SurvfuncRight(rows.years, rows.died).surv_prob[[8, 48]])


if __name__ == "__main__":
    unittest.main()
