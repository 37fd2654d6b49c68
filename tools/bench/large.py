"""Times fits of large data from the file to the model, beside peers: `starling-bench large`.

Each time is that of one whole command. Starling may use two cores, and a peer one. A peer gets the
loosest tolerance, in steps of sqrt(10), with which it comes within GAP of the optimum. Each gap
follows from the model that the command has written, on the objective with a free intercept.

Writes  two Markdown tables to stdout.
Exits   with 1 if Starling misses the optimum.
"""

import argparse
import dataclasses
import functools
import json
import math
import pathlib
import shutil
import sys
import tempfile
from collections.abc import Callable
from typing import Any

import numpy as np
import scipy.sparse

import large_sklearn
from command import add_quick, header, note, parser_of
from large_problems import PROBLEMS, Array, Problem
from launcher.node_figures import read_header
from launcher.processes import output_of
from launcher.project import find_program
from launcher.report import read_metrics

GAP = 1e-6
TOLERANCES = [10 ** (-k / 2) for k in range(-4, 17)]  # the loosest first
# Where the search begins, by the solver of scikit-learn or of LIBLINEAR. It only saves time.
FIRST_TRY = {"newton-cholesky": 1e-2, "newton-cg": 1e-5, "lbfgs": 1e-5, "liblinear": 1e-3,
             "0": 1e-3, "6": 1e-2, "7": 1}
WORTH_TUNING = 0.8  # of the default's steps
ONE_THREAD = ["env", "OMP_NUM_THREADS=1", "OPENBLAS_NUM_THREADS=1"]
# A child inherits the peak memory of its parent, so a small process starts and measures it.
MEASURE = """
import json, os, resource, subprocess, sys, time
os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:int(sys.argv[1])])
began = time.monotonic()
code = subprocess.call(sys.argv[2:], stdout=subprocess.DEVNULL)
used = resource.getrusage(resource.RUSAGE_CHILDREN)
print(json.dumps([time.monotonic() - began, used.ru_utime + used.ru_stime, used.ru_maxrss * 1024]))
sys.exit(code)
"""


@dataclasses.dataclass
class Result:
    name: str
    seconds: float
    processor: float
    peak: float  # bytes of the largest process
    gap: float = math.nan
    nodes: int = 0  # 0: a peer


def measure(name: str, cores: int, command: list[Any]) -> Result:
    note(f"  {name}")
    return Result(name, *json.loads(output_of([sys.executable, "-Sc", MEASURE, cores, *command])))


def starling(given: argparse.Namespace, problem: Problem, nodes: int, own: bool,
             target: float = 0) -> Result:
    """Leaves its run in the folder `run`."""
    file = problem.file(given.folder, nodes, "{id}") if own else problem.file(given.folder)
    section = "local" if own else "shared.objective"
    keys = {"shared.topology.nodes": nodes, f"{section}.data": file, "shared.objective.l2": 0,
            f"shared.objective.{problem.penalty}": 1 / problem.count}
    if problem.suffix == "npy":
        keys[f"{section}.labels"] = f"{file}.labels.npy"
    if problem.suffix == "libsvm":
        keys["shared.objective.features"] = problem.columns
    if nodes == 1:  # the measure of processor time, to which waiting threads would add
        keys["local.threads"] = 1
    if target:
        keys["shared.stop.gradient_norm"] = target
    config, out = given.folder / "run.toml", given.folder / "run"
    config.write_text("".join(f"{key} = {json.dumps(keys[key])}\n" for key in keys), "utf-8")
    shutil.rmtree(out, ignore_errors=True)
    name = f"{nodes} nodes, {'own files' if own else 'common file'}" if nodes > 1 else "1 node"
    result = measure(name + (f", target {target:.0e}" if target else ""), 2,
                     ["env", f"STARLING_PYTHON={sys.executable}",  # as after pip install
                      find_program(given.bin, "starling"), "run", config, "--out", out])
    summary = json.loads((out / "summary.json").read_text("utf-8"))
    return dataclasses.replace(
        result, name=f"{result.name}: `{summary['algorithm']}`, {summary['steps']} steps",
        nodes=nodes)


def model_of_starling(path: pathlib.Path) -> Array:
    with open(path, "rb") as file:
        tensors, data = read_header(file), file.read()
    return np.frombuffer(b"".join(data[slice(*tensors[name]["data_offsets"])]
                                  for name in ("coefficients", "intercept")))


class Comparison:
    """All sides on one problem."""

    def __init__(self, given: argparse.Namespace, problem: Problem):
        self.given, self.problem, self.folder = given, problem, given.folder
        self.rows, self.labels = problem.prepare(self.folder, (1, 2, 4))
        self.sparse = scipy.sparse.issparse(self.rows)
        self.bytes = 12 * self.rows.nnz if self.sparse else 8 * self.rows.size
        self.optimum = self.kept("optimum", lambda: problem.objective(
            self.rows, self.labels, large_sklearn.fit(
                self.rows, self.labels, problem.solvers[0], problem.penalty,
                1e-5 if problem.penalty == "l1" else 1e-9, bias=100)))

    def kept(self, what: str, find: Callable[[], float]) -> float:
        """A number that later runs in the same folder need not find again."""
        file = pathlib.Path(f"{self.problem.stem(self.folder)}-{self.problem.penalty}-{what}.json")
        if not file.exists():
            file.write_text(json.dumps(find()), "utf-8")
        return float(json.loads(file.read_text("utf-8")))

    def with_gap(self, result: Result, model: Array) -> Result:
        """A peer leaves out the last columns if no row has them."""
        model = np.insert(model, -1, np.zeros(self.problem.columns + 1 - len(model)))
        result.gap = self.problem.objective(self.rows, self.labels, model) / self.optimum - 1
        return result

    def starling(self, nodes: int, own: bool, target: float = 0) -> Result:
        result = starling(self.given, self.problem, nodes, own, target)
        model = model_of_starling(self.folder / "run/node-0/model.safetensors")
        return self.with_gap(result, model)

    def loosest_target(self) -> float:
        """From the curve of the last run; 0 if it saves little."""
        curve = [line for line in read_metrics(self.folder / "run/node-0/metrics.jsonl")
                 if line["gradient_bound"] is not None]
        for target in TOLERANCES:
            end = next((line for line in curve if line["gradient_bound"] <= target), None)
            if end and end["objective"] <= self.optimum * (1 + GAP):
                return target if end["step"] < WORTH_TUNING * curve[-1]["step"] else 0
        return 0

    def liblinear(self, solver: str, tolerance: float) -> Result:
        file, bias = self.folder / "liblinear.txt", large_sklearn.BIAS[self.problem.penalty]
        result = measure(f"LIBLINEAR `-s {solver} -e {tolerance:.0e}`", 1, [
            "liblinear-train", "-s", solver, "-B", bias, "-e", tolerance,
            self.problem.file(self.folder), file])
        head, values = file.read_text("ascii").split("\nw\n")
        model = np.array(values.split(), float) * (1 if "label 1 0" in head else -1)
        model[-1] *= bias
        return self.with_gap(result, model)

    def sklearn(self, file: str, solver: str, tolerance: float) -> Result:
        model = self.folder / "sklearn.npy"
        result = measure(f"scikit-learn `{solver}`, `tol={tolerance:.0e}`", 1, [
            *ONE_THREAD, self.given.python, large_sklearn.__file__, file, solver,
            self.problem.penalty, tolerance, model])
        return self.with_gap(result, np.load(model))

    def tuned(self, peer: str, solver: str,
              side: Callable[[str, float], Result]) -> tuple[float, Result]:
        """The loosest tolerance that is enough, or else the tightest."""
        trial = functools.cache(functools.partial(side, solver))

        def gap(k: int) -> float:
            return trial(TOLERANCES[k]).gap

        def search() -> float:
            k = TOLERANCES.index(FIRST_TRY[solver])
            while k > 0 and gap(k) <= GAP:
                k -= 2
            while k + 2 < len(TOLERANCES) and gap(k) > GAP:
                k += 2
            return TOLERANCES[k - 1 if k > 0 and gap(k - 1) <= GAP else k]

        tolerance = self.kept(f"{peer}-{solver}", search)
        return tolerance, trial(tolerance)

    def best_of_sklearn(self) -> Result:
        """Its reader of LIBSVM is slow, so the solvers first compete on a binary file."""
        file = quick = self.problem.file(self.folder)
        if self.sparse:
            quick = f"{file}.npz"
            scipy.sparse.save_npz(quick, self.rows, compressed=False)
            np.save(f"{quick}.labels.npy", self.labels)
        version = output_of([self.given.python, "-c", "import sklearn; print(sklearn.__version__)"])
        found = {solver: self.tuned(f"sklearn-{version.strip()}", solver,
                                    functools.partial(self.sklearn, quick))
                 for solver in self.problem.solvers}
        best = min(found, key=lambda name: (found[name][1].gap > GAP, found[name][1].seconds))
        return self.sklearn(file, best, found[best][0]) if self.sparse else found[best][1]

    def peers(self) -> list[Result]:
        found = [self.best_of_sklearn()]
        if self.sparse and not shutil.which("liblinear-train"):
            note("there is no liblinear-train; tools/install-deps --benchmarks installs it")
        elif self.sparse:
            found += [self.tuned("liblinear", solver, self.liblinear)[1]
                      for solver in (["6"] if self.problem.penalty == "l1" else ["0", "7"])]
        return found


def compare(given: argparse.Namespace, name: str, problem: Problem) -> tuple[Result, bool]:
    """Prints the rows of a problem. Returns two nodes with own files, and whether all are right."""
    sides = Comparison(given, problem)
    peers, plain = sides.peers(), sides.starling(2, True)
    target = sides.loosest_target()
    one, two = sides.starling(1, False, target), sides.starling(2, True, target)
    ours = [one, two, sides.starling(2, False, target), sides.starling(4, True, target),
            sides.starling(4, False, target), *([plain] if target else [])]
    fastest = min(peers, key=lambda peer: (peer.gap > GAP, peer.seconds))
    for side in peers + ours:
        cells = [f"{sides.bytes / side.nodes / 1e6:,.0f}", f"{side.seconds / fastest.seconds:.2f}",
                 "" if side is plain else f"{side.processor / one.processor:.2f}"
                 ] if side.nodes else ["", "", ""]
        print(f"| {name} | {side.name} | {side.seconds:.1f} | {side.processor:.1f} |"
              f" {side.gap:.0e} | {side.peak / 1e6:,.0f} | {' | '.join(cells)} |", flush=True)
    return plain, all(abs(side.gap) <= GAP for side in ours)


def growth(given: argparse.Namespace, name: str, problem: Problem, full: Result) -> list[str]:
    """The table's rows for this result beside those with a tenth of the rows or columns."""
    lines = []
    for what, small in (("rows", dataclasses.replace(problem, count=problem.count // 10)),
                        ("columns", dataclasses.replace(problem, columns=problem.columns // 10))):
        small.prepare(given.folder, (2,))
        tenth = starling(given, small, 2, True)
        lines.append(f"| {name} | {what} | {tenth.name} | {full.seconds / tenth.seconds:.1f} |"
                     f" {full.processor / tenth.processor:.1f} | {full.peak / tenth.peak:.1f} |")
    return lines


def run(words: list[str]) -> int:
    parser = parser_of("large", "Times fits of large data, beside LIBLINEAR and scikit-learn.")
    add = parser.add_argument
    add("--problems", nargs="+", choices=list(PROBLEMS), default=list(PROBLEMS))
    add("--folder", metavar="DIR", type=pathlib.Path,
        help="keeps the files (3 GB), optima and tolerances for the next run")
    add("--python", metavar="FILE", default=sys.executable,
        help="with scikit-learn and pandas, and pyarrow for their fastest reader (default: this)")
    add_quick(parser)
    given = parser.parse_args(words)
    print(f"{header()}\n\n| problem | command | seconds | processor seconds | gap | peak, MB |"
          " share, MB | seconds / fastest peer | processor / 1 node |\n|---|---|" + "---:|" * 7)
    lines, right = [], True
    with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
        given.folder = (given.folder or pathlib.Path(scratch)).absolute()
        given.folder.mkdir(parents=True, exist_ok=True)
        for name in given.problems:
            problem = PROBLEMS[name]
            if given.quick:
                problem = dataclasses.replace(problem, count=2000, solvers=problem.solvers[:1],
                                              columns=max(problem.columns // 200, 20))
            note(f"{name}: {problem.count:,} x {problem.columns:,}")
            two, is_right = compare(given, name, problem)
            lines += growth(given, name, problem, two)
            right &= is_right
    print("\n| problem | ten times the | beside | factor of seconds | of processor seconds |"
          " of the peak |\n|---|---|---|---:|---:|---:|", *lines, sep="\n")
    return 0 if right else 1
