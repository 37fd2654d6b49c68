"""Measures the headline figures in one run, with default settings and keys.

Run as `starling-bench headline`, as root. docs/internals/benchmarks.md gives the method of each
row. Most jobs are those of the benchmarks design, troubles, language, mean and fit.

Writes  the machine and a Markdown table to stdout, and the figures behind it to stderr.
Exits   with 0, with 1 if a program is missing or a row fails, with 2 on a bad option.
        The other rows still run after one has failed.
"""

import json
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
from headline_table import Line
from launcher import charts
from launcher.processes import output_of
from launcher.project import ROOT, RunError, find_program

NAME = "starling-bench headline"
FULL = Namespace(hosts=16, mortals=8, target=0.25, steps=2000, values=10**7, passes=3, rows=100_000,
                 large_steps=40, tuned_steps=100, distant=12, vector=125_000, ring=16)
QUICK = Namespace(hosts=4, mortals=4, target=1.5, steps=40, values=10**5, passes=1, rows=2000,
                  large_steps=2, tuned_steps=2, distant=4, vector=1000, ring=4)
SEED, PROCESSES = 1, 4
SKEW, STRONG_SKEW = 0.5, 0.1  # of the Dirichlet distribution of the classes
DEATH_TARGET = 0.5  # this loss is enough to show that a job goes on
DELAY, EQUAL_OBJECTIVES = "20ms", 1e-9
LIMIT = 150  # seconds of one training on distant hosts


def train(given: Namespace, way: str, trouble: str, hosts: int,
          skew: float = SKEW) -> troubles.Training:
    target = max(given.size.target, DEATH_TARGET if trouble == "death" else 0)
    job = Namespace(bin=given.bin, nodes=hosts, skew=skew, target=target, limit=LIMIT)
    return troubles.train(way, trouble, SEED, job)


def troubles_row(given: Namespace) -> list[Line]:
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


def design_row(given: Namespace) -> list[Line]:
    found = design.measure(given.bin, given.size.distant, given.size.vector, weak=False)
    note("\n".join(f"{role}: {one}" for role, one in found.items()))
    ours = found["design, schedule"].seconds
    best = min(found[f"standard, {kind}"].seconds for kind in ("schedule", "static"))
    task = f"{given.size.distant} hosts in three regions mix on a designed graph"
    return [Line(task, "seconds", ours, "the best standard graph", best),
            Line(task, "seconds", ours, "a ring", found["ring"].seconds)]


def chebyshev_row(given: Namespace) -> list[Line]:
    seconds, objectives = {}, []
    for way, keys in (("Chebyshev", ""), ("plain gossip", "mixing.acceleration=none"),
                      ("exact sums", "mixing.acceleration=auto algorithm.kind=auto")):
        began = time.monotonic()
        summary = json.loads(output_of([
            find_program(given.bin, "starling"), "run", ROOT / "configs/gossip.toml", "--keys",
            "--nodes", given.size.ring, "--faults", f"all delay {DELAY}", "--json",
            "--out", given.folder / way, *(f"--set=shared.{key}" for key in keys.split())]))
        seconds[way] = time.monotonic() - began
        objectives.append(summary["objective"])
        note(f"{way}: {summary['algorithm']}, {summary['gossip_steps']} hops, {objectives[-1]}")
    if max(objectives) - min(objectives) > EQUAL_OBJECTIVES:
        raise RunError(f"the ways end at different objectives: {objectives}")
    task = f"a ring of {given.size.ring} distant nodes fits by Chebyshev gossip"
    return [Line(task, "seconds", seconds["Chebyshev"], way, seconds[way])
            for way in ("plain gossip", "exact sums")]


def death_row(given: Namespace) -> list[Line]:
    hosts = given.size.mortals
    ours, gloo = (train(given, way, "death", hosts) for way in ("default", "gloo"))
    return [table.death(hosts, ours, gloo)]


def language_row(given: Namespace) -> list[Line]:
    job = Namespace(bin=given.bin, text=given.text, steps=given.size.steps, width=48, rate=0.01,
                    processes=PROCESSES, hosts=None, results=None, deadline=600, unlike=False,
                    paces=None)
    ours, ddp = (language.train(language.WAYS[way], SEED, job) for way in ("slow", "ddp"))
    task = f"{PROCESSES} hosts train a small transformer with `slow_links=True`"
    return [Line(task, "MB", ours["bytes"] / 1e6, "DDP", ddp["bytes"] / 1e6),
            Line(task, "loss", ours["loss"], "DDP", ddp["loss"])]


def size_row(given: Namespace) -> list[Line]:
    job = Namespace(bin=given.bin, steps=given.size.large_steps)
    ours, ddp = (size.measure(case, job) for case in ("loopback", "ddp"))
    return [Line("2 hosts average distilgpt2", cost, factor * max(host[key] for host in ours),
                 "DDP", theirs) for cost, key, factor, theirs in (
                     ("% of the time", "share", 100, 100 * max(host["share"] for host in ddp)),
                     ("steps per pass", "steps_per_pass", 1, 1))]


def tuning_row(given: Namespace) -> list[Line]:
    job = Namespace(bin=given.bin, model="distilgpt2", data=given.text, paces=[1, 1], rate=None,
                    steps=given.size.tuned_steps, seeds=[SEED])
    (ours,), (alone,) = (passes.train(kind, 0, job) for kind in ("slices", "alone"))
    return [Line(f"2 hosts fine-tune distilgpt2 for {job.steps} steps, with {ours['share']:.0%} of "
                 "the time for averaging", "loss", ours["loss"], "one host alone", alone["loss"])]


def mean_row(given: Namespace) -> list[Line]:
    job = Namespace(bin=given.bin, mbits=0, graph="ring", values=[1000, given.size.values])
    runs = [[mean.measure(job, side, PROCESSES) for side in ("keys", "gloo")]
            for _ in range(given.size.passes)]
    lines = []
    for k, values in enumerate(job.values):
        ours, gloo = (statistics.median(one[k]["seconds"] for one in side) for side in zip(*runs))
        lines.append(Line(f"{PROCESSES} close hosts average {values:,} numbers, encrypted", "ms",
                          1e3 * ours, "Gloo, which does not encrypt", 1e3 * gloo))
    return lines


def fit_row(given: Namespace) -> list[Line]:
    if not fit.tuned_blas():
        raise RunError("scikit-learn has no tuned BLAS, which would flatter Starling; "
                       "tools/install-deps --benchmarks installs OpenBLAS")
    lines = []
    for correlation, case in (0.9, "correlated"), (0, "independent"):
        rows, labels = fit.random_table(given.size.rows, correlation)
        ours = fit.median_run(given.bin, given.folder, fit.save(given.folder, rows, labels))
        took, values = zip(*(fit.time_solver(rows, labels, solver, ours["objective"])
                             for solver in fit.DENSE_SOLVERS.split(",")))
        if ours["objective"] > min(values) + fit.ACCURACY:
            raise RunError(f"Starling has stopped at {ours['objective']}, above {min(values)}")
        lines.append(Line(f"2 sites fit {given.size.rows:,} rows of {fit.COLUMNS} {case} columns",
                          "seconds", ours["wall_seconds"], "scikit-learn", min(took)))
    return lines


ROWS = {"chebyshev": chebyshev_row, "design": design_row, "troubles": troubles_row,
        "death": death_row, "language": language_row, "size": size_row, "tuning": tuning_row,
        "mean": mean_row, "fit": fit_row}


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
                print(*(line.text() for line in ROWS[name](given)), sep="\n", flush=True)
            except (RunError, TimeoutError) as error:
                note(f"{NAME}: the row {name} has failed: {error}")
                failures += 1
            note(f"the row {name} took {time.monotonic() - began:.0f} s")
    return 1 if failures else 0
