#!/usr/bin/env python3
"""What a neighbor call costs: hops between distant hosts, and processor time in starling.run.

The hosts are network namespaces, which needs root. All links are encrypted.
The start of starling.run grows with the square of the nodes: each checks the signatures of all.
"""

import argparse
import concurrent.futures
import multiprocessing
import os
import pathlib
import statistics
import sys
import tempfile
import time
from typing import Any

from distant_hosts import address_of, distant_hosts
from shaped_link import enter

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


def be_host(id: int, namespace: int, given: argparse.Namespace, folder: str) -> tuple[float, float]:
    import numpy

    import starling

    enter(namespace)
    settings = {"local.bind": f"tcp://{address_of(id)}:*", "local.grace": 10}
    with starling.Node(None, numpy.zeros(1), id=id, meet=f"{folder}/meet", out=f"{folder}/out",
                       graph=starling.Graph("ring", given.hosts), set=settings) as node:
        mix_on(node, given.hosts)  # until all have started
        return mix_on(node, given.calls)


def measure_hops(given: argparse.Namespace) -> None:
    with (distant_hosts([RATE] * given.hosts, given.delay) as namespaces,
          tempfile.TemporaryDirectory() as folder,
          concurrent.futures.ProcessPoolExecutor(
              given.hosts, multiprocessing.get_context("fork")) as pool):
        hosts = [pool.submit(be_host, id, namespace, given, folder)
                 for id, namespace in enumerate(namespaces)]
        seconds, control = zip(*(host.result() for host in hosts))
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


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=pathlib.Path, required=True, help="the built programs")
    parser.add_argument("--hosts", type=int, default=16, help="0: only the processor time")
    parser.add_argument("--delay", type=float, default=0.025, help="in seconds, one way")
    parser.add_argument("--nodes", type=int, default=64, help="of starling.run")
    parser.add_argument("--calls", type=int, default=150)
    given = parser.parse_args()
    sys.path.insert(0, str(given.bin.resolve().parent / "python"))
    if given.hosts > 0:
        measure_hops(given)
    measure_processor(given)


if __name__ == "__main__":
    main()
