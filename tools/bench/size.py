"""Trains a model of real size on two hosts of an open job, beside PyTorch's DDP over Gloo.

Run as `starling-bench size`. The model is distilgpt2, or one of equal shapes without a network.
Starling has its default settings and keys. Each figure is that of the worse host.

time    the share that optimizer.step() takes, from the eleventh step on. For DDP: the time that it
        adds to backward(). A sleep cannot overlap with that, as the work of a GPU could.
pass    the steps in which each value is averaged once, as node.stats() gives them
heard   the steps until a change of one host has reached each tensor of the other
line    the share of its rate that a host sends
join    the time of attach() over the time that the line needs for the bytes received
donor   the longest optimizer.step() of the first host during that join, in seconds
copies  further memory in sizes of the model: steady, and the peaks of the join and of close()

Writes  a Markdown table to stdout.
Exits   with 0, with 1 if a program is missing or fails, with 2 on a bad option.
"""

import argparse
import os
from typing import Any, NamedTuple

import jobs
from command import header, parser_of
from launcher.project import RunError
from network import MBIT

MBITS = 100
BYTES_PER_S = MBITS * MBIT
DEADLINE_S = 900
Hosts = list[dict[str, Any]]


class Case(NamedTuple):
    """A row of the table, and the options of size_job.py for it."""

    title: str
    step: float = 0.5  # seconds
    mbits: float = 0  # 0: loopback
    type: str = "float32"
    ddp: bool = False
    slow_links: bool = False
    closes: bool = False
    mix_share: float | None = None


CASES = {
    "ddp": Case("DDP, loopback, steps of 0.5 s", ddp=True),
    "loopback": Case("loopback, steps of 0.5 s", closes=True),
    "fast": Case("loopback, steps of 0.1 s", step=0.1),
    "tenth": Case("loopback, steps of 0.1 s, `mix_share=0.1`", step=0.1, mix_share=0.1),
    "large": Case("loopback, steps of 0.5 s, more values in bfloat16", type="bfloat16"),
    "ddp-line": Case(f"DDP, {MBITS} Mbit/s", mbits=MBITS, ddp=True),
    "line": Case(f"{MBITS} Mbit/s", mbits=MBITS),
    "lattice": Case(f"{MBITS} Mbit/s, `slow_links=True`", mbits=MBITS, slow_links=True),
}


def measure(name: str, given: argparse.Namespace) -> Hosts:
    options = {"bin": given.bin, "steps": given.steps, **CASES[name]._asdict(),
               "times": given.times if name == "large" else 1}
    return list(jobs.call("size_job", given.bin, options, DEADLINE_S))


def cells(hosts: Hosts) -> list[str]:
    def worst(key: str, form: str) -> str:
        values = [host[key] for host in hosts if host.get(key) is not None]
        return format(max(values), form) if values else ""

    newcomer, sent = hosts[1], min(host.get("sent_per_s", 0) for host in hosts)
    limits = {host["pass_limited_by"] for host in hosts if host.get("pass_limited_by")}
    join = newcomer["join_seconds"] * BYTES_PER_S / newcomer["join_bytes"] if sent else 0
    return [worst("share", ".1%"), worst("steps_per_pass", ".1f"), ", ".join(sorted(limits)),
            str(hosts[0].get("heard_after") or ""), f"{sent / BYTES_PER_S:.0%}" if sent else "",
            f"{join:.2f}" if sent else "", worst("donor_seconds", ".1f"),
            *(worst(key, ".1f") for key in ("copies", "join_copies", "close_copies")),
            worst("suspects", "d")]


def run(words: list[str]) -> int:
    parser = parser_of("size", __doc__.splitlines()[0])
    add = parser.add_argument
    add("--cases", metavar="CASE", nargs="+", choices=CASES, default=list(CASES),
        help=f"the rows, of {' '.join(CASES)} (default: all; the last three need root)")
    add("--steps", metavar="N", type=int, default=40, help="that are measured (default: 40)")
    add("--times", metavar="K", type=int, default=10,
        help="the case large has K times as many values, and needs 1.6 K GB (default: 10)")
    given = parser.parse_args(words)
    if given.steps < 1 or given.times < 1:
        parser.error("--steps and --times need a number from 1 on")
    if os.geteuid() != 0 and any(CASES[name].mbits for name in given.cases):
        raise RunError("a slow line needs root; choose other --cases")
    jobs.require_torch()
    head = ["two hosts", "time", "pass", "limit", "heard", "line", "join", "donor", "copies",
            "copies in the join", "copies in `close()`", "suspects"]
    print(f"{header()}\n\n| {' | '.join(head)} |\n|---|" + "---:|" * (len(head) - 1))
    for name in given.cases:
        print(f"| {CASES[name].title} | {' | '.join(cells(measure(name, given)))} |", flush=True)
    return 0
