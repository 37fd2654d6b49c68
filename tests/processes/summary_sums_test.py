#!/usr/bin/env python3
"""The summary of `starling run` comes from sums of the nodes, and equals the one from the rows.

The launcher gets a starling-sim that hides the data. Afterwards, the sums are gone, and the real
program summarizes the same run from the rows.
"""

import itertools
import json
import math
import random
import unittest

from harness import Cluster, programs, run, scratch, toml

ROWS, COLUMNS, NODES = 240, 5, 3
HIDES_DATA = 'mv data hidden; "$SIM" "$@"; code=$?; mv hidden data; exit $code'
GOSSIP = {"shared.stop.steps": 12, "shared.algorithm.kind": "gradient_tracking",
          "shared.topology.kind": "path", "shared.mixing.steps": 1}


def write_tables(folder, kind, seed):
    """all.csv, its unequal parts, and test.csv."""
    draw = random.Random(seed)
    slopes = [draw.gauss(0, 0.5) for _ in range(COLUMNS)]
    lines = []
    for _ in range(ROWS + 50):
        row = [draw.gauss(j, 1 + j) for j in range(COLUMNS)]
        score = sum(w * (a - j) / (1 + j) for j, (w, a) in enumerate(zip(slopes, row)))
        score += draw.gauss(0, 1)
        label = {"logistic": int(score > 0), "poisson": int(math.exp(score / 2)),
                 "least_squares": 100 + score}.get(kind, (score > -0.5) + (score > 0.5))
        lines.append(",".join(map(str, [*row, label])) + "\n")
    parts = {"all": lines[:ROWS], "test": lines[ROWS:], "0": lines[:50], "1": lines[50:130],
             "2": lines[130:ROWS]}
    folder.mkdir()
    for name, part in parts.items():
        (folder / f"{name}.csv").write_text("a,b,c,d,e,y\n" + "".join(part), "utf-8")


class Summaries(unittest.TestCase):
    def summaries(self, kind, own, keys, *options, seed=1, script=HIDES_DATA, codes=(0, 3)):
        """That of the launcher, whose starling-sim is this script, and that from the rows."""
        folder = scratch(self)
        write_tables(folder / "data", kind, seed)
        (folder / "bin").mkdir()
        for name in ("starling-node", "starling-model", "starling-topology"):
            (folder / "bin" / name).symlink_to((programs() / name).absolute())
        sim = folder / "bin/starling-sim"
        sim.write_text(f"#!/bin/sh\nSIM='{(programs() / sim.name).absolute()}'\ncd '{folder}'\n"
                       f"{script}\n", "utf-8")
        sim.chmod(0o700)
        config = {"shared.topology.nodes": NODES, "shared.objective.kind": kind,
                  "shared.objective.l2": 0.01, "shared.seed": seed}
        if own:
            config["local.data"] = str(folder / "data/{id}.csv")
        else:
            config["shared.objective.data"] = str(folder / "data/all.csv")
            config["shared.objective.partition"] = "sizes:powerlaw"
        if kind in ("logistic", "softmax", "mlp"):
            config["local.test_data"] = str(folder / "data/test.csv")
        (folder / "run.toml").write_text(toml(config | keys), "utf-8")
        done = run("tools/cluster", folder / "run.toml", "--bin", folder / "bin", "--out",
                   folder / "run", "--json", *options)
        self.assertIn(done.returncode, codes, done.stderr)
        self.assertTrue(done.stdout, done.stderr)
        self.assertEqual(list(folder.glob("run/node-*/sums*")), [])
        again = run("starling-sim", "summarize", folder / "run")
        self.assertEqual(again.returncode, 0, again.stderr)
        return json.loads(done.stdout), json.loads(again.stdout)

    def assert_same(self, found, expected, key="summary"):
        if isinstance(expected, dict):
            self.assertEqual(list(found), list(expected), key)
            for name in expected:
                self.assert_same(found[name], expected[name], f"{key}.{name}")
        elif isinstance(expected, float) and isinstance(found, float):
            self.assertAlmostEqual(found, expected, delta=1e-12 + 1e-10 * abs(expected), msg=key)
        else:
            self.assertEqual(found, expected, key)

    def check(self, *arguments, **more):
        found, expected = self.summaries(*arguments, **more)
        self.assert_same(found, expected)
        return found

    def test_objectives_algorithms_and_files(self):
        ways = [{}, {"shared.algorithm.kind": "lbfgs", "shared.stop.steps": 3}, GOSSIP,
                {"shared.objective.l1": 0.02}, {"shared.objective.lower": -0.01}]
        kinds = ("logistic", "least_squares", "softmax", "poisson")
        for seed, (kind, way) in enumerate(itertools.product(kinds, ways)):
            draw = random.Random(seed)
            own = draw.random() < 0.5
            keys = way | {"shared.precision": draw.choice(["float32", "float64"]),
                          "shared.objective.weighting": draw.choice(["samples", "nodes"])}
            if kind == "poisson" and way is GOSSIP:
                keys["shared.algorithm.step_size"] = 0.01
            with self.subTest(kind=kind, own=own, keys=keys):
                summary = self.check(kind, own, keys, seed=seed)
                self.assertEqual(summary["consensus_error"] > 0, way is GOSSIP)

    def test_other_ways_to_mix(self):
        sgd = {"shared.stop.steps": 20, "shared.algorithm.kind": "dgd_atc"}
        for kind, keys in (("logistic", sgd | {"shared.topology.kind": "exponential"}),
                           ("logistic", sgd | {"shared.synchrony.mode": "pairwise"}),
                           ("logistic", sgd | {"shared.synchrony.balance": "speed"}),
                           ("mlp", sgd | {"shared.algorithm.step_size": 0.01,
                                          "shared.precision": "float32"})):
            with self.subTest(keys=keys):
                self.check(kind, False, keys)

    def test_a_death(self):
        lbfgs = {"shared.algorithm.kind": "lbfgs"}
        for own, rule, keys in ((True, "drop", lbfgs), (True, "drop", GOSSIP),
                                (False, "drop", GOSSIP), (False, "adopt", lbfgs),
                                (False, "adopt", GOSSIP)):
            with self.subTest(own=own, rule=rule, keys=keys):
                keys = keys | {"shared.membership.on_death": rule, "local.hold_limit": 0}
                summary = self.check("logistic", own, keys, "--kill", "0@2")
                self.assertEqual(summary["members"], [1, 2])
                self.assertEqual(summary["samples_used"] == ROWS, rule == "adopt")

    def test_a_run_that_diverges_before_its_nodes_notice(self):
        keys = GOSSIP | {"shared.stop.steps": 1, "shared.algorithm.step_size": 1000}
        summary = self.check("least_squares", False, keys, codes=(1,))
        self.assertIn("the objective has grown", summary["reason"])

    def test_a_node_without_the_launcher_leaves_no_sums(self):
        data = scratch(self) / "data"
        write_tables(data, "logistic", 1)
        nodes = len(list(data.glob("[0-9]*.csv")))
        cluster = Cluster(self, {"shared.topology.nodes": nodes,
                                 "local.data": f"{data}/{{id}}.csv"})
        self.assertEqual(list(cluster.start().finish().out.glob("node-*/sums*")), [])

    def test_sums_that_do_not_fit_give_way_to_the_rows(self):
        for damage in ("rm run/node-1/sums.safetensors",
                       "truncate -s 100 run/node-1/sums.safetensors",
                       "sed -i s/starling_sums/starling_else/ run/node-1/sums.safetensors",
                       "cp run/node-0/model.safetensors run/node-2"):
            with self.subTest(damage):
                self.check("logistic", False, GOSSIP, script=f'{damage}; exec "$SIM" "$@"')


if __name__ == "__main__":
    unittest.main()
