#!/usr/bin/env python3
"""The calls of starling.Site give what statsmodels gives for the pooled rows, or a clear error."""

import concurrent.futures
import fractions
import json
import logging
import pathlib
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import numpy as np
import pandas as pd
import statsmodels.formula.api as smf

import built_package
from harness import ROOT, patience, run, scratch
from studies import follow_up, oracle, patients, thirds

(starling,) = built_package.load()
logging.getLogger("starling").addHandler(logging.NullHandler())
SPLINE = "bs(age, knots=KNOTS, lower_bound=20, upper_bound=90)"
KNOTS = [55]
ALL = patients("age dose smoker years died score grade stage events record", 240)


def doubled(x, factor=2):
    return factor * x


class ThreeSites(unittest.TestCase):
    """All cases of a class use the same sites, so each also shows that they survive the others."""

    limits = {}

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.pool = cls.enterClassContext(concurrent.futures.ThreadPoolExecutor(3))
        settings = {"shared.topology.nodes": 3, "local.grace_max": 120}
        cls.sites = [cls.enterClassContext(starling.Site(
            id=i, meet=cls.folder / "meet", out=cls.folder / "runs",
            set=settings | {"local.site": "abc"[i]} | cls.limits)) for i in range(3)]

    def setUp(self):  # a report takes longer than its fit
        self.enterContext(mock.patch.object(
            starling._site.result, "start_report", lambda _: subprocess.Popen(["true"])))

    def outcomes(self, call):
        """call(site) at all sites: its results or errors."""
        futures = [self.pool.submit(call, site) for site in self.sites]
        return [future.exception(patience(60)) or future.result() for future in futures]

    def results(self, call):
        found = self.outcomes(call)
        for one in found:
            if isinstance(one, Exception):
                raise one
        return found

    def fit(self, formula, table=ALL, kind="least_squares", **keys):
        parts = table if isinstance(table, list) else thirds(table)
        fits = self.results(lambda site: site.fit(formula, parts[site.id], kind, **keys))
        for fit in fits:
            pd.testing.assert_frame_equal(fit.table, fits[0].table, check_exact=True)
            self.assertEqual(fit.warnings, fits[0].warnings)
        return fits[0]

    def refused(self, call, *patterns):
        """One pattern for all sites, or one for each. Returns the messages."""
        errors = self.outcomes(call)
        for error, pattern in zip(errors, patterns * 3):
            self.assertIsInstance(error, starling.Refused)
            self.assertRegex(str(error), pattern)
        return [str(error) for error in errors]

    def refused_fit(self, formula, table, *patterns, **keys):
        parts = table if isinstance(table, list) else thirds(table)
        return self.refused(lambda site: site.fit(formula, parts[site.id], **keys), *patterns)

    def sent_during(self, action):
        """The messages of all sites outside of runs."""
        links = starling._site.calls.Links
        with mock.patch.object(links, "send", autospec=True, side_effect=links.send) as send:
            action()
        return [call.args[1:] for call in send.call_args_list]

    def close(self, ours, theirs):
        self.assertEqual(np.shape(ours), np.shape(theirs))
        np.testing.assert_allclose(ours, theirs, rtol=1e-6, atol=1e-9)

    def expect(self, fit, result):
        self.assertEqual(list(fit.table.index), list(result.params.index))
        self.close(fit.table.estimate, result.params)
        self.close(fit.table.standard_error, result.bse)
        self.close(fit.covariance, result.cov_params())


class Models(ThreeSites):
    limits = {"local.min_level_rows": 1}  # their rows differ by single ones

    def test_formulas_have_the_names_the_order_and_the_values_of_statsmodels(self):
        for formula in (f"score ~ dose * smoker + {SPLINE} + C(stage):doubled(years)",
                        "np.log(score) ~ 0 + smoker + C(stage, Treatment(reference=9)) + Q('age')",
                        "score ~ 0 + C(stage, Sum):dose + I(age >= 50) + C(smoker, Helmert)",
                        "score ~ C(smoker, levels=['never', 'former', 'current']) + I(stage == 9)",
                        "score ~ 1"):
            with self.subTest(formula):
                fit, expected = self.fit(formula), smf.ols(formula, ALL).fit()
                self.expect(fit, expected)
                self.close(fit.predict(ALL[::-1]), expected.predict(ALL[::-1]))

    def test_logistic_with_a_text_label_clusters_and_validation(self):
        table = ALL.assign(state=np.where(ALL.died, "dead", "well"), ward=ALL.index // 4)
        fit = self.fit("state ~ age + smoker", table, "logistic", event="dead", cluster="ward",
                       validate=True)
        expected = smf.logit("died ~ age + smoker", table).fit(
            disp=0, cov_type="cluster", cov_kwds={"groups": table.ward, "use_correction": False})
        self.expect(fit, expected)
        self.close(fit.predict(table), expected.predict(table))
        self.assertEqual([site["name"] for site in fit.summary["by_site"] if "validation" in site],
                         ["a", "b", "c"])

    def test_trials_exposures_offsets_weights_and_site_effects(self):
        table = ALL.assign(n=ALL.events + ALL.years, site=np.repeat(list("abc"), 80))
        self.expect(self.fit("events ~ dose", table, "logistic", trials="n"),
                    oracle("events + years ~ dose", table, "logistic"))
        fit = self.fit("events ~ dose", table, "poisson", exposure="years", site_effects=True)
        expected = oracle("events ~ site + dose", table, "poisson", exposure=table.years)
        self.close(fit.table.estimate, expected.params.iloc[[0, 3, 1, 2]])
        self.close(fit.predict(table[:80]), expected.fittedvalues[:80])
        self.close(fit.predict(table[160:], site="c"), expected.fittedvalues[160:])
        # A Series is matched by its index, so that of all rows serves each part.
        fit = self.fit("score ~ dose", table, weights=table.years, offset="age", errors="robust")
        expected = smf.wls("I(score - age) ~ dose", table, weights=table.years).fit(cov_type="HC0")
        self.expect(fit, expected)
        self.close(fit.predict(table), expected.fittedvalues + table.age)

    def test_cox_with_entries_and_strata_has_no_intercept(self):
        table = follow_up()
        fit = self.fit("I(died == 1) ~ arm + age * dose", table, "cox", time="time", entry="entry",
                       strata=["ward"])
        expected = smf.phreg("time ~ arm + age * dose", table, status=table.died, ties="efron",
                             entry=table.entry, strata=table.ward + table.site.astype(str)).fit()
        self.assertEqual(list(fit.table.index), expected.model.exog_names)
        self.close(fit.table.estimate, expected.params)
        self.close(fit.covariance, expected.cov_params())
        self.close(fit.predict(table), expected.model.exog @ expected.params)

    def test_numbers_reach_the_node_with_all_their_bits(self):
        random = np.random.default_rng(3)
        table = pd.DataFrame({f"x{k}": (random.normal(size=240) * 10.0**k).round(decimals)
                              for k, decimals in ((-5, 6), (0, 3), (1, 17), (9, 6), (17, 0))})
        table = table.set_axis(list("abcde"), axis=1).assign(y=ALL.score)
        for i, part in enumerate(thirds(table)):
            part.to_csv(self.folder / f"{i}.csv", index=False)
        done = run("starling", "sim", "--out", self.folder / "sim", "--set",
                   f"local.data={self.folder}/{{id}}.csv", "--set", "shared.topology.nodes=3",
                   "--set", "shared.objective.kind=least_squares")
        self.assertEqual(done.returncode, 0, done.stderr)
        done = run("starling", "summary", "--json", self.folder / "sim/node-0/model.safetensors")
        self.assertEqual(self.fit("y ~ a + b + c + d + e", table).summary["terms"],
                         json.loads(done.stdout)["terms"])

    def test_softmax(self):
        fit = self.fit("grade ~ smoker + age", kind="softmax")
        expected = smf.mnlogit("grade ~ smoker + age", ALL).fit(disp=0)
        self.assertEqual(list(fit.table.index),
                         [(c, t) for c in "12" for t in expected.params.index])
        self.close(fit.table.estimate, expected.params.values.ravel("F"))
        self.close(fit.covariance, expected.cov_params())
        self.close(fit.predict(ALL)[["0", "1", "2"]], expected.predict(ALL))

    def test_levels_are_pooled_whatever_their_type_and_spelling(self):
        names = np.array(["NA", "1,5", 'a "b"; c', " x", "01", "1", "#1!", "Ünï=2", "None"])
        table = ALL.assign(g=names[np.arange(240) % 9], flag=ALL.index < 80)
        table.loc[200:220, "g"] = "only here"
        parts = thirds(table)
        parts[0] = parts[0].astype({"age": "int8", "stage": float, "g": "category"})
        parts[1] = parts[1].astype({"age": "Int64", "g": "string"})
        formula = "score ~ g + C(stage) + flag + I(age ** 2)"
        self.expect(self.fit(formula, parts),
                    smf.ols(formula, table.astype({"stage": float})).fit())

    def test_the_order_of_a_categorical_holds_and_unused_levels_stay_at_home(self):
        order = pd.CategoricalDtype(["never", "secret", "former", "current"])
        parts = [part.astype({"smoker": order}) for part in thirds(ALL)]
        parts[1] = parts[1].astype({"smoker": str})
        fits = []
        sent = self.sent_during(lambda: fits.append(self.fit("score ~ smoker", parts)))
        self.assertEqual(list(fits[0].table.index[1:]), ["smoker[T.former]", "smoker[T.current]"])
        self.assertIn("former", repr(sent))
        self.assertNotIn("secret", repr(sent))
        parts[1].smoker = pd.Categorical(parts[1].smoker, ["former", "never", "current"])
        self.refused_fit("score ~ smoker", parts, "order the levels of smoker.*levels=")

    def test_missing_values(self):
        table = ALL.set_index(ALL.index + 1000)
        table.loc[[1003, 1100], "age"] = np.nan
        table.loc[1003, "smoker"], table.loc[1004, "smoker"] = "left out", None
        formula = f"score ~ smoker + {SPLINE}"
        self.refused_fit(formula, [*thirds(table)[:1], *thirds(ALL)[1:]],
                         'first in the row with the index 1003.*missing = "drop"',
                         "failed at site 0", "failed at site 0")
        fit, expected = self.fit(formula, table, missing="drop"), smf.ols(formula, table.dropna())
        self.expect(fit, expected.fit())
        self.assertEqual(fit.summary["dropped_rows"], 3)
        self.assertEqual(fit.notes, [])  # the user has asked for that, so it is no warning
        self.assertEqual(list(fit.predict(table.loc[1004:1101]).isna().loc[lambda x: x].index),
                         [1004, 1100])
        self.close(self.fit("score ~ age", table, missing="mean").table.estimate,
                   smf.ols("score ~ age", table.fillna({"age": table.age.mean()})).fit().params)

    def test_the_checks_of_a_node_apply(self):
        parts = thirds(ALL)
        parts[2] = parts[2].assign(age=parts[2].age * 12)
        self.refused_fit("died ~ age + smoker", parts,
                         r'\(c\): column "age" may have another unit', kind="logistic")
        logs = [path.read_text("utf-8") for path in self.folder.glob("runs/*/node-2/log.txt")]
        self.assertIn(f"mean {parts[2].age.mean():.4g}", "".join(logs))
        fit = self.fit("died ~ age + smoker", parts, "logistic", accept="sites_differ=age")
        self.assertEqual(fit.warnings, [])
        self.assertIn("exact sums", (fit.folder / "log.txt").read_text("utf-8"))

    def test_sums_are_exact_and_masked(self):
        values = [[1e300, 5e-324, 0.1, -7], [1, 5e-324, 0.2, 0], [-1e300, 0, 0.3, 1e-9]]
        expected = [float(sum(map(fractions.Fraction, column))) for column in zip(*values)]
        for total in self.results(lambda site: site.sum(values[site.id])):
            self.assertEqual(total.tolist(), expected)
        self.assertEqual(self.results(lambda site: site.sum(2**61 + site.id)), [3 * 2**61 + 3] * 3)
        self.assertEqual(self.results(lambda site: site.sum([1, 2, 0.5][site.id])), [3.5] * 3)
        many = np.arange(60_000).reshape(2, -1)
        np.testing.assert_array_equal(self.results(lambda site: site.sum(many))[1], 3 * many)
        sent = self.sent_during(
            lambda: [self.results(lambda site: site.sum(np.zeros(1000, int))) for _ in range(2)])
        bodies = [message[1] for message in sent if len(message) > 1]
        self.assertEqual(len(set(bodies)), 6)
        for body in bodies:
            self.assertAlmostEqual(np.unpackbits(np.frombuffer(body, "u1")).mean(), 0.5, delta=0.02)

    def test_tables_are_summed_by_their_labels(self):
        tables = [pd.crosstab(part.stage, part.died) for part in thirds(ALL)]
        tables[1] = tables[1].iloc[[2, 0, 1], ::-1]
        for own, total in zip(tables, self.results(lambda site: site.sum(tables[site.id]))):
            pd.testing.assert_frame_equal(total, pd.crosstab(ALL.stage, ALL.died).reindex_like(own))
        counts = [part.smoker.value_counts() for part in thirds(ALL)]
        self.refused(lambda site: site.sum(counts[site.id]), "labels of the rows.*reindex")
        self.refused(lambda site: site.sum([1, 2, np.nan][site.id]), "failed at site 2",
                     "failed at site 2", "a value is missing")


class Mistakes(ThreeSites):
    limits = {"local.min_level_rows": 4, "local.min_rows": 20}

    def test_a_late_offer_of_a_refused_call_does_not_meet_the_next_call(self):
        links, Call = self.sites[1]._links, starling._site.calls.Call
        refused, verdict = Call(links, "sum"), {"code": 2, "text": "the sites differ"}
        links._store(0, {"name": "a", "facts": {}, "round": ["a", refused.name, "c"],
                         "verdict": verdict}, b"", refused.name)
        with self.assertRaises(starling.Refused):
            refused._offer_of(0)
        links._store(2, {"name": "c", "facts": {}}, b"", refused.name)
        self.assertIsNone(Call(links, "sum")._offer_of(2))
        links._store(2, {"name": "c", "verdict": verdict}, b"", "")
        self.assertEqual(self.results(lambda site: site.sum(1)), [3] * 3)

    def test_a_site_that_passes_on_a_refusal_and_closes_is_not_lost(self):
        Call, links = starling._site.calls.Call, [site._links for site in self.sites]
        late, passing = Call(links[1], "sum"), Call(links[2], "sum")
        links[2]._store(0, {"name": "a", "facts": {}, "round": ["a", late.name, passing.name],
                            "verdict": {"code": 2, "text": "no site has rows"}}, b"", passing.name)
        with mock.patch.object(links[2], "send") as send:
            with self.assertRaises(starling.Refused), passing:
                passing._offer_of(0)
        for head in {"name": passing.name, "facts": {}}, *send.call_args.args:
            links[1]._store(2, head, b"", late.name)
        links[1]._lose(2, "it has closed its Site", True, late.name)
        with self.assertRaisesRegex(starling.Refused, "no site has rows"):
            late._offer_of(2)
        self.assertEqual(self.results(lambda site: site.sum(1)), [3] * 3)

    def expect_no_value_left(self, action):
        sent = self.sent_during(action)
        self.assertTrue(sent)
        self.assertEqual([head for head, *_ in sent if "stage" in head], [])
        self.assertFalse((self.folder / "runs").exists())

    def test_different_calls(self):
        def calls():
            self.refused(lambda site: site.fit("score ~ age", ALL) if site.id else site.sum(1),
                         "differ in the call: site 0: sum; sites 1, 2: fit")
            self.refused(lambda site: site.fit("score~smoker" + "+age" * (site.id == 1), ALL),
                         r"formula: sites 0, 2: score ~ smoker; site 1: score ~ smoker \+ age")
            self.refused(lambda site: site.fit("score ~ age", ALL, name="ab"[site.id > 1]), "name")
            self.refused(lambda site: site.fit("score ~ age", ALL, l2=site.id or None),
                         "differ in l2: site 0: nothing; site 1: 1; site 2: 2")
            self.refused(lambda site: site.sum(np.ones(2 + site.id // 2)), "shape")
            self.refused_fit("score ~ stage", [ALL, ALL, ALL.astype({"stage": str})],
                             "type of stage: sites 0, 1: numbers; site 2: text")
            self.refused(lambda site: site.fit(["score ~ age", "score ~ agee"][site.id == 1], ALL),
                         "differ in the formula", "no column 'agee'", "differ in the formula")

        self.expect_no_value_left(calls)

    def test_the_formula_of_another_site_is_only_text(self):
        mark = self.folder / "mark"
        formulas = ["score ~ age", f"score ~ I(open({str(mark)!r}, 'w') + age", "score ~ age"]
        self.refused(lambda site: site.fit(formulas[site.id], ALL),
                     "differ", "unreadable", "differ")
        self.assertFalse(mark.exists())

    def test_expressions_that_depend_on_the_rows_of_a_site(self):
        table = ALL.assign(gaps=ALL.dose.where(ALL.index % 50 != 17), one=1.0)
        for term in ("center(age)", "standardize(one)", "bs(age, df=4)", "bs(age, knots=[50])",
                     "cr(age, df=3)", "I(age - age.mean())", "I(age > age.median())",
                     "I(age / age.max())", "pd.qcut(age, 3)", "pd.cut(age, 3)", "age.rank()",
                     "dose.clip(upper=dose.quantile(0.9))", "gaps.fillna(gaps.mean())",
                     "age.shift(1)", "smoker.astype('category').cat.codes",
                     "cr(age, knots=[50], lower_bound=0, upper_bound=99, constraints='center')"):
            with self.subTest(term):
                self.expect_no_value_left(lambda term=term: self.refused_fit(
                    f"score ~ {term}", table, "depends on the other rows.*lower_bound=18"))

    def test_variables_that_differ_between_the_sites(self):
        def call(site, formula):
            rows = thirds(ALL)[site.id]
            usual = rows.age.mean()

            def centered(x):
                return x - usual

            return site.fit(formula, rows)

        for formula, pattern in (("score ~ I(age - usual)", "value of usual: site 0: variant 1"),
                                 ("score ~ centered(age)", r"value of usual in centered\(\)"),
                                 ("score ~ I(age - rows.age.mean())", "rows, a DataFrame")):
            self.expect_no_value_left(lambda: self.refused(lambda s: call(s, formula), pattern))

    def test_the_limits_of_a_site_hold_before_a_level_leaves_it(self):
        parts = thirds(ALL)
        parts[1].loc[100:102, "smoker"] = "pipe"
        other = "this call has failed at site 1"

        def calls():
            for formula in ("score ~ smoker", "score ~ smoker:age", "score ~ C(smoker, Sum)"):
                texts = self.refused_fit(formula, parts, other, '"pipe" has 3 rows.*min_', other)
                self.assertNotIn("pipe", texts[0])
            self.refused_fit("score ~ record", ALL, "identifier.*leave it out of the formula")
            self.refused_fit("score ~ C(died)", [ALL, ALL[:19], ALL], other, "min_rows", other)
            crossed = ALL.assign(a=ALL.index > 99, b=1 * ((ALL.index < 98) | (ALL.index > 200)))
            self.refused_fit("score ~ a * b", [crossed] * 3, '"False and 0.0" has 2 rows')
            self.refused_fit("score ~ age:b", [ALL.assign(b=1 * (ALL.index < 2))] * 3, "has 2 rows")

        self.expect_no_value_left(calls)

    def test_bad_arguments(self):
        for formula, keys, pattern in (
                ("score ~ age", {"weight": "years"}, "weights"),
                ("score ~ age", {"kind": "linear"}, "least_squares"),
                ("score ~ age", {"weights": "w"}, "no column 'w'"),
                ("score ~ age", {"weights": [1, 2]}, "one value for each row"),
                ("score ~ age", {"ignore": "dose"}, "use the formula"),
                ("died ~ age", {"kind": "cox"}, "^time is missing"),
                ("died ~ age", {"kind": "cox", "time": "day"}, "days since"),
                ("age", {}, "one outcome"), ("score ~ np.log(died)", {}, "infinite in the row")):
            with self.subTest(pattern), np.errstate(all="ignore"):
                self.refused_fit(formula, ALL.assign(day=pd.Timestamp(0)), pattern, **keys)
        for settings, pattern in (({"shared.objective.l2": 1}, "remove this key"),
                                  ({"shared.security": "none"}, "needs keys")):
            with self.assertRaisesRegex(starling.Refused, pattern):
                starling.Site(id=0, meet=scratch(self), set={"shared.topology.nodes": 2} | settings)


class Files(ThreeSites):
    def setUp(self):
        pass

    def test_a_product_is_neither_filled_nor_taken_for_another_unit(self):
        self.refused_fit("score ~ age * died", ALL.assign(age=ALL.age.mask(ALL.index % 9 == 0)),
                         "cannot fill age", missing="mean")
        parts = thirds(ALL.assign(only_here=1 * (ALL.index % 4 == 0)))
        parts[1:] = [part.assign(only_here=0) for part in parts[1:]]
        self.assertNotIn("unit", "".join(self.fit("score ~ age * only_here", parts).warnings))

    def test_a_small_cell_hides_the_covariance_but_no_standard_error(self):
        table = ALL.assign(k=np.where(ALL.index < 2, 2, ALL.index % 2))
        fit = self.fit("score ~ k", table)
        self.assertIsNone(fit.covariance)
        self.assertIn("hidden: ", repr(fit))
        self.close(fit.table.standard_error, smf.ols("score ~ k", table).fit().bse)

    def test_no_line_of_the_description_gives_a_cell_of_an_interaction(self):
        fit = self.fit("score ~ died * smoker + died:age", ALL)
        description = json.loads((fit.folder / "description.json").read_text("utf-8"))
        for table in description["all"], description["own"]:
            self.assertEqual({line["name"] for line in table["lines"]}, {"score", "died", "smoker"})

    def test_python_and_the_command_fill_gaps_alike(self):
        table = ALL[["age", "dose", "score"]].assign(dose=ALL.dose.mask(ALL.index % 7 == 0))
        fit, folder = self.fit("score ~ age + dose", table, missing="mean"), scratch(self)
        table.to_csv(folder / "new.csv", index=False)
        done = run("starling", "predict", fit.folder / "model.safetensors", folder / "new.csv")
        np.testing.assert_allclose(fit.predict(table), list(map(float, done.stdout.split())))
        np.testing.assert_allclose(fit.predict(table), fit.predict(table.fillna(table.mean())),
                                   rtol=0.01)
        self.assertEqual(fit.evaluate(table)["rows"], len(table))

    def test_a_saved_fit_has_its_report_and_no_row(self):
        table = ALL.assign(dose=ALL.dose + 0.000123456, smoker=ALL.smoker + "<b>")
        fit = self.fit(f"died ~ smoker + {SPLINE} + doubled(dose)", table, "logistic",
                       name="Deaths <i>")
        fit.save(saved := scratch(self) / "saved")
        report = (saved / "report.html").read_text("utf-8")
        self.assertIn("Deaths &lt;i&gt;: died ~ smoker + bs(age, knots=KNOTS", report)
        self.assertIn(">bs(age)[3]<", report)
        self.assertIn("smoker: current&lt;b&gt;", report)  # the reference level is counted, too
        self.assertNotIn("<b>", fit._repr_html_())
        for file in [*saved.iterdir(), *fit.folder.iterdir()]:
            self.assertNotRegex(file.read_bytes(), rb"\d\.\d0(0123456|0246912)\b")
        with self.assertRaisesRegex(starling.Refused, "trusted=True"):
            starling.Fit.load(saved).predict(table)
        with mock.patch.dict(globals(), KNOTS=[40]):
            again = starling.Fit.load(saved, trusted=True)
        pd.testing.assert_frame_equal(again.table, fit.table)
        pd.testing.assert_series_equal(again.predict(table), fit.predict(table))
        with self.assertRaisesRegex(starling.Refused, "not seen in 240 rows, such as 'never'"):
            fit.predict(table.assign(smoker="never"))
        with self.assertRaisesRegex(starling.Refused, "no column 'dose'"):
            fit.predict(table.drop(columns="dose"))


class StoredFit(unittest.TestCase):
    FOLDER = ROOT / "tests/releases/formula-1"

    def changed(self, change):
        starling.Fit.load(self.FOLDER / "fit").save(folder := scratch(self) / "fit")
        text = (folder / "formula.json").read_text("utf-8")
        (folder / "formula.json").write_text(change(text), "utf-8")
        return folder

    def test_format_1_opens_and_predicts_as_statsmodels_did(self):
        rows = pd.read_csv(self.FOLDER / "expected.csv")
        fit = starling.Fit.load(self.FOLDER / "fit", trusted=True)
        np.testing.assert_allclose(fit.predict(rows), rows.expected, rtol=1e-6)

    def test_nothing_of_an_untrusted_file_runs(self):
        rows, mark = pd.read_csv(self.FOLDER / "expected.csv"), scratch(self) / "mark"
        code = json.dumps(f"C(smoker, open({str(mark)!r}, 'w'))")
        folder = self.changed(lambda text: text.replace('"smoker"', code).replace(
            '"factors": ["np.log(age - youngest)"]', '"factors": ["age"]'))
        self.assertFalse(starling.Fit.load(folder).predict(rows).isna().any())
        self.assertFalse(mark.exists())

    def test_damaged_files_are_named(self):
        for change, pattern in ((lambda text: text[:50], "damaged"), (lambda text: "[]", "damaged"),
                                (lambda text: text.replace('formula": 1', 'formula": 2'), "newer"),
                                (lambda text: text.replace('256": "', '256": "0'), "not the")):
            with self.assertRaisesRegex(starling.Refused, pattern):
                starling.Fit.load(self.changed(change))

    def test_the_package_loads_no_optional_library(self):
        code = "import sys, starling; assert not {'numpy', 'pandas', 'patsy'} & set(sys.modules)"
        subprocess.run([sys.executable, "-c", code], env=built_package.ENVIRONMENT, check=True)


if __name__ == "__main__":
    unittest.main()
