"""Times a logistic regression on two processes beside scikit-learn: `starling-bench fit`.

Starling has keys. Each solver of scikit-learn gets the pooled rows, and the better of one and two
threads. Both sides get the largest tolerance, in powers of ten, with which they come within 1e-10
of the optimum. Starling also runs to its default target. No time includes reading the rows.
Starling scales its columns while it loads them. On small tables with independent columns it loses:
`auto` plans for distant sites, and spends time on Hessians to save sums.

Writes  a Markdown table to stdout.
Exits   with 1 if Starling misses that accuracy.
"""

import argparse
import itertools
import json
import math
import pathlib
import sys
import tempfile
import time
import warnings
from typing import Any

import numpy as np
import threadpoolctl
from scipy.special import expit
from sklearn.datasets import load_svmlight_file
from sklearn.linear_model import LogisticRegression

from command import header, parser_of
from launcher.addresses import Keys, TcpAddresses, address_book
from launcher.processes import Process, as_they_end, end
from launcher.project import RunError

L2, ACCURACY, COLUMNS = 1e-4, 1e-10, 100
DENSE_SOLVERS, SPARSE_SOLVERS = "lbfgs,newton-cholesky", "lbfgs,newton-cg,liblinear"


def random_table(count: int, correlation: float) -> tuple[Any, Any]:
    """Standard normal columns, each with this correlation to the one before."""
    random = np.random.default_rng(1)
    slopes = random.normal(size=COLUMNS) * 0.15
    columns = random.normal(size=(COLUMNS, count))
    for j in range(1, COLUMNS):
        columns[j] = correlation * columns[j - 1] + math.sqrt(1 - correlation**2) * columns[j]
    rows = np.ascontiguousarray(columns.T)
    return rows, (random.uniform(size=count) < expit(rows @ slopes + 0.3)).astype(float)


def peak_bytes(process: Process) -> int:
    """0 once the process has ended."""
    words = pathlib.Path(f"/proc/{process.pid}/status").read_text("utf-8").split()
    return 1024 * int(words[words.index("VmHWM:") + 1]) if "VmHWM:" in words else 0


def starling(programs: pathlib.Path, folder: pathlib.Path, data: str) -> dict[str, Any]:
    """The summary of the node that finished loading last, and the peak memory of a node."""
    book, keys = TcpAddresses(2), Keys(programs / "starling-topology", 2)
    book.release()
    config = f'[shared]\ntopology = {{ kind = "path", nodes = 2 }}\nobjective.l2 = {L2}\n{data}'
    (folder / "run.toml").write_text(config + address_book(book.addresses, keys.public), "utf-8")
    nodes: list[Process] = []
    peak = 0
    try:
        for i in (1, 0):  # node 0 dials, so it starts when node 1 listens
            log = folder / f"run/node-{i}/log.txt"
            log.unlink(missing_ok=True)
            node = Process([programs / "starling-node", "--config", folder / "run.toml", "--id", i,
                            "--out", folder / "run", *keys.options(i)], nodes)
            while node.poll() is None and not (i and log.exists() and log.stat().st_size):
                peak = max(peak, peak_bytes(node))
                time.sleep(0.05)
        list(as_they_end(nodes, 60))
        if any(node.poll() for node in nodes):
            raise RunError("a node has failed")
    finally:
        end(nodes, seconds=0)
        keys.close()
        book.close()
    return {**json.loads((folder / "run/node-0/summary.json").read_text("utf-8")), "peak": peak}


def median_run(programs: pathlib.Path, folder: pathlib.Path, data: str) -> dict[str, Any]:
    runs = [starling(programs, folder, data) for _ in range(3)]
    return sorted(runs, key=lambda one: one["wall_seconds"])[1]


def save(folder: pathlib.Path, rows: Any, labels: Any) -> str:
    """Returns the keys that name the files."""
    np.save(folder / "rows.npy", rows)
    np.save(folder / "labels.npy", labels)
    return 'objective.data = "rows.npy"\nobjective.labels = "labels.npy"\n'


def scikit_learn(rows: Any, labels: Any, solver: str, tolerance: float) -> tuple[float, float]:
    """Seconds and objective."""
    model = LogisticRegression(C=1 / (L2 * len(labels)), solver=solver, tol=tolerance,
                               max_iter=2000)
    begin = time.perf_counter()
    model.fit(rows, labels)
    seconds = time.perf_counter() - begin
    scores = model.decision_function(rows)
    loss = np.mean(np.logaddexp(0, scores) - labels * scores)
    return seconds, loss + L2 / 2 * (model.coef_**2).sum()


def tuned_blas() -> list[str]:
    """The libraries that scikit-learn has loaded. The slow reference BLAS is not among them."""
    return [f"{pool['internal_api']} {pool.get('architecture')}"
            for pool in threadpoolctl.threadpool_info() if pool["user_api"] == "blas"]


def time_solver(rows: Any, labels: Any, solver: str, optimum: float) -> tuple[float, float]:
    """Seconds and objective at the first tolerance that is enough, or at the last one tried."""
    # The tolerance of these two applies to the sum of the losses, not to their mean.
    unit = len(labels) if solver in ("lbfgs", "newton-cg") else 1
    before = math.inf
    for exponent in range(4, 9):
        seconds, value = scikit_learn(rows, labels, solver, unit * 10.0**-exponent)
        if value <= optimum + ACCURACY or (solver == "lbfgs" and value == before):
            break  # lbfgs has a second test, which no option changes
        before = value
    with threadpoolctl.threadpool_limits(1):
        return min(seconds, scikit_learn(rows, labels, solver, unit * 10.0**-exponent)[0]), value


def compare(given: argparse.Namespace, folder: pathlib.Path, title: str, data: str, rows: Any,
            labels: Any) -> bool:
    """Prints one row. A solver that stops short of the accuracy still counts with its time."""
    ours = median_run(given.bin, folder, data)
    for exponent in range(4, 9):
        equal = median_run(given.bin, folder, f"{data}stop.gradient_norm = 1e-{exponent}\n")
        if equal["objective"] <= ours["objective"] + ACCURACY:
            break
    usual = DENSE_SOLVERS if isinstance(rows, np.ndarray) else SPARSE_SOLVERS
    solvers = (given.solvers or usual).split(",")
    peers = {solver: time_solver(rows, labels, solver, ours["objective"]) for solver in solvers}
    for solver, (took, value) in peers.items():
        print(f"{solver}: {took:.2f} s, {value - ours['objective']:.0e} above", file=sys.stderr)
    best = min(peers, key=peers.__getitem__)
    cells = [f"{one['wall_seconds']:.2f} s, {one['mixing']['sums']['count']} sums |"
             f" {one['wall_seconds'] / peers[best][0]:.2f}" for one in (equal, ours)]
    print(f"| {title} | {peers[best][0]:.2f} s, {best} | `{ours['algorithm']}` |"
          f" {' | '.join(cells)} | {ours['peak'] / 1e6:,.0f} |", flush=True)
    least = min(ours["objective"], *(value for _, value in peers.values()))
    return all(one["objective"] <= least + ACCURACY for one in (equal, ours))


def run(words: list[str]) -> int:
    parser = parser_of("fit", "Times a fit on two processes beside scikit-learn.")
    add = parser.add_argument
    add("--rows", metavar="N", type=int, nargs="*", default=[100_000, 1_000_000],
        help="of the random tables (default: 100000 1000000)")
    add("--sparse", metavar="FILE", type=pathlib.Path, help="also this LIBSVM file of two classes")
    add("--solvers", metavar="A,B",
        help=f"of scikit-learn (default: {DENSE_SOLVERS}; for --sparse: {SPARSE_SOLVERS})")
    given = parser.parse_args(words)
    warnings.simplefilter("ignore")
    print(f"{header()}; BLAS: {', '.join(tuned_blas()) or 'unknown'}\n")
    print("| rows | scikit-learn | `auto` | same accuracy | ratio | default target | ratio |"
          " peak of a node, MB |\n|---|---|---|---|---:|---|---:|---:|")
    right = True
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        for correlation, count in itertools.product((0, 0.9), given.rows):
            rows, labels = random_table(count, correlation)
            data = save(folder, rows, labels)
            title = f"{count:,} x {COLUMNS}, correlation {correlation}"
            right &= compare(given, folder, title, data, rows, labels)
        if given.sparse:
            rows, labels = load_svmlight_file(str(given.sparse))
            data = f"objective.data = {json.dumps(str(given.sparse.absolute()))}\n"
            title = f"{rows.shape[0]:,} x {rows.shape[1]:,}, sparse"
            right &= compare(given, folder, title, data, rows, (labels == labels.max()) * 1.0)
    return 0 if right else 1
