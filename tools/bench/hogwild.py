"""Times gradient steps on single rows by several threads, with and without locks, and LIBLINEAR.

Run as `starling-bench hogwild`.
The problem is logistic regression without intercept, on rows of length 1. A time is the processor
time until (f - f*) / f* is at most the gap; f* is LIBLINEAR's value at a tolerance of 1e-10. No
time includes reading the file. Starling's times include counting the columns and drawing the order
of each epoch, and its step size is tuned for debpkg. LIBLINEAR has no step size. Of its tolerances,
the fastest one that is accurate enough counts.

A second thread gains only with a free core, and with columns that few rows share [RechtEtAl2011].
Otherwise one lock is almost as fast as none, and locks on cache lines cost more than the update.

Writes  Markdown tables to stdout, progress to stderr.
Exits   with 0 if all results are right, with 1 if not, with 2 on a bad option.
"""

import argparse
import array
import json
import math
import pathlib
import statistics
import sys
import tempfile

import hogwild_liblinear as liblinear
from command import header, parser_of
from launcher.processes import output_of
from launcher.project import RunError

SHARINGS = ("hogwild", "atomic", "striped", "locked")
# LIBLINEAR has a tolerance instead of a step size: (the first one, how many). Each is smaller than
# the one before by a factor of sqrt(10).
TOLERANCES = {0: (1.0, 6), 7: (1000.0, 8)}
GAPS = (1e-2, 1e-3, 1e-4)  # (f - f*) / f*


def _file(text):
    if not pathlib.Path(text).is_file():
        raise argparse.ArgumentTypeError(f"there is no file '{text}'")
    return pathlib.Path(text)


def _numbers(text):
    if not all(word.isdecimal() for word in text.split(",")):
        raise argparse.ArgumentTypeError(f"'{text}' is not a list of numbers like 1,2")
    return [int(word) for word in text.split(",")]


def parse(words):
    parser = parser_of("hogwild", "Times Hogwild steps beside LIBLINEAR's solvers.")
    add = parser.add_argument
    add("--data", metavar="FILE", required=True, type=_file, help="LIBSVM file with two classes")
    add("--l2", metavar="L2", type=float, default=1e-4, help="regularization strength (1e-4)")
    add("--step", metavar="S", type=float, default=0.5, help="step size of the first epoch (0.5)")
    add("--decay", metavar="D", type=float, default=0.6, help="its factor after each epoch (0.6)")
    add("--epochs", metavar="E", type=int, default=20, help="epochs of a pass (20)")
    add("--passes", metavar="P", type=int, default=5, help="repeat everything (5)")
    add("--threads", metavar="T,...", type=_numbers, default=[1, 2], help="threads (1,2)")
    return parser.parse_args(words)


def starling(given, problem, sharing, threads):
    """One run of starling-bench-hogwild. Errors: RunError if its last f is wrong."""
    with tempfile.NamedTemporaryFile() as model:
        run = json.loads(output_of(
            [given.bin / "starling-bench-hogwild", "--data", given.data, "--scale", "unit_rows",
             "--sharing", sharing, "--threads", threads, "--epochs", given.epochs,
             "--l2", given.l2, "--step", given.step, "--decay", given.decay,
             "--model", model.name]))
        x = array.array("d", pathlib.Path(model.name).read_bytes())
    value = problem.value(x)
    if abs(value / run["f"][-1] - 1) > 1e-9:
        raise RunError(f"{sharing}, threads: {threads}: f is {value}, not {run['f'][-1]}")
    return run


def times_to(run, target):
    """(wall, processor) seconds until f reached the target, or None if it never did."""
    spent = run["setup"]
    for draw, step, f in zip(run["draws"], run["steps"], run["f"]):
        spent = [sum(parts) for parts in zip(spent, draw, step)]
        if f <= target:
            return spent
    return None


def epochs_to(run, target):
    return next((e + 1 for e, f in enumerate(run["f"]) if f <= target), math.inf)


def solver_runs(library, problem, solver):
    """[((wall, processor) seconds, f)] for one tolerance after the other."""
    first, count = TOLERANCES[solver]
    runs = []
    for k in range(count):
        seconds, x = library.train(solver, first * 10 ** (-k / 2))
        runs.append((seconds, problem.value(x)))
    return runs


def cell(times):
    """Median milliseconds: 'wall (processor)'."""
    if None in times:
        return "-"
    wall, busy = (statistics.median(part) * 1e3 for part in zip(*times))
    return f"{wall:.3g} ({busy:.3g})"


def measure(given, problem, library):
    """({(sharing, threads): runs}, {solver: runs}). Every second pass reverses the order."""
    runs = {(sharing, threads): [] for sharing in SHARINGS for threads in given.threads}
    theirs = {solver: [] for solver in liblinear.SOLVERS} if library else {}
    for number in range(given.passes):
        print(f"pass {number + 1} of {given.passes}", file=sys.stderr, flush=True)
        for side in list(runs) if number % 2 == 0 else list(runs)[::-1]:
            runs[side].append(starling(given, problem, *side))
        for solver in theirs:
            theirs[solver].append(solver_runs(library, problem, solver))
    return runs, theirs


def optimum(given, problem, library):
    """f* by Newton's method: the difference is at most |grad f|^2 / (2 l2)."""
    _, x = library.train(0, 1e-10)
    norm = problem.gradient_norm(x)
    if norm**2 / (2 * given.l2) > 1e-9:
        raise RunError(f"LIBLINEAR found no optimum: the norm of the gradient is {norm:.1e}")
    return problem.value(x)


def speed_table(problem, runs):
    lines = ["| updates | threads | ms per epoch (processor) | minimum | updates/s | "
             "locked / this | ratio of the minima |", "|---|---:|---:|---:|---:|---:|---:|"]
    for (sharing, threads), passes in runs.items():
        times = [time for run in passes for time in run["steps"]]
        locked = [wall for run in runs["locked", threads] for wall, _ in run["steps"]]
        walls = [wall for wall, _ in times]
        median = statistics.median(walls)
        lines.append(
            f"| {sharing} | {threads} | {cell(times)} | {min(walls) * 1e3:.2f} | "
            f"{len(problem.rows) / median:,.0f} | {statistics.median(locked) / median:.2f} | "
            f"{min(locked) / min(walls):.2f} |")
    return lines


def gap_table(f_star, runs, theirs):
    lines = ["| solver | " + " | ".join(f"gap {gap:g}" for gap in GAPS) + " | epochs for each |",
             "|---|" + "---:|" * (len(GAPS) + 1)]
    targets = [f_star * (1 + gap) for gap in GAPS]
    for (sharing, threads), passes in runs.items():
        cells = [cell([times_to(run, target) for run in passes]) for target in targets]
        epochs = [statistics.median([epochs_to(run, target) for run in passes])
                  for target in targets]
        lines.append(f"| {sharing}, threads: {threads} | " + " | ".join(cells) + " | "
                     + ", ".join(f"{count:g}" for count in epochs) + " |")
    for solver, passes in theirs.items():
        cells = [cell([min((times for times, f in one if f <= target), default=None)
                       for one in passes]) for target in targets]
        lines.append(f"| {liblinear.SOLVERS[solver]} | " + " | ".join(cells) + " | |")
    return lines


def run(words):
    given, where = parse(words), header()
    problem = liblinear.Problem(given.data, given.l2)
    library = None if liblinear.absent() else liblinear.Liblinear(problem)
    runs, theirs = measure(given, problem, library)
    print(f"{where}; {given.passes} passes\n")
    print(f"{given.data.name}: {len(problem.rows)} rows, {problem.columns} columns, "
          f"{sum(map(len, problem.rows))} entries; l2 = {given.l2:g}, rows of length 1; "
          f"step size {given.step:g}, times {given.decay:g} after each epoch\n")
    print("\n".join(speed_table(problem, runs)) + "\n")
    if not library:
        print(f"LIBLINEAR: {liblinear.absent()}")
        return 0
    print("Milliseconds until (f - f*) / f* is at most the gap (in brackets: processor time):\n")
    print("\n".join(gap_table(optimum(given, problem, library), runs, theirs)))
    return 0
