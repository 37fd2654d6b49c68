#!/usr/bin/env python3
"""starling.run() and starling.Graph (docs/reference/programs.md)."""

import contextlib
import io
import os
import signal
import subprocess
import sys
import time
import unittest

from built_package import ENVIRONMENT, load, runs
from harness import ROOT, label, patience, scratch, until

# Node 0 computes in C, node 1 has started a process, and node 2 waits for them.
BUSY = """
import os, pathlib, subprocess, starling
def busy(node):
    pathlib.Path(f"node-{os.getpid()}").touch()
    if node.id == 0:
        sum(range(10**15))
    if node.id == 1 and "WITH_HELPER" in os.environ:
        helper = subprocess.Popen(["sleep", "1000"])
        pathlib.Path(f"node-{helper.pid}").touch()
        helper.wait()
    node.neighbor_mix(1.0)
starling.run(busy, "ring", 3)
"""
WITHOUT_GUARD = """
import atexit, os, starling
atexit.register(print, "exit")
print("before")
def talk(node):
    for part in ("a", "b", "\\n"):
        print(part * (node.id + 1), end="", flush=True)
        node.mean(0)
    os.write(2, b"from C\\n")
    return node.mean(node.id)
for _ in range(2):
    print(starling.run(talk, nodes=2))
"""


def setUpModule():
    global starling, np, nx
    starling, np, nx = load("numpy", "networkx")


class TwoArguments(Exception):
    """Pickle cannot make it again."""

    def __init__(self, first, second):
        super().__init__(f"{first} and {second}")


def on_node(id, action):
    """One node acts, while the others wait for it in a call."""
    return lambda node: action() if node.id == id else node.neighbor_mix(1.0)


def throw(error):
    raise error


class Run(unittest.TestCase):
    def tearDown(self):
        with self.assertRaises(ChildProcessError, msg="a process is left"):
            os.waitpid(-1, os.WNOHANG)

    def script(self, text, **environment):
        folder = scratch(self)
        (folder / "script.py").write_text(text, "utf-8")
        (folder / "tmp").mkdir()
        process = subprocess.Popen(
            [sys.executable, "script.py"], cwd=folder, text=True, start_new_session=True,
            env={**ENVIRONMENT, "TMPDIR": str(folder / "tmp"), **environment},
            stdout=subprocess.PIPE, stderr=subprocess.PIPE,
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
        self.addCleanup(process.kill)
        return process, folder

    def test_results_come_in_the_order_of_the_ids_whatever_their_size(self):
        size, out = 300_000, scratch(self)
        results = starling.run(lambda node: (node.label, np.full(size >> 9 * node.id, node.id)),
                               nx.path_graph(["c", ("b", 1), 7]), out=out)
        self.assertEqual([(label, len(x), x[0]) for label, x in results],
                         [("c", size, 0), (("b", 1), size >> 9, 1), (7, 1, 2)])
        self.assertEqual(len(list(out.glob("node-*"))), 3)
        self.assertEqual(starling.run(lambda node: node.neighbor_mix(3), nodes=1), [3])

    def test_a_script_needs_no_guard_and_lines_stay_whole(self):
        process, folder = self.script(WITHOUT_GUARD)
        out, errors = process.communicate(timeout=patience(60))
        lines = out.splitlines()
        self.assertEqual([lines[0], lines[4], *lines[8:]],
                         ["before", "[0.5, 0.5]", "[0.5, 0.5]", "exit"])
        self.assertEqual(sorted(lines[1:4] + lines[5:8]), sorted(["", "ab", "aabb"] * 2))
        self.assertEqual((process.returncode, errors), (0, "from C\n" * 4))
        self.assertEqual(list((folder / "tmp").iterdir()), [])

    def test_the_cause_is_raised_with_its_node_and_traceback(self):
        def fails(node):
            on_node(2, lambda: {}["key"])(node)

        def in_a_block(node):
            with node:
                fails(node)

        def closes_first(node):
            with contextlib.closing(node):
                fails(node)

        def fails_last(node):
            if node.id == 2:
                node.close()
                time.sleep(0.5)
            if node.id != 0:
                fails(node)

        for function in (fails, in_a_block, closes_first, fails_last):
            with self.assertRaises(KeyError) as caught:
                starling.run(function, nx.cycle_graph("abcd"))
            self.assertEqual((caught.exception.args, caught.exception.node), (("key",), 2))
            self.assertRegex(str(caught.exception.__cause__),
                             r"(?s)^node 2 \('c'\) has failed.*local_cluster_test.py.*KeyError")

    def test_a_node_that_ends_in_another_way_is_named(self):
        for action, words in (
                (lambda: os.kill(os.getpid(), signal.SIGKILL), "node 1 was killed by SIGKILL"),
                (lambda: os._exit(0), "node 1 has exited with the status 0"),
                (lambda: sys.exit(3), "(?s)node 1 has failed.*SystemExit: 3"),
                (lambda: throw(TwoArguments(1, 2)), "(?s)node 1 has failed.*TwoArguments: 1 and 2"),
                (lambda: None, "node 1 returned early")):
            with self.subTest(words), self.assertRaisesRegex(starling.NodeFailed, words) as caught:
                starling.run(on_node(1, action), "path", 2)
            self.assertEqual(caught.exception.node, 1)

    def test_what_a_failing_node_has_printed_appears(self):
        with contextlib.redirect_stdout(io.StringIO()) as out, self.assertRaises(ValueError):
            starling.run(lambda node: print("ü, no line end", end="") or int("x"), nodes=1)
        self.assertEqual(out.getvalue(), "ü, no line end")

    def test_mistakes_in_the_call_are_refused(self):
        for words, function, options in (
                ("result cannot return", lambda node: lambda: 0, {"nodes": 1}),
                ("pass x=", lambda node: node.mix(np.zeros(1)), {"nodes": 1}),
                ("expected function", 3, {"nodes": 1}),
                ("pass nodes=", print, {}),
                ("did you mean", print, {"graph": "rink", "nodes": 3}),
                ("shared.mixing.step", print, {"nodes": 2, "set": {"shared.mixing.step": 1}}),
                ("both describe", print, {"graph": [[1]], "set": {"shared.topology.nodes": 1}}),
                ("own weights", print, {"graph": starling.Graph("ring", 3), "weights": "fdla"})):
            with self.subTest(words), self.assertRaisesRegex(starling.Refused, words):
                starling.run(function, **options)

    def test_the_others_go_on_after_a_node_has_left(self):
        def function(node):
            if node.id == 2:
                return node.close(leave=True)
            return node.mean(node.id), node.members

        self.assertEqual(starling.run(function, nodes=3), [(0.5, [0, 1])] * 2 + [0])

    def test_the_others_find_new_paths_after_inner_nodes_have_left(self):
        def function(node):
            for leaver in (1, 3):
                node.mean(0.0)
                if node.id == leaver:
                    return node.close(leave=True)
            return node.mean(float(node.id))

        self.assertEqual(starling.run(function, "path", 5), [2.0, 0, 2.0, 0, 2.0])

    def test_mix_is_the_mean_unless_the_settings_select_gossip_with_the_given_weights(self):
        def function(node):
            x = np.eye(3)[node.id].copy()
            node.mix(x)
            return x

        W = np.array([[0.9, 0.1, 0], [0.1, 0.7, 0.2], [0, 0.2, 0.8]])
        one_step = {"shared.mixing.steps": 1, "shared.mixing.acceleration": "none"}
        for graph, values, wanted in ((W, {}, 1 / 3), (W, one_step, W),
                                      (nx.cycle_graph(3, nx.DiGraph), {}, 1 / 3)):
            np.testing.assert_allclose(starling.run(function, graph, x=np.zeros(3), set=values),
                                       wanted, atol=1e-15)

    def test_nothing_is_left_after_ctrl_c_or_a_kill(self):
        for number, count, more in ((signal.SIGINT, 4, {"WITH_HELPER": "1"}),
                                    (signal.SIGKILL, 3, {})):
            process, folder = self.script(BUSY, **more)
            until(lambda: len(list(folder.glob("node-*"))) == count, 60, "all processes")
            pids = [int(file.name[5:]) for file in folder.glob("node-*")]
            self.assertTrue(all(map(runs, pids)))
            os.killpg(process.pid, number)  # as a terminal does
            errors = process.communicate(timeout=patience(60))[1]
            until(lambda: not any(map(runs, pids)), 60, "the end of all processes")
            self.assertEqual(process.returncode, -number)
            if number == signal.SIGINT:
                self.assertEqual(errors.count("KeyboardInterrupt"), 1, errors)
                self.assertEqual(list((folder / "tmp").iterdir()), [])

    @label("timing")
    def test_a_node_that_is_frozen_does_not_count_as_dead(self):
        def function(node):
            if node.id == 2:  # for longer than the usual local.silence_limit
                subprocess.run(f"kill -STOP {os.getpid()}; sleep 6; kill -CONT {os.getpid()}",
                               shell=True, check=True)
            return node.mean(node.id)

        self.assertEqual(starling.run(function, nodes=3), [1] * 3)

    def test_the_experiment_reaches_the_optimum_only_with_tracking(self):
        process, _ = self.script((ROOT / "examples/experiment/experiment.py").read_text("utf-8"))
        out, errors = process.communicate(timeout=patience(60))
        _, descent, tracking = map(float, out.splitlines()[-1].split())
        self.assertTrue(descent > 1e-2 and tracking < 1e-6 and not errors, out + errors)


class Graphs(unittest.TestCase):
    def test_the_spectrum_of_a_name_is_that_of_its_formula(self):
        ring, angles = starling.Graph("ring", 12), 2 * np.pi * np.arange(12) / 12
        np.testing.assert_allclose(ring.eigenvalues, np.sort(1 + 2 * np.cos(angles))[::-1] / 3,
                                   atol=1e-14)
        self.assertAlmostEqual(ring.spectral_gap, (2 - 2 * np.cos(angles[1])) / 3, delta=1e-14)
        one_way = starling.Graph("directed_ring", 12)
        self.assertEqual((one_way.directed, one_way.sources(1), one_way.targets(1)),
                         (True, [0], [2]))
        self.assertAlmostEqual(one_way.slem, np.cos(np.pi / 12), delta=1e-13)
        self.assertEqual(starling.Graph("torus", rows=3, columns=4).nodes, 12)
        self.assertEqual(starling.Graph("complete", 300).sources(0), list(range(1, 300)))

    def test_a_schedule_has_a_matrix_for_each_round(self):
        schedule = starling.Graph("one_peer_exponential", 8)
        self.assertEqual(schedule.period, 3)
        product = schedule.matrix_at(5) @ schedule.matrix_at(4) @ schedule.matrix_at(3)
        np.testing.assert_array_equal(product, 1 / 8)
        self.assertRaisesRegex(starling.Refused, "matrix_at", lambda: schedule.slem)

    def test_networkx_with_any_labels_gets_metropolis_weights(self):
        given = nx.relabel_nodes(nx.lollipop_graph(4, 3), {0: "x y", 1: (1, 2), 2: "2", 3: -1.5})
        graph = starling.Graph(given)
        self.assertEqual(graph.labels, list(given))
        back = graph.to_networkx()
        for u, v in given.edges:
            self.assertAlmostEqual(back[u][v]["weight"],
                                   1 / (1 + max(given.degree[u], given.degree[v])), delta=1e-16)
        np.testing.assert_array_equal(starling.Graph(back).matrix, graph.matrix)
        self.assertEqual(starling.Graph(nx.path_graph([2, 0, 1])).sources(0), [1, 2])
        both_ways = starling.Graph(nx.path_graph(3).to_directed(), weights="column_stochastic")
        np.testing.assert_allclose(both_ways.matrix[1], [1 / 2, 1 / 3, 1 / 2])
        adjacency = nx.to_scipy_sparse_array(given)
        np.testing.assert_array_equal(starling.Graph(adjacency).matrix, graph.matrix)

    def test_own_weights_keep_their_bits(self):
        columns = np.array([[0.5, 0, 0.3], [0.5, 0.1, 0], [0, 0.9, 0.7]])
        negative = starling.Graph(nx.barbell_graph(4, 0), weights="fdla").matrix
        self.assertLess(negative.min(), 0)
        for W in (columns, columns.T, negative, starling.Graph("ring", 5).matrix.astype("f")):
            np.testing.assert_array_equal(starling.Graph(W).matrix, W)
            np.testing.assert_array_equal(starling.Graph("complete", len(W), weights=W).matrix, W)
        arcs = nx.DiGraph()
        arcs.add_weighted_edges_from([(0, 1, 0.5), (1, 2, 0.9), (2, 0, 0.3)])
        np.testing.assert_allclose(starling.Graph(arcs).matrix, columns, atol=1e-16)

    def test_a_file_is_a_source(self):
        file = scratch(self) / "a, b.edges"
        file.write_text("0 1 0.25\n1 2 0.5\n", "utf-8")
        np.testing.assert_array_equal(starling.Graph(str(file)).matrix[1], [0.25, 0.25, 0.5])

    def test_words_in_a_file_are_not_taken_for_another_mistake(self):
        file = scratch(self) / "words.gml"
        file.write_text('graph [ node [ id 0 ] node [ id 1 ] '
                        'edge [ source 0 target 1 weight "needs nodes" ] ]', "utf-8")
        with self.assertRaisesRegex(starling.Refused, "allowed: a finite number$"):
            starling.Graph(str(file))
        with self.assertRaisesRegex(starling.Refused, "needs nodes.*pass nodes=$"):
            starling.Graph("ring")

    def test_what_cannot_agree_is_refused(self):
        ring = starling.Graph("ring", 4).matrix
        bridge = nx.Graph([(0, 1, {"weight": 0.5}), (1, 2, {"weight": 0})])
        for words, source, options in (
                ("no path leads from node 'a' to node 'c'", nx.Graph(["ab", "cd"]), {}),
                ("no path leads from node 'b' to node 'a'", nx.DiGraph(["ab"]), {}),
                ("must sum to 1", ring * 0.999, {}),
                ("never agree", (3 * ring - np.eye(4)) / 2, {}),
                ("never agree", bridge, {}),
                ('never agree.*weights="metropolis"', nx.karate_club_graph(), {}),
                ("has the weight None", nx.Graph([(0, 1, {"weight": 0.5}), (1, 2)]), {}),
                ("no edge leads from node 3 to 0", "path", {"nodes": 4, "weights": ring}),
                (r"nan at \[0, 1\]", [[1, np.nan], [0, 1]], {}),
                ("square", np.ones((2, 3)), {}), ("no matrix|expected a name", [[1], [1, 2]], {}),
                ("expected a name", {0: [1]}, {}), ("no nodes", nx.Graph(), {}),
                ("has 4 nodes", ring, {"nodes": 5}), ("cols is no parameter", "grid", {"cols": 2}),
                ("^for a directed graph", nx.DiGraph(["ab", "bc", "ca"]),
                 {"weights": "fdla"}),
                ("metropolis", ring, {"weights": "metropolys"})):
            with self.subTest(words), self.assertRaisesRegex(starling.Refused, words):
                starling.Graph(source, **options)
        self.assertEqual(starling.Graph(nx.karate_club_graph(), weights="metropolis").nodes, 34)


if __name__ == "__main__":
    unittest.main()
