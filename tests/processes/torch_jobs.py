"""Runs the processes of a PyTorch job as forks of the test, which has loaded PyTorch once.

Also has the models of the tests, and an oracle that trains all replicas in one process.
"""

import copy
import faulthandler
import multiprocessing
import os
import pickle
import traceback
import unittest
import warnings

import starling.torch
import torch

from harness import patience, scratch, until

torch.set_num_threads(1)
torch.optim.SGD([torch.zeros(1)], lr=1).step()  # the first optimizer imports a lot
# After a fork, PyTorch replaces its thread pool at the first use, without a lock. FSDP can start
# eight threads of autograd at once, and one then finds no pool and aborts. So use it first.
os.register_at_fork(after_in_child=lambda: torch.set_num_threads(1))

WAYS = ({}, {"shared.mixing.steps": 1}, {"shared.synchrony.mode": "pairwise"})


class Job(unittest.TestCase):
    """Each test has a folder, which is the working directory of its processes."""

    def setUp(self):
        self.folder = scratch(self)

    def start(self, work, *arguments):
        """Calls work in a new process. Returns a function that waits for its result.

        A warning of Starling is an error. The result of a process that has died is None.
        """
        reader, writer = multiprocessing.Pipe(False)

        def child():
            os.chdir(self.folder)
            faulthandler.dump_traceback_later(patience(60) - 10)  # shows where it hangs
            warnings.filterwarnings("error", "starling")
            try:
                writer.send_bytes(pickle.dumps((True, work(*arguments))))
            except Exception:
                writer.send_bytes(pickle.dumps((False, traceback.format_exc())))

        process = multiprocessing.get_context("fork").Process(target=child)
        process.start()
        writer.close()
        self.addCleanup(reader.close)
        self.addCleanup(process.join)
        self.addCleanup(process.kill)

        def result():
            self.assertTrue(reader.poll(patience(60)), f"{work.__name__}{arguments} hangs")
            try:
                succeeded, value = pickle.loads(reader.recv_bytes())
            except EOFError:
                process.join()  # until then, it keeps its folder and its port
                return None
            self.assertTrue(succeeded, value)
            return value

        result.reader = reader
        return result

    def run_all(self, nodes: int, work, *arguments) -> list:
        """The results of work(me, ...) in each process. The first error ends the test."""
        waiting = {me: self.start(work, me, *arguments) for me in range(nodes)}
        results = {}
        while waiting:
            ready = until(lambda: [me for me, one in waiting.items() if one.reader.poll()], 60,
                          f"the end of the processes {list(waiting)}")
            results |= {me: waiting.pop(me)() for me in ready}
        return [results[me] for me in range(nodes)]

    def assert_one_model(self, states: list[dict]) -> None:
        for state in states[1:]:
            self.assert_close(state, states[0], 0)

    def assert_close(self, state: dict, expected: dict, tolerance: float) -> None:
        torch.testing.assert_close(state, expected, rtol=0, atol=tolerance)


def place(me: int, nodes: int, keys: dict = {}) -> dict:
    """The keywords of attach() for one node on loopback."""
    common = {"shared.topology.kind": "ring", "shared.topology.nodes": nodes,
              "local.bind": "tcp://127.0.0.1:*", "local.start_limit": 180}
    return {"id": me, "meet": "meet", "set": common | keys}


def attach(me: int, nodes: int, model, optimizer, keys: dict = {}, **options):
    return starling.torch.attach(model, optimizer, **place(me, nodes, keys), **options)


def refusal(function, *arguments, **keywords) -> str:
    """The text with which the call is refused."""
    try:
        function(*arguments, **keywords)
    except starling.Refused as error:
        return str(error)
    raise AssertionError("the call was not refused")


def values(model) -> dict:
    return {name: tensor.detach().clone() for name, tensor in model.state_dict().items()}


def network(seed: int = 1):
    torch.manual_seed(seed)
    return torch.nn.Sequential(torch.nn.Linear(6, 5), torch.nn.Tanh(), torch.nn.Linear(5, 3))


def sgd(model, rate: float = 0.1):
    return torch.optim.SGD(model.parameters(), lr=rate)


def loss_of(model, me: int, step: int, shape=(8, 6)):
    """Each process pulls the outputs to another value."""
    inputs = torch.randn(shape, generator=torch.Generator().manual_seed(1000 * step + me))
    return (model(inputs.to(next(model.parameters()).dtype)).float() - me).square().mean()


def train(model, optimizer, me: int, steps, shape=(8, 6)) -> None:
    for step in steps:
        optimizer.zero_grad()
        loss_of(model, me, step, shape).backward()
        optimizer.step()


class Replicas:
    """The oracle: all replicas in one process, with means in plain PyTorch."""

    def __init__(self, model, nodes: int, optimizer=sgd, shape=(8, 6)):
        self.models = [copy.deepcopy(model) for _ in range(nodes)]
        self.optimizers = [optimizer(model) for model in self.models]
        self._shape = shape

    def step(self, step: int, among=None) -> None:
        for me in among or range(len(self.models)):
            train(self.models[me], self.optimizers[me], me, [step], self._shape)

    def average(self, weights=None) -> None:
        weights = weights or [1] * len(self.models)
        for tensors in zip(*(model.state_dict().values() for model in self.models)):
            if tensors[0].is_floating_point():
                mean = sum(w * tensor.double() for w, tensor in zip(weights, tensors))
                for tensor in tensors:
                    tensor.copy_(mean / sum(weights))

    def run(self, steps: int, every: int, weights=None) -> dict:
        """The model after these steps and close()."""
        for step in range(steps):
            self.step(step)
            if (step + 1) % every == 0:
                self.average(weights)
        self.average(weights)
        return values(self.models[0])
