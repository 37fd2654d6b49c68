"""Trains on unequal, distant and unreliable hosts: Gloo, the exact mean, and two ways of gossip.

Run as `starling-bench troubles`, as root. docs/internals/benchmarks.md describes the job.
The ways are
  gloo      Gloo's all-reduce. Its ring makes many round trips, so the delay alone slows it down
  exact     the exact mean on a complete graph; tuned: the same with one chunk for each host
  patient   the same with shared.synchrony.mode = "auto", and the mix runs beside the next work
  step      gossip in step: hypercube_exchange, with one gossip step per mix
  pairwise  pairwise gossip with its defaults
  default   no setting: the exact mean on a ring

Writes  a Markdown table to stdout, progress to stderr.
Exits   with 0, with 1 if a program is missing or fails, with 2 on a bad option.
"""

import argparse
import json
import pathlib
import statistics
import sys
from typing import NamedTuple

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from exchange_peers import PYTHON, no_torch  # noqa: E402 (after the path)
from exchange_report import header  # noqa: E402
from launcher import charts  # noqa: E402
from launcher.processes import run_together  # noqa: E402
from launcher.project import PROGRAMS, ArgumentParser, RunError, exit_code_of  # noqa: E402

NAME = "starling-bench troubles"
WAYS = {"gloo": "Gloo", "exact": "exact mean", "patient": "exact, patient", "step": "in step",
        "pairwise": "pairwise", "tuned": "exact, tuned chunk", "default": "exact, ring"}
TROUBLES = {"none": "none", "jitter": "work varies by 40 %", "host": "one host is 5 times slower",
            "link": "one link is 10 times slower", "freezes": "every 5 s, a host freezes for 3 s",
            "all": "all four"}
START_SECONDS = 150


class Training(NamedTuple):
    curve: list[tuple[float, float]]  # the loss over the time
    reached: bool  # the target
    failed: bool  # a death has ended another process
    periods: int  # of all hosts
    pause: float  # the longest time in which no host ended a period; after the death, if any

    @property
    def seconds(self) -> float:
        return self.curve[-1][0]


def train(way: str, trouble: str, seed: int, given: argparse.Namespace) -> Training:
    """Runs until the loss reaches the target or the time is over."""
    options = [way, trouble, "--nodes", given.nodes, "--seed", seed, "--skew", given.skew,
               "--target", given.target, "--limit", given.limit]
    # With its own process ids, no process of the job outlives it. OpenMP seeks them in /proc.
    command = ["setpriv", "--pdeathsig", "KILL", "unshare", "--pid", "--kill-child", "--mount-proc",
               PYTHON, pathlib.Path(__file__).with_name("troubles_job.py"), *options]
    environment = {"PYTHONPATH": str(given.bin.resolve().parent / "python"),
                   "OMP_NUM_THREADS": "1", "OPENBLAS_NUM_THREADS": "1"}
    (text,) = run_together([command], given.limit + START_SECONDS, environment)
    done = Training(**json.loads(text))
    print(f"{WAYS[way]}, {trouble}, seed {seed}: loss {done.curve[-1][1]:.3f} after "
          f"{done.seconds:.1f} s and {done.periods} periods", file=sys.stderr, flush=True)
    return done


def cell(runs: list[Training], limit: float) -> str:
    seconds = statistics.median(one.seconds for one in runs)
    return f"over {limit:g}" if seconds > limit else f"{seconds:.1f}"


def run(words: list[str]) -> int:
    parser = ArgumentParser(NAME, description=__doc__.splitlines()[0])
    add = parser.add_argument
    add("--bin", metavar="DIR", type=pathlib.Path, default=PROGRAMS, help="folder of the programs")
    add("--ways", metavar="WAY", nargs="+", choices=WAYS, default=list(WAYS)[:5],
        help=f"the columns, of {' '.join(WAYS)} (default: the first five)")
    add("--troubles", metavar="NAME", nargs="+", choices=TROUBLES, default=["none", "all"],
        help=f"the rows, of {' '.join(TROUBLES)} (default: none all)")
    add("--nodes", metavar="N", type=int, choices=(4, 8, 16, 32), default=16, help="default: 16")
    add("--skew", metavar="A", type=float, default=0.5,
        help="of the Dirichlet distribution of the classes; less is more uneven (default: 0.5)")
    add("--seeds", metavar="S", type=int, nargs="+", default=[1], help="default: 1")
    add("--target", metavar="LOSS", type=float, default=0.25, help="default: 0.25")
    add("--limit", metavar="S", type=float, default=200, help="of one job (default: 200)")
    add("--svg", metavar="FILE", type=pathlib.Path, help="draws the first seed of the last row")
    given = parser.parse_args(words)
    if "gloo" in given.ways and (reason := no_torch()):
        raise RunError(f"{reason}; tools/install-deps --benchmarks installs it")
    print(f"{header()}\n\n| trouble | {' | '.join(WAYS[way] for way in given.ways)} |\n"
          f"|---|{'---:|' * len(given.ways)}")
    for trouble in given.troubles:
        row = {way: [train(way, trouble, seed, given) for seed in given.seeds]
               for way in given.ways}
        cells = (cell(runs, given.limit) for runs in row.values())
        print(f"| {TROUBLES[trouble]} | {' | '.join(cells)} |", flush=True)
    if given.svg:
        series = [charts.Series(WAYS[way], charts.thin(runs[0].curve), [], color)
                  for color, (way, runs) in enumerate(row.items())]
        title = f"Loss of the mean model on {given.nodes} hosts; troubles: {TROUBLES[trouble]}"
        given.svg.write_text(charts.chart(title, series, "time", charts.in_seconds) + "\n", "utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(exit_code_of(NAME, lambda: run(sys.argv[1:])))
