#!/usr/bin/env python3
"""Neighbor calls (docs/reference/programs.md) between real processes, against matrix products."""

import contextlib
import os
import subprocess
import sys
import unittest

from built_package import ENVIRONMENT, load
from harness import GRACE, SILENCE_LIMIT, label, patience, scratch

WAYS = {"exact": {}, "in step": {"shared.mixing.steps": 1},
        "pairwise": {"shared.synchrony.mode": "pairwise"},
        "patient": {"shared.synchrony.mode": "auto"},
        "robust": {"shared.mixing.aggregator": "coordinate_median"}}
# A node of its own, as on a host. Node 3 dies between two calls.
ON_A_HOST = """
import os, sys, time, networkx, numpy, starling
graph = networkx.cycle_graph("abcd")
with starling.Node(None, numpy.zeros(1), id=int(sys.argv[1]), meet="meet", graph=graph) as node:
    print(node.neighbor_values(node.id))
    node.mean(0)
    if node.id == 3:
        os._exit(0)
    while node.id == 0 and 3 in node.neighbors:  # only node 0 knows of the loss before its call
        time.sleep(0.05)
    try:
        print(node.neighbor_mix(3 * node.id))
    except starling.Lost as error:
        print(error)
    print(node.neighbor_values(node.id), node.neighbors)
    print(node.neighbor_mix(3 * node.id, keep_lost=True),
          node.neighbor_push(4, {node.id: 0.5, (node.id + 1) % 4: 0.5}, keep_lost=True))
"""


def setUpModule():
    global starling, np, nx
    starling, np, nx = load("numpy", "networkx")


def outcome(call):
    try:
        return call()
    except (starling.Refused, starling.Ended) as error:
        return f"{type(error).__name__}: {error}"


class Values(unittest.TestCase):
    def test_each_form_is_its_matrix_product(self):
        graph = starling.Graph(nx.lollipop_graph(3, 2))
        random = np.random.default_rng(0)
        X = random.normal(size=(5, 2, 3))
        # Directed, of any sign, and different in each call.
        Ws = random.normal(size=(6, 5, 5)) * (graph.matrix != 0) * (random.random((6, 5, 5)) < 0.7)

        def function(node):
            i, x = node.id, X[node.id]
            found = [node.neighbor_mix(x)]
            for W in Ws:
                own = {j: W[i, j] for j in [i, *node.neighbors]}
                found += [node.neighbor_mix(x, W), node.neighbor_mix(x, W[i]),
                          node.neighbor_mix(np.asfortranarray(x), own),
                          node.neighbor_push(x, W[:, i])]
            return found, node.neighbor_values(x, to=node.neighbors[:1]), node.step, x

        results = starling.run(function, graph)
        wanted = np.einsum("kij,jab->ikab", [graph.matrix, *np.repeat(Ws, 4, 0)], X)
        np.testing.assert_allclose([found for found, *_ in results], wanted, rtol=0, atol=1e-14)
        for i, (_, values, step, x) in enumerate(results):
            self.assertEqual(list(values), [j for j in range(5) if graph.targets(j)[0] == i])
            for j in values:
                np.testing.assert_array_equal(values[j], X[j])
            np.testing.assert_array_equal(x, X[i])
            self.assertEqual(step, 0)

    def test_types_stay_and_only_the_values_of_neighbors_travel(self):
        size = 700_001  # more chunks than a link has credit for
        X = np.random.default_rng(0).normal(size=(5, size))

        def function(node):
            sent, found = [node.stats()["bytes_sent"]], []
            for kind in ("f8", "f4", "f2"):
                found.append(node.neighbor_mix(X[node.id].astype(kind)))
                sent.append(node.stats()["bytes_sent"])
            node.neighbor_push(X[node.id], {node.id: 0.5, (node.id + 1) % 5: 0.5})
            small = node.neighbor_mix(np.float32(3)), node.neighbor_mix([3]).dtype
            return found, np.diff([*sent, node.stats()["bytes_sent"]]) / size, small

        W = starling.Graph("ring", 5).matrix
        for i, (found, sent, small) in enumerate(starling.run(function, "ring", 5)):
            for x, kind in zip(found, ("f8", "f4", "f2")):
                self.assertEqual(x.dtype, kind)
                np.testing.assert_allclose(x, W[i] @ X.astype(kind).astype(float),
                                           rtol=np.finfo(kind).eps,
                                           atol=1e-7 if kind == "f2" else 1e-15)
            np.testing.assert_allclose(sent, [16, 8, 4, 8], rtol=0.01)
            self.assertEqual(small, (3.0, np.float64))

    def test_a_directed_graph_and_a_schedule_give_their_weights(self):
        arcs = nx.DiGraph([(0, 1), (1, 2), (2, 0), (0, 2)])

        def directed(node):
            against = outcome(lambda: node.neighbor_push(1, {node.id: 0, (node.id - 1) % 3: 1})
                              if node.id else "")
            return node.neighbor_mix(np.eye(3)[node.id]), list(node.neighbor_values(0)), against

        W, sources, against = zip(*starling.run(directed, arcs))
        np.testing.assert_allclose(W, [[1 / 3, 0, 0.5], [1 / 3, 0.5, 0], [1 / 3, 0.5, 0.5]])
        self.assertEqual(sources, ([2], [0], [0, 1]))
        self.assertIn("no edge leads from node 1 to node 0", against[1])

        def exact_in_two_rounds(node):
            first = node.neighbor_mix(node.id)
            return first, node.neighbor_mix(first), node.minimize(
                lambda x: ((x - node.id) @ (x - node.id), 2 * (x - node.id)), [0.0]).x.round(6)[0]

        for options in ({"graph": "hypercube_exchange"},
                        {"set": {"shared.topology.kind": "hypercube_exchange"}}):
            self.assertEqual(starling.run(exact_in_two_rounds, nodes=4, **options),
                             [(0.5, 1.5, 1.5)] * 2 + [(2.5, 1.5, 1.5)] * 2)

    def test_they_alternate_with_the_other_calls_in_each_way(self):
        def function(node):
            x, found = np.zeros(1), []
            for step in range(20):
                for _ in range(step % 4):
                    node.mix(x)
                found.append(node.neighbor_values(10 * step + node.id))
                if step % 3 == 0:
                    node.mean(1)
            node.finish(x)
            return found

        for way, values in WAYS.items():
            graph = starling.Graph("complete" if way == "robust" else "path", 4)
            with self.subTest(way):
                self.assertEqual(starling.run(function, graph, x=np.zeros(1), set=values),
                                 [[{j: 10 * step + j for j in graph.sources(i)}
                                   for step in range(20)] for i in range(4)])

    def test_a_call_that_loses_a_neighbor_says_so_and_the_run_goes_on(self):
        folder = scratch(self)
        programs = [subprocess.Popen([sys.executable, "-uc", ON_A_HOST, str(i)], cwd=folder,
                                     env=ENVIRONMENT, stdout=subprocess.PIPE, text=True)
                    for i in range(4)]
        for program in programs:
            self.addCleanup(program.kill)
        lines = [program.communicate(timeout=patience(60))[0].splitlines() for program in programs]
        for i in (0, 2):
            self.assertRegex(lines[i].pop(1), "^the link to node 3 is lost; .* with keep_lost")
        self.assertEqual(lines, [["{1: 1.0, 3: 3.0}", "{1: 1.0} [1]", "1.0 2.0"],
                                 ["{0: 0.0, 2: 2.0}", "3.0", "{0: 0.0, 2: 2.0} [0, 2]", "3.0 4.0"],
                                 ["{1: 1.0, 3: 3.0}", "{1: 1.0} [1]", "5.0 6.0"],
                                 ["{0: 0.0, 2: 2.0}"]])

    def test_messages_may_differ_in_target_shape_and_type(self):
        def message(i, j):
            return [np.full((i, j), np.inf), np.arange(i + j, dtype="f2"), -np.inf][(i + 2 * j) % 3]

        def function(node):
            own = {j: message(node.id, j) for j in node.neighbors if node.id != 3}
            return node.neighbor_values(own), node.neighbor_values([0] * node.id), node.calls

        for j, (values, lists, calls) in enumerate(starling.run(function, "complete", 4)):
            self.assertEqual(list(values), [i for i in range(3) if i != j])
            for i, value in values.items():
                np.testing.assert_array_equal(value, message(i, j), strict=True)
            self.assertEqual({i: x.shape for i, x in lists.items()},
                             {i: (i,) for i in range(4) if i != j})
            self.assertEqual(calls, 2)

    def test_a_node_that_leaves_a_directed_graph_only_lacks_its_entry(self):
        def function(node):
            node.mean(0)
            found = [list(node.neighbor_values(step)) for step in range(2 if node.id == 2 else 6)]
            if node.id == 2:
                node.close(leave=True)
            return found

        graph = starling.Graph("directed_exponential", 5)
        for i, found in enumerate(starling.run(function, graph)):
            for step, senders in enumerate(found):
                self.assertEqual(senders, [j for j in graph.sources(i) if j != 2 or step < 2])

    def test_a_call_without_waiting_gets_the_newest_value_of_its_tag(self):
        def function(node):
            before = node.neighbor_values(0, tag=node.id, wait=False)
            for k in range(100):
                node.neighbor_values([node.id, k], wait=False)
            node.mean(0)
            values = {}
            while [x[1] for x in values.values()] != [99, 99]:
                values = node.neighbor_values({}, wait=False)
            ages = node.ages
            later = node.ages
            node.mean(0)
            return (before, {j: x.tolist() for j, x in values.items()}, node.calls,
                    [0 < ages[j] < later[j] for j in node.neighbors])

        for way, values in WAYS.items():
            with self.subTest(way):
                self.assertEqual(starling.run(function, "complete", 3, set=values),
                                 [({}, {j: [j, 99] for j in range(3) if j != i}, 2, [True] * 2)
                                  for i in range(3)])


class Mistakes(unittest.TestCase):
    def differ(self, usual, other, nodes=3, graph="path", **options):
        """What each node sees if the last one makes another call."""
        def function(node):
            node.mean(0)
            found = outcome(lambda: (other if node.id == nodes - 1 else usual)(node))
            # A node that is far from the mismatch may complete its call.
            return found if isinstance(found, str) else outcome(node.close)

        return starling.run(function, graph, nodes, x=np.zeros(2), **options)

    def test_every_node_learns_the_calls_of_all(self):
        x = np.zeros((2, 3))
        shape = "of the shape (2, 3) with 6 values of"
        for other, named in (
                (lambda node: node.neighbor_values(x), "neighbor_values"),
                (lambda node: node.neighbor_mix(x, tag=7), f'neighbor_mix "7" {shape} float64'),
                (lambda node: node.neighbor_mix(x.astype("f")), f"neighbor_mix {shape} float32"),
                (lambda node: node.neighbor_mix(x.T),
                 "neighbor_mix of the shape (3, 2) with 6 values of float64"),
                (lambda node: node.mean(1), "mean with 1 value of float64"),
                (lambda node: node.finish(np.zeros(2)), "finish with 2 values of float64")):
            with self.subTest(named):
                first, *others = self.differ(lambda node: node.neighbor_mix(x), other)
                self.assertEqual(others, [first] * 2)
                self.assertIn(first, [
                    f"Refused: the calls of the nodes do not match, so the run ends: {usual}: "
                    f"neighbor_mix {shape} float64; node 2: {named}"
                    for usual in ("nodes 0, 1", "node 0: not yet in this call; node 1")])

    def test_a_mix_instead_is_named_in_each_way(self):
        def mixes(node):
            x = np.zeros(2)
            for _ in range(5):  # far nodes may complete some by gossip
                node.mix(x)
            node.finish(x)

        for way, values in WAYS.items():
            with self.subTest(way):
                found = self.differ(mixes, lambda node: node.neighbor_mix(0), 4,
                                    "complete" if way == "robust" else "path", set=values)
                self.assertEqual(len(set(found)), 1, found)
                self.assertRegex(found[0], ": (mix|finish) with 2 .*; node 3: neighbor_mix with 1")

    def test_a_node_that_closes_instead_is_named_in_each_way(self):
        for way, values in WAYS.items():
            with self.subTest(way):
                found = self.differ(lambda node: [node.neighbor_mix(0) for _ in range(2)],
                                    lambda node: node.close(),
                                    graph="complete" if way == "robust" else "path", set=values)
                for text in found[:2]:
                    self.assertRegex(text, "^Ended: node 2 closed the run and did not make this "
                                           "neighbor call$|^Refused: .*; node 2: close$")

    def test_a_refused_call_does_not_count(self):
        def function(node):
            refusals = [] if node.id else [outcome(call) for call in (
                lambda: node.neighbor_mix(1, {0: 0.5, 2: 0.5}),
                lambda: node.neighbor_values(1, to=[2]),
                lambda: node.neighbor_mix(1, {1: 1}),
                lambda: node.neighbor_mix(1, {0: 1, "b": 1}),
                lambda: node.neighbor_mix(1, {0: 1, 1: np.nan}),
                lambda: node.neighbor_mix(1, {0: 1, 1: "1"}),
                lambda: node.neighbor_mix(1, [1, 0]),
                lambda: node.neighbor_mix(1, np.eye(2)),
                lambda: node.neighbor_mix([1, np.inf]),
                lambda: node.neighbor_values([np.inf, np.nan]),
                lambda: node.neighbor_values({2: 1}),
                lambda: node.neighbor_values({0: 1}),
                lambda: node.neighbor_values({1: 1}, to=[1]),
                lambda: node.neighbor_values(1, tag=0.5),
                lambda: node.neighbor_mix([1j]),
                lambda: node.neighbor_mix([]))]
            silent = outcome(lambda: node.neighbor_mix(1, to=[] if node.id == 2 else None))
            return refusals, silent, node.neighbor_values(node.id)

        (refusals, _, values), (_, silent, _), _ = starling.run(function, "path", 3)
        stranger = "node 2 is no neighbor of node 0, which has links to node 1"
        for text, words in zip(refusals, (
                stranger, stranger, "no entry for node 0 itself", "names the node 'b'",
                "weight of node 1 is not finite", "expected a real number", "or 3 numbers",
                "there are 3 nodes", "x[1] is not finite", "x[1] is not a number", stranger,
                "node 0 itself", "leave out `to`", "tag = 0.5", "complex", "no values"),
                strict=True):
            self.assertIn(words, text)
        self.assertIn("node 1 has a weight for node 2, which has sent it nothing", silent)
        self.assertEqual(values, {1: 1})

    @label("timing")
    def test_a_node_that_has_missed_calls_is_told(self):
        flag = scratch(self) / "flag"

        def function(node):
            node.neighbor_values(0)
            node.mean(0)
            if node.id == 2:
                subprocess.run(f"kill -STOP {os.getpid()}; until [ -e {flag} ]; do sleep 0.1; "
                               f"done; kill -CONT {os.getpid()}", shell=True, check=True)
                # The values of one more call may have arrived before the stop.
                while isinstance(told := outcome(lambda: node.neighbor_values(1)), dict):
                    self.assertEqual(set(told.values()), {1})
                return told, node.neighbor_values(2)
            for _ in range(3):
                node.neighbor_values(1)
            node.mean(0)
            flag.touch()
            with contextlib.suppress(starling.Ended):
                while True:
                    node.neighbor_values(2)

        defaults = {"local.grace": GRACE, "local.silence_limit": SILENCE_LIMIT}  # run() has others
        told, values = starling.run(function, nodes=3, set=defaults)[2]
        self.assertIn("has counted as dead", told)
        self.assertEqual(set(values.values()), {2})


if __name__ == "__main__":
    unittest.main()
