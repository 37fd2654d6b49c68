"""Times gradients on one core and on all: `starling-bench cores`.

Each time is the median of several gradients, in turns with the other sides. SciPy or NumPy compute
the same logistic gradient on one thread. The networks take a mini-batch in float32.

Writes  a Markdown table to stdout.
Exits   with 1 if the bits depend on the threads, or if the peer finds another gradient.
"""

import argparse
import dataclasses
import json
import os
import pathlib
import statistics
import tempfile
import time
from typing import Any

import numpy as np
import scipy.sparse
from scipy.special import expit
from threadpoolctl import threadpool_limits

import large_problems
from command import add_quick, header, parser_of
from launcher.processes import output_of
from launcher.project import RunError, find_program

TURNS = 3
NETWORK = ("--batch", "64", "--float32", "--repeats", "200")


@dataclasses.dataclass(frozen=True)
class Case:
    title: str
    rows: int
    columns: int
    is_sparse: bool = False
    options: tuple[str, ...] = ("--kind", "logistic")


CASES = (Case("logistic, dense", 50_000, 2_000), Case("logistic, dense", 500_000, 30),
         Case("logistic, sparse", 200_000, 1_000_000, True),
         Case("logistic, sparse", 50_000, 20_000, True), Case("logistic, dense", 500, 30),
         Case("`mlp` of 256 units", 6400, 784,
              options=("--kind", "mlp", "--config", '{"hidden":"256"}', *NETWORK)),
         Case("`cnn`", 6400, 784, options=("--kind", "cnn", *NETWORK)))


def peer(rows: Any, labels: Any) -> tuple[list[float], Any]:
    """At the point of gradient_task.cc."""
    x = 0.1 * (np.arange(rows.shape[1]) * 2654435761 % 2**32 / 2**32 - 0.5)
    seconds = []
    with threadpool_limits(1):
        for _ in range(3):
            begin = time.perf_counter()
            scores = rows @ x
            (np.logaddexp(0, scores) - labels * scores).mean()
            gradient = rows.T @ (expit(scores) - labels) / len(labels)
            seconds.append(time.perf_counter() - begin)
    return seconds, gradient


def measure(given: argparse.Namespace, case: Case, folder: pathlib.Path, cores: int) -> str:
    rows, labels = (large_problems.texts(case.rows, case.columns) if case.is_sparse
                    else large_problems.embeddings(case.rows, case.columns))
    data = folder / ("rows.npz" if case.is_sparse else "rows.npy")
    if case.is_sparse:
        scipy.sparse.save_npz(data, rows, compressed=False)
    else:
        np.save(data, rows)
    np.save(folder / "labels.npy", labels)
    rows = rows.astype(np.float64)
    sides: list[list[float]] = [[], [], []]
    for _ in range(TURNS):
        for side, threads in enumerate((1, cores)):
            sides[side] += json.loads(output_of([
                find_program(given.bin, "starling-bench-gradient"), "--data", data, "--labels",
                folder / "labels.npy", "--threads", threads, "--out", folder / str(side),
                *case.options]))["seconds"]
        if (folder / "0").read_bytes() != (folder / "1").read_bytes():
            raise RunError(f"{case.title}: the gradient depends on the threads")
        if "logistic" in case.options:
            seconds, gradient = peer(rows, labels)
            sides[2] += seconds
            if not np.allclose(np.fromfile(folder / "0"), gradient, rtol=0, atol=1e-12):
                raise RunError(f"{case.title}: the peer has another gradient")
    one = statistics.median(sides[0])
    return (f"| {case.title} | {case.rows:,} x {case.columns:,} | {1e3 * one:.3g} |"
            f" {one / statistics.median(sides[1]):.2f} |"
            f" {f'{one / statistics.median(sides[2]):.2f}' if sides[2] else ''} |")


def run(words: list[str]) -> int:
    parser = parser_of("cores", "Times gradients on one core and on all, beside NumPy and SciPy.")
    add_quick(parser)
    given, cores = parser.parse_args(words), len(os.sched_getaffinity(0))
    print(f"{header()}\n\n| gradient | rows x columns | ms on one core | gain of {cores} cores |"
          " one core / NumPy or SciPy |\n|---|---|---:|---:|---:|")
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        for case in CASES:
            size = dataclasses.replace(case, rows=500, columns=min(case.columns, 50_000))
            print(measure(given, size if given.quick else case, pathlib.Path(folder), cores),
                  flush=True)
    return 0
