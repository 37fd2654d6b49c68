#!/usr/bin/env python3
"""check --measure, graph plan --links and sim --links, and what runs with their results."""

import csv
import itertools
import json
import re
import unittest
import xml.etree.ElementTree as tree

from harness import ROOT, Cluster, heart, run, scratch, toml, until

TABLE = ROOT / "tests/releases/links-1/links.csv"  # twelve hosts in three regions
REGIONS = [[0, 7, 8, 10], [1, 5, 6, 9], [2, 3, 4, 11]]
VECTORS = {"shared.objective.kind": "vectors", "shared.objective.random": 125_000,
           "shared.topology.nodes": 12, "shared.stop.steps": 2}


class Measuring(unittest.TestCase):
    def measure(self, cluster, nodes):
        return cluster.start(nodes, {i: ("--check", "--measure", cluster.folder / f"{i}.csv")
                                     for i in nodes})

    def test_all_get_one_table_and_the_designed_graph_avoids_the_pair_that_cannot_connect(self):
        cluster = Cluster(self, heart(4, **{"shared.algorithm.kind": "extra"}), keys=True)
        nowhere = cluster.fresh_addresses(2)
        for own, other in (0, 1), (1, 0):
            book = [nowhere[own] if i == other else one for i, one in enumerate(cluster.addresses)]
            cluster.config_of[own] = cluster.write_config(f"{own}.toml", book)
        self.measure(cluster, range(4)).finish()
        (text,) = {(cluster.folder / f"{i}.csv").read_text("utf-8") for i in range(4)}
        rows = list(csv.reader(text.splitlines()))[2:]
        self.assertLessEqual(set("0123"), {row[0] for row in rows if row[1] == "others"})
        rows = [row for row in rows if "others" not in row]
        self.assertEqual([row[:2] for row in rows if "none" in row], [["0", "1"], ["1", "0"]])
        self.assertEqual(sum(float(row[3]) > 1 for row in rows[2:]), 10)
        self.assertIn("round 2 of 3, from node 0: delay ", cluster.nodes[2].errors())
        done = run("starling-topology", "plan", "--links", cluster.folder / "0.csv", "--config",
                   cluster.config_file, "--output", cluster.folder)
        self.assertIn("The choice is", done.stdout, done.stderr)
        self.assertNotRegex((cluster.folder / "topology.edges").read_text("utf-8"), r"\n0 1 ")
        cluster.start().reach(3)
        done = run("starling", "switch", cluster.out, cluster.folder / "topology.edges")
        self.assertIn("switched at step", done.stdout, done.stderr)

    def test_a_missing_host_or_another_configuration_gives_no_table(self):
        cluster = Cluster(self, heart(3, **{"local.start_limit": 1}))
        self.assertEqual(self.measure(cluster, (0, 1)).wait(60), {0: 4, 1: 4})
        self.assertIn("waited in vain for node 2", cluster.messages())
        cluster = Cluster(self, heart(2))
        cluster.config_of[1] = cluster.write_config("1.toml", cluster.addresses,
                                                    **{"shared.seed": 7})
        self.assertEqual(self.measure(cluster, (0, 1)).wait(60), {0: 2, 1: 2})
        self.assertIn("shared.seed", cluster.nodes[0].errors())
        self.assertEqual(list(cluster.folder.glob("*.csv")), [])
        done = run("starling", "check", "--config", cluster.config_file, "--id", 0,
                   "--measure", cluster.config_file)
        self.assertIn("is no table of links", done.stderr)

    def test_the_others_measure_without_a_dead_host(self):
        cluster = Cluster(self, heart(3))
        table = cluster.folder / "links.csv"
        cluster.start((0, 2), {i: ("--check", "--measure", table, "--without", 1) for i in (0, 2)})
        cluster.finish()
        self.assertEqual([row[:4] for row in table.read_text("utf-8").splitlines()[2:]],
                         ["0,2,", "2,0,"])
        for ids in "0", "3", "1,x", "1,2":
            done = run("starling", "check", "--config", cluster.config_file, "--id", 0,
                       "--measure", table, "--without", ids)
            self.assertEqual(done.returncode, 2, done.stderr)

    def test_a_node_in_a_run_is_named_and_goes_on(self):
        cluster = Cluster(self, heart(2)).start([0])
        until((cluster.out / "node-0").exists, 60, "node 0")
        self.assertEqual(self.measure(cluster, [1]).wait(60, [cluster.nodes[1]]), {1: 2})
        self.assertIn("node 0 is in a run", cluster.nodes[1].errors())
        cluster.start([1]).reach(3)


class Planning(unittest.TestCase):
    def setUp(self):
        self.folder = scratch(self)
        self.config = self.folder / "run.toml"
        self.config.write_text(toml(VECTORS), "utf-8")

    def plan(self, table, *words):
        done = run("starling-topology", "plan", "--json", "--links", table, *words)
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)

    def table(self, nodes, cells):
        path = self.folder / "links.csv"
        rows = (f"{i},{j},{cells(i, j)}\n" for i, j in itertools.combinations(range(nodes), 2))
        path.write_text("from,to,delay_ms,mbit_per_s\n" + "".join(rows), "utf-8")
        return path

    def simulated(self, *settings):
        """The seconds of one mix."""
        words = [word for one in settings for word in ("--set", f"shared.topology.{one}")]
        done = run("starling-sim", "--config", self.config, "--executor", "network", "--json",
                   "--links", TABLE, "--compute-time", 0, *words)
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)["virtual_seconds"] / VECTORS["shared.stop.steps"]

    def test_the_simulator_confirms_the_prediction_and_the_gain(self):
        ring = self.simulated()
        for more, name in ((), "designed_schedule"), (("--topologies", "ring"), "designed"):
            report = self.plan(TABLE, "--config", self.config, "--output", self.folder, *more)
            best = report["design"]["graphs"][0]
            self.assertEqual((report["parameters"], best["topology"]), (125_000, name))
            seconds = self.simulated(f"file={self.folder / 'topology.edges'}")
            self.assertAlmostEqual(best["seconds"] / seconds, 1, delta=0.3)
            self.assertLess(2 * seconds, ring)
        self.assertEqual(report["design"]["regions"], REGIONS)
        paths = list(tree.parse(self.folder / "topology.svg").iterfind(".//{*}path[{*}title]"))
        self.assertEqual(sum(path.get("class") == "region" for path in paths), len(REGIONS))
        for path in paths[len(REGIONS):]:
            ends = set(map(int, re.match(r"(\d+) - (\d+): .* Mbit/s", path[0].text).groups()))
            self.assertEqual("style" in path.attrib, not any(ends <= set(r) for r in REGIONS))

    def test_on_equal_links_no_ranked_graph_is_faster(self):
        for nodes, values in (5, 10), (8, 10), (8, 10**7):
            best = self.plan(self.table(nodes, lambda *_: "5,1000"), "--parameters", values)
            done = run("starling-topology", "plan", "--json", "--nodes", nodes, "--parameters",
                       values, "--latency", "5ms", "--bandwidth", "1000Mbit", "--kappa", 10,
                       "--compute-time", 0, "--algorithms", "gradient_tracking,extra")
            mixes = [one["communicate_seconds"] / (1 if one["algorithm"] == "extra" else 2)
                     for one in json.loads(done.stdout)["ranking"]
                     if one["contraction"] <= 0.05 and (values > 10 or one["algorithm"] == "extra")]
            self.assertLessEqual(best["design"]["graphs"][0]["seconds"], 1.01 * min(mixes))

    def test_says_what_a_death_costs_and_what_no_graph_can_do(self):
        def text(cells, *words):
            done = run("starling-topology", "plan", "--links", self.table(4, cells),
                       "--parameters", 10, *words)
            return done.stdout + done.stderr

        def hub(i, _):
            return "1,1000" if i == 0 else "100,1000"

        self.assertRegex(text(hub), r"any one node dies. For this, it takes \d\d times as long")
        self.assertIn("one of these nodes dies: 0. With --survive 1", text(hub, "--survive", 0))
        self.assertIn("dies: 0. So does every graph",
                      text(lambda i, _: "none,none" if i else "1,1"))
        self.assertIn("node 0 to node 3", text(lambda _, j: "none,none" if j == 3 else "1,1"))
        self.assertIn("links.csv: cell D2", text(lambda *_: "1,fast"))

    def test_the_configuration_takes_the_graph_that_is_chosen_for_it(self):
        table = self.table(6, lambda i, j: "1,1000" if i % 2 == j % 2 else "30,20")
        self.config.write_text(toml({key: value for key, value in heart(6).items()
                                     if key != "shared.topology.kind"}
                                    | {"shared.stop.steps": 2}), "utf-8")
        for settings in ([], ["topology.weights=fdla"], ["topology.spectrum=gossip"],
                         ["mixing.acceleration=chebyshev"], ["algorithm.kind=extra"],
                         ["mixing.aggregator=krum", "algorithm.kind=dgd_atc"]):
            words = ["--config", self.config, *(f"--set=shared.{one}" for one in settings)]
            report = self.plan(table, *words, "--parameters", 1e6, "--output", self.folder)
            self.assertEqual(bool(report["design"]["left_out"]), bool(settings), report)
            done = run("starling-sim", *words,
                       f"--set=shared.topology.file={self.folder / 'topology.edges'}")
            self.assertEqual(done.returncode, 0, done.stderr)
        report = self.plan(table, "--parameters", 1e6, "--algorithms", "extra", "--kappa", 10,
                           "--compute-time", 0)
        self.assertEqual(report["ranking"][0]["algorithm"], "extra")

    def test_the_simulator_names_a_link_that_cannot_connect_and_runs_without_it(self):
        table = self.table(4, lambda i, j: "none,none" if (i, j) == (1, 2) else "1,100")
        self.config.write_text(toml(heart(4, **{"shared.stop.steps": 5})), "utf-8")
        done = run("starling-sim", "--config", self.config, "--executor=network", "--links", table)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertIn("nodes 1 and 2", done.stderr)

    def test_with_a_time_of_a_gradient_it_also_ranks_algorithms_on_that_graph(self):
        self.config.write_text(toml(heart(4)), "utf-8")
        report = self.plan(self.table(4, lambda i, j: f"{1 + 30 * (j - i)},100"), "--config",
                           self.config, "--compute-time", "1ms", "--output", self.folder)
        self.assertEqual({one["topology"] for one in report["ranking"]},
                         {report["design"]["graphs"][0]["topology"]})
        done = run("starling-sim", "--config", self.folder / "config.toml", "--json")
        self.assertEqual(json.loads(done.stdout)["status"], "converged")


if __name__ == "__main__":
    unittest.main()
