"""One job of `starling-bench mean`: one side averages vectors of ascending lengths."""

import argparse
import contextlib
import pathlib
import statistics
import time
from collections.abc import Callable
from typing import Any

import numpy

import jobs
from launcher.project import RunError
from network import MBIT, Host, emulated, loopback

Call = Callable[[], Any]
SETTINGS: dict[str, dict[str, object]] = {
    "plain": {"shared.security": "none"},
    "header": {"shared.security": "none", "shared.checksum": "header"},
    "long-chunks": {"shared.security": "none", "shared.chunk": 1 << 20},
    "keys": {},
    "bfloat16": {"shared.compression.codec": "bfloat16"},
    "chebyshev": {"shared.security": "none", "shared.mixing.acceleration": "chebyshev"},
    "one-peer": {"shared.security": "none", "shared.topology.kind": "hypercube_exchange",
                 "shared.mixing.steps": 1},
    # With this bound, each mix waits for a transfer.
    "pairwise": {"shared.security": "none", "shared.synchrony.mode": "pairwise",
                 "shared.synchrony.bound": 0},
}


def resident(key: str) -> int:
    status = pathlib.Path("/proc/self/status").read_text("ascii")
    return 1024 * int(status.split(key + ":")[1].split()[0])


def over_gloo(host: Host, given: argparse.Namespace, x: Any) -> tuple[Call, Call, Call]:
    """Returns the mean, a barrier, and the end, which returns the bytes sent if it knows them."""
    import torch.distributed

    jobs.join_gloo(host, given.nodes, given.folder / f"store-{x.size}")
    tensor = torch.from_numpy(x)

    def mean() -> None:
        torch.distributed.all_reduce(tensor)
        tensor.div_(given.nodes)

    def end() -> None:
        torch.distributed.barrier()
        torch.distributed.destroy_process_group()

    return mean, torch.distributed.barrier, end


def over_mpi(host: Host, given: argparse.Namespace, x: Any) -> tuple[Call, Call, Call]:
    from mpi4py import MPI

    def mean() -> None:
        MPI.COMM_WORLD.Allreduce(MPI.IN_PLACE, x)
        numpy.divide(x, given.nodes, out=x)

    return mean, MPI.COMM_WORLD.Barrier, MPI.COMM_WORLD.Barrier


def over_starling(host: Host, given: argparse.Namespace, x: Any) -> tuple[Call, Call, Call]:
    import starling

    settings = {"shared.topology.nodes": given.nodes, "shared.topology.kind": given.graph,
                "local.bind": host.bind, **SETTINGS[given.side]}
    node = starling.Node(None, x, id=host.id, meet=f"{given.folder}/meet-{x.size}",
                         out=f"{given.folder}/run-{x.size}", set=settings)

    def end() -> Any:
        sent = node.stats()["bytes_sent"]
        if given.side == "pairwise":  # timing decides each result, but not the mean of all
            node.finish(x)
            x.fill(host.id)
            node.mix(x)
            node.finish(x)
        node.close()
        return sent

    return lambda: node.mix(x), lambda: node.mean(0), end


def measure(host: Host, given: argparse.Namespace, values: int) -> dict[str, float]:
    x = numpy.ones(values, numpy.float32)
    before = resident("VmRSS")
    opened = {"gloo": over_gloo, "mpi": over_mpi}.get(given.side, over_starling)
    mean, barrier, end = opened(host, given, x)
    times, used = [], []
    for _ in range(1 + max(3, min(100, 15_000_000 // values))):
        x.fill(host.id)
        barrier()
        began, used_before = time.perf_counter(), time.process_time()
        mean()
        times.append(time.perf_counter() - began)
        used.append(time.process_time() - used_before)
    tolerance = 0.05 * given.nodes if given.side in ("bfloat16", "chebyshev") else 1e-6
    sent, expected = end(), (given.nodes - 1) / 2
    if given.side == "one-peer":
        rounds = given.nodes.bit_length() - 1
        expected = (host.id + (host.id ^ 1 << (len(times) - 1) % rounds)) / 2
    if max(abs(value - expected) for value in (x.min(), x.max())) > tolerance:
        raise RunError(f"the mean over {given.side} is wrong: from {x.min()} to {x.max()}")
    return {"seconds": statistics.median(times[1:]), "processor": statistics.median(used[1:]),
            "memory": (resident("VmHWM") - before) / x.nbytes,
            "sent": (sent or 0) / len(times) / x.nbytes}


def run(given: argparse.Namespace) -> list[list[dict[str, float]]] | None:
    """The figures of each process for each length."""
    def work(host: Host) -> list[dict[str, float]]:
        if given.side == "gloo":
            __import__("torch")  # its own memory does not count
        return [measure(host, given, values) for values in given.values]

    if given.side == "mpi":  # mpirun has started the processes
        from mpi4py import MPI

        figures: list[Any] | None = MPI.COMM_WORLD.gather(work(Host(MPI.COMM_WORLD.rank)))
        return figures
    lines = [given.mbits * MBIT] * given.nodes
    with emulated(lines) if given.mbits else contextlib.nullcontext(loopback(given.nodes)) as hosts:
        return jobs.run(work, hosts)
