#!/usr/bin/env python3
"""Processes reach the optimum on graphs that change in every gossip round, and on directed graphs.

Each node has real data of one class. The tests compute the objective at the mean of the models and
the consensus error. Most runs to the optimum are simulated, because FixedSteps shows that processes
give the same bytes. Slow cases add badly conditioned data, which takes minutes.
"""

import random
import unittest

import oracles
from harness import Cluster, heart, label, run, scratch
from optimum_test import Problem, configuration, easy_problem, problem, samples_of

EXPONENTIAL = {"kind": "one_peer_exponential"}
MATCHING = {"kind": "random_matching"}


def base_graph(degree: int) -> dict:
    return {"kind": "base_graph", "degree": degree}


def topology(keys: dict) -> dict:
    return {f"shared.topology.{key}": value for key, value in keys.items()}


def expect_optimum(data: Problem, out, nodes: int) -> tuple[float, float]:
    """Computes gap and consensus error of a run folder. Errors: AssertionError if too large."""
    shards = [samples_of(out / f"node-{i}") for i in range(nodes)]
    every_row = sorted(row for shard in shards for row in shard)
    assert every_row == list(range(len(data.rows))), "each row must be on exactly one node"
    one_class = sum(len({data.labels[row] for row in shard}) == 1 for shard in shards)
    assert one_class >= nodes - 1, "each shard must have one class"
    models = [oracles.read_model(out / f"node-{i}" / "model.safetensors") for i in range(nodes)]
    # On a schedule, all nodes have the same weight, whatever their number of samples.
    equal = [1.0] * nodes
    gap = data.value(oracles.mean_of(models, equal)) - data.optimum
    error = oracles.disagreement(models, equal)
    assert abs(gap) < 1e-9, f"gap {gap:.3e}"
    assert error < 1e-6, f"consensus error {error:.3e}"
    return gap, error


class Optimum(unittest.TestCase):
    def reach(self, data: Problem, keys: dict, nodes: int, **more) -> None:
        config = configuration(data, "", nodes, "gradient_tracking", **topology(keys), **more)
        cluster = Cluster(self, config).start().finish(400)
        expect_optimum(data, cluster.out, nodes)
        cluster.expect_models(cluster.lockstep(0, seconds=400))

    def test_base_graph_of_5_with_one_neighbor_per_round(self):
        self.reach(easy_problem(self), base_graph(1), 5)

    @label("slow")
    def test_random_matchings_of_7(self):
        self.reach(problem(self, "heart_scale"), MATCHING, 7)

    @label("slow")
    def test_random_matchings_of_7_with_one_round_per_mix(self):
        self.reach(problem(self, "heart_scale"), MATCHING, 7, **{"shared.mixing.steps": 1})

    def simulate(self, name: str, *others) -> None:
        data = problem(self, name)
        for keys, nodes, steps in (*((base_graph(1), n, "auto") for n in (5, 6, 7, 25)), *others):
            with self.subTest(data=name, graph=keys, nodes=nodes, steps=steps):
                config = configuration(data, "", nodes, "gradient_tracking", **topology(keys))
                cluster = Cluster(self, config | {"shared.mixing.steps": steps})
                expect_optimum(data, cluster.lockstep_folder(0, seconds=400), nodes)

    def test_schedules_of_any_size_in_the_simulator(self):
        self.simulate("heart_scale", (base_graph(1), 5, 1), (base_graph(2), 5, "auto"),
                      (base_graph(2), 7, "auto"), (EXPONENTIAL, 8, "auto"))

    @label("slow")
    def test_base_graphs_of_any_size_in_the_simulator_on_breast_cancer(self):
        self.simulate("breast_cancer")

    @label("slow")
    def test_breast_cancer_on_a_base_graph_of_7(self):
        self.reach(problem(self, "breast_cancer"), base_graph(2), 7)


class FixedSteps(unittest.TestCase):
    """After a fixed number of steps, processes and lockstep have the same bytes."""

    def compare(self, keys: dict, nodes: int, algorithm: str, steps, precision: str) -> None:
        has_target = algorithm != "push_diging"  # it has no certified gradient
        config = heart(nodes, "", **topology(keys)) | {
            "shared.precision": precision,
            "shared.algorithm.kind": algorithm,
            "shared.mixing.steps": steps,
            "shared.stop.steps": 17,
        }
        if has_target:
            config["shared.stop.gradient_norm"] = 1e-300
        cluster = Cluster(self, config)
        code = 3 if has_target else 0
        expected = cluster.lockstep(code)
        codes = cluster.start().wait(120)
        self.assertEqual(set(codes.values()), {code}, f"{codes}\n{cluster.messages()}")
        cluster.expect_models(expected)
        for i in range(nodes):
            self.assertEqual(cluster.summary(i)["steps"], 17)
            self.assertTrue(any(expected[i][-8 * 13 :]), "the model must not be zero")

    def test_processes_and_lockstep_give_the_same_bytes_for_every_schedule(self):
        tracking = "gradient_tracking"
        directed = {"kind": "directed_erdos_renyi", "probability": 0.4, "seed": 3}
        pushed = directed | {"weights": "column_stochastic"}
        for case in (
            (base_graph(1), 5, tracking, "auto", "float64"),
            (base_graph(2), 7, tracking, 1, "float32"),
            (EXPONENTIAL, 8, tracking, "auto", "float32"),
            (MATCHING, 7, tracking, "auto", "float64"),
            ({"kind": "od_equidyn"}, 6, "dgd_atc", 2, "float64"),
            ({"kind": "ou_equidyn"}, 5, tracking, 2, "float64"),
            ({"kind": "hypercube_exchange"}, 8, tracking, "auto", "float64"),
            ({"kind": "laplacian_factors", "graphs": "ring"}, 6, tracking, "auto", "float64"),
            ({"kind": "alternating", "graphs": "ring,star"}, 6, tracking, 4, "float64"),
            (pushed, 6, "push_diging", "auto", "float64"),
            (pushed, 6, "push_diging", 1, "float32"),
        ):
            with self.subTest(case=case):
                self.compare(*case)


class Directed(unittest.TestCase):
    GRAPHS = (
        {"kind": "directed_erdos_renyi", "probability": 0.4, "seed": 3},
        {"kind": "directed_exponential"},
    )

    def test_push_diging_reaches_the_optimum(self):
        self.push_diging(self.GRAPHS[:1], lockstep=True)  # FixedSteps compares it with processes

    @label("slow")
    def test_push_diging_reaches_the_optimum_on_the_other_graphs(self):
        self.push_diging(self.GRAPHS[1:])

    def push_diging(self, graphs, lockstep=False):
        data = problem(self, "heart_scale")
        for keys in graphs:
            with self.subTest(graph=keys["kind"]):
                config = configuration(data, "", 7, "push_diging", **topology(keys))
                config |= {"shared.topology.weights": "column_stochastic"}
                config |= {"shared.stop.gradient_norm": 0, "shared.stop.steps": 2000}
                cluster = Cluster(self, config)
                out = cluster.lockstep_folder(0) if lockstep else cluster.start().finish(240).out
                gap, error = expect_optimum(data, out, 7)
                print(f"push_diging {keys['kind']} n=7: gap {gap:.1e}, error {error:.1e}")

    def test_push_sum_averages_exactly(self):
        numbers = random.Random(5)
        vectors = [[numbers.uniform(-1, 1) for _ in range(9)] for _ in range(7)]
        mean = oracles.mean_of(vectors, [1.0] * 7)
        for keys in self.GRAPHS:
            with self.subTest(graph=keys["kind"]):
                file = scratch(self) / "vectors.csv"
                rows = (",".join(map(repr, vector)) for vector in vectors)
                file.write_text("\n".join(rows) + "\n", "ascii")
                config = {
                    "shared.objective.kind": "vectors",
                    "shared.objective.data": str(file),
                    "shared.topology.nodes": 7,
                    "shared.topology.weights": "column_stochastic",
                    "shared.algorithm.kind": "push_sum",
                    "shared.stop.steps": 60,
                    **topology(keys),
                }
                for model in Cluster(self, config).start().finish(60).models():
                    worst = max(abs(a - b) for a, b in zip(model, mean))
                    self.assertLess(worst, 1e-14)


class Refused(unittest.TestCase):
    """starling-sim, a node with --check and a node that starts print one line and end with 2."""

    def refused(self, keys: dict, nodes: int, pattern: str, **more) -> None:
        config = heart(nodes, "", **topology(keys)) | more
        cluster = Cluster(self, config)
        node, out = ("starling-node", "--id", 0), ("--out", cluster.out)
        for command in ((*node, "--check"), (*node, *out), ("starling-sim", *out)):
            done = run(*command, "--config", cluster.config_file)
            self.assertEqual(done.returncode, 2, f"{command}: {done.stderr}")
            self.assertEqual(len(done.stderr.splitlines()), 1, done.stderr)
            self.assertRegex(done.stderr, pattern)

    def test_a_schedule_with_chebyshev_is_refused(self):
        pattern = r'shared\.mixing\.acceleration = "chebyshev": .*do not commute.*use "none"'
        for keys, nodes in ((base_graph(1), 7), (MATCHING, 6)):
            self.refused(keys, nodes, pattern, **{"shared.mixing.acceleration": "chebyshev"})

    def test_a_directed_graph_with_chebyshev_is_refused(self):
        pattern = r'shared\.mixing\.acceleration = "chebyshev": .*complex.*use "none"'
        more = {"shared.mixing.acceleration": "chebyshev"}
        self.refused({"kind": "directed_ring"}, 5, pattern, **more)

    def test_a_schedule_is_refused_for_algorithms_that_need_one_symmetric_matrix(self):
        for algorithm in ("exact_diffusion", "extra", "mudag"):
            pattern = rf'shared\.algorithm\.kind = "{algorithm}": .*use "gradient_tracking"'
            with self.subTest(algorithm=algorithm):
                more = {"shared.algorithm.kind": algorithm}
                self.refused(base_graph(1), 5, pattern, **more)

    def test_column_stochastic_weights_are_refused_for_gradient_tracking(self):
        keys = {"kind": "directed_erdos_renyi", "probability": 0.4, "seed": 3}
        keys |= {"weights": "column_stochastic"}
        pattern = r'shared\.algorithm\.kind = "gradient_tracking": .*use "push_diging"'
        self.refused(keys, 6, pattern)

    def test_row_stochastic_weights_are_refused(self):
        keys = {"kind": "directed_erdos_renyi", "probability": 0.4, "seed": 3}
        keys |= {"weights": "row_stochastic"}
        pattern = r'"push_diging": row-stochastic weights converge .*"column_stochastic"'
        self.refused(keys, 6, pattern, **{"shared.algorithm.kind": "push_diging"})

    def test_a_gradient_target_is_refused_if_the_mean_is_not_preserved(self):
        keys = {"kind": "directed_erdos_renyi", "probability": 0.4, "seed": 3}
        keys |= {"weights": "column_stochastic"}
        more = {"shared.algorithm.kind": "push_diging", "shared.stop.gradient_norm": 1e-6}
        self.refused(keys, 6, r"shared\.stop\.gradient_norm: .*means", **more)


if __name__ == "__main__":
    unittest.main()
