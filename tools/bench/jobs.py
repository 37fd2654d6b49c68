"""Runs the job of a benchmark: one process on each host of network.py.

run() forks the processes and returns their results. Job also lets a benchmark freeze, kill and
restart them. call() moves a job to the Python that has PyTorch. No process outlives its parent.
"""

import argparse
import contextlib
import ctypes
import functools
import importlib
import json
import math
import multiprocessing
import multiprocessing.connection
import os
import pathlib
import pickle
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Generic, TypeVar

from launcher.processes import run_together
from launcher.project import ROOT, RunError
from network import Host

PYTHON = os.environ.get("STARLING_BENCH_TORCH_PYTHON", "/usr/bin/python3")
ENVIRONMENT = {"GLOO_SOCKET_IFNAME": "lo", "OMP_NUM_THREADS": "1", "OPENBLAS_NUM_THREADS": "1"}
FORK = multiprocessing.get_context("fork")  # a fork saves the seconds that PyTorch needs to load
# For call(): the job has its own loopback, and can emulate a network without root.
OWN_NETWORK = ("unshare", "--net", "--map-root-user", "sh", "-c", 'ip link set lo up && exec "$@"',
               "sh")
_PR_SET_PDEATHSIG = 1
Result = TypeVar("Result")


class Job(Generic[Result]):
    """A context in which each host runs work(host). Its end kills the processes that still run.

    The processes share memory and barriers that FORK has made before.
    """

    def __init__(self, work: Callable[[Host], Result], hosts: Sequence[Host]) -> None:
        self._work, self._hosts, self._stack = work, hosts, contextlib.ExitStack()
        self._processes: dict[int, Any] = {}
        self._files: dict[int, Any] = {}  # each has a result, or the text of an error

    def __enter__(self) -> "Job[Result]":
        with self._stack:  # if a start fails
            for host in self._hosts:
                self.start(host.id)
            self._stack = self._stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def start(self, id: int) -> None:
        """Also starts a host again whose process has ended."""
        self._files[id] = self._stack.enter_context(tempfile.TemporaryFile(buffering=0))
        self._processes[id] = process = FORK.Process(target=self._be_host, args=(id, os.getpid()))
        process.start()
        self._stack.callback(process.join)
        self._stack.callback(process.kill)

    def _be_host(self, id: int, parent: int) -> None:
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
        if os.getppid() != parent:  # it has ended before that call
            os._exit(1)
        try:
            self._hosts[id].enter()
            os.environ["GLOO_SOCKET_IFNAME"] = self._hosts[id].device
            pickle.dump(self._work(self._hosts[id]), self._files[id])
        except BaseException as error:
            traceback.print_exc()
            pickle.dump(" ".join(f"{type(error).__name__}: {error}".split()), self._files[id])
            os._exit(1)  # before any destructor, because those of DDP can hang
        os._exit(0)

    def signal(self, id: int, number: int) -> None:
        if self.exit_code(id) is None:
            os.kill(self._processes[id].pid, number)

    def exit_code(self, id: int) -> int | None:
        """None while the process runs, and -n after signal n."""
        code: int | None = self._processes[id].exitcode
        return code

    def wait(self, ids: Iterable[int], seconds: float = math.inf, check: bool = False) -> None:
        """Until these hosts have ended, or the time is over. check: see check()."""
        running, deadline = list(ids), time.monotonic() + seconds
        while running and (left := deadline - time.monotonic()) > 0:
            multiprocessing.connection.wait([self._processes[id].sentinel for id in running],
                                            min(left, 1))
            ended = [id for id in running if self.exit_code(id) is not None]
            self.check(ended if check else [])
            running = [id for id in running if id not in ended]

    def error(self, id: int) -> str | None:
        """Why the process has failed, if it has."""
        if not (code := self.exit_code(id)):
            return None
        return str(self._read(id)) if self._files[id].tell() and code == 1 else f"exit code {code}"

    def check(self, ids: Iterable[int]) -> None:
        """Errors: RunError if one of these hosts has failed."""
        for id in ids:
            if error := self.error(id):
                raise RunError(f"host {id} has failed: {error}")

    def result(self, id: int) -> Result:
        """Errors: RunError if the host has failed or still runs."""
        self.check([id])
        if self.exit_code(id) is None:
            raise RunError(f"host {id} has not ended in time")
        result: Result = self._read(id)
        return result

    def results(self, seconds: float = math.inf) -> list[Result]:
        """Waits for all hosts. Errors: RunError at the first failure, or after this time."""
        self.wait(self._processes, seconds, check=True)
        return [self.result(id) for id in self._processes]

    def _read(self, id: int) -> Any:
        self._files[id].seek(0)
        return pickle.loads(self._files[id].read())


def run(work: Callable[[Host], Result], hosts: Sequence[Host],
        seconds: float = math.inf) -> list[Result]:
    """What work(host) returns on each host. Errors: as Job.results()."""
    with Job(work, hosts) as job:
        return job.results(seconds)


def call(module: str, programs: pathlib.Path, options: dict[str, Any], seconds: float,
         wrapper: Sequence[object] = ()) -> Any:
    """Returns module.run(given) from a new process of PYTHON, which has the Starling of `programs`.

    given    the options, and an empty `folder`. Options and result travel as JSON, paths as text
    wrapper  a command that starts this Python. If it starts several, all but one must return None
    Errors   RunError with the last message of the job, or after this time.
    """
    path = f"{programs.resolve().parent / 'python'}:{ROOT / 'tools'}"
    with tempfile.TemporaryDirectory(prefix="starling-bench-") as folder:
        command = [*wrapper, PYTHON, __file__, module, folder, json.dumps(options, default=str)]
        (text,) = run_together([command], seconds, ENVIRONMENT | {"PYTHONPATH": path})
    return json.loads(text.splitlines()[-1])


@functools.cache  # it takes seconds to load torch
def no_torch() -> str | None:
    """Why PyTorch programs cannot run here, or None."""
    probe = "import torch.distributed as d; raise SystemExit(0 if d.is_gloo_available() else 1)"
    try:
        run_together([[PYTHON, "-c", probe]], 600)
    except (OSError, RunError) as error:
        return f"{PYTHON} has no torch with Gloo ({error})"
    return None


def require_torch() -> None:
    if reason := no_torch():
        raise RunError(f"{reason}; tools/install-deps --benchmarks installs it")


def load_torch() -> None:
    """Call it before the hosts start. Else each loads what its first optimizer imports."""
    import torch

    torch.set_num_threads(1)
    torch.optim.SGD([torch.zeros(1)], lr=1).step()


def join_gloo(host: Host, count: int, store: pathlib.Path) -> None:
    """store: a new file, in which the hosts meet."""
    import torch.distributed

    torch.distributed.init_process_group("gloo", f"file://{store}", rank=host.id, world_size=count)


def _answer_call(module: str, folder: str, options: str) -> None:
    given = argparse.Namespace(folder=pathlib.Path(folder), **json.loads(options))
    try:
        result = importlib.import_module(module).run(given)
    except RunError as error:
        sys.exit(str(error))
    if result is not None:
        print(json.dumps(result))


if __name__ == "__main__":
    _answer_call(*sys.argv[1:])
