"""The result of a run: the summary that starling-sim merges, and the table that users read."""

import json
import os
import pathlib

from launcher import held_out
from launcher.display import number
from launcher.processes import output_of
from launcher.project import ROOT, RunError


def summarize(program: pathlib.Path, out: pathlib.Path) -> dict:
    """Runs `starling-sim summarize OUT`, which writes OUT/summary.json. Errors: RunError."""
    output_of([program, "summarize", out])
    try:
        return json.loads((out / "summary.json").read_text(encoding="utf-8"))
    except (OSError, ValueError) as error:
        raise RunError(f"cannot read summary.json: {error}") from None


def known_optimum(config: dict) -> float | None:
    """f* of the configured objective from data/optima.json, or None if it is not listed there.

    Only for the weighting "samples": with shards of unequal size, others have another optimum.
    """
    objective = config.get("shared", {}).get("objective", {})
    try:
        problems = json.loads((ROOT / "data/optima.json").read_text(encoding="utf-8"))["problems"]
    except (OSError, ValueError, KeyError):
        return None
    for problem in problems:
        same = (
            os.path.basename(str(objective.get("data", ""))) == problem["data"]
            and objective.get("kind") == problem["kind"]
            and objective.get("scale", "none") == problem["scale"]
            and objective.get("intercept", True) == problem["intercept"]
            and float(objective.get("l2", 0.0)) == problem["l2"]
            and objective.get("weighting", "samples") == "samples"
            and not objective.get("l1")
            and not {"lower", "upper"} & set(objective)
        )
        if same:
            return float(problem["f_star"])
    return None


def count(value) -> str:
    """1234567 -> '1,234,567', or a dash for a value that is not known."""
    if isinstance(value, int) and not isinstance(value, bool):
        return f"{value:,}"
    return number(value, 6)


def size(value) -> str:
    """A number of bytes with a unit."""
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        return "-"
    for unit in ("B", "kB", "MB"):
        if value < 1000:
            return f"{value:.0f} B" if unit == "B" else f"{value:.2f} {unit}"
        value /= 1000
    return f"{value:.2f} GB"


def _nodes(summary: dict) -> str:
    """'8', or '7 of 8, 3 views' if nodes were lost: all results are those of the members' data."""
    all_nodes, members = summary.get("nodes"), summary.get("members")
    views = len(summary.get("views") or [])
    if all_nodes is not None:
        all_nodes -= len(summary.get("removed_nodes") or [])
    if members is None or all_nodes is None or (len(members) == all_nodes and views < 2):
        return count(all_nodes)
    return f"{len(members)} of {all_nodes}, {views} views"


def _algorithm(summary: dict) -> str:
    """'mudag', or 'mudag (auto: REASON)' if the run chose it."""
    name, reason = summary.get("algorithm", "-"), summary.get("algorithm_reason")
    return f"{name} (auto: {reason})" if reason else str(name)


def _schedule(schedule: dict) -> str:
    """'changes: period 5, exact after 5 rounds'."""
    period, exact = schedule.get("period"), schedule.get("exact_after")
    if period == 1:
        return "directed"
    text = "changes: " + ("at random" if period is None else f"period {period}")
    if exact is not None:
        return text + f", exact after {exact} rounds"
    return text + f", contraction {number(schedule.get('rate'), 4)} per round"


def gossips(summary: dict) -> bool:
    """Whether the nodes have mixed by gossip steps, and not by exact sums or records."""
    mixing = summary.get("mixing") or {}
    return "interval" in mixing and "sums" not in mixing and summary.get("algorithm") != "records"


def _spectral_gap(summary: dict) -> list[tuple[str, str]]:
    """Of the last graph. A schedule has a rate instead, and pairwise gossip computes none."""
    if not gossips(summary) or summary.get("schedule"):
        return []
    slem = max(map(abs, summary["mixing"]["interval"]))
    return [("spectral gap", number(1 - slem, 3))] if 0 < slem < 1 else []


def _monitor(summary: dict) -> list[tuple[str, str]]:
    """What the checks of the target cost, in addition to the algorithm."""
    steps, sent = summary.get("monitor_gossip_steps"), summary.get("monitor_bytes_sent")
    table = []
    if steps:
        table.append(("checks of the target", f"{count(steps)} gossip steps, {size(sent)}"))
    if check := summary.get("check"):
        before = number(check["objective_before"], 12)
        table.append(("check of the optimum", f"{count(check['sums'])} exact sums, from {before}"))
    return table


def _contraction(contraction: dict) -> str:
    measured, predicted = (number(contraction.get(key), 4) for key in ("measured", "predicted"))
    if "mean_square" not in contraction:
        return f"measured {measured}, predicted {predicted}"
    mean_square = number(contraction["mean_square"], 4)
    return f"measured {measured}, predicted {predicted} at worst, {mean_square} in mean square"


def _mixing(summary: dict) -> tuple[str, str]:
    """How the exact sums traveled, or how well the mixes contracted."""
    mixing = summary.get("mixing") or {}
    if "sums" not in mixing:
        return ("contraction of a mix", _contraction(summary.get("contraction") or {}))
    sums, steps = mixing["sums"], mixing["steps"]
    route = f"{sums['route']}, {steps} gossip step{'s' if steps > 1 else ''} each"
    masks = "masked" if sums["masked"] else "not masked: no keys"
    return ("exact sums", f"{count(sums['count'])} ({route}; {masks})")


def status_text(summary: dict) -> str:
    """Of a node. The status "stopped" does not say whether it has made all its steps."""
    status, ending = str(summary.get("status", "-")), summary.get("ending")
    return f"{status}: {ending}" if status == "stopped" and ending else status


def rows(summary: dict, optimum: float | None = None) -> list[tuple[str, str]]:
    """The table as pairs of a name and a value. It leaves out what the run does not have."""
    get = summary.get
    is_vague = get("status") == "stopped" and not get("outcome")
    mismatches = (get("mixing") or {}).get("mismatches", [])
    table = [
        ("status", str(get("outcome") or get("status", "-"))),
        *([("ending", str(get("ending")))] if is_vague and get("ending") else []),
        *([("warning", str(get("warning")))] if get("warning") else []),
        *((f"warning at step {one['step']}", one["what"]) for one in mismatches),
        ("algorithm", _algorithm(summary)),
        ("nodes", _nodes(summary)),
        ("global objective f(mean)", number(get("objective"), 12)),
    ]
    if optimum is not None:
        table.append(("known optimum f*", number(optimum, 12)))
        if isinstance(get("objective"), (int, float)):
            table.append(("gap f(mean) - f*", f"{get('objective') - optimum:.2e}"))
    table += [
        ("worst node's objective", number(get("objective_worst"), 12)),
        ("gradient norm at the mean", number(get("gradient_norm"))),
        ("consensus error", number(get("consensus_error"))),
        *_spectral_gap(summary),
    ]
    if isinstance(get("schedule"), dict):
        table.append(("graph", _schedule(get("schedule"))))
    accuracy = get("accuracy") or {}
    for part in ("train",) if get("test") else ("train", "test"):
        if isinstance(accuracy.get(part), (int, float)):
            table.append((f"accuracy, {part}", f"{100 * accuracy[part]:.2f} %"))
    for key, name in (("r2", "R2"), ("rmse", "RMSE")):  # of a regression
        if key in summary:
            table.append((name, number(get(key), 6)))
    table += held_out.rows(summary)
    if privacy := get("privacy"):
        epsilon = privacy.get("epsilon", privacy.get("epsilon_estimate"))
        spent = f"epsilon {number(epsilon)} at delta {privacy['delta']:g}"
        spent += "" if "epsilon" in privacy else " (no guarantee: a node has lost its count)"
        table.append(("privacy of each row", spent))
    used, configured = get("samples_used"), get("samples_configured")
    if used != configured:
        total = "an unknown number" if configured is None else count(configured)
        table.append(("samples", f"{count(used)} of {total}: nodes are missing"))
    if missing := get("missing_nodes"):
        table.append(("without the data of node", ", ".join(map(str, missing))))
    if get("status") == "failed" and get("wall_seconds") == 0:  # an error leaves no counts
        return table
    if first := (get("views") or [{}])[0].get("begin"):
        table.append(("continued from step", count(first)))
    return table + [
        ("steps", count(get("steps"))),
        ("gossip steps", count(get("gossip_steps"))),
        ("bytes sent, all nodes", size(get("bytes_sent"))),
        *_monitor(summary),
        _mixing(summary),
        ("wall time", f"{number(get('wall_seconds'))} s"),
    ]


def as_text(table: list[tuple[str, str]]) -> str:
    width = max(len(name) for name, _ in table)
    return "\n".join(f"{name:<{width}}  {value}" for name, value in table)
