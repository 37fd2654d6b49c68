"""Times the choice among ten penalties by five folds: `starling-bench penalties`.

Estimator  fit() of starling.sklearn in two processes, each with every second row.
Command    `starling run` on a file for each of two nodes, with their start and their reading.
Peers      Their fit() on the same two cores and with the same folds. The tolerance of each falls
           from 1e-4 in steps of 10, until it has the same penalty and a final model within GAP.

Writes  a Markdown table to stdout, and all sides to stderr.
"""

import contextlib
import functools
import json
import math
import os
import pathlib
import signal
import sys
import tempfile
import threading
import time
import warnings
from concurrent.futures.process import BrokenProcessPool
from dataclasses import replace
from typing import Any

import numpy as np

from command import add_quick, header, note, parser_of
from large import GAP, apart, least_seconds, worker
from large_peers import CORES
from large_problems import PROBLEMS, Array, Problem, Rows, write_files
from launcher.processes import output_of
from launcher.project import find_program

FOLDS, LONGEST = 5, 600  # seconds of a peer
LOGISTIC = tuple(f"LogisticRegressionCV {solver} {jobs}"
                 for jobs in (2, 1) for solver in ("newton-cg", "lbfgs"))
CASES = {  # the problem, its penalties times the rows, and its peers
    "dense": (replace(PROBLEMS["dense"], columns=500), np.logspace(2, -2, 10), (*LOGISTIC, "glum")),
    "sparse": (replace(PROBLEMS["sparse"], count=50_000, columns=100_000), np.logspace(1, -2, 10),
               LOGISTIC),
    "lasso": (replace(PROBLEMS["lasso"], count=2000, columns=10_000), np.logspace(2.5, 1, 10),
              ("LassoCV 2", "LassoCV 1", "glum")),
}
Fitted = tuple[float, float, Array]  # seconds, the chosen penalty on the mean loss, the model


def rows_of(problem: Problem, seed: int) -> Rows:
    rows, labels = problem.generate(problem.count, problem.columns, seed)
    return rows.astype(float), labels


def folds_of(count: int, share: slice = slice(None)) -> Any:
    from sklearn.model_selection import PredefinedSplit
    return PredefinedSplit(np.arange(count)[share] // 2 % FOLDS)


def timed(model: Any, rows: Any, labels: Array) -> Fitted:
    began = time.monotonic()
    model.fit(rows, labels)
    seconds = time.monotonic() - began
    penalty = 1 / (np.ravel(model.C_)[0] * rows.shape[0]) if hasattr(model, "C_") else model.alpha_
    return seconds, penalty, np.append(model.coef_, model.intercept_)[None]


def fit_peer(peer: str, problem: Problem, seed: int, penalties: Array, tolerance: float,
             limit: float) -> Fitted:
    import glum
    from joblib import Parallel, delayed
    from joblib.externals.loky import get_reusable_executor
    from sklearn import linear_model
    os.setpgid(0, 0)  # so that the limit also ends the processes of its jobs
    warnings.simplefilter("ignore")
    name, *words = peer.split()
    keys = {"cv": folds_of(problem.count), "max_iter": 10_000}
    if name == "glum":
        model = glum.GeneralizedLinearRegressorCV(
            family="binomial" if problem.kind == "logistic" else "normal", alphas=penalties,
            l1_ratio=float(problem.penalty == "l1"), gradient_tol=tolerance, **keys)
    elif name == "LassoCV":
        model = linear_model.LassoCV(alphas=penalties, tol=tolerance, n_jobs=int(words[0]), **keys)
    else:
        model = linear_model.LogisticRegressionCV(
            Cs=1 / (penalties * problem.count), solver=words[0], n_jobs=int(words[1]),
            tol=tolerance, scoring="neg_log_loss", **keys)
    rows = rows_of(problem, seed)
    Parallel(CORES)([delayed(linear_model.LassoCV)()] * 20)  # its processes start before the clock
    timer = threading.Timer(limit, os.killpg, (0, signal.SIGKILL))
    timer.start()
    found = timed(model, *rows)
    timer.cancel()
    get_reusable_executor().shutdown(kill_workers=True)
    return found


def fit_host(host: int, problem: Problem, seed: int, penalties: Array, folder: str,
             repeats: int) -> Fitted:
    import starling.sklearn
    rows, labels = (values[host::2].copy() for values in rows_of(problem, seed))
    site = {"id": host, "meet": f"{folder}/meet", "set": {"shared.topology.nodes": 2}}
    keys = {"site": site, "cv": folds_of(problem.count, slice(host, None, 2))}
    model = (starling.sklearn.Lasso(penalties, **keys) if problem.penalty == "l1" else
             starling.sklearn.LogisticRegression(C=1 / (penalties * problem.count), **keys))
    starling.sklearn.Ridge(site=site).fit(np.eye(20), np.arange(20) + host)  # both are ready
    seconds, _, found = min((timed(model, rows, labels) for _ in range(repeats)),
                            key=lambda fitted: fitted[0])
    return seconds, getattr(model, "alpha_", None) or 1 / (model.C_ * problem.count), found


def seconds_of_command(given: Any, problem: Problem, penalties: Array, folder: str) -> float:
    files = [f"{folder}/{part}.{problem.suffix}" for part in ("all", 0, 1)]
    write_files(files, *rows_of(problem, given.seed))
    config = pathlib.Path(folder, "run.toml")
    config.write_text(
        f'local.data = "{{id}}.{problem.suffix}"\n'
        + 'local.labels = "{id}.npy.labels.npy"\n' * (problem.suffix == "npy")
        + f'[shared]\ntopology.nodes = 2\nobjective.kind = "{problem.kind}"\n'
        f"objective.{problem.penalty} = {json.dumps(penalties.tolist())}\n", "utf-8")
    return least_seconds(lambda: output_of([find_program(given.bin, "starling"), "run", config,
                                            "--out", tempfile.mkdtemp(dir=folder)]), given.repeats)


def fastest_peer(given: Any, problem: Problem, penalties: Array, peers: tuple[str, ...],
                 ours: Fitted) -> tuple[float, str]:
    objective = functools.partial(replace(problem, fixed_strength=ours[1]).objective,
                                  *rows_of(problem, given.seed))
    best = (math.inf, "none")
    for peer in peers:
        with contextlib.suppress(BrokenProcessPool), worker() as process:
            for tolerance in 10.0 ** -np.arange(4, 10):
                seconds, penalty, model = process.submit(
                    fit_peer, peer, problem, given.seed, penalties, tolerance,
                    min(best[0], LONGEST)).result()
                gap = objective(model) / objective(ours[2]) - 1
                note(f"  {peer}, {tolerance:.0e}: {seconds:.2f} s, penalty {penalty:.3g}, "
                     f"gap {gap:.0e}")
                if gap < -GAP:
                    raise RuntimeError(f"{peer} has found a better model than Starling")
                if is_enough := gap <= GAP and math.isclose(penalty, ours[1]):
                    best = min(best, (seconds, peer))
                if is_enough or seconds > best[0]:
                    break
    return best


def run(words: list[str]) -> int:
    parser = parser_of("penalties", "ten penalties and five folds, beside scikit-learn and glum")
    parser.add_argument("--problems", nargs="+", choices=CASES, default=list(CASES))
    parser.add_argument("--python", help="one that has the newest scikit-learn and glum")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--repeats", type=int, default=3, help="of Starling; the best counts")
    parser.add_argument("--no-peers", action="store_true")
    add_quick(parser)
    given = parser.parse_args(words)
    if given.python and os.path.abspath(given.python) != sys.executable:
        os.execv(given.python, [given.python, *sys.argv])
    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:CORES])
    sys.path.insert(0, str(given.bin.absolute().parent / "python"))
    print(f"{header()}\n\n| problem | fastest peer | its seconds | estimator | command | ratio |\n"
          "|---|---|" + "---:|" * 4)
    for name in given.problems:
        problem, penalties, peers = CASES[name]
        if given.quick:
            problem = replace(problem, count=problem.count // 10, columns=problem.columns // 10)
        penalties = penalties / problem.count
        with (tempfile.TemporaryDirectory(prefix="starling-") as folder, worker() as first,
              worker() as second):
            ours, _ = [fit.result() for fit in [
                process.submit(fit_host, host, problem, given.seed, penalties, folder,
                               given.repeats)
                for host, process in enumerate((first, second))]]
            command = apart(seconds_of_command, given, problem, penalties, folder)
        note(f"{name}: {problem.count:,} x {problem.columns:,}; penalty {ours[1]:.3g}")
        seconds, peer = fastest_peer(given, problem, penalties, peers * (not given.no_peers), ours)
        print(f"| {name} | {peer} | {seconds:.2f} | {ours[0]:.2f} | {command:.2f} |"
              f" {ours[0] / seconds:.2f} |", flush=True)
    return 0
