#!/usr/bin/env python3
"""Graphs as networkx, pandas, NumPy, R and spreadsheets write them by default."""

import json
import pickle
import unicodedata
import unittest

import networkx
import numpy
import pandas
import scipy.io

from harness import run, scratch

NAMES = ["Bern", "Chur", "Genf", "Köln", "Sion", "Zürich"]


def graphs():
    """Connected, with the nodes in the order of their ids."""
    for seed in range(3):
        graph = networkx.connected_watts_strogatz_graph(6, 2 + 2 * (seed % 2), 0.6, seed=seed)
        yield graph.copy()
        yield networkx.relabel_nodes(graph, dict(enumerate(NAMES)))
    yield networkx.grid_2d_graph(2, 3)
    yield networkx.cycle_graph(3)


def weigh(graph):
    for k, edge in enumerate(graph.edges):
        graph.edges[edge]["weight"] = (k + 1) / 128
    return graph


class Case(unittest.TestCase):
    def setUp(self):
        self.file = scratch(self) / "graph"

    def tool(self, *words, code=0):
        done = run("starling-topology", *words)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def expect(self, graph, note="", text=None):
        """The file has the names, links and weights of this graph."""
        if text is not None:
            self.file.write_text(text, "utf-8")
        done = self.tool("convert", self.file, "--to", "json")
        found = json.loads(done.stdout)
        names = [node.get("name", str(node["id"])) for node in found["nodes"]]
        ends = tuple if graph.is_directed() else frozenset
        self.assertEqual(found["directed"], graph.is_directed())
        self.assertCountEqual(names, map(str, graph))
        self.assertEqual(
            {ends((names[link["source"]], names[link["target"]])): link.get("weight")
             for link in found["links"]},
            {ends((str(u), str(v))): weight for u, v, weight in graph.edges(data="weight")})
        self.assertIn(note, done.stderr)

    def expect_refusal(self, cause, text=None):
        if text is not None:
            self.file.write_text(text, "utf-8")
        self.assertIn(cause, self.tool("inspect", self.file, code=2).stderr)


class Python(Case):
    def test_the_lists_of_networkx(self):
        for graph in graphs():
            networkx.write_adjlist(graph, self.file)
            self.expect(graph)
            for write in (networkx.write_edgelist, networkx.write_weighted_edgelist,
                          networkx.write_multiline_adjlist):
                with self.subTest(write.__name__, edges=graph.edges):
                    write(weigh(graph), self.file)
                    self.expect(graph)

    def test_an_adjacency_list_shows_its_direction(self):
        graph = networkx.circulant_graph(5, [1, 2], networkx.DiGraph)
        graph.remove_edge(1, 0)
        for write in (networkx.write_adjlist, networkx.write_multiline_adjlist):
            write(graph, self.file)
            self.expect(graph, "one-way")

    def test_edges_in_a_data_frame_without_names(self):
        for graph in graphs():
            with self.subTest(edges=graph.edges):
                for separator in ",\t":
                    pandas.DataFrame(graph.edges).to_csv(self.file, sep=separator)
                    self.expect(graph, "not read: the row names")
                pandas.DataFrame(graph.edges, columns=["u", "v"]).to_csv(self.file)
                self.expect(graph)
                for index in (True, False):
                    frame = pandas.DataFrame(weigh(graph).edges(data="weight"))
                    frame.to_csv(self.file, index=index)
                    self.expect(graph, "line 1 is read as a header")

    def test_a_first_line_that_may_be_a_link_stays_one_with_a_note(self):
        path = networkx.path_graph([0, 2, 3, 1])
        pandas.DataFrame(path.edges).to_csv(self.file, index=False)
        self.expect(networkx.cycle_graph([0, 2, 3, 1]), "if it is the header of pandas")
        path = networkx.path_graph(NAMES)
        pandas.DataFrame(path.edges).to_csv(self.file, index=False)
        self.expect(path)

    def test_no_attribute_of_a_link_is_left_out_in_silence(self):
        graph = weigh(networkx.cycle_graph(5))
        graph.add_edge(0, 1, weight=2)  # GraphML gets a second key for a whole number
        networkx.set_edge_attributes(graph, 3, "cost")
        for write in (networkx.write_edgelist, networkx.write_multiline_adjlist, networkx.write_gml,
                      networkx.write_graphml):
            write(graph, self.file)
            self.expect(graph, "not read: 'cost'")
        networkx.to_pandas_edgelist(graph).assign(type="fiber").to_csv(self.file)
        self.expect(graph, "not read: 'type'")

    def test_the_numbers_of_numpy_2(self):
        self.expect(networkx.Graph([(0, 1, {"weight": 0.25})]),
                    text="0 1 {'weight': np.float64(0.25)}\n")

    def test_other_formats_are_named(self):
        graph = networkx.cycle_graph(5)
        for write, name in ((networkx.write_gexf, "GEXF"), (networkx.write_pajek, "Pajek"),
                            (networkx.write_graph6, "graph6"), (networkx.write_sparse6, "sparse6")):
            write(graph, str(self.file))
            self.expect_refusal(name)
        self.file.write_bytes(pickle.dumps(graph))
        self.expect_refusal("pickle")
        for write in (networkx.write_edgelist, networkx.write_adjlist,
                      networkx.write_multiline_adjlist):
            write(networkx.cycle_graph(["La Paz", "New York", "Ulm"]), self.file)
            self.expect_refusal("if names have spaces")


class R(Case):
    def test_tables_of_edges_with_row_names(self):
        for names in ("1234", "abcd"):
            graph = networkx.cycle_graph(names)
            quoted = {name: name if name.isdigit() else f'"{name}"' for name in names}
            rows = [f'"{k + 1}" {quoted[u]} {quoted[v]}\n' for k, (u, v) in enumerate(graph.edges)]
            for header in ('"from" "to"\n', '"V1" "V2"\n'):
                table = header + "".join(rows)
                for text in (table, table.replace('"', ""), table.replace(" ", "\t"),
                             '"",' + table.replace(" ", ","), '"";' + table.replace(" ", ";")):
                    with self.subTest(text):
                        self.expect(graph, "the row names", text)
        self.expect(networkx.Graph([(1, 2, {"weight": 0.25}), (2, 3, {"weight": 0.5})]), "'km'",
                    '"from" "to" "km" "weight"\n"7" 1 2 40 0.25\n"3" 2 3 9 0.5\n')

    def test_a_weight_without_a_name_is_not_taken_for_a_node(self):
        for rows in ("1,2,1\n2,3,1\n3,1,1\n", "0,1,0.5\n1,2,0.25\n"):
            self.expect_refusal("name each column", "from,to\n" + rows)

    def test_the_formats_of_igraph(self):
        self.expect(networkx.Graph(["ab"]), text='graph\n[\n node [ id 0 name "a" ]\n'
                    ' node [ id 1 name "b" ]\n edge [ source 1 target 0 ]\n]\n')
        for name, text in (("LGL", "# 0\n1 4\n2 3\n# 1\n2 5\n"), ("LEDA", "LEDA.GRAPH\nvoid\n"),
                           ("DIMACS", "c created by igraph\np max 2 1\n"),
                           ("DOT", "/* Created by igraph */\ngraph {\n  0 -- 1;\n}\n")):
            self.expect_refusal(name, text)
        self.expect(networkx.path_graph(3), text="# 0\n0 1\n# 1\n1 2\n")


class Spreadsheets(Case):
    def test_a_table_with_a_title_totals_and_remarks(self):
        graph = networkx.cycle_graph(NAMES)
        table = networkx.to_pandas_adjacency(graph, dtype=int)
        totals = table.assign(Total=table.sum())
        totals.loc["Total"] = totals.sum()
        no_corner = totals.astype(object)
        no_corner.loc["Total", "Total"] = ""
        remarks = table.assign(Remark=["new", "", "", "slow link", "", "ask Eva"])
        for frame, note in ((table, ""), (totals, "column 'Total'"), (no_corner, "column 'Total'"),
                            (totals.drop(columns="Total"), "rows below"),
                            (totals.drop(index="Total"), "column 'Total'"),
                            (remarks, "column 'Remark'")):
            for above, below in (("", ""), ("Links of our sites, 2026\n\n", "\nAs of May; Eva\n")):
                for separator in ",;\t":
                    text = above + frame.to_csv(sep=separator) + below
                    with self.subTest(text):
                        self.expect(graph, note, text)
        numpy.savetxt(self.file, table, header="Our links", footer="End", comments="")
        self.expect(networkx.cycle_graph(6), "the text above line 2")

    def test_a_node_is_not_cut_off(self):
        graph = networkx.cycle_graph(["a", "b", "c", "d", "Sum"])
        table = networkx.to_pandas_adjacency(graph)
        for title in ("", "Title\n"):
            self.expect(graph, text=title + table.to_csv())
            self.expect_refusal("4 rows and 5 columns", title + table.drop(index="d").to_csv())
            self.expect_refusal("5 rows and 4 columns", title + table.drop(columns="d").to_csv())

    def test_two_spellings_of_unicode_are_one_node(self):
        names = [*NAMES, "Łódź", "Йошкар", "Αθήνα"]
        graph = networkx.cycle_graph(names)
        apart = {name: unicodedata.normalize("NFD", name) for name in names}
        self.expect(graph, text="".join(f"{apart[names[k - 1]]} {name}\n"
                                        for k, name in enumerate(names)))
        table = networkx.to_pandas_adjacency(graph).rename(columns=apart).iloc[:, ::-1]
        self.expect(graph, text=table.to_csv())
        graph.add_edge("Bern", apart["Köln"])
        networkx.write_graphml(graph, self.file)
        self.expect(graph, "two nodes are called 'Köln'")


class Output(Case):
    def test_the_ending_chooses_the_format(self):
        grid = ("grid", "--rows", "2", "--columns", "3")
        for command, more in (("generate", ()), ("convert", ()), ("weigh", ("--weights", "fdla"))):
            for ending in ("graphml", "dot", "mtx", "json"):
                path = self.file.with_suffix(f".{ending}")
                self.tool(command, *grid, *more, "--out", path)
                self.assertEqual(path.read_text("utf-8"),
                                 self.tool("convert", *grid, *more, "--to", ending).stdout)
            self.assertEqual(networkx.read_graphml(path.with_suffix(".graphml")).size(), 7)
            self.assertEqual(scipy.io.mmread(path.with_suffix(".mtx")).shape, (6, 6))
        self.assertIn("rows 2 cols 3", self.tool("generate", *grid).stdout)
        self.assertIn("one of them", self.tool("generate", *grid, "--cols", "3", code=2).stderr)

    def test_an_edge_list_under_another_ending_gets_a_note(self):
        for kind, ending in (("ring", ".gml"), ("hypercube_exchange", ".graphml")):
            path = self.file.with_suffix(ending)
            self.assertIn("an edge list",
                          self.tool("generate", kind, "--nodes", "4", "--output", path).stderr)
            self.tool("inspect", path)


if __name__ == "__main__":
    unittest.main()
