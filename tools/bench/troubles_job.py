"""One training of `starling-bench troubles`: a perceptron learns the digits on distant hosts.

Each process sleeps for the work of a period, makes some steps of SGD, and mixes. This process
watches the mean of their models. Needs root.
"""

import argparse
import gzip
import math
import pathlib
import signal
import time
from collections.abc import Callable
from typing import Any

import numpy

import jobs
from jobs import FORK
from network import Host, emulated

DIGITS = pathlib.Path(__file__).resolve().parents[2] / "data/digits.libsvm.gz"
PIXELS, HIDDEN, CLASSES = 64, 16, 10
PARAMETERS = (PIXELS + 1 + CLASSES) * HIDDEN
VALUES = 16_384  # of a vector; the padding makes headers and heartbeats small beside it
ROWS_PER_HOST, BATCH, STEPS_PER_PERIOD, RATE = 200, 8, 4, 0.2
PERIOD, HOP, VECTOR = 0.1, 0.025, 0.05  # seconds: of work, of delay, to send one vector
SLOW_HOST, SLOW_LINK, SLOWER_WORK, SLOWER_LINK = 0, 1, 5, 10
FREEZE_EVERY, FREEZE_FOR = 5, 3
DEATH_AT = 3  # seconds; the last host dies. "all" does not include this trouble
START_LIMIT, WATCH_EVERY = 120, 0.05
EXACT: dict[str, object] = {"shared.topology.kind": "complete"}
SETTINGS: dict[str, dict[str, object]] = {
    "default": {},
    "exact": EXACT,
    "tuned": EXACT | {"shared.chunk": 4096},  # one chunk for each of 16 hosts
    "patient": EXACT | {"shared.synchrony.mode": "auto"},
    "step": {"shared.topology.kind": "hypercube_exchange", "shared.mixing.steps": 1},
    "pairwise": {"shared.synchrony.mode": "pairwise"},
}
Array = Any


def read_digits() -> tuple[Array, Array]:
    """The rows, with a last column of ones, and their classes."""
    lines = [line.split() for line in gzip.decompress(DIGITS.read_bytes()).decode().splitlines()]
    rows = numpy.zeros((len(lines), PIXELS + 1), numpy.float32)
    rows[:, PIXELS] = 1
    for k, (_, *entries) in enumerate(lines):
        for column, value in (entry.split(":") for entry in entries):
            rows[k, int(column) - 1] = float(value) / 16
    return rows, numpy.array([round(float(line[0])) for line in lines])


def layers(x: Array) -> tuple[Array, Array]:
    cut = (PIXELS + 1) * HIDDEN
    return x[:cut].reshape(-1, HIDDEN), x[cut:PARAMETERS].reshape(HIDDEN, CLASSES)


def forward(x: Array, rows: Array) -> tuple[Array, Array]:
    """The hidden units, and the probability of each class."""
    lower, upper = layers(x)
    units = numpy.tanh(rows @ lower)
    odds = numpy.exp(units @ upper)
    return units, odds / odds.sum(axis=1, keepdims=True)


def descend(x: Array, rows: Array, classes: Array) -> None:
    lower, upper = layers(x)
    units, shares = forward(x, rows)
    errors = (shares - numpy.eye(CLASSES)[classes]) * (RATE / len(rows))
    lower -= rows.T @ (errors @ upper.T * (1 - units * units))
    upper -= units.T @ errors


class Training:
    def __init__(self, given: argparse.Namespace) -> None:
        self._given = given
        self._rows, self._classes = read_digits()
        self._draw = numpy.random.default_rng(given.seed)
        self._start = numpy.zeros(VALUES, numpy.float32)
        self._start[:PARAMETERS] = self._draw.normal(0, 0.15, PARAMETERS)
        shares = self._draw.dirichlet([given.skew] * CLASSES, given.nodes)
        likings = shares[:, self._classes] + 1e-12
        self._shards = [self._draw.choice(len(self._rows), ROWS_PER_HOST, p=row / row.sum())
                        for row in likings]
        shared = FORK.RawArray("f", given.nodes * PARAMETERS)
        self._models = numpy.frombuffer(shared, numpy.float32).reshape(given.nodes, PARAMETERS)
        self._models[:] = self._start[:PARAMETERS]
        self._periods = FORK.RawArray("q", given.nodes)
        self._ready = FORK.Barrier(given.nodes + 1)

    def _has(self, trouble: str) -> bool:
        return self._given.trouble in (trouble, "all")

    def _join(self, host: Host, x: Array) -> Callable[[], object]:
        """Returns what mixes x."""
        given = self._given
        if given.way == "gloo":
            import torch.distributed

            jobs.join_gloo(host, given.nodes, given.folder / "store")
            tensor = torch.from_numpy(x)
            return lambda: (torch.distributed.all_reduce(tensor), tensor.div_(given.nodes))
        import starling

        keys = {"shared.topology.nodes": given.nodes, "local.bind": host.bind}
        node = starling.Node(None, x, id=host.id, meet=given.folder / "meet",
                             out=given.folder / "run", set=keys | SETTINGS[given.way])
        if given.way != "patient":
            return lambda: node.mix(x)
        sent, mixed = x.copy(), x.copy()
        mixing = node.start(sent)

        def mix_beside_the_work() -> None:
            nonlocal mixing
            mixing.wait(mixed)
            sent[:] = numpy.add(x, mixed - sent, out=x)
            mixing = node.start(sent)

        return mix_beside_the_work

    def _train(self, host: Host) -> None:
        me = host.id
        x, draw = self._start.copy(), numpy.random.default_rng([self._given.seed, me])
        mix = self._join(host, x)
        self._ready.wait(START_LIMIT)
        period = PERIOD * (SLOWER_WORK if me == SLOW_HOST and self._has("host") else 1)
        while True:
            time.sleep(period * draw.lognormal(0, 0.4 if self._has("jitter") else 0.05))
            for _ in range(STEPS_PER_PERIOD):
                batch = draw.choice(self._shards[me], BATCH)
                descend(x, self._rows[batch], self._classes[batch])
            mix()
            self._models[me] = x[:PARAMETERS]
            self._periods[me] += 1

    def _watch(self, job: jobs.Job[None]) -> dict[str, object]:
        """Freezes or kills the victims. Returns the fields of troubles.Training."""
        self._ready.wait(START_LIMIT)
        began, curve, frozen = time.monotonic(), [], None
        living = nodes = self._given.nodes
        periods, moved, pause = 0, 0.0, 0.0
        least_periods = math.inf if self._given.trouble == "death" else 0
        while True:
            now = time.monotonic() - began
            shares = forward(self._models[:living].mean(axis=0), self._rows)[1]
            loss = -numpy.log(shares[numpy.arange(len(shares)), self._classes]).mean()
            curve.append((now, float(loss)))
            pause = max(pause, now - moved)
            if sum(self._periods) > periods:
                periods, moved = sum(self._periods), now
            if living == nodes:
                job.check(range(nodes))
            dead = living < nodes and any(job.exit_code(me) for me in range(living))
            reached = bool(loss <= self._given.target) and periods >= least_periods and not dead
            if reached or dead or now > self._given.limit:
                return {"curve": curve, "reached": reached, "failed": dead,
                        "periods": periods, "pause": pause}
            if self._given.trouble == "death" and now >= DEATH_AT and living == nodes:
                job.signal(nodes - 1, signal.SIGKILL)
                living, moved, pause = living - 1, now, 0.0
                least_periods = periods + 3 * living  # more than the mixes that are under way
            freezes = self._has("freezes") and now % FREEZE_EVERY >= FREEZE_EVERY - FREEZE_FOR
            if freezes and frozen is None:
                frozen = int(self._draw.integers(nodes))
                job.signal(frozen, signal.SIGSTOP)
            elif not freezes and frozen is not None:
                job.signal(frozen, signal.SIGCONT)
                frozen = None
            time.sleep(WATCH_EVERY)

    def run(self) -> dict[str, object]:
        rates = [self._start.nbytes / VECTOR] * self._given.nodes
        if self._has("link"):
            rates[SLOW_LINK] /= SLOWER_LINK
        with emulated(rates, HOP) as hosts, jobs.Job(self._train, hosts) as job:
            return self._watch(job)


def run(given: argparse.Namespace) -> dict[str, object]:
    __import__("torch.distributed" if given.way == "gloo" else "starling")  # once for all forks
    return Training(given).run()
