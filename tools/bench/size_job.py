"""One job of size.py: two hosts with a model of real size.

A sleep stands in for the GPU. So the AdamW of the first host makes one whole step, for its state,
and then each gets only the gradient of one bias.
"""

import argparse
import contextlib
import os
import pathlib
import socket
import sys
import time
from typing import Any

import torch

import jobs
from launcher.processes import output_of
from network import MBIT, Host, emulated, loopback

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


def with_ddp(host: Host, model: Model, given: argparse.Namespace, _: Any) -> Figures:
    def seconds_of(module: torch.nn.Module) -> float:
        began = time.perf_counter()
        for _ in range(DDP_STEPS):
            module(1.0).backward()
        return (time.perf_counter() - began) / DDP_STEPS

    seconds_of(model)
    alone = seconds_of(model)
    jobs.join_gloo(host, 2, given.folder / "store")
    wrapped = torch.nn.parallel.DistributedDataParallel(model)
    seconds_of(wrapped)  # it arranges its buckets in the second step
    spent = seconds_of(wrapped) - alone
    return {"share": spent / (spent + given.step), "steps_per_pass": 1}


def train(host: Host, model: Model, optimizer: Any, given: argparse.Namespace) -> Figures:
    """After the warm-up, host 1 changes one value of each tensor, and host 0 waits for them."""
    spent, heard_after = 0.0, None
    for step in range(-WARM_UP, given.steps):
        if step == 0:
            began, sent, spent = time.perf_counter(), host.traffic()[1], 0.0
            before = [float(probe) for probe in model.probes()]
            for probe in model.probes():
                probe.add_(host.id)
        time.sleep(given.step)
        spent -= time.perf_counter()
        optimizer.step()
        spent += time.perf_counter()
        if step >= 0 and heard_after is None and all(
                float(probe) > old + 0.1 for probe, old in zip(model.probes(), before)):
            heard_after = step + 1
    seconds = time.perf_counter() - began
    return {"share": spent / seconds, "heard_after": heard_after,
            "sent_per_s": (host.traffic()[1] - sent) / seconds if given.mbits else 0}


def with_starling(host: Host, model: Model, given: argparse.Namespace, both: Any) -> Figures:
    import starling.torch

    me = host.id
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
                                 mix_share=given.mix_share, out=given.folder / f"run-{me}",
                                 **{"join" if me else "listen": given.address})
    found: Figures = {"join_seconds": time.perf_counter() - began, "join_bytes": host.traffic()[0]}
    if not me:
        both.wait()
    while not me and not (node.size == 2 and both.n_waiting):
        time.sleep(given.step)
        began = time.perf_counter()
        optimizer.step()
        found["donor_seconds"] = max(found.get("donor_seconds", 0), time.perf_counter() - began)
    both.wait()
    joined = time.perf_counter()
    found |= {"join_copies": peak()} | train(host, model, optimizer, given)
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


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])


def run(given: argparse.Namespace) -> list[Figures]:
    os.environ["STARLING_TOKEN"] = output_of([pathlib.Path(given.bin, "starling"), "token"]).strip()
    torch.set_num_threads(1)
    base, both = pretrained(), jobs.FORK.Barrier(2)

    def work(host: Host) -> Figures:
        model = Model(base, given.times, getattr(torch, given.type))
        return (with_ddp if given.ddp else with_starling)(host, model, given, both)

    lines = [given.mbits * MBIT] * 2
    with emulated(lines) if given.mbits else contextlib.nullcontext(loopback(2)) as hosts:
        given.address = f"{hosts[0].address}:{free_port()}"
        return jobs.run(work, hosts)
