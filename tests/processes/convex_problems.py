"""Draws convex problems with unlike nodes, and solves them without Starling."""

import dataclasses

import numpy as np

GRAPHS = ("ring", "ring", "path", "star", "barbell", "exponential", "tree", "random_matching",
          "random_matching", "one_peer_exponential", "base_graph", "directed_ring", "od_equidyn")


@dataclasses.dataclass
class Drawn:
    kind: str
    rows: np.ndarray  # in the order of the nodes
    labels: np.ndarray
    l2: float
    l1: float
    bound: float
    intercept: bool
    keys: dict

    def write(self, file, sparse):
        """As CSV, or as LIBSVM with a third of the values at 0."""
        if not sparse:
            header = ",".join([*(f"a{k}" for k in range(self.rows.shape[1])), "y"])
            return np.savetxt(file, np.c_[self.rows, self.labels], "%.17g", ",", header=header,
                              comments="")
        file.write_text("".join(
            f"{y:.17g} " + " ".join(f"{k + 1}:{a:.17g}" for k, a in enumerate(row) if a) + "\n"
            for row, y in zip(self.rows, self.labels)), "utf-8")


def draw_problem(seed):
    """Columns correlate and differ in scale. Each node shifts, rescales or alone has some."""
    draw = np.random.default_rng(seed)
    kind = str(draw.choice(["least_squares", "logistic", "poisson", "softmax"]))
    nodes = int(draw.choice([2, 3, 4, 6, 8, 8, 12, 16, 32, 64]))
    d, each = int(draw.integers(2, 9 if kind == "softmax" else 25)), int(draw.integers(15, 60))
    count = nodes * max(each, 12 * d // nodes)
    owner = np.arange(count) * nodes // count
    rows = draw.normal(size=(count, d)) + draw.choice([0, 1, 4]) * draw.normal(size=(count, 1))
    if draw.random() < 0.5:
        rows += 2 * draw.normal(size=(nodes, d))[owner]
    if draw.random() < 0.5:
        rows *= np.exp(draw.normal(size=(nodes, d)))[owner]
    if draw.random() < 0.3:
        rows[:, 0] *= owner == draw.integers(nodes)
    if draw.random() < 0.3:
        rows[:, 1:] *= draw.random((count, d - 1)) < 0.3
    scores = rows / rows.std(0) @ draw.normal(size=(d, 3)) / np.sqrt(d)
    scores /= scores.std(0)
    labels = {
        "least_squares": (scores[:, 0] + draw.normal(size=count) * draw.choice([0.05, 1])
                          + draw.choice([0, 10])) * draw.choice([1e-3, 1, 1e4]),
        "logistic": 1.0 * (2 * scores[:, 0] + draw.logistic(size=count) > 0),
        "poisson": 1.0 * draw.poisson(np.exp(np.minimum(scores[:, 0], 4) + draw.choice([0, 2, 5]))),
        "softmax": 1.0 * np.argmax(scores + draw.gumbel(size=(count, 3)), 1)}[kind]
    rows *= 10 ** (draw.choice([0, 1, 3]) * draw.uniform(-1, 1, d))
    keys = {"topology.nodes": nodes, "topology.kind": str(draw.choice(GRAPHS)),
            "objective.partition": str(draw.choice(["contiguous", "contiguous", "sorted",
                                                    "sizes:powerlaw"])),
            "precision": "float32" if draw.random() < 0.2 else "float64"}
    if keys["topology.kind"] == "barbell" and nodes < 6:
        keys["topology.kind"] = "complete"
    if draw.random() < 0.1:
        keys["mixing.steps"] = 1
    classifies = kind in ("logistic", "softmax")
    l2 = float(draw.choice([1e-5, 1e-3, 0.1] if classifies else [0, 0, 1e-5, 1e-2]))
    term = draw.choice(["", "", "", "l1", "bound"])
    return Drawn(kind, rows, labels, l2, 0.01 * (term == "l1"), 0.3 if term == "bound" else np.inf,
                 bool(draw.random() < 0.75), keys)


def optimum(problem, must_converge=True):
    """The least objective, by Newton's method with an active set. Poisson is half the deviance."""
    rows, labels, count = problem.rows, problem.labels, len(problem.labels)
    center = rows.mean(0) * problem.intercept
    unit = np.sqrt(((rows - center) ** 2).mean(0))
    a = (rows - center) / unit
    weight = 1 / unit
    if problem.intercept:
        a, weight = np.c_[a, np.ones(count)], np.r_[weight, 0]
    y = labels[:, None] if problem.kind != "softmax" else np.equal.outer(labels, np.unique(labels))
    outputs = y.shape[1]
    weight = np.repeat(weight, outputs)
    l2, l1 = problem.l2 * weight**2, problem.l1 * weight
    with np.errstate(divide="ignore"):
        bound = problem.bound / weight

    def losses(x):
        """Their sum, the means of the labels, and the curvature of each row."""
        z = a @ x.reshape(-1, outputs)
        if problem.kind == "least_squares":
            return ((z - y) ** 2).sum() / 2, z, np.ones((count, 1, 1))
        if problem.kind == "poisson":
            mean = np.exp(np.minimum(z, 600))
            return (mean - y + y * (np.log(np.maximum(y, 1)) - z)).sum(), mean, mean[:, :, None]
        total = (np.logaddexp(0, z) if problem.kind == "logistic"
                 else np.logaddexp.reduce(z, 1)[:, None])
        mean = np.exp(z - total)
        curvature = mean[:, :, None] * (np.eye(outputs) - mean[:, None, :])
        return total.sum() - (z * y).sum(), mean, curvature

    def objective(x):
        return losses(x)[0] / count + l2 @ x**2 / 2 + l1 @ abs(x)

    x = np.zeros(len(weight))
    for _ in range(500):
        _, mean, curvature = losses(x)
        gradient = (a.T @ (mean - y)).ravel() / count + l2 * x
        hessian = np.block([[(a.T * curvature[:, c, e]) @ a / count for e in range(outputs)]
                            for c in range(outputs)])
        order = np.arange(len(x)).reshape(outputs, -1).T.ravel()
        hessian = hessian[np.ix_(order, order)] + np.diag(l2)
        side = np.where(x != 0, np.sign(x), -np.sign(gradient))
        slope = gradient + l1 * side
        free = ((x != 0) | (abs(gradient) > l1)) & ((abs(x) < bound) | (slope * x > 0))
        while True:  # a coordinate that the step would push out of its range is held
            step, part = np.zeros(len(x)), hessian[np.ix_(free, free)]
            scale = np.sqrt(np.diag(part))
            step[free] = -np.linalg.solve(part / np.outer(scale, scale) + 1e-13 * np.eye(len(part)),
                                          slope[free] / scale) / scale
            held = free & (((x == 0) & (l1 > 0) & (step * side < 0))
                           | ((abs(x) >= bound) & (step * x > 0)))
            if not held.any():
                break
            free &= ~held
        low = np.where((l1 > 0) & (side > 0), 0, -bound)
        high = np.where((l1 > 0) & (side < 0), 0, bound)
        before = objective(x)
        trials = (np.clip(x + 0.5**k * step, low, high) for k in range(60))
        better = next((trial for trial in trials if objective(trial) < before), None)
        if better is None:
            return before
        x = better
    assert not must_converge, "the oracle has not converged"
    return objective(x)
