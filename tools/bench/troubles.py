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
import pathlib
import statistics
from typing import NamedTuple

import jobs
from command import header, note, parser_of
from launcher import charts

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
    options = vars(given) | {"way": way, "trouble": trouble, "seed": seed}
    done = Training(**jobs.call("troubles_job", given.bin, options, given.limit + START_SECONDS))
    note(f"{WAYS[way]}, {trouble}, seed {seed}: loss {done.curve[-1][1]:.3f} after "
         f"{done.seconds:.1f} s and {done.periods} periods")
    return done


def cell(runs: list[Training], limit: float) -> str:
    seconds = statistics.median(one.seconds for one in runs)
    return f"over {limit:g}" if seconds > limit else f"{seconds:.1f}"


def run(words: list[str]) -> int:
    parser = parser_of("troubles", __doc__.splitlines()[0])
    add = parser.add_argument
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
    if "gloo" in given.ways:
        jobs.require_torch()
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
