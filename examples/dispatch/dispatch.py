#!/usr/bin/env python3
"""Eight power plants meet their demand at the least cost. None tells another its costs.

    minimize sum_i a_i p_i^2 + b_i p_i    with 0 <= p_i <= capacity_i    (local)
                                          and sum_i p_i = sum_i demand_i (coupled)

Each plant keeps a price, and makes what pays at that price. The price rises while power is missing.
That is gradient tracking on the dual problem.
"""

import numpy as np
from scipy.optimize import Bounds, LinearConstraint, minimize

import starling

PLANTS, STEPS, RATE = 8, 400, 0.3
random = np.random.default_rng(4)
a, b = random.uniform(0.5, 2, PLANTS), random.uniform(0, 30, PLANTS)
capacity, demand = random.uniform(2, 5, PLANTS), random.uniform(1, 3, PLANTS)


def plant(node: starling.Node) -> float:
    i, price, power = node.id, 0.0, 0.0
    missing = demand[i]  # this plant's estimate of the mean over all plants
    for _ in range(STEPS):
        price, missing = node.neighbor_mix([price + RATE * missing, missing])
        power, before = float(np.clip((price - b[i]) / (2 * a[i]), 0, capacity[i])), power
        missing -= power - before
    return power


found = starling.run(plant, "ring", PLANTS)
central = minimize(lambda p: a @ p**2 + b @ p, demand, jac=lambda p: 2 * a * p + b, tol=1e-13,
                   bounds=Bounds(0, capacity),
                   constraints=LinearConstraint(np.ones(PLANTS), demand.sum(), demand.sum()))

print("plant  capacity      power      SciPy")
for i in range(PLANTS):
    print(f"{i:5}  {capacity[i]:8.6f}  {found[i]:9.6f}  {central.x[i]:9.6f}")
