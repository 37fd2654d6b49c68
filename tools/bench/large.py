"""Times Starling beside its peers on the same two cores: `starling-bench large`.

Starling  The whole command `starling run`, with default settings and a file for each of two nodes.
          Its time "to the target" leaves out the steps after the objective has come within GAP.
Peers     Reading, fitting and saving, without imports and with a warm JIT. Each gets the loosest
          tolerance, in steps of sqrt(10), with which it comes within GAP.
Gap       Each follows from the model that a side has written.

Writes  a Markdown table to stdout, and all sides to stderr.
Exits   with 1 if Starling misses the optimum.
"""

import argparse
import contextlib
import dataclasses
import functools
import json
import math
import multiprocessing
import os
import pathlib
import shutil
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from concurrent.futures.process import BrokenProcessPool
from typing import Any

import numpy as np

import large_peers
from command import add_quick, header, note, parser_of
from data_sets import FASHION
from large_peers import CORES, PEERS, is_installed
from large_problems import LEVELS, PROBLEMS, SMOOTH, SPARSE, Array, Problem, Rows, write_files
from launcher.node_figures import read_header
from launcher.processes import output_of
from launcher.project import find_program
from launcher.report import read_metrics

GAP = 1e-6
FEW_ROWS, ROWS_OF_MODEL = 400, 20_000  # that warm a JIT; that train the model for `predict`
PATIENCE = 2  # a peer is out once a fit takes this multiple of the best one so far
CLOSE = 1.5  # one fit is a rough figure, so all peers within this multiple of the best are timed
# A child inherits the peak memory of its parent, so a small process starts and measures it.
MEASURE = """
import json, resource, subprocess, sys, time
began = time.monotonic()
code = subprocess.call(sys.argv[2:], stdout=open(sys.argv[1], "w"))
peak = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss * 1024
print(json.dumps([time.monotonic() - began, peak]))
sys.exit(code)
"""


@dataclasses.dataclass
class Result:
    name: str
    seconds: float
    gap: float = math.nan
    peak: float = math.nan  # bytes of the largest process
    to_target: float = math.nan  # seconds


def measure(name: str, output: Any, *command: Any) -> Result:
    seconds, peak = json.loads(output_of([
        "env", "--unset=PYTHONDONTWRITEBYTECODE",  # all as after pip install
        f"PATH={os.path.dirname(sys.executable)}:{os.environ['PATH']}",
        f"STARLING_PYTHON={sys.executable}",
        sys.executable, "-Sc", MEASURE, output, *command]))
    return Result(name, seconds, peak=peak, to_target=seconds)


def model_of_starling(path: pathlib.Path) -> Array:
    with open(path, "rb") as file:
        tensors, data = read_header(file), file.read()
    slopes, intercept = (np.frombuffer(data[slice(*tensors[name]["data_offsets"])])
                         for name in ("coefficients", "intercept"))
    return np.column_stack([slopes.reshape(len(intercept), -1), intercept])


def worker() -> ProcessPoolExecutor:
    """A process of its own, so that no threads of one peer disturb the next."""
    return ProcessPoolExecutor(1, multiprocessing.get_context("spawn"))


def apart(work: Callable[..., Any], *arguments: Any) -> Any:
    with worker() as process:
        return process.submit(work, *arguments).result()


def least_seconds(work: Callable[[], Any], repeats: int) -> float:
    def once() -> float:
        began = time.monotonic()
        work()
        return time.monotonic() - began
    return min(once() for _ in range(repeats))


@dataclasses.dataclass
class Case:
    """A problem with its files. The folder keeps all that is slow to find."""

    given: argparse.Namespace
    problem: Problem

    def __post_init__(self) -> None:
        problem, seed = self.problem, self.given.seed
        name = getattr(problem.generate, "__name__", None) or str(problem.generate)
        self.folder = self.given.folder / f"{name}-{problem.count}x{problem.columns}-{seed}"
        self.folder.mkdir(parents=True, exist_ok=True)
        self.kept(problem.suffix, lambda: write_files(
            [self.file(part) for part in ("all", 0, 1)],
            *problem.generate(problem.count, problem.columns, seed)))

    def with_rows(self, count: int) -> "Case":
        return Case(self.given, dataclasses.replace(self.problem, count=count))

    def file(self, part: object = "all") -> str:
        return f"{self.folder}/{part}.{self.problem.suffix}"

    def kept(self, what: str, find: Callable[[], Any]) -> Any:
        file = self.folder / f"{what}.json"
        if not file.exists():
            file.write_text(json.dumps(find()), "utf-8")
        return json.loads(file.read_text("utf-8"))

    def read(self) -> Rows:
        return large_peers.read(self.file(), self.problem.columns)

    def objective(self, model: Array) -> float:
        """Some readers round to float32, so the rows of a text file come from their source."""
        rows, labels = exact_rows(self.problem, self.file(), self.given.seed)
        return self.problem.objective(rows, labels, model.astype(float))

    def peers(self) -> list[str]:
        return [name for name in self.problem.peers if is_installed(PEERS[name].package)]

    def fit(self, peer: str, tolerance: float, limit: float = 0) -> tuple[float, Array]:
        """The seconds of the fit, and its model. After `limit` seconds, a signal ends it."""
        self.warm(peer)
        rows, labels = self.read()
        signal.setitimer(signal.ITIMER_REAL, limit)
        began = time.monotonic()
        model = PEERS[peer].fit(self.problem, rows, labels, tolerance)
        signal.setitimer(signal.ITIMER_REAL, 0)
        return time.monotonic() - began, model

    def warm(self, peer: str) -> None:
        few = self.with_rows(min(FEW_ROWS, self.problem.count))
        if PEERS[peer].package not in sys.modules:
            PEERS[peer].fit(few.problem, *few.read(), 10.0 ** -PEERS[peer].digits)

    def optimum(self) -> float:
        peer = self.peers()[0]
        return float(self.kept(f"optimum-{self.problem.penalty}", lambda: self.objective(
            apart(self.fit, peer, 10.0 ** -(PEERS[peer].digits + 3))[1])))

    def gap(self, model: Array) -> float:
        return self.objective(model) / self.optimum() - 1

    def loosest(self, peer: str, limit: float) -> tuple[float, float] | None:
        """The tolerance that is enough, and the seconds of its fit."""
        best, first = None, 2 * PEERS[peer].digits
        with contextlib.suppress(BrokenProcessPool), worker() as process:
            for halves in range(first, -4, -1), range(first + 1, 20):  # looser, or else tighter
                for tolerance in (10 ** (-half / 2) for half in halves):
                    seconds, model = process.submit(self.fit, peer, tolerance, limit).result()
                    is_enough = self.gap(model) <= GAP
                    best = (tolerance, seconds) if is_enough else best
                    if "cholesky" in peer:  # it has no tolerance
                        return best
                    if is_enough == (halves.step > 0):
                        break
                if best:
                    break
        return best

    def timed_peer(self, peer: str, tolerance: float) -> float:
        self.warm(peer)
        return least_seconds(lambda: np.save(self.folder / "peer.npy", PEERS[peer].fit(
            self.problem, *self.read(), tolerance)), self.given.repeats)

    def fastest_peer(self) -> Result:
        found: dict[str, tuple[float, float]] = {}
        for peer in self.peers():
            limit = PATIENCE * min((seconds for _, seconds in found.values()), default=0)
            if tried := self.kept(f"{peer}-{self.problem.penalty}",
                                  functools.partial(self.loosest, peer, limit)):
                found[peer] = tried
            note(f"  {peer}: " + ("tolerance {:.0e}, a fit of {:.2f} s".format(*tried) if tried
                                  else "too slow, or it misses the optimum"))
        least = min(seconds for _, seconds in found.values())
        return min((Result(peer, apart(self.timed_peer, peer, tolerance),
                           self.gap(np.load(self.folder / "peer.npy")))
                    for peer, (tolerance, seconds) in found.items() if seconds <= CLOSE * least),
                   key=lambda result: result.seconds)

    def run(self, nodes: int = 2, keys: dict[str, Any] | None = None) -> Result:
        """Leaves its run in the folder `run`."""
        problem, file = self.problem, self.file("{id}" if nodes > 1 else "all")
        keys = {"shared.topology.nodes": nodes, "local.data": file, "shared.objective.l2": 0,
                "shared.objective.kind": problem.kind,
                f"shared.objective.{problem.penalty}": problem.strength} | (keys or {})
        if problem.suffix == "npy":
            keys["local.labels"] = f"{file}.labels.npy"
        elif problem.suffix == "libsvm":
            keys["shared.objective.features"] = problem.columns
        else:
            keys["shared.objective.categorical"] = list(LEVELS)
        config, out = self.folder / f"{problem.suffix}-{problem.penalty}.toml", self.folder / "run"
        config.write_text("".join(f"{key} = {json.dumps(keys[key])}\n" for key in keys), "utf-8")
        shutil.rmtree(out, ignore_errors=True)
        result = measure("", os.devnull, find_program(self.given.bin, "starling"), "run", config,
                         "--out", out)
        summary = json.loads((out / "node-0/summary.json").read_text("utf-8"))
        result.name = f"`{summary['algorithm']}`, {summary['steps']}"
        return result

    def judged_run(self) -> Result:
        result, folder = self.run(), self.folder / "run/node-0"
        end = json.loads((folder / "summary.json").read_text("utf-8"))["wall_seconds"]
        near = next((line["elapsed"] for line in read_metrics(folder / "metrics.jsonl")
                     if (line["objective"] or math.inf) <= self.optimum() * (1 + GAP)), end)
        result.to_target -= end - near
        result.gap = self.gap(model_of_starling(folder / "model.safetensors"))
        return result

    def compare(self) -> tuple[Result, Result]:
        if not self.problem.peers:
            return self.compare_predictions()
        return self.fastest_peer(), min((self.judged_run() for _ in range(self.given.repeats)),
                                        key=lambda result: result.seconds)

    def timed_prediction(self, model: Array) -> float:
        file = str(self.folder / "peer.txt")
        large_peers.predict(self.with_rows(FEW_ROWS).file(), model, file)
        return least_seconds(lambda: large_peers.predict(self.file(), model, file),
                             self.given.repeats)

    def compare_predictions(self) -> tuple[Result, Result]:
        """The gap is the largest relative difference of a prediction."""
        small = self.with_rows(ROWS_OF_MODEL)
        small.run(1)
        model = small.folder / "run/node-0/model.safetensors"
        peer = Result("pyarrow, NumPy", apart(self.timed_prediction, model_of_starling(model)))
        ours = min((measure("", self.folder / "ours.txt", find_program(self.given.bin, "starling"),
                            "predict", model, self.file()) for _ in range(self.given.repeats)),
                   key=lambda result: result.seconds)
        own, theirs = (np.fromfile(self.folder / name, sep="\n")
                       for name in ("ours.txt", "peer.txt"))
        ours.gap = np.abs(own / theirs - 1).max()
        return peer, ours


@functools.lru_cache(1)
def exact_rows(problem: Problem, file: str, seed: int) -> Rows:
    rows, labels = (problem.generate(problem.count, problem.columns, seed)
                    if problem.suffix == "libsvm" else large_peers.read(file, problem.columns))
    return rows.astype(float) if problem.suffix == "npy" else rows, labels


@dataclasses.dataclass(frozen=True)
class RealRows:
    """Evenly spaced rows of a LIBSVM file, which may be sorted, with classes that count from 0."""

    file: pathlib.Path

    def __call__(self, count: int | None, *_: int) -> Rows:
        rows, labels = large_peers.module("sklearn.datasets").load_svmlight_file(str(self.file))
        chosen = np.arange(count or len(labels)) * len(labels) // (count or len(labels))
        return rows[chosen], np.unique(labels, return_inverse=True)[1][chosen]

    def __str__(self) -> str:
        return self.file.name

    def problem(self) -> Problem:
        rows, labels = self(None)
        found = dataclasses.replace(SPARSE, generate=self, count=len(labels), columns=rows.shape[1])
        with_classes = dataclasses.replace(found, kind="softmax", peers=SMOOTH)
        return with_classes if labels.max() > 1 else found


def lack_of(problem: Problem) -> str:
    if problem.suffix in ("csv", "parquet") and not is_installed("pyarrow"):
        return "pyarrow"
    if problem == PROBLEMS["softmax"] and not FASHION.is_dir():
        return "the package dataset-fashion-mnist"
    packages = [PEERS[name].package for name in problem.peers]
    return packages[0] if packages and not any(map(is_installed, packages)) else ""


def parse(words: list[str]) -> argparse.Namespace:
    parser = parser_of("large", "Times large fits beside the fastest peer on the same two cores.")
    add = parser.add_argument
    add("--problems", nargs="*", choices=list(PROBLEMS), default=list(PROBLEMS))
    add("--real", metavar="FILE", nargs="+", type=pathlib.Path, default=[],
        help="also fits the classes of these LIBSVM files")
    add("--seed", type=int, default=1, help="of the data (default: 1)")
    add("--size", type=float, default=1, help="factor of the rows (default: 1)")
    add("--repeats", type=int, default=2, help="a time is the best of so many (default: 2)")
    add("--folder", metavar="DIR", type=pathlib.Path,
        help="keeps the files (5 GB), optima and tolerances for the next run")
    add("--python", metavar="FILE", help="that has the peers, as the environment `peers` of "
        "tools/install-deps --benchmarks does (default: the system's, with only scikit-learn)")
    add_quick(parser)
    given: argparse.Namespace = parser.parse_args(words)
    return given


def chosen_problems(given: argparse.Namespace) -> dict[str, Problem]:
    problems = {}
    for name in given.problems:
        problem = PROBLEMS[name]
        if lack := lack_of(problem):
            note(f"{name} is left out, because it needs {lack}")
        elif given.quick:
            problems[name] = dataclasses.replace(problem, count=1000,
                                                 columns=max(problem.columns // 200, 20))
        else:
            problems[name] = dataclasses.replace(
                problem, count=max(round(problem.count * given.size), FEW_ROWS))
    return problems | {file.name: RealRows(file.absolute()).problem() for file in given.real}


def run(words: list[str]) -> int:
    given = parse(words)
    if given.python and os.path.abspath(given.python) != sys.executable:
        os.execv(given.python, [given.python, *sys.argv])
    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:CORES])
    os.environ |= dict.fromkeys(("OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS"), str(CORES))
    for name in "OPENBLAS_CORETYPE", "OPENBLAS_L2_SIZE":  # they would slow the peers down
        os.environ.pop(name, None)
    print(f"{header()}\n\n| problem | fastest peer | its seconds | method, steps | seconds | gap |"
          " peak, MB | ratio at the target | ratio |\n|---|---|---:|---|" + "---:|" * 5)
    ratios, is_right = [], True
    with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
        given.folder = (given.folder or pathlib.Path(scratch)).absolute()
        for name, problem in chosen_problems(given).items():
            note(f"{name}: {problem.count:,} x {problem.columns:,}")
            peer, ours = Case(given, problem).compare()
            ratios.append((ours.to_target / peer.seconds, ours.seconds / peer.seconds))
            is_right &= abs(ours.gap) <= GAP
            print(f"| {name} | {peer.name} | {peer.seconds:.2f} |"
                  f" {ours.name} | {ours.seconds:.2f} |"
                  f" {ours.gap:.0e} | {ours.peak / 1e6:,.0f} | {ratios[-1][0]:.2f} |"
                  f" {ratios[-1][1]:.2f} |", flush=True)
    if ratios:
        print("\nGeometric means of the ratios: {:.2f} and {:.2f}".format(
            *map(statistics.geometric_mean, zip(*ratios))))
    return 0 if is_right else 1
