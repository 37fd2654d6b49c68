"""One training of examples/language in several processes, for `starling-bench language`.

Needs a network namespace of its own, because it counts the bytes of the loopback interface. With
--hosts, each process gets another one, and a slow line.
"""

import argparse
import copy
import faulthandler
import json
import math
import os
import pathlib
import random
import signal
import sys
import time
from collections.abc import Sequence
from typing import Any

import torch
import torch.distributed

EXAMPLE = pathlib.Path(__file__).resolve().parents[2] / "examples/language"
sys.path.insert(0, str(EXAMPLE))

import jobs  # noqa: E402 (after the path)
import starling.torch  # noqa: E402
from jobs import FORK  # noqa: E402
from launcher.project import RunError  # noqa: E402
from network import Host, emulated, loopback  # noqa: E402
from transformer import Text, Transformer, optimizer_of  # type: ignore[import]  # noqa: E402

POINTS = (0.05, 0.1, 0.2, 0.35, 0.5, 0.65, 0.8, 0.9)  # of the steps; they make the curve
TICK, HOP = 0.1, 0.05  # seconds: of a step on a fast host, of delay
TICKS_PER_STEP, NARROW_HOST, NARROWER = (1, 1, 2, 4), 1, 5  # of unequal hosts
PAUSE = 0.01  # seconds before each step with --paces, in which the transfers can end
CATCH_UP = 0.02  # seconds that a late step may take from the sleep of the next one
Curve = Sequence[tuple[float, float]]
Report = dict[str, Any]


def bytes_sent(host: Host) -> int:
    return host.traffic()[1]


class Part(Text):
    """Trains only on part k of n, but validates on the whole text."""

    def __init__(self, file: pathlib.Path, k: int, n: int) -> None:
        super().__init__(file)
        self._training: torch.Tensor = self._training.chunk(n)[k]


class Training:
    """The processes, and the memory in which they tell their progress."""

    def __init__(self, given: argparse.Namespace) -> None:
        self._given, self._text = given, Text(pathlib.Path(given.text))
        self._step = FORK.RawArray("q", given.processes)
        self._batches = FORK.RawArray("q", given.processes)
        self._doomed = FORK.RawArray("b", given.processes)  # 1: in any step; 2: during a mix

    def _join(self, host: Host, model: Any, optimizer: Any) -> tuple[Any, Any]:
        """What computes the loss, and the node."""
        given = self._given
        if given.kind == "ddp":
            jobs.join_gloo(host, given.processes, given.folder / "store")
            self._ddp = torch.nn.parallel.DistributedDataParallel(model)  # its destructor can hang
            return self._ddp, None
        if given.kind == "alone":
            return model, None
        options = json.loads(given.attach)
        keys = {"local.bind": host.bind, "shared.topology.nodes": given.processes}
        if given.kills or given.hosts:  # the other runs are headline figures, with the defaults
            keys["local.grace"] = 3 if given.kills else 30
        return model, starling.torch.attach(
            model, optimizer, EXAMPLE / "run.toml", id=host.id, meet=given.folder / "meet",
            out=given.folder / "out", set=keys | options.pop("set", {}), **options)

    def _train(self, host: Host) -> Report:
        given, me = self._given, host.id
        torch.manual_seed(given.seed)
        model = Transformer(self._text.letters, given.width)
        optimizer, scheduler = optimizer_of(model, given.steps, given.rate)
        loss_of, node = self._join(host, model, optimizer)
        points = {round(share * given.steps) for share in POINTS if me == 0 and not given.kills}
        curve, step = [], node.optimizer_steps if node else 0
        while step < given.steps:
            optimizer.zero_grad()
            batch = self._text.batch((step * given.processes + me) * 1000 + given.seed)
            loss_of(batch).backward()
            if self._doomed[me] == 1:
                os.kill(os.getpid(), signal.SIGKILL)
            earlier = node and node._host._staging._mixing
            optimizer.step()
            if self._doomed[me] == 2 and node._host._staging._mixing is not earlier:  # a new mix
                os.kill(os.getpid(), signal.SIGKILL)
            scheduler.step()
            self._step[me] = step = node.optimizer_steps if node else step + 1
            self._batches[me] += 1
            if step in points:
                curve.append((bytes_sent(host), self._text.validation_loss(model, stride=16)))
        if node:
            node.close()
        elif given.kind == "ddp":
            torch.distributed.barrier()  # nobody closes a connection that another still reads
        return self._report(me, model, curve, bytes_sent(host))

    def _report(self, me: int, model: Any, curve: Curve, where: float) -> Report:
        """where: the place of the last model on the curve."""
        vector = torch.nn.utils.parameters_to_vector(model.parameters()).detach()
        report: Report = {"sum": float(vector.double().sum())}
        if me == 0:
            report |= {"loss": self._text.validation_loss(model), "parameters": len(vector),
                       "curve": [*curve, (where, self._text.validation_loss(model, 16))]}
        return report

    def _be_host(self, host: Host) -> Report:
        if self._given.unlike:
            self._text = Part(pathlib.Path(self._given.text), host.id, self._given.processes)
        return self._train(host)

    def _wait_for(self, step: float, among: list[int], job: jobs.Job[Report]) -> None:
        while min(self._step[me] for me in among) < min(step, self._given.steps):
            job.check(among)
            time.sleep(0.05)

    def _disturb(self, job: jobs.Job[Report]) -> int:
        """Kills one process after the other, and starts it again ten steps later."""
        draw, everyone = random.Random(self._given.seed), list(range(self._given.processes))
        for kill in range(self._given.kills):
            due = 0.9 * self._given.steps * (kill + 1) / self._given.kills
            self._wait_for(max(due, max(self._step) + 1), everyone, job)
            victim = draw.randrange(self._given.processes)
            self._doomed[victim] = 1 + kill % 2
            job.wait([victim])
            if job.exit_code(victim) != -signal.SIGKILL:
                return kill  # the job has ended before
            others = [me for me in everyone if me != victim]
            self._wait_for(self._step[victim] + 10, others, job)
            self._doomed[victim] = 0
            job.start(victim)
        return int(self._given.kills)

    def _run_on(self, hosts: list[Host]) -> Report:
        with jobs.Job(self._be_host, hosts) as job:
            kills, reports = self._disturb(job), job.results()
        if len({report.pop("sum") for report in reports}) != 1:
            raise RunError("the processes have ended with different models")
        return {**reports[0], "batches": sum(self._batches), "kills": kills}

    def run(self) -> Report:
        hosts = loopback(1 if self._given.kind == "alone" else self._given.processes)
        return self._run_on(hosts) | {"bytes": bytes_sent(hosts[0])}


class PacedTraining(Training):
    """A step lasts some ticks, and the processes end their steps in the order of these ticks.

    So the load of the machine does not change their relative speeds.
    """

    def __init__(self, given: argparse.Namespace) -> None:
        super().__init__(given)
        self._changed = FORK.Condition()
        self._due = FORK.RawArray("d", given.paces)  # the tick at which the present step ends
        self._together = FORK.Barrier(given.processes)

    def _move(self, me: int, ticks: float) -> None:
        with self._changed:
            self._due[me] += ticks
            self._changed.notify_all()

    def _train(self, host: Host) -> Report:
        given, me = self._given, host.id
        hosts = sum(min(given.paces) / pace for pace in given.paces)  # as fast as the fastest
        total = round(given.steps * hosts)
        torch.manual_seed(given.seed)
        model = Transformer(self._text.letters, given.width)
        optimizer, scheduler = optimizer_of(model, total, given.rate, round(100 * hosts))
        node = self._join(host, model, optimizer)[1]
        self._together.wait()
        for count, _ in enumerate(node.steps(total, scheduler)):
            optimizer.zero_grad()
            model(self._text.batch((count * given.processes + me) * 1000 + given.seed)).backward()
            with self._changed:
                self._changed.wait_for(lambda: self._due[me] <= min(self._due))
            time.sleep(PAUSE)
            optimizer.step()
            self._batches[me] += 1
            self._move(me, given.paces[me])
        self._move(me, math.inf)
        node.close()
        return self._report(me, model, [], bytes_sent(host))


class DistantTraining(Training):
    """Sleep pads each step to its time. The curve is over the time."""

    def __init__(self, given: argparse.Namespace) -> None:
        super().__init__(given)
        self._together = FORK.Barrier(given.processes)
        # Of each host: until its last step and until its close() has returned.
        self._seconds = [FORK.RawArray("d", given.processes) for _ in range(2)]
        self._bytes = [FORK.RawArray("q", given.processes) for _ in range(2)]

    def _train(self, host: Host) -> Report:
        given, me, total = self._given, host.id, self._given.steps * self._given.processes
        torch.manual_seed(given.seed)
        model = Transformer(self._text.letters, given.width)
        optimizer, scheduler = optimizer_of(model, total, given.rate, 100 * given.processes)
        node = self._join(host, model, optimizer)[1]
        period = TICK * (TICKS_PER_STEP[me % 4] if given.hosts == "unequal" else 1)
        points, copies = [share * total for share in POINTS if me == 0], []
        self._together.wait()
        due = began = time.monotonic()
        before = bytes_sent(host)

        def note(stage: int) -> None:
            self._seconds[stage][me] = time.monotonic() - began
            self._bytes[stage][me] = bytes_sent(host) - before

        for step in node.steps(total, scheduler):
            due = max(due, time.monotonic() - CATCH_UP) + period
            if points and step >= points[0]:  # the losses are computed after the clock has stopped
                copies.append((time.monotonic() - began, copy.deepcopy(model.state_dict())))
                del points[0]
            optimizer.zero_grad()
            model(self._text.batch(node.seed + given.seed * total + step)).backward()
            time.sleep(max(due - time.monotonic(), 0))
            optimizer.step()
            self._batches[me] += 1
        note(0)
        node.close()
        note(1)
        self._together.wait()
        earlier, curve = Transformer(self._text.letters, given.width), []
        for seconds, state in copies:
            earlier.load_state_dict(state)
            curve.append((seconds, self._text.validation_loss(earlier, stride=16)))
        return self._report(me, model, curve, max(self._seconds[1]))

    def run(self) -> Report:
        given, count = self._given, self._given.processes
        values = sum(p.numel() for p in Transformer(self._text.letters, given.width).parameters())
        ddp = 2 * (count - 1) / count * 4 * values  # bytes that a host would send in each step
        rates = [ddp / given.line / TICK] * count
        if given.hosts == "unequal":
            rates[NARROW_HOST] /= NARROWER
        with emulated(rates, HOP) as hosts:
            result = self._run_on(hosts)
        seconds, in_loop = max(self._seconds[0]), sum(self._bytes[0])
        return result | {"seconds": seconds, "closed": max(self._seconds[1]),
                         "bytes": sum(self._bytes[1]), "ddp": ddp * result["batches"],
                         "in_loop": in_loop, "use": in_loop / sum(rates) / seconds}


def run(given: argparse.Namespace) -> Report:
    """given: the options of language.py, the fields of its Way, and the seed."""
    faulthandler.register(signal.SIGTERM, chain=True)  # after the deadline: where it hangs
    jobs.load_torch()
    is_paced = given.paces and given.kind == "starling"
    kind = DistantTraining if given.hosts else PacedTraining if is_paced else Training
    return kind(given).run()
