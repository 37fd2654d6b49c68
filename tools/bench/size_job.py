#!/usr/bin/env python3
"""One job of size.py: two hosts with a model of real size. Prints one JSON line for each host.

A sleep stands in for the GPU. So the AdamW of the first host makes one whole step, for its state,
and then each gets only the gradient of one bias.
"""

import argparse
import contextlib
import json
import multiprocessing
import os
import pathlib
import socket
import sys
import time
from typing import Any

import torch
from shaped_hosts import DEVICE, address_of, shaped_hosts
from shaped_link import enter

NAME = "distilbert/distilgpt2"
WIDTH, WORDS, PLACES, BLOCKS = 768, 50257, 1024, 6
WARM_UP = 10  # steps
DDP_STEPS = 2
DONOR_KEEPS_S = 12  # its copy of the state, which belongs to the join
Figures = dict[str, Any]


def equal_shapes() -> torch.nn.Module:
    layers = [(WIDTH, 3 * WIDTH), (WIDTH, WIDTH), (WIDTH, 4 * WIDTH), (4 * WIDTH, WIDTH)]
    block = [*layers, *((columns,) for _, columns in layers), *[(WIDTH,)] * 4]
    shapes = [(WORDS, WIDTH), (PLACES, WIDTH), *block * BLOCKS, (WIDTH,), (WIDTH,)]
    return torch.nn.ParameterList(torch.empty(shape).normal_(0, 0.02) for shape in shapes)


def pretrained() -> torch.nn.Module:
    try:
        import transformers
        model: torch.nn.Module = transformers.AutoModelForCausalLM.from_pretrained(NAME)
    except (ImportError, OSError) as error:
        print(f"using random values with the shapes of {NAME}: {error}", file=sys.stderr)
        return equal_shapes()
    return model


class Model(torch.nn.Module):
    """Several times the parameters of another model. A call touches each of them."""

    def __init__(self, base: torch.nn.Module, times: int, dtype: torch.dtype) -> None:
        super().__init__()
        self.values = torch.nn.ParameterList(
            one.detach().to(dtype, copy=True) for _ in range(times) for one in base.parameters())

    def forward(self, scale: float) -> torch.Tensor:
        return scale * torch.stack([one.view(-1)[0] for one in self.values]).sum()

    def probes(self) -> list[torch.Tensor]:
        return [one.detach().view(-1)[-1] for one in self.values[:-1]]


def memory(key: str) -> int:
    lines = pathlib.Path("/proc/self/status").read_text("ascii").splitlines()
    return next(1024 * int(line.split()[1]) for line in lines if line.startswith(key))


def forget_peak() -> None:
    pathlib.Path("/proc/self/clear_refs").write_text("5", "ascii")


def line_bytes() -> tuple[int, int]:
    """Received and sent; zeros on loopback."""
    for line in pathlib.Path("/proc/self/net/dev").read_text("ascii").splitlines():
        name, *counts = line.replace(":", " ").split()
        if name == DEVICE:
            return int(counts[0]), int(counts[8])
    return 0, 0


def with_ddp(me: int, model: Model, given: argparse.Namespace, _: Any) -> Figures:
    def seconds_of(module: torch.nn.Module) -> float:
        began = time.perf_counter()
        for _ in range(DDP_STEPS):
            module(1.0).backward()
        return (time.perf_counter() - began) / DDP_STEPS

    seconds_of(model)
    alone = seconds_of(model)
    os.environ["GLOO_SOCKET_IFNAME"] = DEVICE if given.mbits else "lo"
    torch.distributed.init_process_group("gloo", f"file://{given.folder}/store", rank=me,
                                         world_size=2)
    wrapped = torch.nn.parallel.DistributedDataParallel(model)
    seconds_of(wrapped)  # it arranges its buckets in the second step
    spent = seconds_of(wrapped) - alone
    return {"share": spent / (spent + given.step), "steps_per_pass": 1}


def train(me: int, model: Model, optimizer: Any, given: argparse.Namespace) -> Figures:
    """After the warm-up, host 1 changes one value of each tensor, and host 0 waits for them."""
    spent, heard_after = 0.0, None
    for step in range(-WARM_UP, given.steps):
        if step == 0:
            began, sent, spent = time.perf_counter(), line_bytes()[1], 0.0
            before = [float(probe) for probe in model.probes()]
            for probe in model.probes():
                probe.add_(me)
        time.sleep(given.step)
        spent -= time.perf_counter()
        optimizer.step()
        spent += time.perf_counter()
        if step >= 0 and heard_after is None and all(
                float(probe) > old + 0.1 for probe, old in zip(model.probes(), before)):
            heard_after = step + 1
    seconds = time.perf_counter() - began
    return {"share": spent / seconds, "heard_after": heard_after,
            "sent_per_s": (line_bytes()[1] - sent) / seconds}


def with_starling(me: int, model: Model, given: argparse.Namespace, both: Any) -> Figures:
    import starling.torch

    optimizer = torch.optim.AdamW(model.parameters(), lr=1e-5, foreach=False)
    for one in model.values if me == 0 and given.times == 1 else ():  # more would not fit
        one.grad = torch.zeros_like(one)
        optimizer.step()
        one.grad = None
    model.values[-1].grad = torch.ones_like(model.values[-1])
    size = sum(one.numel() * one.element_size() for one in model.values)

    def state_bytes() -> int:
        return sum(one.numel() * one.element_size()
                   for entries in optimizer.state.values() for one in entries.values())

    usual, files = memory("RssAnon") - state_bytes(), memory("RssFile")
    forget_peak()

    def peak() -> float:
        copies = (memory("VmHWM") - files - usual - state_bytes()) / size
        forget_peak()
        return float(copies)

    if me:
        both.wait()
    began = time.perf_counter()
    node = starling.torch.attach(model, optimizer, slow_links=given.slow_links,
                                 out=given.folder / f"run-{me}",
                                 **{"join" if me else "listen": given.address})
    found: Figures = {"join_seconds": time.perf_counter() - began, "join_bytes": line_bytes()[0]}
    if not me:
        both.wait()
    while not me and not (node.size == 2 and both.n_waiting):
        time.sleep(given.step)
        began = time.perf_counter()
        optimizer.step()
        found["donor_seconds"] = max(found.get("donor_seconds", 0), time.perf_counter() - began)
    both.wait()
    joined = time.perf_counter()
    found |= {"join_copies": peak()} | train(me, model, optimizer, given)
    found |= {key: node.stats().get(key) for key in ("steps_per_pass", "pass_limited_by")}
    while time.perf_counter() - joined < DONOR_KEEPS_S:
        time.sleep(given.step)
        optimizer.step()
    found["copies"] = (memory("RssAnon") - usual - state_bytes()) / size
    both.wait()
    forget_peak()
    node.close(leave=not given.closes)
    logs = (given.folder / f"run-{me}").glob("*/log.txt")
    return found | {"close_copies": peak() if given.closes else None,
                    "suspects": sum(log.read_text("utf-8").count("suspect") for log in logs)}


def host(me: int, namespace: int | None, base: torch.nn.Module, given: argparse.Namespace,
         both: Any) -> None:
    if namespace is not None:
        enter(namespace)
    model = Model(base, given.times, getattr(torch, given.type))
    try:
        found = (with_ddp if given.ddp else with_starling)(me, model, given, both)
    except BaseException:
        both.abort()
        raise
    os.write(1, (json.dumps({"id": me, **found}) + "\n").encode())


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])


def main() -> int:
    parser = argparse.ArgumentParser()
    add = parser.add_argument
    add("--folder", required=True, type=pathlib.Path, help="an empty folder")
    add("--step", type=float, required=True, help="seconds")
    add("--steps", type=int, required=True, help="after the warm-up")
    add("--mbits", type=float, default=0, help="0: loopback")
    add("--times", type=int, default=1)
    add("--type", default="float32")
    for flag in "--ddp", "--slow-links", "--closes":
        add(flag, action="store_true")
    given = parser.parse_args()
    given.address = f"{address_of(0) if given.mbits else '127.0.0.1'}:{free_port()}"
    torch.set_num_threads(1)
    base, fork = pretrained(), multiprocessing.get_context("fork")
    both = fork.Barrier(2)
    with contextlib.ExitStack() as stack:
        places: list[int | None] = [None, None]
        if given.mbits:
            places[:] = stack.enter_context(shaped_hosts(2, given.mbits))
        hosts = [fork.Process(target=host, args=(me, places[me], base, given, both))
                 for me in range(2)]
        for one in hosts:
            one.start()
        for one in hosts:
            one.join()
    return int(any(one.exitcode for one in hosts))


if __name__ == "__main__":
    sys.exit(main())
