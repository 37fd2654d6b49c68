"""The summary of a run from the figures of its nodes, if this machine cannot compute its own."""

import array
import json
import math
import pathlib
from collections.abc import Sequence
from typing import Any, BinaryIO

from launcher import results, run_folder
from launcher.project import RunError, UsageError, complain
from launcher.result_file import write_result

Json = dict[str, Any]
Values = Sequence[float]
MOST_VALUES = 10_000_000  # of all models together, for the consensus error
NOT_COLLECTED = "not collected"
# As starling-sim sorts them.
WORST_LAST = ("converged", "stopped", "left", "budget", "unconfirmed", "incomplete", "failed")


def read_header(file: BinaryIO) -> Json:
    return dict(json.loads(file.read(int.from_bytes(file.read(8), "little"))))


def read_x(path: pathlib.Path) -> Values | None:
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


def consensus_error(models: list[Values]) -> float | None:
    """The root mean square distance of the models from their mean."""
    if not models or len(models) * len(models[0]) > MOST_VALUES:
        return None
    total = 0.0
    for values in zip(*models, strict=True):
        mean = math.fsum(values) / len(values)
        total += math.fsum((value - mean) ** 2 for value in values)
    return math.sqrt(total / len(models))


def _ending(status: str, of_members: list[str | None]) -> str | None:
    """As in starling-sim. Nodes of earlier releases do not tell why they have stopped."""
    if status == "stopped":
        return next((e for e in ("all steps done", "interrupted") if e in of_members), None)
    return {"converged": "converged", "budget": "target missed", "left": "interrupted",
            "unconfirmed": "unconfirmed", "incomplete": "rows missing"}.get(status, "failed")


def figures_of_nodes(out: pathlib.Path, config: Json) -> Json:
    """A summary without the rows: the nodes measured these figures together."""
    nodes = run_folder.nodes_of(config)
    found: dict[int, Json] = {}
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
    models = [x for i in members if (x := read_x(out / f"node-{i}/model.safetensors"))]
    sums = {
        key: sum(node.get(key) or 0 for node in found.values())
        for key in ("bytes_sent", "monitor_bytes_sent", "control_bytes_sent")
    }
    mixing = last.get("mixing") or {}
    status = max(states, key=lambda s: WORST_LAST.index(s if s in WORST_LAST else "failed"))
    endings = [found[i].get("ending") for i in members if i in found]
    return {
        "name": config["shared"].get("name", "run"),
        "status": status,
        "ending": _ending(status, endings),
        "confirmed": status == "converged" and last.get("confirmed", False),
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
        "consensus_error": consensus_error(models) if len(models) == len(members) else None,
        **sums,
        "wall_seconds": max(node.get("wall_seconds", 0) for node in found.values()),
        "contraction": {
            "measured": mixing.get("contraction_measured"),
            "predicted": mixing.get("contraction_promised"),
        },
        "mixing": mixing,
        **{key: last[key] for key in ("warning", "reason", "check", "penalty", "test")
           if last.get(key)},
        "views": views,
        "nodes_detail": [
            found.get(i, {"id": i, "status": NOT_COLLECTED if i in elsewhere else "missing"})
            for i in range(nodes)
        ],
    }


def regression_figures(out: pathlib.Path, members: list[int]) -> Json:
    """R2 and RMSE of least squares, which the nodes have summed up for their model."""
    for i in members:
        try:
            with open(out / f"node-{i}/model.safetensors", "rb") as file:
                fit = json.loads(read_header(file)["__metadata__"]["fit"])
            return {key: fit[key] for key in ("r2", "rmse")}
        except (OSError, ValueError, KeyError):
            continue
    return {}


def write_summary(out: pathlib.Path, config: Json) -> Json:
    """Writes OUT/summary.json. Errors: RunError if no node has a summary."""
    merged = figures_of_nodes(out, config)
    merged |= regression_figures(out, merged["members"])
    write_result(out / "summary.json", json.dumps(merged, indent=2) + "\n")
    return merged


def summarize(program: pathlib.Path, out: pathlib.Path, name: str) -> Json:
    """As results.summarize. But an objective that has failed on a node may fail there, too."""
    try:
        return results.summarize(program, out)
    except (RunError, UsageError) as error:
        config = run_folder.parse_config((out / "config.toml").read_text(encoding="utf-8"))
        if config["shared"].get("objective", {}).get("kind") != "plugin":
            raise
        complain(name, f"cannot evaluate the models ({error}), so the nodes' own figures follow")
        return write_summary(out, config)
