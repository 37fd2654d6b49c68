"""What a neighbor call costs: hops between distant hosts, and processor time in starling.run.

The hosts are network namespaces, which needs root. All links are encrypted.
The start of starling.run grows with the square of the nodes: each checks the signatures of all.
"""

import argparse
import os
import statistics
import sys
import tempfile
import time
from typing import Any

import jobs
from command import parser_of
from network import Host, emulated

VALUES = 100
RATE = 1e8  # bytes per second of each host


def mix_on(node: Any, calls: int) -> tuple[float, float]:
    """The seconds and the control bytes of one call."""
    x = [float(node.id)] * VALUES
    began, control = time.monotonic(), node.stats()["control_bytes_sent"]
    for _ in range(calls):
        x = node.neighbor_mix(x)
    return ((time.monotonic() - began) / calls,
            (node.stats()["control_bytes_sent"] - control) / calls)


def be_host(host: Host, given: argparse.Namespace, folder: str) -> tuple[float, float]:
    import numpy

    import starling

    settings = {"local.bind": host.bind, "local.grace": 10}
    with starling.Node(None, numpy.zeros(1), id=host.id, meet=f"{folder}/meet", out=f"{folder}/out",
                       graph=starling.Graph("ring", given.hosts), set=settings) as node:
        mix_on(node, given.hosts)  # until all have started
        return mix_on(node, given.calls)


def measure_hops(given: argparse.Namespace) -> None:
    with (emulated([RATE] * given.hosts, given.delay) as hosts,
          tempfile.TemporaryDirectory() as folder):
        seconds, control = zip(*jobs.run(lambda host: be_host(host, given, folder), hosts))
    print(f"ring of {given.hosts} hosts, {1e3 * given.delay:g} ms apart: "
          f"{max(seconds) / given.delay:.2f} hops and {statistics.mean(control):.0f} control bytes "
          "per call and node")


def measure_processor(given: argparse.Namespace) -> None:
    import starling

    for calls in (1, given.calls):
        before = sum(os.times()[:4])
        starling.run(lambda node: mix_on(node, calls), "ring", given.nodes)  # noqa: B023
        print(f"starling.run on a ring of {given.nodes}, {calls} x {VALUES} values: "
              f"{sum(os.times()[:4]) - before:.1f} s of processor time")


def run(words: list[str]) -> int:
    parser = parser_of("neighbors", __doc__)
    parser.add_argument("--hosts", type=int, default=16, help="0: only the processor time")
    parser.add_argument("--delay", type=float, default=0.025, help="in seconds, one way")
    parser.add_argument("--nodes", type=int, default=64, help="of starling.run")
    parser.add_argument("--calls", type=int, default=150)
    given = parser.parse_args(words)
    sys.path.insert(0, str(given.bin.resolve().parent / "python"))
    if given.hosts > 0:
        measure_hops(given)
    measure_processor(given)
    return 0
