"""Compares bounds of the literature with measured values: old gradients, and drift by local steps.

Run as `starling-bench bounds`. The bounds are:
- Descent is stable below a step size of 2 sin(pi / (4 tau + 2)), divided by the largest curvature.
  A cluster in which only a few nodes are late tolerates much longer steps.
- The error of an old gradient is at most L G eta tau, for the step size eta and the largest
  gradient G. This bound is too loose to choose a setting.
- With single rows and the step size 1 / sqrt(t), a delay costs a term proportional to tau^2 / T.
- The drift is the mean squared distance of the nodes from their mean before a mix. It grows at most
  with E^2 for E local steps.

Old gradients: one node minimizes the logistic loss of data/heart_scale.libsvm plus 0.0005 |x|^2,
and all gradients that it uses are tau steps old.
Drift: simulated nodes take local steps on the reference quadratic.
Writes  Markdown tables to stdout.
"""

import json
import pathlib
import tempfile

import numpy as np

from command import add_quick, parser_of
from launcher.processes import output_of
from launcher.project import ROOT

L2 = 1e-3


def read_rows():
    """One row b a per sample, with the label b and the features a."""
    rows = []
    for line in (ROOT / "data/heart_scale.libsvm").read_text("utf-8").splitlines():
        label, *entries = line.split()
        row = np.zeros(13)
        for entry in entries:
            column, value = entry.split(":")
            row[int(column) - 1] = float(value)
        rows.append(row * float(label))
    return np.array(rows)


ROWS = read_rows()
SMOOTHNESS = np.linalg.eigvalsh(ROWS.T @ ROWS)[-1] / (4 * len(ROWS)) + L2  # L


def gradient(x):
    return -(1 / (1 + np.exp(ROWS @ x))) @ ROWS / len(ROWS) + L2 * x


def value(x):
    return np.logaddexp(0, -ROWS @ x).mean() + L2 / 2 * x @ x


def hessian(x):
    p = 1 / (1 + np.exp(ROWS @ x))
    return (ROWS.T * (p * (1 - p))) @ ROWS / len(ROWS) + L2 * np.eye(len(x))


def newton():
    x = np.zeros(ROWS.shape[1])
    for _ in range(50):
        x = x - np.linalg.solve(hessian(x), gradient(x))
    return x


OPTIMUM = newton()


def descend(tau, step, most):
    """Yields all x and gradients of a descent whose gradients are tau steps old."""
    points, gradients = [np.zeros(ROWS.shape[1])], []
    for t in range(most):
        gradients.append(gradient(points[-1]))
        points.append(points[-1] - step * gradients[max(t - tau, 0)])
        yield points, gradients


def steps_to_optimum(tau, step, most):
    """The number of steps to a relative error of 1e-6, or a dash if the descent diverges."""
    for t, (points, _) in enumerate(descend(tau, step, most)):
        error = np.linalg.norm(points[-1] - OPTIMUM) / np.linalg.norm(OPTIMUM)
        if error < 1e-6:
            return f"{t + 1:,}"
        if not error < 1e3:
            return "diverges"
    return f"none in {most:,}"


def stable_steps(most):
    print("| tau | largest stable step size | steps at 0.95 times this size | at 1.1 times |")
    print("|---:|---:|---:|---:|")
    curvature = np.linalg.eigvalsh(hessian(OPTIMUM))[-1]
    for tau in (0, 1, 3, 10, 20):
        limit = 2 * np.sin(np.pi / (4 * tau + 2)) / curvature
        below, above = (steps_to_optimum(tau, factor * limit, most) for factor in (0.95, 1.1))
        print(f"| {tau} | {limit * SMOOTHNESS:.3f} / L | {below} | {above} |", flush=True)


def gradient_errors():
    print("\n| tau | step size | largest error / (L G eta tau) | median |\n|---:|---:|---:|---:|")
    for tau, step in ((1, 0.5), (5, 0.1), (20, 0.05)):
        ratios = []
        for t, (_, gradients) in enumerate(descend(tau, step / SMOOTHNESS, 2000)):
            if t < tau:
                continue
            error = np.linalg.norm(gradients[-1] - gradients[-1 - tau])
            largest = max(np.linalg.norm(g) for g in gradients[max(t - 2 * tau, 0):])
            ratios.append(error / (largest * step * tau))
        print(f"| {tau} | {step:g} / L | {max(ratios):.2f} | {np.median(ratios):.3f} |", flush=True)


def stochastic_gaps(tau, most, runs=20):
    """(f(mean of all x) - f*) sqrt(T) for three T; the steps use single rows and 1 / sqrt(t)."""
    draw, best = np.random.default_rng(4), value(OPTIMUM)
    points, mean, gaps = [np.zeros((runs, ROWS.shape[1]))], 0, []
    for t in range(1, most + 1):
        old, rows = points[0], ROWS[draw.integers(len(ROWS), size=runs)]
        slope = -rows / (1 + np.exp((rows * old).sum(1)))[:, None] + L2 * old
        points = [*points, points[-1] - slope / np.sqrt(t)][-tau - 1:]
        mean = mean + (points[-1] - mean) / t
        if t in (most // 16, most // 4, most):
            gaps.append((np.mean([value(x) for x in mean]) - best) * np.sqrt(t))
    return gaps


def stochastic(most):
    print(f"\n| tau | T = {most // 16:,} | T = {most // 4:,} | T = {most:,} |\n{'|---:' * 4}|")
    for tau in (0, 10, 40):
        cells = (f"{gap:.2f}" for gap in stochastic_gaps(tau, most))
        print(f"| {tau} | {' | '.join(cells)} |", flush=True)


def drift_of(programs, local_steps, step):
    """The last drift in metrics.jsonl: x stands still, and each node repeats its local steps."""
    settings = {
        "shared.topology.kind": "complete", "shared.algorithm.kind": "dgd_atc",
        "shared.algorithm.local_steps": local_steps, "shared.algorithm.step_size": step,
        "shared.stop.relative_error": 0, "shared.stop.steps": 5000,
    }
    with tempfile.TemporaryDirectory() as folder:
        given = (word for item in settings.items() for word in ("--set", "{}={}".format(*item)))
        config = ROOT / "configs/reference_quadratic.toml"
        output_of([programs / "starling-sim", "--config", config, "--out", f"{folder}/run", *given])
        lines = pathlib.Path(folder, "run/node-0/metrics.jsonl").read_text("utf-8").splitlines()
    return json.loads(lines[-1])["drift"]


def drifts(programs, step=0.01):
    print("\n| local steps E | drift | drift / drift of one step | bound, E^2 |")
    print("|---:|---:|---:|---:|")
    first = drift_of(programs, 1, step)
    for local_steps in (1, 2, 5, 10, 20):
        drift = drift_of(programs, local_steps, step)
        cells = local_steps, f"{drift:.2e}", f"{drift / first:.1f}", local_steps**2
        print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def run(words):
    parser = parser_of("bounds", "Compares bounds of the literature with runs.")
    add_quick(parser)
    given = parser.parse_args(words)
    stable_steps(400 if given.quick else 40_000)
    gradient_errors()
    stochastic(160 if given.quick else 16_000)
    drifts(given.bin)
    return 0
