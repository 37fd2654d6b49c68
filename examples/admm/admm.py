#!/usr/bin/env python3
"""Six robots agree where to meet. Each wants a short way, and its battery limits its range.

    minimize sum_i cost_i |x - place_i|^2    with |x - place_i| <= reach_i for each i

That is decentralized ADMM (Shi et al. 2014). Each robot solves its own problem with its own
constraints and its own solver, and only tells its neighbors the result.
"""

from collections.abc import Callable, Iterable

import numpy as np
from numpy.typing import NDArray
from scipy.optimize import minimize

import starling

Point = NDArray[np.float64]
ROBOTS, STEPS, RHO = 6, 150, 2.0
random = np.random.default_rng(2)
place, cost = random.uniform(0, 10, (ROBOTS, 2)), random.uniform(0.5, 2, ROBOTS)
reach = np.linalg.norm(place - [3, 6], axis=1) + 0.5


def solve(objective: Callable[[Point], float], start: Point, robots: Iterable[int]) -> Point:
    limits = [{"type": "ineq", "fun": lambda x, i=i: reach[i] ** 2 - np.sum((x - place[i]) ** 2)}
              for i in robots]
    return minimize(objective, start, jac="3-point", constraints=limits, tol=1e-12).x


def step(i: int, x: Point, price: Point, others: Point) -> Point:
    return solve(lambda z: cost[i] * np.sum((z - place[i]) ** 2) + price @ z
                 + RHO * np.sum((z - (x + others) / 2) ** 2), x, [i])


def robot(node: starling.Node) -> Point:
    i, x, price = node.id, place[node.id], np.zeros(2)
    for _ in range(STEPS):
        others = np.array(list(node.neighbor_values(x).values()))
        price = price + RHO * (x - others).sum(0)
        x = step(i, x, price, others)
    return x


found = starling.run(robot, "ring", ROBOTS)
central = solve(lambda z: cost @ np.sum((z - place) ** 2, 1), place.mean(0), range(ROBOTS))

print("robot      east     north  spare range")
for i, (east, north) in enumerate(found):
    spare = reach[i] - np.linalg.norm(found[i] - place[i])
    print(f"{i:5}  {east:8.4f}  {north:8.4f}  {spare:11.4f}")
print(f"SciPy  {central[0]:8.4f}  {central[1]:8.4f}")
