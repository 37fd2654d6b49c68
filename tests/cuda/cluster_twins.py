#!/usr/bin/env python3
"""Runs a cluster with local steps in float32 on a GPU and on the CPU, and compares the models.

usage: cluster_twins.py PROGRAMS [NUMBER OF THE GPU]    PROGRAMS is the folder of starling-node

Prints one line that begins with "ok" or "FAILED", and exits with 0 or 1.
"""

import pathlib
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tools"))

from launcher.node_figures import read_x  # noqa: E402 (after the path is set)
from launcher.processes import output_of  # noqa: E402
from launcher.project import RunError, UsageError  # noqa: E402

NAME = "a cluster with local steps in float32"
NODES, STEPS, SECONDS = 3, 30, 600
TOLERANCE = 1e-4  # of the largest value


def models(programs: str, device: str) -> list[float]:
    """The values of all nodes."""
    keys = {"shared.precision": "float32", "shared.stop.steps": STEPS, "local.device": device,
            "local.start_limit": SECONDS, "local.silence_limit": SECONDS}
    with tempfile.TemporaryDirectory() as out:
        output_of([sys.executable, ROOT / "tools/cluster", "--bin", programs, "--out", out,
                   "--config", ROOT / "configs/local_steps.toml", "--nodes", NODES,
                   *(f"--set={key}={value}" for key, value in keys.items())], seconds=SECONDS)
        found = [read_x(pathlib.Path(out, f"node-{k}/model.safetensors")) for k in range(NODES)]
    if not all(found):
        raise RunError(f"a node on {device} has written no model")
    return [value for model in found for value in model or ()]


def main(programs: str, number: str = "0") -> int:
    try:
        on_cpu, on_gpu = models(programs, "cpu"), models(programs, f"cuda:{number}")
        limit = TOLERANCE * max(map(abs, on_cpu))
        for expected, found in zip(on_cpu, on_gpu, strict=True):
            if not abs(found - expected) < limit:
                raise RunError(f"a value is {found} on the GPU, but {expected} on the CPU")
    except (RunError, UsageError) as error:
        print("FAILED", NAME, " ".join(str(error).split()), sep="\t")
        return 1
    print("ok", f"{NAME} has the models of its twin on the CPU", sep="\t")
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
