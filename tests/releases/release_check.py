"""What the tests of whole releases share. Their arguments are BUILD [--no-library].

With sanitizers, no other program can load our library. Numbers have a tolerance, because CPUs
differ in their last digits.
"""

import contextlib
import json
import math
import os
import shutil
import struct
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(sys.argv[1]).resolve()
STARLING = BUILD / "bin/starling"
ENV = {k: v for k, v in os.environ.items() if not k.startswith("STARLING_")}
ENV.update(PYTHONPATH=str(BUILD / "python"), PYTHONDONTWRITEBYTECODE="1", OMP_NUM_THREADS="1")
LIMIT = 300  # seconds for one group of processes
HAS_LIBRARY = "--no-library" not in sys.argv


@contextlib.contextmanager
def started(commands):
    options = dict(env=ENV, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    processes = [subprocess.Popen(list(map(str, c)), **options) for c in commands]
    try:
        yield processes
    finally:
        for process in processes:
            process.kill()
            process.wait()


def outputs_of(processes, code=0):
    end, outputs = time.monotonic() + LIMIT, []
    for process in processes:
        output, errors = process.communicate(timeout=max(0.1, end - time.monotonic()))
        if process.returncode != code:
            raise ValueError(f"exit code {process.returncode}: {errors.strip()[-400:]}")
        outputs.append(output)
    return outputs


def together(commands):
    """Runs the commands at the same time, and returns their outputs."""
    with started(commands) as processes:
        return outputs_of(processes)


def run(*command):
    return together([command])[0]


def same(found, expected, what):
    """Objects may gain keys."""
    if isinstance(expected, dict):
        for key, value in expected.items():
            same(found[key], value, f"{what}.{key}")
    elif isinstance(expected, list):
        same(len(found), len(expected), f"length of {what}")
        for k, value in enumerate(expected):
            same(found[k], value, f"{what}[{k}]")
    elif found != expected and not (
        isinstance(expected, float) and math.isclose(found, expected, rel_tol=1e-6, abs_tol=1e-7)
    ):
        raise ValueError(f"{what} is {found!r}, expected {expected!r}")


def load(path):
    return json.loads(Path(path).read_text())


def coefficients(path):
    data = Path(path).read_bytes()
    start = 8 + int.from_bytes(data[:8], "little")
    header, result = json.loads(data[8:start]), {}
    for name in ("coefficients", "intercept"):
        begin, end = header[name]["data_offsets"]
        result[name] = list(struct.unpack_from(f"<{(end - begin) // 8}d", data, start + begin))
    return result


def check(release, cases):
    """Runs each (folder, function) in a temporary copy of the release. Returns the exit code."""
    failed = 0
    with tempfile.TemporaryDirectory() as temporary:
        copy = Path(temporary) / "release"
        shutil.copytree(ROOT / "tests/releases" / release, copy)
        for path in (copy, *copy.rglob("*")):  # the originals may be read-only
            path.chmod(0o700)
        for path in list(copy.rglob("*.frozen")):
            path.rename(path.with_suffix(""))
        for folder, case in cases:
            os.chdir(copy / folder)
            try:
                case()
                print(f"ok      {folder}: {case.__name__}")
            except Exception as error:
                failed += 1
                print(f"FAILED  {folder}: {case.__name__}: {error!r}")
        os.chdir(ROOT)
    print(f"{len(cases) - failed} passed, {failed} failed")
    return 1 if failed else 0
