"""Times the automatic choice beside each named method, on drawn shapes: `starling-bench choice`.

Each time is that of the whole command `starling run`, for two nodes with a file each, and the
best of three runs.

Writes  a Markdown table to stdout.
Exits   with 1 if the methods end at different objectives.
"""

import dataclasses
import json
import math
import os
import pathlib
import shutil
import tempfile

import numpy as np

from command import header, parser_of
from large import Case
from large_problems import Problem, Rows, correlated, texts

ROUNDS = 3  # in turn, so that a slow moment of the machine meets all methods
METHODS = ("auto", "newton", "lbfgs")
MOST_VALUES, MOST_NEWTON_PRODUCTS, MOST_NEWTON_PARAMETERS = 2e7, 3e10, 2500
CLASSES, EQUAL_OBJECTIVES, WORST_WANTED = 5, 1e-7, 1.3


@dataclasses.dataclass(frozen=True)
class DrawnRows:
    form: str
    kind: str

    def __call__(self, count: int, columns: int, seed: int) -> Rows:
        random = np.random.default_rng(seed)
        if self.form == "sparse":
            rows = texts(count, columns, seed, 20)[0]
        elif self.form == "correlated":
            rows = correlated(count, columns, random)[0] * np.float32(math.sqrt(columns))
        else:
            rows = random.standard_normal((count, columns), np.float32)
        effects = random.normal(size=(CLASSES, columns)) / np.sqrt(np.arange(1, columns + 1))
        scores = rows @ effects.T
        scores /= scores.std()
        noise = random.gumbel(size=scores.shape)
        return rows, {"softmax": (2 * scores + noise).argmax(axis=1),
                      "logistic": (2 * scores + noise)[:, :2].argmax(axis=1),
                      "poisson": random.poisson(np.exp(scores[:, 0] / 2)),
                      "least_squares": (scores + noise / 2)[:, 0]}[self.kind]

    def __str__(self) -> str:
        return f"{self.form}-{self.kind}"


def drawn_problem(seed: int) -> Problem:
    random = np.random.default_rng([seed, 1])
    form = str(random.choice(["independent", "correlated", "sparse"]))
    kind = str(random.choice(["least_squares", "logistic", "poisson", "softmax"]))
    columns = round(10 ** random.uniform(2 if form == "sparse" else 0.7, 3.2))
    most = MOST_VALUES / (200 if form == "sparse" else max(columns, 40))
    return Problem(DrawnRows(form, kind), round(most * 10 ** random.uniform(-1.3, 0)), columns,
                   "libsvm" if form == "sparse" else "npy", kind, (),
                   str(random.choice(["l2", "l2", "l1"])), 10 ** random.uniform(-5, -3))


def is_too_large_for_newton(problem: Problem) -> bool:
    parameters = problem.columns * (CLASSES if problem.kind == "softmax" else 1)
    products = problem.count * parameters**2 / 2 if problem.suffix == "npy" else 0
    return parameters > MOST_NEWTON_PARAMETERS or products > MOST_NEWTON_PRODUCTS


def run(words: list[str]) -> int:
    parser = parser_of("choice", "Times the automatic choice beside each named method.")
    parser.add_argument("--shapes", type=int, default=50, help="how many (default: 50)")
    parser.add_argument("--seed", type=int, default=1, help="of the first shape (default: 1)")
    given = parser.parse_args(words)
    print(f"{header()}\n\n| rows | problem | choice, steps | {' | '.join(METHODS)} | ratio |\n"
          "|---|---|---|" + "---:|" * (len(METHODS) + 1))
    ratios, is_right = [], True
    with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
        given.folder = pathlib.Path(scratch)
        for given.seed in range(given.seed, given.seed + given.shapes):
            problem, objectives = drawn_problem(given.seed), []
            seconds: dict[str, float] = {}
            case, chosen = Case(given, problem), ""
            methods = [name for name in METHODS
                       if name != "newton" or not is_too_large_for_newton(problem)]
            os.sync()  # or the first runs would wait for the disk to take the new files
            for method in methods * ROUNDS:
                result = case.run(keys={"shared.algorithm.kind": method})
                seconds[method] = min(result.seconds, seconds.get(method, math.inf))
                chosen = chosen or result.name
                objectives.append(json.loads(
                    (case.folder / "run/node-0/summary.json").read_text("utf-8"))["objective"])
            shutil.rmtree(case.folder)
            is_right &= max(objectives) <= min(objectives) * (1 + EQUAL_OBJECTIVES)
            ratios.append(seconds["auto"] / min(seconds[name] for name in list(seconds)[1:]))
            print(f"| {problem.count:,} x {problem.columns:,} | {problem.generate},"
                  f" {problem.penalty} = {problem.strength:.0e} | {chosen} |",
                  *(f"{seconds[name]:.2f} |" if name in seconds else "|" for name in METHODS),
                  f"{ratios[-1]:.2f} |", flush=True)
    print(f"\nThe worst ratio is {max(ratios):.2f}, and"
          f" {sum(ratio > WORST_WANTED for ratio in ratios)} are above {WORST_WANTED}.")
    return 0 if is_right else 1
