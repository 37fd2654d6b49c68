#!/usr/bin/env python3
"""A fake starling-node with the same command line and files.

The variable STARLING_FAKE is a JSON object: node -> behavior. Other nodes succeed.
  exit:CODE:MESSAGE   fails before its first step
  fail:STEP:CODE      fails at this step
  hang                reports nothing and ignores SIGINT and SIGTERM
  steady              runs until SIGINT, then ends normally
  deaf                succeeds even if other nodes are lost
A node that fails or is killed writes the file `lost`. The others exit with code 4, as real ones do.
"""

import argparse
import json
import os
import pathlib
import signal
import sys
import time
import tomllib


def complain(code: int, message: str) -> None:
    print(f"starling-node: {message}", file=sys.stderr)
    sys.exit(code)


def toml(tables: dict, name: str = "") -> str:
    """The inverse of tomllib.loads, with scalars before tables."""
    plain = {k: v for k, v in tables.items() if not isinstance(v, (dict, list))}
    scalars = [f"{k} = {json.dumps(v)}" for k, v in plain.items()]
    text = (f"[{name}]\n" if name and scalars else "") + "".join(line + "\n" for line in scalars)
    for key, value in tables.items():
        path = f"{name}.{key}" if name else key
        if isinstance(value, dict):
            text += toml(value, path)
        elif isinstance(value, list):
            text += "".join(f"[[{path}]]\n{toml(entry)}" for entry in value)
    return text


def load(arguments) -> dict:
    config = tomllib.loads(pathlib.Path(arguments.config).read_text(encoding="utf-8"))
    for item in arguments.set:
        key, text = item.split("=", 1)
        *path, last = key.split(".")
        if path[0] not in ("shared", "local"):
            complain(2, f"{key}: no such section")
        table = config
        for part in path:
            table = table.setdefault(part, {})
        table[last] = int(text) if text.isdigit() else text
    return config


def must_wait(out: pathlib.Path, nodes: int, step: int) -> bool:
    """Whether another node has not finished the previous step, as in a real run."""
    metrics = [out / f"node-{i}/metrics.jsonl" for i in range(nodes)]
    return any(not file.exists() or file.read_bytes().count(b"\n") < step - 1 for file in metrics)


def run(arguments, config: dict, behavior: str) -> None:
    out = pathlib.Path(arguments.out)
    folder = out / f"node-{arguments.id}"
    folder.mkdir(parents=True, exist_ok=True)
    stopping = []
    signal.signal(signal.SIGINT, lambda *_: stopping.append("SIGINT"))
    kind, *rest = behavior.split(":", 2)
    print(f"ready {arguments.id}", file=sys.stderr, flush=True)
    if kind == "exit":
        complain(int(rest[0]), rest[1])
    if kind == "hang":
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        while True:
            signal.pause()
    budget = config["shared"]["stop"]["steps"]
    step = 0
    with open(folder / "metrics.jsonl", "w", encoding="utf-8") as metrics:
        while step < budget or kind == "steady":
            step += 1
            nodes = config["shared"]["topology"]["nodes"]
            while must_wait(out, nodes, step) and not stopping and not (out / "lost").exists():
                time.sleep(0.001)
            if arguments.kill_at == step or (kind == "fail" and int(rest[0]) == step):
                note = out / f"lost-{arguments.id}"  # the others must not read it half written
                note.write_text(str(arguments.id), encoding="utf-8")
                note.replace(out / "lost")
                if kind == "fail":
                    complain(int(rest[1]), f"no space left at step {step}")
                os.kill(os.getpid(), signal.SIGKILL)
            if (out / "lost").exists() and kind != "deaf":
                complain(
                    4, f"lost node {(out / 'lost').read_text(encoding='utf-8')}: connection closed"
                )
            record = {
                "id": arguments.id,
                "step": step,
                "objective": 1 + 0.5**step,
                "consensus_error": 0.5**step,
                "gradient_bound": 0.5**step,
                "bytes_sent": 100 * step,
                "waiting_for": None,
                "elapsed": 0.01 * step,
            }
            print(json.dumps(record), flush=True)
            print(json.dumps(record), file=metrics, flush=True)
            if stopping:
                break
    summary = {"id": arguments.id, "status": "stopped", "steps": step, "signals": stopping}
    (folder / "summary.json").write_text(json.dumps(summary), encoding="utf-8")


def main() -> None:
    parser = argparse.ArgumentParser(allow_abbrev=False)
    parser.add_argument("--config", required=True)
    parser.add_argument("--id", type=int, required=True)
    parser.add_argument("--set", action="append", default=[])
    parser.add_argument("--out")
    parser.add_argument("--kill-at", type=int)
    parser.add_argument("--progress", choices=["json"])
    parser.add_argument("--check", action="store_true")
    parser.add_argument("--print-config", action="store_true")
    arguments = parser.parse_args()
    config = load(arguments)
    if arguments.print_config:
        print(toml(config), end="")
    elif not arguments.check:
        behaviors = json.loads(os.environ.get("STARLING_FAKE", "{}"))
        run(arguments, config, behaviors.get(str(arguments.id), "succeed"))


main()
