#!/usr/bin/env python3
"""A list of graphs or matrices as a schedule, against products of the matrices."""

import random
import unittest

from built_package import load

starling, np, networkx = load("numpy", "networkx")

LEFT = np.array([[0.5, 0.5, 0], [0.5, 0.5, 0], [0, 0, 1]])
RIGHT = np.array([[1, 0, 0], [0, 0.5, 0.5], [0, 0.5, 0.5]])
TURN = (np.eye(3) + np.roll(np.eye(3), 1, 0)) / 2
PUSH = np.array([[0.5, 0, 0], [0.5, 1, 0], [0, 0, 1]])  # only the columns sum to 1


class Lists(unittest.TestCase):
    def test_each_form_gives_the_same_rounds(self):
        edges = [(LEFT > 0) * 1, (RIGHT > 0) * 1]
        for source in ([LEFT, RIGHT], (LEFT.tolist(), RIGHT.tolist()), np.array([LEFT, RIGHT]),
                       edges, [LEFT, RIGHT] * 3, [starling.Graph([LEFT, RIGHT])],
                       [networkx.Graph([("a", "b")]), networkx.Graph([("c", "b")])]):
            graph = starling.Graph(source)
            self.assertEqual((graph.nodes, graph.period, graph.sources(1, 3)), (3, 2, [2]))
            np.testing.assert_array_equal([graph.matrix_at(t) for t in (0, 5)], [LEFT, RIGHT])
        self.assertEqual(graph.labels, ["a", "b", "c"])

    def test_kinds_take_a_rule_and_one_round_is_a_static_graph(self):
        graph = starling.Graph(["ring", "star"], 5, weights="max_degree")
        np.testing.assert_array_equal(graph.matrix_at(1),
                                      starling.Graph("star", 5, weights="max_degree").matrix)
        np.testing.assert_array_equal(starling.Graph([TURN, TURN]).matrix, TURN)
        np.testing.assert_array_equal(starling.Graph(TURN.tolist()).matrix, TURN)

    def test_neighbor_calls_take_the_rounds_in_turn(self):
        def function(node):
            x = node.id**2
            for _ in range(5):
                x = node.neighbor_mix(x)
            return x

        for rounds in ([LEFT, RIGHT], [TURN, np.eye(3), LEFT], [PUSH, TURN], [PUSH.T, TURN]):
            expected = np.arange(3.0) ** 2
            for t in range(5):
                expected = rounds[t % len(rounds)] @ expected
            np.testing.assert_allclose(starling.run(function, rounds), expected, rtol=1e-14)

    def test_the_library_gossips_by_the_same_rounds(self):
        def function(node):
            x = np.zeros(1)
            x += node.id**2
            for _ in range(3):
                node.mix(x)
            return x[0]

        options = {"x": np.zeros(1), "set": {"shared.mixing.steps": 1}}
        np.testing.assert_allclose(starling.run(function, [LEFT, RIGHT], **options),
                                   LEFT @ RIGHT @ LEFT @ np.arange(3.0) ** 2)
        with self.assertRaisesRegex(starling.Refused, "rows and columns sum to 1"):
            starling.run(function, [PUSH, TURN], **options)

    def test_mistakes_are_named(self):
        for source, text in (([LEFT, LEFT], "not connected"),
                             ([LEFT, np.eye(4)], "entry 1.*4 nodes"),
                             ([LEFT, 0.9 * RIGHT], "round 1: the weights"),
                             ([PUSH, PUSH.T, TURN], "only the rows"),
                             ([LEFT, "random_matching"], "entry 1.*random schedule")):
            with self.subTest(text), self.assertRaisesRegex(starling.Refused, text):
                starling.Graph(source, 3)


class RandomNumbers(unittest.TestCase):
    def test_all_nodes_draw_the_list_that_the_caller_would_draw(self):
        def draw(node=None):
            return [sorted(networkx.gnp_random_graph(6, 0.5).edges) for _ in range(2)]

        random.seed(1)
        self.assertEqual(starling.run(draw, "ring", 3), [draw()] * 3)


if __name__ == "__main__":
    unittest.main()
