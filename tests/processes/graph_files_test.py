#!/usr/bin/env python3
"""Runs and tools read the same graph files, as networkx and scipy write them."""

import json
import unittest

import networkx
import scipy.io

from harness import programs, run, scratch, toml

RING = {(0, 1), (1, 2), (2, 3), (0, 3)}


class GraphFiles(unittest.TestCase):
    def setUp(self):
        self.folder = scratch(self)

    def simulate(self, name: str, *program):
        config = self.folder / "run.toml"
        config.write_text(toml({"shared.objective.kind": "reference_quadratic",
                                "shared.topology.file": name, "shared.stop.steps": 2}), "utf-8")
        out = self.folder / f"{name}.run"
        return run(*program or ["starling-sim"], "--config", config, "--out", out)

    def expect_the_ring(self, name: str, note: str, *program) -> dict:
        inspected = run("starling", "graph", "inspect", self.folder / name, "--json")
        for done in (inspected, self.simulate(name, *program)):
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn(note, done.stderr)
        report = json.loads(inspected.stdout)
        self.assertEqual((report["nodes"], report["edges"]), (4, 4))
        self.assertAlmostEqual(report["slem"], 1 / 3)
        used = networkx.read_edgelist(self.folder / f"{name}.run/topology.edges", nodetype=int)
        self.assertEqual({tuple(sorted(edge)) for edge in used.edges}, RING)
        return report

    def test_parallel_links_and_loops_merge_in_every_format(self):
        graph = networkx.MultiGraph(networkx.cycle_graph("abcd"))
        graph.add_edges_from(["ba", "cc"])
        networkx.write_graphml(graph, self.folder / "ring.graphml")
        networkx.write_gml(graph, self.folder / "ring.gml")
        networkx.write_edgelist(graph, self.folder / "ring.edges")
        networkx.write_edgelist(graph, self.folder / "ring.csv", delimiter=",", data=False)
        for name in ("ring.graphml", "ring.gml", "ring.edges", "ring.csv"):
            with self.subTest(name):
                self.expect_the_ring(name, "merged 1 parallel link")
        matrix = networkx.to_scipy_sparse_array(networkx.Graph(graph))
        scipy.io.mmwrite(str(self.folder / "ring.mtx"), matrix)
        self.expect_the_ring("ring.mtx", "removed 1 loop")

    def test_networkx_keeps_its_numbers_in_gml_and_gephi_has_no_weights(self):
        graph = networkx.empty_graph([2, 0, 1, 3])
        graph.add_edges_from(RING)
        networkx.write_gml(graph, self.folder / "ring.gml")
        self.expect_the_ring("ring.gml", "")
        rows = "".join(f"{u},{v},Undirected,1.0\n" for u, v in RING)
        (self.folder / "ring.csv").write_text("Source,Target,Type,Weight\n" + rows, "utf-8")
        self.expect_the_ring("ring.csv", "")

    def test_real_nodes_run_on_the_table_of_a_spreadsheet(self):
        rows = "From\tTo\nBonn\tKöln\nKöln\tSt. Gallen\nSt. Gallen\tUlm\nUlm\tBonn\n"
        (self.folder / "sites.txt").write_text(rows, "utf-16")
        report = self.expect_the_ring(
            "sites.txt", "3 is 'Ulm'", "tools/cluster", "--bin", programs())
        self.assertEqual(report["names"], ["Bonn", "Köln", "St. Gallen", "Ulm"])

    def test_a_run_asks_whether_the_nodes_are_numbered_from_one(self):
        (self.folder / "ring.edges").write_text("1 2\n2 3\n3 4\n4 1\n", "utf-8")
        done = self.simulate("ring.edges")
        self.assertEqual(done.returncode, 2)
        self.assertIn("are the nodes numbered from 1?", done.stderr)


if __name__ == "__main__":
    unittest.main()
