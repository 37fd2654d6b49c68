"""The programs that take part in the benchmark: how we find, start and check each of them."""

import json
import math
import os
import pathlib
import shutil
import struct
import tempfile
from dataclasses import dataclass

import exchange_oracle as oracle
from jobs import ENVIRONMENT, PYTHON, no_torch
from launcher.addresses import address_book, make_keys, open_addresses
from launcher.processes import run_together
from launcher.project import RunError

PEER_TOLERANCE = 1e-5  # float32 values up to 1, after a few thousand rounds
STARLING_TOLERANCE = 5e-5  # standard normal values up to 6; rounding also moves the mean
CONFIG = """[shared]
name = "exchange benchmark"
seed = 1
precision = "float32"
checksum = "{checksum}"
[shared.topology]
kind = "{kind}"
nodes = {nodes}
weights = "metropolis"
[shared.mixing]
acceleration = "none"
steps = 1
"""
VECTORS = """[shared.stop]
steps = {steps}
[shared.algorithm]
kind = "average"
[shared.objective]
kind = "vectors"
random = {values}
weighting = "nodes"
"""  # a Python program has its own vectors, and closes its node at the end


class WrongAverages(RunError):
    """The peer computed something else, so none of its times counts in any pass."""


@dataclass
class Measured:
    """Seconds per round, each from the node for which it is worst."""

    min: float
    median: float
    p99: float
    error: float  # the largest difference from the correct averages


def measured(times, error, tolerance):
    if not error <= tolerance:
        raise WrongAverages(f"wrong averages: off by {error:.3g}, tolerance {tolerance:.1g}")
    found = Measured(*(max(time[key] for time in times) for key in ("min", "median", "p99")), error)
    if not 0 < found.median < math.inf:
        raise RunError(f"no time was measured: the median is {found.median}")
    return found


def config_of(task, checksum):
    return CONFIG.format(checksum=checksum, kind=task.layout.kind, nodes=task.layout.nodes)


def options_of(task):
    edges = ",".join(f"{a}-{b}" for a, b in task.edges)
    return ["--nodes", task.layout.nodes, "--edges", edges, "--values", task.values,
            "--rounds", task.rounds, "--warm-up", task.warm_up,
            "--stride", task.stride] + (["--pin"] if task.pin else [])


def checked(task, nodes):
    """Checks the samples after the first round, which show wrong weights, and after the last."""
    if len(nodes) != task.layout.nodes:
        raise RunError(f"{len(nodes)} nodes reported, not {task.layout.nodes}")
    error = 0.0
    for when, steps in (("first", 1), ("last", task.warm_up + task.rounds)):
        correct = oracle.expected(task, steps, oracle.peer_input)
        error = max(error, oracle.worst_error([node[when] for node in nodes], correct))
    return measured([node["round_seconds"] for node in nodes], error, PEER_TOLERANCE)


def last_json(text):
    try:
        return json.loads(text.strip().splitlines()[-1])
    except (ValueError, IndexError):
        raise RunError("the last line of its output is not JSON") from None


class RawTcp:
    key, title = "raw-tcp", "raw TCP (own program)"

    def __init__(self, programs):
        self._program = programs / "starling-bench-raw-tcp"

    def absent(self):
        """Why this peer cannot run here, or None."""
        return None if self._program.is_file() else f"{self._program.name} is not built"

    def run(self, task, seconds):
        (text,) = run_together([[self._program, *options_of(task)]], seconds)
        return checked(task, last_json(text)["nodes"])


class OpenMpi:
    key, title = "openmpi-tcp", "OpenMPI, isend/irecv over TCP"

    def __init__(self, programs):
        self._program = programs / "starling-bench-mpi"

    def absent(self):
        if not self._program.is_file():
            return "starling-bench-mpi is not built: CMake found no MPI"
        return None if shutil.which("mpirun") else "mpirun is not installed"

    def run(self, task, seconds):
        # We name all components. Otherwise OpenMPI would use shared memory or UCX instead of TCP.
        loopback = ["--mca", "btl_tcp_if_include", "lo", "--mca", "oob_tcp_if_include", "lo"]
        command = ["mpirun", "--allow-run-as-root", "--oversubscribe", "--bind-to", "none",
                   "--mca", "pml", "ob1", "--mca", "btl", "tcp,self", *loopback,
                   "-np", task.layout.nodes, self._program, *options_of(task)]
        (text,) = run_together([command], seconds)
        return checked(task, last_json(text)["nodes"])


def run_python(task, seconds, *options, **environment):
    program = pathlib.Path(__file__).with_name("python_exchange.py")
    command = [PYTHON, program, *options, *options_of(task)]
    texts = run_together([[*command, "--node", i] for i in range(task.layout.nodes)], seconds,
                         ENVIRONMENT | environment)
    return checked(task, [last_json(text) for text in texts])


class Gloo:
    key, title = "gloo", "Gloo, torch isend/irecv"

    def __init__(self, _programs):
        self.absent = no_torch

    def run(self, task, seconds):
        with tempfile.TemporaryDirectory(prefix="starling-bench-") as folder:
            return run_python(task, seconds, "--store", f"{folder}/store")


class StarlingPython:
    """Python programs that call starling.Node.mix(), with the configuration of starling-tcp."""

    key, title = "starling-python", "Starling, tcp, mix() in Python"

    def __init__(self, programs):
        self._module = programs.parent / "python"

    def absent(self):
        return no_torch() if (self._module / "starling").is_dir() else "libstarling is not built"

    def run(self, task, seconds):
        with (tempfile.TemporaryDirectory(prefix="starling-bench-") as folder,
              open_addresses("tcp", task.layout.nodes) as held):
            config = pathlib.Path(folder, "exchange.toml")
            config.write_text(config_of(task, "payload") + address_book(held.addresses), "utf-8")
            held.release()
            return run_python(task, seconds, "--config", config, PYTHONPATH=str(self._module))


def read_samples(path, places):
    """These coordinates of the tensor "x" in a safetensors file."""
    with open(path, "rb") as file:
        (size,) = struct.unpack("<Q", file.read(8))
        entry = json.loads(file.read(size))["x"]
        if entry["dtype"] != "F32":
            raise RunError(f"the model has the type {entry['dtype']}, not F32")
        begin, values = 8 + size + entry["data_offsets"][0], []
        for k in places:
            file.seek(begin + 4 * k)
            values.append(struct.unpack("<f", file.read(4))[0])
        return values


class Starling:
    """Starling itself, as starling-node processes.

    transport  tcp, or ipc for Unix sockets
    checksum   payload, or header: then, like raw TCP and OpenMPI, it does not check the payload
    keys       encrypt with CURVE, with checksums of headers only, as in any cluster with keys
    before     the programs are those of another build, which we compare with this one
    """

    def __init__(self, programs, transport, checksum, keys=False, before=False):
        self._program, self._keygen = programs / "starling-node", programs / "starling-topology"
        self._transport, self._checksum, self._keys = transport, checksum, keys
        default = checksum == "payload"
        self.key = f"starling-{transport}" + ("-keys" if keys else "" if default else "-header")
        self.title = f"Starling, {transport}" + (
            ", encrypted" if keys else "" if default else ", checksum of headers only"
        )
        if before:
            self.key, self.title = f"{self.key}-before", f"{self.title}, the other build"

    def absent(self):
        return None if self._program.is_file() else "starling-node is not built"

    def run(self, task, seconds):
        nodes, steps = task.layout.nodes, task.warm_up + task.rounds
        with (tempfile.TemporaryDirectory(prefix="starling-bench-") as scratch,
              make_keys(self._keys, self._keygen, nodes) as keys,
              open_addresses(self._transport, nodes) as held):
            config, out = pathlib.Path(scratch, "exchange.toml"), pathlib.Path(scratch, "run")
            text = config_of(task, self._checksum) + VECTORS.format(values=task.values, steps=steps)
            config.write_text(text + address_book(held.addresses, keys.public), encoding="utf-8")
            out.mkdir()
            held.release()
            cores = [i % os.cpu_count() for i in range(nodes)] if task.pin else None
            program = [self._program, "--config", config, "--out", out]
            run_together([[*program, "--id", i, *keys.options(i)] for i in range(nodes)],
                         seconds, cores=cores)
            return self._checked(task, steps, out)

    @staticmethod
    def _checked(task, steps, out):
        """Every node made all steps and holds the correct average."""
        times, samples = [], []
        for node in range(task.layout.nodes):
            folder = out / f"node-{node}"
            try:
                summary = json.loads((folder / "summary.json").read_text(encoding="utf-8"))
                done, seconds = summary["steps"], summary["step_seconds"]
                samples.append(read_samples(folder / "model.safetensors", task.samples()))
            except (OSError, ValueError, KeyError, struct.error) as error:
                raise RunError(f"node {node}: {type(error).__name__}: {error}") from None
            if done != steps:
                raise RunError(f"node {node} made {done} steps, not {steps}")
            times.append(seconds)
        correct = oracle.expected(task, steps, oracle.starling_input)
        return measured(times, oracle.worst_error(samples, correct), STARLING_TOLERANCE)
