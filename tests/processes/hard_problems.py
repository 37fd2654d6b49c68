"""Makes drawn problems hard, and finds their optimum without squaring their condition."""

import numpy as np

from convex_problems import draw_problem, optimum

WIDE = np.longdouble


def draw_hard_problem(seed):
    """At most 8 nodes. Some columns have an extreme cell, a large offset, or a near twin."""
    problem, draw = draw_problem(seed), np.random.default_rng([seed, 1])
    rows, count = problem.rows, len(problem.labels)
    nodes = min(problem.keys["topology.nodes"], 8)
    problem.keys = {key: problem.keys[key] for key in ("topology.kind", "precision")}
    problem.keys["topology.nodes"] = nodes
    hardness = draw.choice(["none", "cell", "twin", "times", "equal"], p=[0.3, 0.2, 0.2, 0.2, 0.1])
    size = rows[:, 1].std()
    if hardness == "cell":
        rows[draw.integers(count), 1] = size * 10 ** draw.uniform(3, 10) * draw.choice([-1, 1])
    elif hardness == "twin":  # the labels still depend on their difference
        rows[:, 1] = rows[:, 0] + rows[:, 0].std() * rows[:, 1] / size * 10 ** -draw.uniform(2, 7)
    elif hardness == "times":
        start = 1.7e9 + draw.uniform(0, 3e7, count)
        rows[:, 0], rows[:, 1] = start, start + 100 * rows[:, 1] / size
    elif hardness == "equal":
        rows[:, 1] = rows[:, 0]
    if hardness != "none" and draw.random() < 0.7:
        problem.l1, problem.bound = 0, np.inf
    problem.hardness = str(hardness)
    return problem


def _losses(problem, scores):
    """For each row: its loss, the slopes of its scores, and a root of their curvature."""
    labels = problem.labels[:, None].astype(scores.dtype)
    if problem.kind == "least_squares":
        return (scores - labels)[:, 0] ** 2 / 2, scores - labels, np.ones_like(scores)[:, :, None]
    if problem.kind == "poisson":
        mean = np.exp(np.minimum(scores, 600))
        loss = mean - labels + labels * (np.log(np.maximum(labels, 1)) - scores)
        return loss[:, 0], mean - labels, np.sqrt(mean)[:, :, None]
    if problem.kind == "logistic":
        sign = 2 * labels - 1
        wrong = np.exp(-np.logaddexp(0, sign * scores))
        return (np.logaddexp(0, -sign * scores)[:, 0], -sign * wrong,
                np.sqrt(wrong * (1 - wrong))[:, :, None])
    is_label = labels == np.unique(labels)
    scores = scores - (scores * is_label).sum(1, keepdims=True)
    total = np.logaddexp.reduce(scores, 1)
    mean = np.exp(scores - total[:, None])
    root = np.sqrt(mean)[:, :, None] * (np.eye(scores.shape[1]) - mean[:, None, :])
    return total, mean - is_label, root


def objective_at(problem, weights, intercepts):
    """In extended precision. weights: one column for each output."""
    weights = weights.astype(WIDE)
    loss = _losses(problem, problem.rows.astype(WIDE) @ weights + intercepts)[0].mean()
    return float(loss + problem.l2 / 2 * (weights**2).sum() + problem.l1 * abs(weights).sum())


def least_objective(problem):
    """Newton's method on a singular value decomposition of the weighted rows."""
    if problem.l1 or np.isfinite(problem.bound):
        return optimum(problem, must_converge=False)
    count, d = problem.rows.shape
    outputs = len(np.unique(problem.labels)) if problem.kind == "softmax" else 1
    rows = problem.rows - np.median(problem.rows, 0) * problem.intercept
    rows = np.c_[rows, np.ones(count)] if problem.intercept else rows
    ridge = np.repeat(problem.l2 * (np.arange(rows.shape[1]) < d), outputs)
    wide = rows.astype(WIDE)

    def objective(x):
        return _losses(problem, wide @ x.reshape(-1, outputs))[0].mean() + ridge @ x**2 / 2

    x = np.zeros(len(ridge), WIDE)
    for _ in range(300):
        _, slopes, root = _losses(problem, wide @ x.reshape(-1, outputs))
        gradient = ((wide.T @ slopes).ravel() / count + ridge * x).astype(float)
        factor = np.einsum("rj,rce->rcje", rows, root.astype(float)).reshape(-1, len(x))
        factor = np.r_[factor / np.sqrt(count), np.diag(np.sqrt(ridge))]
        unit = np.maximum(np.linalg.norm(factor, axis=0), 1e-150)
        _, sizes, axes = np.linalg.svd(factor / unit, full_matrices=False)
        axes, sizes = axes[sizes > 1e-12], sizes[sizes > 1e-12]
        step = -axes.T @ (axes @ (gradient / unit) / sizes**2) / unit
        length, value = 1.0, objective(x)
        while length > 1e-12 and not objective(x + length * step) < value:
            length /= 2
        if length <= 1e-12:
            break
        while objective(x + 2 * length * step) < objective(x + length * step):
            length *= 2
        x = x + length * step
    return float(objective(x))


class DrawnFunction:
    """The mean over nodes of sum_j bend(a_j . x / units - b_j), in any units of x and of f."""

    BENDS = {"square": (lambda z: z * z / 2, lambda z: z, np.ones_like),
             "huber": (lambda z: np.hypot(1, z), lambda z: z / np.hypot(1, z),
                       lambda z: np.hypot(1, z) ** -3),
             "logistic": (lambda z: np.logaddexp(z, -z), np.tanh, lambda z: 1 - np.tanh(z) ** 2)}

    def __init__(self, seed, nodes):
        draw = np.random.default_rng([seed, 2])
        d = int(draw.integers(1, 13))
        self.bend = self.BENDS[draw.choice(list(self.BENDS))]
        self.a = draw.normal(size=(nodes, 3 * d + 5, d)) + draw.normal(size=(nodes, 1, d))
        self.b = self.a @ draw.normal(size=d) * 2 + draw.normal(size=self.a.shape[:2])
        self.axes = np.eye(d)  # from x / units to the variables of a, which the oracle uses
        if d > 1 and draw.random() < 0.3:
            self.axes[0, 1], self.axes[1, 1] = 1, 10 ** -draw.uniform(1, 4)
        self.units = 10 ** (draw.choice([0, 2, 6]) * draw.uniform(-1, 1, d))
        self.factor = 10 ** (draw.choice([0, 8]) * draw.uniform(-1, 1))
        self.start = self.units * draw.normal(size=d) * draw.choice([0, 1])

    def of_node(self, node):
        a, b = self.a[node] @ self.axes / self.units, self.b[node]

        def value_and_gradient(x):
            z = a @ x - b
            return self.factor * self.bend[0](z).sum(), self.factor * (self.bend[1](z) @ a)

        return value_and_gradient

    def smoothness(self, node):
        return self.factor * np.linalg.norm(self.a[node] @ self.axes / self.units, 2) ** 2

    def gap_at(self, x):
        """(f(x) - f*) / f*."""
        a, b = np.concatenate(self.a), np.concatenate(self.b)

        def value(at):
            return self.bend[0](a @ at - b).sum()

        best = np.linalg.lstsq(a, b, None)[0]
        for _ in range(100):
            z = a @ best - b
            step = np.linalg.solve(a.T * self.bend[2](z) @ a, self.bend[1](z) @ a)
            best = min((best - step / 2**k for k in range(20)), key=value)
        return value(self.axes @ (x / self.units)) / value(best) - 1
