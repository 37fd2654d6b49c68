#!/usr/bin/env python3
"""A site that codes its table differently stops the run, and sites that only differ do not."""

import json
import signal
import unittest

import numpy as np
import pandas as pd

from harness import Cluster, label
from studies import Study, advice_in

LOGISTIC = {"kind": "logistic", "label": "died", "ignore": ["years", "visits"]}
COX = {"kind": "cox", "label": "died", "time": "years", "ignore": "visits"}


def cohort(random, rows=200, age=60.0, mix=0.0) -> pd.DataFrame:
    """`mix` makes the patients sicker, heavier and more often male."""
    def chance(odds):
        return 1 * (random.logistic(size=rows) < odds)

    ages = random.normal(age, random.uniform(7, 16), rows).clip(18, 100).round()
    diabetes, years = chance(-1 + mix), random.uniform(0.5, 4 + mix, rows).round(2)
    risk = -1.2 + 0.04 * (ages - 60) + 0.8 * diabetes + mix / 2
    return pd.DataFrame({
        "age": ages, "sex": np.array(["F", "M"])[chance(mix / 2)], "diabetes": diabetes,
        "weight": random.normal(78 + 4 * mix, 14, rows).round(1),
        "stage": random.binomial(3, 1 / (1 + np.exp(0.5 - mix)), rows),
        "marker": random.lognormal(2 + mix / 2, 1, rows).round(1),
        "ward": np.array(list("abcd"))[random.binomial(3, 1 / (1 + np.exp(mix)), rows)],
        "years": years, "visits": random.poisson(years * np.exp(risk)), "died": chance(risk),
    })


def sites(count=3, rows=200):
    random = np.random.default_rng(4)
    return [cohort(random, rows) for _ in range(count)]


def changed(column, change, wrong=(2,), count=3):
    return [site.assign(**{column: change(site[column])}) if i in wrong else site
            for i, site in enumerate(sites(count))]


class Coding(Study):
    def expect(self, column, tables, keys=None, nodes="node 2"):
        """The refusal names these nodes and only this column, and its advice works."""
        keys, advice = keys or LOGISTIC, f"sites_differ={column}"
        told = self.fit(tables, code=2, **keys)
        if f"nines={column}" in told:  # the site has seen that in its own file
            told, advice = self.fit(tables, code=2, **keys, accept="nines"), ["nines", advice]
        self.assertRegex(told, f'"{column}" .* on node')
        self.assertRegex(told, f'{nodes}: (column|the label) "{column}" [a-z ,]*[.;]')
        self.assertEqual(advice_in(told), {"accept": advice})
        self.assertNotIn(" on node", self.fit(tables, **keys, **advice_in(told)))
        self.assertNotIn("node", self.warnings())

    def test_codes_levels_and_units_of_columns(self):
        for column, change in (
            ("diabetes", lambda v: v + 1),
            ("diabetes", lambda v: v.where(v.index % 9 > 0, 9)),
            ("diabetes", lambda v: v.where(v.index != 7, 99)),
            ("diabetes", lambda v: 2 * v - 1),
            ("stage", lambda v: v + 1),
            ("weight", lambda v: 0 * v),
            ("marker", lambda v: v.where(v.index != 7, 999)),
            ("sex", lambda v: v.replace("F", "W")),
            ("sex", lambda v: v.map({"F": "female", "M": "male"})),
            ("weight", lambda v: v * 2.2046),
            ("weight", lambda v: v * 1000),
            ("age", lambda v: v * 12),
            ("marker", lambda v: v * 88.4), ("age", lambda v: v.where(v.index % 100 > 0, 999)),
        ):
            with self.subTest(column=column):
                self.expect(column, changed(column, change))

    def test_a_refusal_says_why_two_levels_look_like_one(self):
        told = self.fit(changed("sex", lambda v: v.replace("F", "W")), code=2, **LOGISTIC)
        self.assertIn('"W" on node 2, where others have "F". No site has both', told)

    def test_two_sites_of_four(self):
        self.expect("diabetes", changed("diabetes", lambda v: v + 1, (0, 1), 4),
                    nodes="each of the nodes 0, 1, 2, 3")
        self.expect("sex", changed("sex", lambda v: v.replace("F", "W"), (0, 1), 4),
                    nodes="each of the nodes 0, 1, 2, 3")

    def test_a_column_that_each_site_has_standardized(self):
        self.expect("age", changed("age", lambda v: (v - v.mean()) / v.std(), (0, 1, 2)),
                    nodes="each of the nodes 0, 1, 2")

    def test_labels_and_exposures(self):
        shifted = changed("died", lambda v: v + 1)
        self.expect("died", shifted, LOGISTIC | {"event": "> 0"})
        self.expect("died", shifted,
                    {"kind": "cox", "label": "died", "time": "years", "event": "1"})
        refusal = self.fit(shifted, code=2, **LOGISTIC)
        self.assertIn('"0", "1" on nodes 0, 1 and "1", "2" on node 2', refusal)
        self.assertNotIn("> 0", refusal)
        rare = [site.assign(died=1 * (site.index % 4 == 0)) for site in sites()]
        rare[2]["died"] = 1 - rare[2].died
        self.expect("died", rare)
        self.expect("weight", changed("weight", lambda v: v * 1000), {"label": "weight"})
        rates = {"kind": "poisson", "label": "visits", "exposure": "years"}
        for factor in (365.25, 12):
            self.expect("years", changed("years", lambda v, by=factor: v * by), rates)
        larger = sites()
        larger[2][["years", "visits"]] *= 50
        self.fit(larger, **rates, errors="robust")
        self.assertEqual(self.warnings(), "")

    def test_exchanged_outcomes_also_if_half_of_the_rows_have_the_event(self):
        random = np.random.default_rng(6)
        for share in (0.2, 0.5):
            tables = sites(rows=400)
            for site in tables:
                risk = site.diabetes + (site.age - 60) / 15 + random.logistic(size=len(site))
                site["died"] = 1 * (risk > risk.quantile(1 - share))
            tables[2]["died"] = 1 - tables[2].died
            for keys in (COX, LOGISTIC):
                self.expect("died", tables, keys)

    def test_units_of_time_are_not_averaged(self):
        for factor in (365.25, 12, 1 / 12):
            self.fit(changed("years", lambda v, by=factor: v * by), **COX)
            self.assertRegex(self.warnings(), "node.* 2: the time at risk may have another unit")
            tables = json.loads((self.out / "node-0/description.json").read_text("utf-8"))
            self.assertEqual(["time at risk" in str(tables[part]) for part in ("all", "own")],
                             [False, True])

    def test_one_code_for_a_missing_value_among_thousands(self):
        for code in (999, -99, 9999.9):
            tables = sites(rows=3000)
            tables[2].loc[5, "weight"] = code
            self.expect("weight", tables)

    def test_large_sites_of_a_table_that_was_standardized_as_a_whole(self):
        tables = sites(rows=20_000)
        for site, shift in zip(tables, (5e-5, -5e-5, 0)):  # as close as chance often comes
            site["weight"] = (site.weight - site.weight.mean()) / site.weight.std() + shift
        self.assertIn('"weight" was standardized', self.fit(tables, code=2, **LOGISTIC))
        self.fit(tables[:2], **LOGISTIC)

    def test_one_advice_settles_all_doubts_and_keeps_those_that_were_accepted(self):
        tables = changed("weight", lambda v: v * 1000)
        tables[1]["diabetes"] += 1
        tables[0]["age"] *= 12
        keys = LOGISTIC | {"accept": "sites_differ=age"}
        advice = advice_in(self.fit(tables, code=2, **keys))
        self.assertCountEqual(advice["accept"],
                              [f"sites_differ={name}" for name in ("age", "diabetes", "weight")])
        self.fit(tables, **keys | advice)

    def test_a_distant_mean_or_a_single_outcome_is_only_a_warning(self):
        for column, change in ("age", lambda v: v + 200), ("died", lambda v: 0 * v):
            self.fit(changed(column, change), **LOGISTIC)
            self.assertRegex(self.warnings(), f'2: .*"{column}" differs much from the other sites')
            self.assertEqual(set(self.summary()["warning_names"]), {"sites_differ"})

    def test_the_pieces_of_a_clean_table_pass_in_any_order(self):
        random = np.random.default_rng(8)
        table = cohort(random, 1000).assign(
            trend=np.exp(np.arange(1000) / 400 + random.normal(0, 0.01, 1000)),
            sign=np.resize([-1, 1], 1000), rare=random.choice(3, 1000, p=[0.7, 0.297, 0.003]))
        for column in table:
            with self.subTest(column):
                rows = table.sort_values(column, kind="stable")
                self.fit([rows[k:k + 200] for k in range(0, 1000, 200)], **LOGISTIC)
        for seed in range(5):
            rows = table.sample(frac=1, random_state=seed)
            self.assertNotIn(" on node", self.fit([rows[k::5] for k in range(5)], **LOGISTIC))

    def test_a_copy_of_a_file_is_refused_in_any_order_of_rows_and_columns(self):
        tables = sites()
        for live, copy in ((False, tables[0]), (False, tables[0][::-1]),
                           (True, tables[0].sample(frac=1, random_state=1).iloc[:, ::-1])):
            told = self.fit([*tables[:2], copy], live=live, code=2, **LOGISTIC)
            self.assertIn("the nodes 0 and 2 have the same rows", told)
        self.fit([*tables[:2], copy], **LOGISTIC, **advice_in(told))
        copy.iloc[0, 1] += 1  # a column that the fit leaves out
        self.fit([*tables[:2], copy], code=2, **LOGISTIC)

    def test_sites_with_the_same_few_counts_are_no_copies(self):
        table = pd.DataFrame({"smoker": np.arange(60) % 2, "ill": 1 * (np.arange(60) % 3 == 0)})
        self.fit([table.sample(frac=1, random_state=k) for k in range(3)], "logistic")
        self.fit([table] * 2, "logistic", code=2)
        self.fit([table] * 2, "logistic", l2=0.1)  # the model of one copy, without errors
        self.fit([table, table, table[:30]], "logistic", l2=0.1, code=2)

    def test_with_keys_all_nodes_end_with_the_doubt_and_only_the_site_sees_its_figures(self):
        tables = changed("weight", lambda v: v * 2.2046)
        self.assertIn('node 2 (s2): column "weight"',
                      self.fit(tables, live=True, code=2, **LOGISTIC, more={"local.site": "s{id}"}))
        cluster = Cluster(self, {
            **{f"shared.objective.{key}": value for key, value in LOGISTIC.items()},
            "shared.topology.nodes": 3, "shared.topology.kind": "path",
            "local.data": f"{self.folder}/{{id}}.csv"})
        cluster.start().finish(code=2)
        for i in range(3):
            self.assertEqual(f"mean {tables[2].weight.mean():.4g}" in cluster.log(i), i == 2)
            self.assertRegex(cluster.summary(i)["reason"],
                             'node 2: column "weight" may have another unit.*sites_differ=weight')

    def test_with_keys_all_models_are_equal_and_only_the_site_sees_its_figures(self):
        tables = changed("weight", lambda v: v + 200)
        tables[1].loc[:59, "age"] = None
        self.fit(tables, live=True, **LOGISTIC, missing="drop", more={"local.site": "s{id}"})
        models = [(self.out / f"node-{i}/model.safetensors").read_bytes() for i in range(3)]
        self.assertEqual(len(set(models)), 1)
        summary = self.summary()
        self.assertEqual([(site["name"], site["rows"], site["dropped_rows"])
                          for site in summary["by_site"]], [("s0", 200, 0), ("s1", 140, 60),
                                                            ("s2", 200, 0)])
        self.assertEqual((summary["dropped_rows"], summary["events"]),
                         (60, pd.concat(tables).dropna().died.sum()))
        for text in 'node 1 (s1): left out more', 'node 2 (s2): column "weight"':
            self.assertIn(text, self.warnings())
        mean = f"mean {tables[2].weight.mean():.4g}"
        logs = [(self.out / f"node-{i}/log.txt").read_text("utf-8") for i in range(3)]
        self.assertEqual([mean in text for text in (*logs, json.dumps(summary))],
                         [False, False, True, False])
        self.fit(tables, **LOGISTIC, missing="drop", more={"local.site": "s{id}"})
        self.assertEqual(self.model.read_bytes(), models[0])

    def test_a_site_that_comes_late_compares_itself_with_the_totals_of_the_start(self):
        for wrong in ((), (2,)):
            self.fit(changed("diabetes", lambda v: v + 1, wrong), code=2 * len(wrong), **LOGISTIC)
            cluster = Cluster(
                self, {
                    **{f"shared.objective.{key}": value
                       for key, value in LOGISTIC.items()}, "shared.topology.nodes": 3,
                    "shared.stop.steps": 10**9, "shared.stop.gradient_norm": 0,
                    "shared.algorithm.kind": "extra", "local.data": f"{self.folder}/{{id}}.csv",
                    "shared.membership.min_nodes": 2
                })
            cluster.start([0, 1], dict.fromkeys((0, 1), ("--set", "local.start_limit=3")))
            cluster.until_logged("running with 2 of 3")
            cluster.start([2]).until_logged(
                'node 2: column "diabetes" may have other codes' if wrong
                else "running with 3 of 3", [2])
            if wrong:
                self.assertEqual(cluster.wait(60, [cluster.nodes.pop(2)]), {2: 2})
            cluster.nodes[0].signal(signal.SIGINT)
            self.model = cluster.finish().node_folder(0) / "model.safetensors"
            self.assertIn("its run was interrupted", self.warnings())
            self.assertEqual(self.summary()["sites"], 3 - len(wrong))

    @label("slow")
    def test_clean_sites_that_differ_in_age_and_case_mix_stay_quiet(self):
        random, alarms = np.random.default_rng(5), []
        models = (LOGISTIC, {"kind": "poisson", "label": "visits", "exposure": "years"},
                  {"kind": "cox", "label": "died", "time": "years"}, {"label": "weight"})
        for study in range(200):
            tables = [
                cohort(random, random.integers(30, 400), random.uniform(40, 76),
                       random.uniform(-1.2, 1.2)) for _ in range(random.integers(2, 7))
            ]
            told = self.fit(tables, **models[study % 4], more={"local.min_level_rows": 1})
            if " on node" in told:
                alarms.append(told)
        self.assertLessEqual(len(alarms), 4, alarms)


class Files(Study):
    def test_names_may_differ_in_case_and_a_site_may_have_more_columns(self):
        tables = sites()
        self.fit(tables, **LOGISTIC, reference="sex=M")
        expected = self.summary()
        tables[1].columns = tables[1].columns.str.upper()
        tables[2]["Remarks"] = tables[2].sex
        self.assertIn("shared.objective.ignore", self.fit(tables, code=2, **LOGISTIC))
        for live in (False, True):
            self.fit(tables, live=live, **LOGISTIC | {"ignore": "years,visits,Remarks"},
                     reference="sex=M")
            self.assertEqual(self.summary(), expected)
        self.assertIn("did you mean", self.fit(sites(), code=2, **LOGISTIC | {"ignore": "yearz"}))

    def test_small_sites_and_cells_get_a_warning_or_the_limit_of_the_site(self):
        tables = sites()
        tables[0] = tables[0][:9].assign(ward="a")
        tables[1]["diabetes"] = 1 * (tables[1].index == 7)
        tables[2].loc[:1, "ward"] = "zebra"
        told = self.fit(tables, **LOGISTIC)
        for text in ("0.csv: has only 9 rows", '"diabetes": "1" has 1 row', '"zebra" has 2 rows'):
            self.assertIn(text, told)
        for text in ("node 0: has fewer than 10 rows",
                     'node 1: column "diabetes" has a value with fewer',
                     'node 2: column "ward" has a value with fewer'):
            self.assertIn(text, self.warnings())
        self.fit(tables, **LOGISTIC, more={"local.min_rows": 1, "local.min_level_rows": 1})
        self.assertNotIn("reveal", self.warnings())
        self.assertIn('"diabetes": "1" has 1 row, but local.min_level_rows = 5',
                      self.fit(tables[1:], code=2, **LOGISTIC, more={"local.min_level_rows": 5}))

    def test_a_column_that_one_site_has_not_recorded_reaches_the_summary(self):
        self.fit(changed("weight", lambda v: None), **LOGISTIC, missing="mean")
        self.assertIn('node 2: column "weight" is missing in more than', self.warnings())

    def test_the_first_advice_for_a_table_of_rates_is_enough(self):
        table = pd.DataFrame(
            {"age": ["50-59", "60-69", "70-79"], "years": 1000, "deaths": [9, 30, 81]})
        rates = {"kind": "poisson", "exposure": "years"}
        self.assertRegex(self.fit([table] * 3, code=2, **rates),
                         "`categorical`.*, and set local.min_level_rows = 1")
        self.fit([table.assign(years=years, deaths=table.deaths * years // 1000)
                  for years in (1000, 2000, 3000)], **rates, categorical="age",
                 more={"local.min_level_rows": 1})
        self.close(self.figures("rate_ratio"), [0.009, 30 / 9, 9])


if __name__ == "__main__":
    unittest.main()
