"""Trains a PyTorch network in 8 processes with Starling, beside an all-reduce over Gloo.

Run as `starling-bench training`.
The network has 784-64-10 units and learns Fashion-MNIST; training_process.py divides the classes
unevenly. The same loop uses starling.torch.attach, or an all-reduce of the parameters. Neither side
encrypts.
  accuracy  the test accuracy of the worst process
  time      whole periods, including the steps of training
  faults    one process is killed in its 200th of 400 steps, or stops with open connections

Writes  Markdown tables to stdout, progress to stderr.
Exits   with 0, with 1 if a program is missing or fails, with 2 on a bad option.
"""

import pathlib
import statistics
from typing import NamedTuple

import jobs
from command import header, note, parser_of
from launcher.project import RunError

PROCESSES = 8
CONFIG = f"""shared.security = "none"  # as Gloo
local.bind = "tcp://127.0.0.1:*"
shared.topology.nodes = {PROCESSES}
"""
OPTIONS = {"processes": PROCESSES, "every": 1, "steps": 1000, "batch": 32, "hidden": 64,
           "seconds": 240, "gloo": False, "signal": None}


class Way(NamedTuple):
    """How the processes average their parameters: options of training_process.py, and keys."""

    title: str
    options: dict
    config: str = ""


POOLED = Way("one process with all data", {"processes": 1, "batch": 32 * PROCESSES})
GLOO = Way("Gloo, all-reduce", {"gloo": True})
EXACT = Way("Starling, complete graph: the exact mean", {}, 'shared.topology.kind = "complete"\n')
RELAY = Way("Starling, relay on the exponential graph: the exact mean", {},
            'shared.topology.kind = "exponential"\nshared.mixing.acceleration = "relay"\n')
DEFAULT = Way("Starling, exponential graph: 5 % of the differences stay", {},
              'shared.topology.kind = "exponential"\nshared.mixing.acceleration = "chebyshev"\n')
NEIGHBORS = Way("Starling, ring: only the mean with two neighbors", {},
                'shared.topology.kind = "ring"\nshared.mixing.steps = 1\n')


class Bench:
    """Runs the processes. data: folder of Fashion-MNIST; programs: folder of our programs."""

    def __init__(self, data, programs):
        self._data, self._programs = data, programs

    def start(self, way, **options):
        """What each process that was not killed tells: its figures, or a "problem"."""
        options = {**OPTIONS, **way.options, **options, "data": self._data,
                   "config": way.config and CONFIG + way.config}
        return jobs.call("training_process", self._programs, options, options["seconds"] + 120)

    def run(self, way, **options):
        """The figures of all processes. Errors: RunError if one has a problem."""
        results = self.start(way, **options)
        for result in results:
            if "problem" in result:
                raise RunError(f"{way.title}: process {result['id']}: {result['problem']}")
        note(f"{way.title} {' '.join(f'--{key} {value}' for key, value in options.items())}: "
             f"accuracy {worst(results):.4f}, {period(results) * 1e3:.3g} ms")
        return results


def period(results):
    """Seconds, of the slowest process."""
    return max(result["period_seconds"] for result in results)


def worst(results):
    """The test accuracy of the worst process."""
    return min(result["accuracy"] for result in results)


def table(*head):
    print("| " + " | ".join(head) + " |\n|---|" + "---:|" * (len(head) - 1))


def accuracy(bench, given):
    table("test accuracy of the worst process", *(f"`every={every}`" for every in given.every))
    pooled = f"{worst(bench.run(POOLED, steps=given.steps)):.4f}"
    print(f"| {POOLED.title} |{f' {pooled} |' * len(given.every)}", flush=True)
    for way in (EXACT, DEFAULT, NEIGHBORS, GLOO):
        cells = [f"{worst(bench.run(way, steps=given.steps, every=every)):.4f}"
                 for every in given.every]
        print(f"| {way.title} | {' | '.join(cells)} |", flush=True)


def time(bench, given):
    """The time of a period, from one average to the next."""
    table("average", "`every`", "ms in a period", "relative to Gloo", "each pass")
    ways = (GLOO, EXACT, RELAY, DEFAULT, NEIGHBORS)
    for every in given.every:
        options = {"steps": 30 * every + 170, "every": every, "hidden": given.hidden}
        found = {way.title: [] for way in ways}
        for number in range(given.passes):
            for way in ways if number % 2 == 0 else ways[::-1]:
                found[way.title].append(period(bench.run(way, **options)))
        for way in ways:
            own = found[way.title]
            ratios = sorted(one / gloo for one, gloo in zip(own, found[GLOO.title]))
            cells = [f"{statistics.median(own) * 1e3:.3g}",
                     f"{statistics.median(ratios):.2f}", " ".join(f"{r:.2f}" for r in ratios)]
            print(f"| {way.title} | {every} | {' | '.join(cells)} |", flush=True)


def faults(bench, given):
    """After half of the steps, one process dies, or stops without closing its connections."""
    table("one of 8 processes", "average", "others that finish", "their accuracy", "problem")
    for fault, name in (("dies", "SIGKILL"), ("hangs", "SIGSTOP")):
        for way in (EXACT, GLOO):
            others = bench.start(way, steps=400, signal=name, seconds=60)
            done = [result for result in others if "accuracy" in result]
            shown = f"{worst(done):.4f}" if done else ""
            problem = next((other["problem"] for other in others if "problem" in other), "")
            print(f"| {fault} | {way.title} | {len(done)} of {len(others)} | {shown} | {problem} |",
                  flush=True)


PARTS = {part.__name__: part for part in (accuracy, time, faults)}


def run(words):
    parser = parser_of("training", __doc__.splitlines()[0])
    add = parser.add_argument
    add("part", choices=PARTS, help="what to measure")
    add("--data", metavar="DIR", required=True, type=pathlib.Path,
        help="folder with fashion-{train,test}-{images-idx3,labels-idx1}-ubyte.gz")
    add("--every", metavar="K", type=int, nargs="+", default=[1, 10],
        help="steps between two averages (default: 1 10)")
    add("--steps", metavar="S", type=int, default=1000,
        help="for accuracy: steps of training (default: 1000)")
    add("--hidden", metavar="H", type=int, default=64,
        help="for time: units of the hidden layer, 795 parameters each (default: 64)")
    add("--passes", metavar="P", type=int, default=3, help="for time: passes (default: 3)")
    given = parser.parse_args(words)
    if not (given.data / "fashion-train-images-idx3-ubyte.gz").is_file():
        raise RunError(f"--data {given.data}: there is no fashion-train-images-idx3-ubyte.gz")
    jobs.require_torch()
    print(f"{header()}\n")
    PARTS[given.part](Bench(given.data, given.bin), given)
    return 0
