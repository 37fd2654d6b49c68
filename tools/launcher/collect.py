"""starling collect: merges the run folders of several hosts into one, with summary and report."""

import argparse
import array
import json
import math
import pathlib
import re
import shutil
import sys
from collections.abc import Collection
from typing import BinaryIO

from launcher import cluster, results, run_folder
from launcher.nodes import EXIT_CODES
from launcher.project import (
    PROGRAMS, ArgumentParser, RunError, UsageError, command_name, exit_code_of, find_program
)
from launcher.site_report import write_site_report

NAME = command_name("tools/collect")
MOST_VALUES = 10_000_000  # of all models together, for the consensus error
NOT_COLLECTED = "not collected"
WORST_LAST = ("converged", "stopped", "left", "budget", "failed")  # as starling-sim sorts them


def read_header(file: BinaryIO) -> dict:
    return dict(json.loads(file.read(int.from_bytes(file.read(8), "little"))))


def read_x(path: pathlib.Path) -> array.array | None:
    """The vector `x` of a model file, or None if it does not exist or is very large."""
    try:
        with open(path, "rb") as file:
            tensor, start = read_header(file)["x"], file.tell()
            begin, end = tensor["data_offsets"]
            if end - begin > 8 * MOST_VALUES:
                return None
            file.seek(start + begin)
            return array.array("f" if tensor["dtype"] == "F32" else "d", file.read(end - begin))
    except (OSError, ValueError, KeyError):
        return None


def consensus_error(models: list[array.array]) -> float | None:
    """The root mean square distance of the models from their mean."""
    if not models or len(models) * len(models[0]) > MOST_VALUES:
        return None
    total = 0.0
    for values in zip(*models, strict=True):
        mean = math.fsum(values) / len(values)
        total += math.fsum((value - mean) ** 2 for value in values)
    return math.sqrt(total / len(models))


def figures_of_nodes(out: pathlib.Path, config: dict) -> dict:
    """A summary without the rows: the nodes measured these figures together."""
    nodes = run_folder.nodes_of(config)
    found: dict[int, dict] = {}
    for i in range(nodes):
        try:
            found[i] = json.loads((out / f"node-{i}/summary.json").read_text(encoding="utf-8"))
        except (OSError, ValueError):
            continue
    if not found:
        raise RunError(f"no node has left a summary in '{out}'")
    last = max(found.values(), key=lambda node: node.get("steps", 0))
    views = last.get("views") or [{"members": list(found)}]
    members = views[-1]["members"]
    # The members of a view converge together, so one of them can speak for those that are not here.
    absent = "converged" if last.get("status") == "converged" else "failed"
    states = [found[i].get("status", "failed") if i in found else absent for i in members]
    elsewhere = [i for i in members if absent == "converged" and not (out / f"node-{i}").exists()]
    models = [read_x(out / f"node-{i}/model.safetensors") for i in members]
    sums = {
        key: sum(node.get(key) or 0 for node in found.values())
        for key in ("bytes_sent", "monitor_bytes_sent", "control_bytes_sent")
    }
    mixing = last.get("mixing") or {}
    return {
        "name": config["shared"].get("name", "run"),
        "status": max(states, key=lambda s: WORST_LAST.index(s) if s in WORST_LAST else 4),
        "algorithm": last.get("algorithm"),
        "algorithm_reason": last.get("algorithm_reason"),
        "nodes": nodes,
        "members": members,
        "missing_nodes": last.get("missing_nodes", []),
        "steps": last.get("steps"),
        "gossip_steps": max(node.get("gossip_steps", 0) for node in found.values()),
        "monitor_gossip_steps": last.get("monitor_gossip_steps"),
        "samples_used": last.get("samples_used"),
        "samples_configured": last.get("samples_configured"),
        "objective": last.get("objective"),
        "objective_worst": None,
        "gradient_norm": None,
        "gradient_bound": last.get("gradient_bound"),
        "consensus_error": consensus_error(models) if all(models) else None,
        **sums,
        "wall_seconds": max(node.get("wall_seconds", 0) for node in found.values()),
        "contraction": {
            "measured": mixing.get("contraction_measured"),
            "predicted": mixing.get("contraction_promised"),
        },
        "mixing": mixing,
        **{key: last[key] for key in ("warning", "reason") if last.get(key)},
        "views": views,
        "nodes_detail": [
            found.get(i, {"id": i, "status": NOT_COLLECTED if i in elsewhere else "missing"})
            for i in range(nodes)
        ],
    }


def regression_figures(out: pathlib.Path, members: list[int]) -> dict:
    """R2 and RMSE of least squares, which the nodes have summed up for their model."""
    for i in members:
        try:
            with open(out / f"node-{i}/model.safetensors", "rb") as file:
                fit = json.loads(read_header(file)["__metadata__"]["fit"])
            return {key: fit[key] for key in ("r2", "rmse")}
        except (OSError, ValueError, KeyError):
            continue
    return {}


def summarize(program: pathlib.Path, out: pathlib.Path) -> dict:
    """As results.summarize, or from the figures of the nodes if the rows are on their hosts."""
    config = run_folder.parse_config((out / "config.toml").read_text(encoding="utf-8"))
    rows = config.get("local", {}).get("data", "{id}")
    nodes = range(run_folder.nodes_of(config))
    files = [rows.replace("{id}", str(i)) for i in nodes]
    own = "data" in config.get("local", {})
    # Without "{id}", the file of this name is different on each host.
    readable = "{id}" in rows and all(pathlib.Path(file).is_file() for file in files)
    if not own or (readable and all((out / f"node-{i}").exists() for i in nodes)):
        return results.summarize(program, out)
    print(f"{NAME}: the rows are on the hosts, so the nodes' own figures follow", file=sys.stderr)
    merged = figures_of_nodes(out, config)
    merged |= regression_figures(out, merged["members"])
    (out / "summary.json").write_text(json.dumps(merged, indent=2) + "\n", encoding="utf-8")
    return merged


def failures(merged: list[dict], removed: Collection[int] = ()) -> list[str]:
    """One line for each node that failed or left no results."""
    lines = []
    for i, node in enumerate(merged):
        code = node.get("exit_code")
        if i in removed or node.get("status") == NOT_COLLECTED:
            continue
        if node.get("status") == "missing" or code is None:
            lines.append(f"node {i}: no results")
        elif code != 0:
            lines.append(f"node {i}: exit {code} ({EXIT_CODES.get(code, 'signal')})")
    return lines


def parse(argv: list[str]) -> argparse.Namespace:
    parser = ArgumentParser(
        prog=NAME,
        usage=f"{NAME} FOLDER... [--out DIR]",
        description="Merges run folders from several hosts into one, with summary and report.",
        epilog=f"Example:\n  {NAME} from-host-a from-host-b --out runs/merged",
    )
    add = parser.add_argument
    add("folders", metavar="FOLDER", type=pathlib.Path, nargs="*",
        help="the --out folder of one or more nodes")
    add("--out", metavar="DIR", type=pathlib.Path, help="the merged folder (default: FOLDER)")
    add("--bin", metavar="DIR", type=pathlib.Path, default=PROGRAMS,
        help="folder of the programs (default: those of this Starling)")
    add("--site", action="store_true",
        help="only write the report of one site into FOLDER, its node-<i>")
    add("--json", action="store_true", help="print the merged summary as JSON")
    given = parser.parse_args(argv)
    if not given.folders:
        raise UsageError("no FOLDER is given; see --help")
    if given.site and (given.out or given.json or len(given.folders) > 1):
        raise UsageError("--site takes one FOLDER, and no other option")
    if given.out is None and len(given.folders) > 1:
        raise UsageError("--out DIR is missing: the folder for the merged results")
    given.out = given.out or given.folders[0]
    given.faults = None
    return given


def node_folders(folders: list[pathlib.Path]) -> dict[int, pathlib.Path]:
    """The folder of each node. Errors: UsageError for a node that is there twice, or for none."""
    found: dict[int, pathlib.Path] = {}
    for folder in folders:
        if not folder.is_dir():
            raise UsageError(f"there is no folder '{folder}'")
        for entry in sorted(folder.glob("node-*")):
            if not re.fullmatch(r"node-\d+", entry.name) or not entry.is_dir():
                continue
            node = int(entry.name[5:])
            if node in found:
                raise UsageError(f"node {node} is in '{found[node].parent}' and in '{folder}'")
            found[node] = entry
    if not found:
        raise UsageError(f"'{folders[0]}' has no node-<i>: give the --out folder of a node")
    return found


def removed_in(text: str) -> list[int]:
    """The nodes that the address book in this configuration has removed for good."""
    book = run_folder.parse_config(text).get("node", [])
    return [node["id"] for node in book if node.get("removed")]


def age_of_book(text: str) -> int:
    """Grows with each node that joins or is removed. A dead site keeps an earlier book."""
    return run_folder.nodes_of(run_folder.parse_config(text)) + len(removed_in(text))


def run(given: argparse.Namespace) -> int:
    if given.site:
        return write_site_report(given.bin, given.folders[0])
    program = find_program(given.bin, "starling-sim")
    found = node_folders(given.folders)
    texts = [entry / "config.toml" for entry in found.values()]
    texts = [path for path in texts if path.is_file()]
    if not texts:
        raise UsageError(f"'{given.folders[0]}' has no node-<i>/config.toml")
    latest = max((path.read_text(encoding="utf-8") for path in texts), key=age_of_book)
    text = run_folder.without_address_book(latest)
    config = run_folder.parse_config(text)
    nodes, removed = run_folder.nodes_of(config), removed_in(latest)
    found = {node: folder for node, folder in found.items() if node not in removed}
    out = None
    if given.out.resolve() not in [folder.resolve() for folder in given.folders]:
        out = run_folder.RunFolder(given.out, config)
    for node, folder in found.items():
        target = given.out / f"node-{node}"
        if folder.resolve() != target.resolve():
            shutil.copytree(folder, target, ignore=shutil.ignore_patterns("checkpoints"),
                            dirs_exist_ok=out is not None)
    (given.out / "config.toml").write_text(f"{run_folder.HEADER}\n{text}", encoding="utf-8")
    merged = summarize(program, given.out)
    if out:
        out.conclude()
    if removed:
        merged["removed_nodes"] = removed
        summary = json.dumps(merged, indent=2) + "\n"
        (given.out / "summary.json").write_text(summary, encoding="utf-8")
    failed = failures(merged.get("nodes_detail") or [], removed)
    for line in failed:
        print(f"{NAME}: {line}", file=sys.stderr)
    done = cluster.report(given, config, nodes, failed, lambda *_: [], lambda *_: merged)
    return 0 if done else 1


def main(argv: list[str]) -> int:
    return exit_code_of(NAME, lambda: run(parse(argv)))
