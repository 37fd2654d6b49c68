"""Measures the table of the README in one run, with default settings and keys.

Run as `starling-bench headline`, as root. docs/internals/benchmarks.md gives the method of each
row. The jobs are those of the benchmarks design, troubles, language, mean and fit.

Writes  the machine and a Markdown table to stdout, and the figures behind it to stderr.
Exits   with 0, with 1 if a program is missing or a row fails, with 2 on a bad option.
        The other rows still run after one has failed.
"""

import pathlib
import statistics
import tempfile
import time
import warnings
from argparse import Namespace

import data_sets
import design
import fit
import headline_table as table
import jobs
import language
import mean
import passes
import size
import troubles
from command import add_quick, header, note, parser_of
from launcher import charts
from launcher.processes import output_of
from launcher.project import RunError

NAME = "starling-bench headline"
FULL = Namespace(hosts=16, mortals=8, target=0.25, steps=2000, values=10**7, passes=3, rows=100_000,
                 large_steps=40, tuned_steps=100, distant=12, vector=125_000)
QUICK = Namespace(hosts=4, mortals=4, target=1.5, steps=40, values=10**5, passes=1, rows=2000,
                  large_steps=2, tuned_steps=2, distant=4, vector=1000)
SEED, PROCESSES = 1, 4
SKEW, STRONG_SKEW = 0.5, 0.1  # of the Dirichlet distribution of the classes
DEATH_TARGET = 0.5  # this loss is enough to show that a job goes on
LIMIT = 150  # seconds of one training on distant hosts


def train(given: Namespace, way: str, trouble: str, hosts: int,
          skew: float = SKEW) -> troubles.Training:
    target = max(given.size.target, DEATH_TARGET if trouble == "death" else 0)
    job = Namespace(bin=given.bin, nodes=hosts, skew=skew, target=target, limit=LIMIT)
    return troubles.train(way, trouble, SEED, job)


def troubles_row(given: Namespace) -> str:
    hosts = given.size.hosts
    gossip, exact = ((train(given, way, "none", hosts), train(given, way, "all", hosts))
                     for way in ("pairwise", "exact"))
    if given.svg:
        series = [charts.Series(f"{way}, {state}", charts.thin(run.curve), [], color, dash)
                  for color, (way, runs) in enumerate((("gossip", gossip), ("all-reduce", exact)))
                  for run, state, dash in zip(runs, ("calm", "troubles"), (1, 0))]
        title = f"Loss on {hosts} distant hosts, with and without slow and freezing ones"
        given.svg.write_text(charts.chart(title, series, "time", charts.in_seconds) + "\n", "utf-8")
    uneven = (train(given, "pairwise", "all", hosts, STRONG_SKEW),
              train(given, "exact", "none", hosts, STRONG_SKEW))
    return table.troubles(hosts, gossip, exact, uneven)


def design_row(given: Namespace) -> str:
    found = design.measure(given.bin, given.size.distant, given.size.vector, weak=False)
    note("\n".join(f"{role}: {one}" for role, one in found.items()))
    ours = found["design, schedule"].seconds
    best = min(found[f"standard, {kind}"].seconds for kind in ("schedule", "static"))
    return table.design(given.size.distant, given.size.vector, ours, best, found["ring"].seconds)


def death_row(given: Namespace) -> str:
    hosts = given.size.mortals
    ours, gloo = (train(given, way, "death", hosts) for way in ("default", "gloo"))
    return table.death(hosts, ours, gloo)


def language_row(given: Namespace) -> str:
    job = Namespace(bin=given.bin, text=given.text, steps=given.size.steps, width=48, rate=0.01,
                    processes=PROCESSES, hosts=None, results=None, deadline=600, unlike=False,
                    paces=None)
    ours, ddp = (language.train(language.WAYS[way], SEED, job) for way in ("slow", "ddp"))
    return table.slow_links(PROCESSES, (ours["bytes"], ddp["bytes"]), (ours["loss"], ddp["loss"]))


def size_row(given: Namespace) -> str:
    job = Namespace(bin=given.bin, steps=given.size.large_steps)
    ours, ddp = (size.measure(case, job) for case in ("loopback", "ddp"))
    shares = max(host["share"] for host in ours), max(host["share"] for host in ddp)
    return table.real_size(shares, max(host["steps_per_pass"] for host in ours))


def tuning_row(given: Namespace) -> str:
    job = Namespace(bin=given.bin, model="distilgpt2", data=given.text, paces=[1, 1], rate=None,
                    steps=given.size.tuned_steps, seeds=[SEED])
    (ours,), (alone,) = (passes.train(kind, 0, job) for kind in ("slices", "alone"))
    return table.tuning(job.steps, (ours["loss"], alone["loss"]), ours["share"])


def mean_row(given: Namespace) -> str:
    job = Namespace(bin=given.bin, mbits=0, graph="ring", values=[1000, given.size.values])
    runs = [[mean.measure(job, side, PROCESSES) for side in ("keys", "gloo")]
            for _ in range(given.size.passes)]
    seconds = {}
    for k, values in enumerate(job.values):
        ours, gloo = (statistics.median(one[k]["seconds"] for one in side) for side in zip(*runs))
        note(f"{values:,} values: {1e3 * ours:.3g} ms, Gloo {1e3 * gloo:.3g} ms")
        seconds[f"for {values:,} numbers"] = ours, gloo
    return table.times(f"{PROCESSES} hosts average a vector over a fast network, encrypted",
                       "Gloo's all-reduce, which does not encrypt", seconds)


def fit_row(given: Namespace) -> str:
    if not fit.tuned_blas():
        raise RunError("scikit-learn has no tuned BLAS, which would flatter Starling; "
                       "tools/install-deps --benchmarks installs OpenBLAS")
    seconds = {}
    for correlation, case in (0.9, "with correlated columns"), (0, "with independent columns"):
        rows, labels = fit.random_table(given.size.rows, correlation)
        ours = fit.median_run(given.bin, given.folder, fit.save(given.folder, rows, labels))
        took, values = zip(*(fit.time_solver(rows, labels, solver, ours["objective"])
                             for solver in fit.DENSE_SOLVERS.split(",")))
        if ours["objective"] > min(values) + fit.ACCURACY:
            raise RunError(f"Starling has stopped at {ours['objective']}, above {min(values)}")
        note(f"{case}: {ours['wall_seconds']:.3f} s, scikit-learn {min(took):.3f} s")
        seconds[case] = ours["wall_seconds"], min(took)
    return table.times(f"2 sites fit a logistic regression to {given.size.rows:,} rows of "
                       f"{fit.COLUMNS} columns", "scikit-learn with all rows in one place", seconds)


ROWS = {"design": design_row, "troubles": troubles_row, "death": death_row,
        "language": language_row, "size": size_row, "tuning": tuning_row, "mean": mean_row,
        "fit": fit_row}


def parse(words: list[str]) -> Namespace:
    parser = parser_of("headline", __doc__.splitlines()[0])
    add = parser.add_argument
    add("--rows", metavar="ROW", nargs="+", choices=ROWS,
        default=[row for row in ROWS if row != "tuning"],
        help=f"of {' '.join(ROWS)} (default: all but tuning, which needs transformers)")
    add("--text", metavar="FILE", type=pathlib.Path,
        help="for the transformer (default: the text of Debian's bible-kjv)")
    add("--svg", metavar="FILE", type=pathlib.Path, help="draws the loss of the row troubles")
    add_quick(parser)
    given: Namespace = parser.parse_args(words)
    given.size = QUICK if given.quick else FULL
    if given.text and not given.text.is_file():
        parser.error(f"--text {given.text}: there is no such file")
    if given.svg and not ("troubles" in given.rows and given.svg.parent.is_dir()):
        parser.error(f"--svg {given.svg} needs the row troubles, and a folder that exists")
    return given


def run(words: list[str]) -> int:
    given, failures = parse(words), 0
    warnings.simplefilter("ignore")  # of scikit-learn's solvers
    jobs.require_torch()
    with tempfile.TemporaryDirectory(prefix="starling-bench-") as folder:
        given.folder = pathlib.Path(folder)
        if {"language", "tuning"} & set(given.rows) and not given.text:
            given.text = data_sets.write_text(given.folder)
        torch = output_of([jobs.PYTHON, "-c", "import torch; print(torch.__version__)"]).strip()
        print(f"{header()}; PyTorch {torch}\n\n{table.HEAD}", flush=True)
        for name in given.rows:
            began = time.monotonic()
            try:
                print(ROWS[name](given), flush=True)
            except (RunError, TimeoutError) as error:
                note(f"{NAME}: the row {name} has failed: {error}")
                failures += 1
            note(f"the row {name} took {time.monotonic() - began:.0f} s")
    return 1 if failures else 0
