"""Trains a small network on Fashion-MNIST in several processes, each with a part of the images.

The classes are divided unevenly: Dirichlet(0.1) determines the shares of the processes, so most of
them see only some of the ten classes. Every `every` steps, all processes average their
parameters, with Starling or with an all-reduce of torch.distributed over Gloo.

Returns for each process the accuracy on all test images and on those of classes of which
the process has no image, and the median time of a period; or why it has no result.
"""

import gzip
import os
import signal
import statistics
import time

import numpy as np
import torch

import jobs
from network import loopback


def read(folder, part):
    """Images with values from 0 to 1, and their classes."""
    arrays = []
    for kind, header in (("images-idx3", 16), ("labels-idx1", 8)):
        with gzip.open(f"{folder}/fashion-{part}-{kind}-ubyte.gz") as file:
            arrays.append(np.frombuffer(file.read(), np.uint8, offset=header))
    images = torch.tensor(arrays[0].reshape(-1, 784) / np.float32(255))
    return images, torch.tensor(arrays[1], dtype=torch.long)


def own_rows(labels, me, processes):
    """The rows of this process. All processes draw the same shares."""
    random, rows = np.random.default_rng(1), []
    for kind in range(10):
        of_class = random.permutation(np.flatnonzero(labels == kind))
        ends = np.cumsum(random.dirichlet([0.1] * processes)) * len(of_class)
        rows.append(np.split(of_class, ends[:-1].round().astype(int))[me])
    return torch.tensor(np.concatenate(rows))


class AllReduce:
    """Averages the parameters with torch.distributed after every `every` steps."""

    def __init__(self, model, host, given):
        import torch.distributed as dist

        jobs.join_gloo(host, given.processes, given.folder / "store")
        self._dist, self._model, self._every, self._steps = dist, model, given.every, 0
        self.close = dist.barrier

    @torch.no_grad()
    def after_step(self):
        self._steps += 1
        if self._steps % self._every == 0:
            vector = torch.nn.utils.parameters_to_vector(self._model.parameters())
            self._dist.all_reduce(vector)
            vector /= self._dist.get_world_size()
            torch.nn.utils.vector_to_parameters(vector, self._model.parameters())


def train(host, given, images, labels):
    """The program of one process. Returns its model, its rows, and the seconds of each period."""
    me = host.id
    mine = own_rows(labels.numpy(), me, given.processes)
    weight = len(mine) * given.processes / len(labels)  # so that every image counts the same
    torch.manual_seed(1)
    model = torch.nn.Sequential(torch.nn.Linear(784, given.hidden), torch.nn.ReLU(),
                                torch.nn.Linear(given.hidden, 10))
    optimizer = torch.optim.SGD(model.parameters(), lr=0.05, momentum=0.9)
    schedule = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, given.steps)
    node = all_reduce = None
    if given.config:
        import starling.torch
        node = starling.torch.attach(model, optimizer, given.folder / "run.toml", every=given.every,
                                     id=me, meet=given.folder / "meet", out=given.folder / "run")
    elif given.gloo:
        all_reduce = AllReduce(model, host, given)

    torch.manual_seed(me)
    periods, before = [], time.perf_counter()
    for step in range(1, given.steps + 1):
        rows = mine[torch.randint(len(mine), (given.batch,))]
        optimizer.zero_grad()
        loss = torch.nn.functional.cross_entropy(model(images[rows]), labels[rows])
        (weight * loss).backward()
        if me == 0 and step == 200 and given.signal:
            os.kill(os.getpid(), getattr(signal, given.signal))
        optimizer.step()
        if all_reduce:
            all_reduce.after_step()
        schedule.step()
        if step % given.every == 0:
            now = time.perf_counter()
            periods.append(now - before)
            before = now
    if node or all_reduce:
        (node or all_reduce).close()
    return model, mine, periods


def result_of(host, given, training, test):
    model, mine, periods = train(host, given, *training)
    images, labels = test
    unseen = ~torch.isin(torch.arange(10), training[1][mine])
    with torch.no_grad():
        right = (model(images).argmax(1) == labels).float()
    return {"accuracy": right.mean().item(), "unseen_classes": int(unseen.sum()),
            "unseen_accuracy": right[unseen[labels]].mean().item(),
            "period_seconds": statistics.median(periods)}


def outcome(job, me, seconds):
    """The benchmark shows why a process did not finish."""
    if job.exit_code(me) == 0:
        return {"id": me, **job.result(me)}
    return {"id": me, "problem": job.error(me) or f"still waits after {seconds} s"}


def run(given):
    jobs.load_torch()
    (given.folder / "run.toml").write_text(given.config, "utf-8")
    task = given, read(given.data, "train"), read(given.data, "test")
    others = range(1 if given.signal else 0, given.processes)
    with jobs.Job(lambda host: result_of(host, *task), loopback(given.processes)) as job:
        job.wait(others, given.seconds)
        return [outcome(job, me, given.seconds) for me in others]
