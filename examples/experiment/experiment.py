#!/usr/bin/env python3
"""Compares two decentralized algorithms on a ring. Change them, the graph or the problem.

Each node has rows of a least-squares problem, and trades values only with its neighbors.
"""

from collections.abc import Callable, Iterator

import numpy as np
from numpy.typing import NDArray

import starling

Vector = NDArray[np.float64]
Gradient = Callable[[Vector], Vector]

NODES, ROWS, COLUMNS = 6, 40, 5
STEPS, STEP_SIZE = 150, 0.15

graph = starling.Graph("ring", NODES)  # or a networkx graph, or a matrix of weights
random = np.random.default_rng(1)
A = random.normal(size=(NODES, ROWS, COLUMNS))
b = random.normal(size=(NODES, ROWS)) + A @ np.ones(COLUMNS)
optimum = np.linalg.lstsq(A.reshape(-1, COLUMNS), b.ravel(), rcond=None)[0]


def gradient_descent(node: starling.Node, gradient: Gradient, x: Vector) -> Iterator[Vector]:
    """Each node follows its own gradient, so the nodes end near the optimum, but not at it."""
    while True:
        x = node.neighbor_mix(x - STEP_SIZE * gradient(x))
        yield x


def gradient_tracking(node: starling.Node, gradient: Gradient, x: Vector) -> Iterator[Vector]:
    """y estimates the mean of all gradients."""
    y = g = gradient(x)
    while True:
        x = node.neighbor_mix(x - STEP_SIZE * y)
        g, previous = gradient(x), g
        y = node.neighbor_mix(y) + g - previous
        yield x


ALGORITHMS = (gradient_descent, gradient_tracking)


def experiment(node: starling.Node) -> list[list[float]]:
    """Runs once on each node. Returns its distance to the optimum, by algorithm and step."""
    def gradient(x: Vector) -> Vector:
        return np.array(A[node.id].T @ (A[node.id] @ x - b[node.id]) / ROWS)

    runs = [algorithm(node, gradient, np.zeros(COLUMNS)) for algorithm in ALGORITHMS]
    return [[float(np.linalg.norm(next(xs) - optimum)) for _ in range(STEPS)] for xs in runs]


errors = np.max(starling.run(experiment, graph), axis=0)

print(f"{graph.nodes} nodes, spectral gap {graph.spectral_gap:.3f}")
print("largest distance of a node to the optimum:")
print("step", *(f"{algorithm.__name__:>18}" for algorithm in ALGORITHMS))
for step in np.linspace(1, STEPS, 6, dtype=int):
    print(f"{step:4}", *(f"{error:18.1e}" for error in errors[:, step - 1]))
