#!/usr/bin/env python3
"""Checks that a build still accepts the files and programs of release b7ac39f.

usage: b7ac39f_test.py BUILD [--no-library]    with sanitizers, no other program can load ours

Works on a temporary copy. Numbers have a tolerance, because CPUs differ in their last digits.
"""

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
ENV.update(PYTHONPATH=str(BUILD / "python"), PYTHONDONTWRITEBYTECODE="1")
LIMIT = 300  # seconds for one group of processes


def together(commands):
    """Runs the commands at the same time, and returns their outputs."""
    options = dict(env=ENV, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    processes = [subprocess.Popen(list(map(str, c)), **options) for c in commands]
    end, outputs = time.monotonic() + LIMIT, []
    try:
        for process in processes:
            output, errors = process.communicate(timeout=max(0.1, end - time.monotonic()))
            if process.returncode:
                raise ValueError(f"exit code {process.returncode}: {errors.strip()[-400:]}")
            outputs.append(output)
    finally:
        for process in processes:
            process.kill()
            process.wait()
    return outputs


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


def model():
    kind = Path.cwd().name
    parse = float if kind == "least_squares" else str
    found = run(STARLING, "predict", "model.safetensors", "input.csv").splitlines()
    expected = Path("predictions.txt").read_text().splitlines()
    same(list(map(parse, found)), list(map(parse, expected)), "predictions")
    found = run(STARLING, "evaluate", "model.safetensors", "input.csv", "--json")
    same(json.loads(found), load("evaluation.json"), "evaluation")
    start = "shared.objective.start=model.safetensors"
    run(STARLING, "sim", "--config", "run.toml", "--set", start, "--out", "again")
    if kind != "mlp":  # the same configuration still has the same optimum
        found = coefficients("again/node-0/model.safetensors")
        same(found, coefficients("model.safetensors"), "optimum")


def checkpoint():
    node = [STARLING, "node", "--config", "run.toml", "--meet", "meet", "--out", "run", "--id"]
    together([*node, i] for i in range(3))
    for i in range(3):
        summary = load(f"run/node-{i}/summary.json")
        same(summary["views"][0]["step"], 30, "first step")  # a new start has the same end
        same(summary["steps"], 60, "last step")
        found = coefficients(f"run/node-{i}/model.safetensors")
        same(found, coefficients(f"expected-{i}.safetensors"), f"node {i}")


def collect():
    found = run(STARLING, "collect", "host-0", "host-1", "host-2", "--out", "merged", "--json")
    same(json.loads(found), load("expected.json"), "summary")
    same(Path("merged/report.html").is_file(), True, "report")


def graphs():
    for name, expected in load("expected.json").items():
        weights = ["--weights", "metropolis"] if name.startswith("torus") else []
        found = run(STARLING, "graph", "inspect", name, "--json", *weights)
        same(json.loads(found), expected, name)


def python_program():
    expected = dict(x=[1.0, 2.0], size=3, members=[0, 1, 2])
    for output in together([sys.executable, "mean.py", i] for i in range(3)):
        same(json.loads(output), expected, "result")


def c_program():
    link = [f"-L{BUILD / 'lib'}", f"-Wl,-rpath,{BUILD / 'lib'}", "-lstarling"]
    for name, headers in (("old-header", "include"), ("new-header", ROOT / "include")):
        run("cc", f"-I{headers}", "mean.c", "-o", "mean", *link)
        for output in together(["./mean", i, name] for i in range(3)):
            same(json.loads(output), dict(x=[1.0, 2.0], size=3, members=3), name)
        shutil.rmtree("meet-c", ignore_errors=True)


def plugin():
    run("cc", "-shared", "-fPIC", "-Iinclude", "huber.c", "-o", "libhuber.so", "-lm")
    found = run(STARLING, "sim", "--config", "plugin.toml", "--json")
    same(json.loads(found), load("plugin.json"), "summary")


def main():
    cases = [(f"models/{k}", model) for k in ("logistic", "softmax", "least_squares", "mlp")]
    cases += [(case.__name__, case) for case in (checkpoint, collect, graphs)]
    cases += [("programs", plugin)]
    if "--no-library" not in sys.argv:
        cases += [("programs", python_program), ("programs", c_program)]
    failed = 0
    with tempfile.TemporaryDirectory() as temporary:
        copy = Path(temporary) / "release"
        shutil.copytree(ROOT / "tests/releases/b7ac39f", copy)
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


if __name__ == "__main__":
    sys.exit(main())
