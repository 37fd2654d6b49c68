#!/usr/bin/env python3
"""Processes over TCP and lockstep in one thread give every node the same bytes.

The cases combine three algorithms, three mixers, both precisions and n = 1, 2, 5, 8. Each has one
of three lengths. The default is a sample, because node/executor_equality_test.cc has them all over
sockets. --long adds the others, and each algorithm, mixer and precision with a million coordinates.
"""

import itertools
import sys
import unittest

from harness import ROOT, Cluster

ALGORITHMS = ("gradient_tracking", "exact_diffusion", "mudag")
MIXERS = {"none": 1, "chebyshev": 5, "relay": "auto"}  # acceleration: gossip steps per mix
PRECISIONS = ("float32", "float64")
STEPS = 12
SHORT = (1, 57, 20_011)  # the last is three chunks long in float64
LONG = 1_000_003

# Eight nodes have a graph in which degrees differ.
GRAPHS = {
    1: {"kind": "complete"},
    2: {"kind": "complete"},
    5: {"kind": "ring"},
    8: {"kind": "barabasi_albert", "degree": 2, "seed": 3},
}


def experiment(algorithm: str, mixer: str, precision: str, nodes: int, length: int) -> dict:
    graph = {f"shared.topology.{key}": value for key, value in GRAPHS[nodes].items()}
    return graph | {
        "shared.name": "equality",
        "shared.precision": precision,
        "shared.chunk": 65536,
        "shared.objective.kind": "vectors",
        "shared.objective.random": length,
        "shared.topology.nodes": nodes,
        "shared.mixing.acceleration": mixer,
        "shared.mixing.steps": MIXERS[mixer],
        "shared.algorithm.kind": algorithm,
        "shared.algorithm.step_size": 0.3,
        "shared.stop.steps": STEPS,
        # This target is never reached. It adds the monitor's mixes and the piggybacked scalars.
        "shared.stop.gradient_norm": 1e-300,
    }


class LockstepAndProcesses(unittest.TestCase):
    def compare(self, *case) -> None:
        cluster = Cluster(self, experiment(*case))
        expected = cluster.lockstep(3)  # 3: the steps run out before the target
        codes = cluster.start().wait(120)
        self.assertEqual(set(codes.values()), {3}, f"{codes}\n{cluster.messages()}")
        cluster.expect_models(expected)
        for i in range(cluster.size):
            self.assertEqual(cluster.summary(i)["steps"], STEPS)
            values = expected[i][-case[-1] * (4 if case[2] == "float32" else 8) :]
            self.assertTrue(any(values), "the model must not be zero")


class MiniBatchesAndLocalSteps(unittest.TestCase):
    """The rows of a step depend only on seed, node and step, so every executor uses the same."""

    def compare(self, algorithm: str, **others) -> None:
        cluster = Cluster(self, {
            "shared.name": "equality",
            "shared.objective.kind": "logistic",
            "shared.objective.data": str(ROOT / "data" / "heart_scale.libsvm"),
            "shared.objective.l2": 1e-3,
            "shared.topology.kind": "ring",
            "shared.topology.nodes": 5,
            "shared.algorithm.kind": algorithm,
            "shared.algorithm.local_steps": 3,
            "shared.algorithm.batch": 11,
            "shared.stop.steps": 40,
        } | others)
        expected = cluster.lockstep(0)
        codes = cluster.start().wait(120)
        self.assertEqual(set(codes.values()), {0}, f"{codes}\n{cluster.messages()}")
        cluster.expect_models(expected)

    def test_local_dsgd(self):
        self.compare("dgd_atc")

    def test_led(self):
        self.compare("exact_diffusion")

    def test_compressed_vectors(self):
        self.compare("exact_diffusion", **{"shared.compression.codec": "dither"})

    def test_k_gt(self):
        self.compare("k_gt")

    def test_l_bfgs(self):
        self.compare("gradient_tracking", **{
            "shared.algorithm.local_steps": 1, "shared.algorithm.batch": 0,
            "shared.optimizer.kind": "lbfgs", "shared.optimizer.history": 3})

    def test_a_network_with_dropout_and_gossiped_statistics(self):
        self.compare("dgd_atc", **{
            "shared.objective.kind": "cnn", "shared.objective.normalization": "gossip",
            "shared.objective.layers": "convolution:3:3,max:2,dense:8",
            "shared.objective.dropout": 0.3, "shared.objective.scale": "max:16",
            "shared.objective.data": str(ROOT / "data" / "digits.libsvm.gz"),
            "shared.algorithm.step_size": 0.05})

    def test_matrix_factorization(self):
        self.compare("k_gt", **{
            "shared.objective.kind": "matrix_factorization", "shared.objective.rank": 2,
            "shared.algorithm.step_size": 0.01})


def short_cases():
    """All combinations, each with the next length in turn."""
    combinations = itertools.product(ALGORITHMS, MIXERS, PRECISIONS, GRAPHS)
    return [(*case, length) for case, length in zip(combinations, itertools.cycle(SHORT))]


def long_cases():
    """Each with the next number of nodes in turn."""
    combinations = itertools.product(ALGORITHMS, MIXERS, PRECISIONS)
    return [(*case, nodes, LONG) for case, nodes in zip(combinations, itertools.cycle(GRAPHS))]


def add_case(case) -> None:
    algorithm, mixer, precision, nodes, length = case
    name = f"test_{algorithm}_{mixer}_{precision}_n{nodes}_d{length}"
    setattr(LockstepAndProcesses, name, lambda self: self.compare(*case))


if __name__ == "__main__":
    is_long = "--long" in sys.argv
    if is_long:
        sys.argv.remove("--long")
        del MiniBatchesAndLocalSteps
    sample = short_cases()[::7]
    for one in {*long_cases(), *short_cases()} - {*sample} if is_long else sample:
        add_case(one)
    unittest.main()
