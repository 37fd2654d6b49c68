#!/usr/bin/env python3
"""Times a local step of the built-in objectives, beside PyTorch on the same device.

usage: steps_on_gpu.py PROGRAMS cpu|cuda:N [SECONDS OF A MEASUREMENT]

PROGRAMS is the folder of starling-sim. A line for each case has, between tabs: "steps", its name,
and the microseconds of Starling and of PyTorch ("null" without it). A time is the difference of two
runs, so it leaves out the start. That of Starling includes the copies around each mix.
"""

import functools
import importlib.util
import pathlib
import random
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any, NamedTuple

BATCH, LOCAL_STEPS, ROWS = 256, 10, 20_480
SIDE, CLASSES = 28, 10  # of the images
COLUMNS, ENTRIES = 100_000, 50  # of a sparse row
Keys = dict[str, Any]


class Case(NamedTuple):
    keys: Keys  # of [shared]
    layers: Callable[[Any], list[Any]]  # of torch.nn
    sparse: bool = False


def dense_layers(nn: Any) -> list[Any]:
    return [layer for inputs in (SIDE * SIDE, 1024)
            for layer in (nn.Linear(inputs, 1024), nn.ReLU(), nn.Dropout(0.2))]


def convolutions(nn: Any) -> list[Any]:
    return [layer for inputs, units in ((1, 8), (8, 16))
            for layer in (nn.Conv2d(inputs, units, 3, padding=1), nn.ReLU(), nn.MaxPool2d(2))]


CASES = {
    "dense softmax": Case({"objective.kind": "softmax"},
                          lambda nn: [nn.Linear(SIDE * SIDE, CLASSES)]),
    "sparse softmax": Case({"objective.kind": "softmax"},
                           lambda nn: [nn.EmbeddingBag(COLUMNS, CLASSES, mode="sum")], sparse=True),
    "mlp with dropout and clip_norm": Case(
        {"objective.kind": "mlp", "objective.hidden": "1024,1024", "objective.dropout": 0.2,
         "optimizer.clip_norm": 1},
        lambda nn: [*dense_layers(nn), nn.Linear(1024, CLASSES)]),
    "cnn": Case({"objective.kind": "cnn"},
                lambda nn: [nn.Unflatten(1, (1, SIDE, SIDE)), *convolutions(nn), nn.Flatten(),
                            nn.Linear(SIDE * SIDE, 64), nn.ReLU(), nn.Linear(64, CLASSES)]),
}


def write_rows(folder: pathlib.Path, sparse: bool, rows: int, columns: int) -> Keys:
    """Writes random rows, and returns the keys that name them."""
    draw, data, labels = random.Random(1), folder / "rows", folder / "labels"
    if sparse:
        gap = columns // ENTRIES
        pairs = (" ".join(f"{k * gap + draw.randint(1, gap)}:1" for k in range(ENTRIES))
                 for _ in range(rows))
        data.write_text("".join(f"{k % CLASSES} {row}\n" for k, row in enumerate(pairs)), "utf-8")
        return {"objective.data": data, "objective.features": columns}
    data.write_bytes(struct.pack(">3I", 0x802, rows, columns) + draw.randbytes(rows * columns))
    labels.write_bytes(struct.pack(">2I", 0x801, rows) + bytes(k % CLASSES for k in range(rows)))
    return {"objective.data": data, "objective.labels": labels, "objective.scale": "max:255"}


def run_starling(programs: pathlib.Path, device: str, keys: Keys, mixes: int) -> None:
    keys = {"precision": "float32", "topology.nodes": 1, "algorithm.kind": "dgd_atc",
            "algorithm.batch": BATCH, "algorithm.local_steps": LOCAL_STEPS,
            "algorithm.step_size": 1e-3, "optimizer.kind": "adam", "stop.steps": mixes, **keys}
    subprocess.run([programs / "starling-sim", f"--set=local.device={device}",
                    *(f"--set=shared.{key}={value}" for key, value in keys.items())],
                   check=True, stdout=subprocess.DEVNULL, timeout=1200)


def run_pytorch(case: Case, device: str, mixes: int) -> None:
    import torch

    model = torch.nn.Sequential(*case.layers(torch.nn)).to(device)
    optimizer = torch.optim.Adam(model.parameters(), fused=True)
    rows = torch.randint(COLUMNS, (ROWS, ENTRIES)) if case.sparse else torch.rand(ROWS, SIDE * SIDE)
    rows, labels = rows.to(device), torch.arange(ROWS, device=device) % CLASSES
    for _ in range(mixes * LOCAL_STEPS):
        batch = torch.randint(ROWS, (BATCH,), device=device)
        optimizer.zero_grad()
        loss = torch.nn.functional.cross_entropy(model(rows[batch]), labels[batch])
        loss.backward()
        if most := case.keys.get("optimizer.clip_norm"):
            torch.nn.utils.clip_grad_norm_(model.parameters(), most)
        optimizer.step()
    loss.item()  # waits for the device


def microseconds(run: Callable[[int], None], least_seconds: float) -> str:
    def seconds(mixes: int) -> float:
        began = time.perf_counter()
        run(mixes)
        return time.perf_counter() - began

    start, mixes = min(seconds(1), seconds(1)), 1
    while (further := seconds(1 + mixes) - start) < least_seconds:
        mixes *= 3
    return f"{1e6 * further / (mixes * LOCAL_STEPS):.0f}"


def main(programs: str, device: str, least_seconds: str = "4") -> None:
    for name, case in CASES.items():
        with tempfile.TemporaryDirectory() as folder:
            columns = COLUMNS if case.sparse else SIDE * SIDE
            keys = case.keys | write_rows(pathlib.Path(folder), case.sparse, ROWS, columns)
            run = functools.partial(run_starling, pathlib.Path(programs), device, keys)
            ours = microseconds(run, float(least_seconds))
        theirs = "null"
        if importlib.util.find_spec("torch"):
            run = functools.partial(run_pytorch, case, device)
            theirs = microseconds(run, float(least_seconds))
        print("steps", name, ours, theirs, sep="\t", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
