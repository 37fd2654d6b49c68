"""Which nodes were slow, how old their gradients were, and what waiting for them cost."""

import statistics

from launcher.display import number

SHOWN = 3  # nodes with old gradients
# With stale gradients, these would give way to an algorithm that needs far more steps.
NEED_FRESH_GRADIENTS = ("newton", "lbfgs", "gossip_newton", "gossip_lbfgs")


def _slowest(summary: dict) -> tuple[int, float, float] | None:
    """The node that needed the most time for gradients, relative to half of the nodes, and the
    difference in seconds. With fewer than three nodes, nobody is slower than most."""
    seconds = {
        node["id"]: node["gradient_seconds"]
        for node in summary.get("nodes_detail") or []
        if isinstance(node.get("gradient_seconds"), (int, float))
    }
    if len(seconds) < 3:
        return None
    usual = statistics.median_low(seconds.values())
    node = max(seconds, key=seconds.__getitem__)
    return node, seconds[node] / max(usual, 1e-9), seconds[node] - usual


def rows(summary: dict) -> list[tuple[str, str]]:
    """Rows for the table of results; none if no node was slow."""
    table = []
    ages = {
        node["id"]: node["gradient_age"]
        for node in summary.get("nodes_detail") or []
        if (node.get("gradient_age") or {}).get("mean", 0) >= 0.5  # often late
    }
    if ages:
        oldest = sorted(ages, key=lambda node: -ages[node]["mean"])
        texts = [
            f"node {node}: {number(ages[node]['mean'])} steps old, at most {ages[node]['max']}"
            for node in oldest[:SHOWN]
        ]
        texts += [f"others: {len(ages) - SHOWN}"] if len(ages) > SHOWN else []
        table.append(("late gradients", "; ".join(texts)))
    found = _slowest(summary)
    if found and found[2] > 0.05 * (summary.get("wall_seconds") or 0):
        table.append((f"waiting for node {found[0]}", f"{number(found[2])} s"))
    return table


def advice(summary: dict, config: dict) -> str | None:
    """What to change if one node has cost the run much time."""
    found = _slowest(summary)
    mode = config.get("shared", {}).get("synchrony", {}).get("mode", "bsp")
    if mode != "bsp" or not found or summary.get("algorithm") in NEED_FRESH_GRADIENTS:
        return None
    node, times, lost = found
    if lost < max(1, 0.2 * (summary.get("wall_seconds") or 0)):
        return None
    way = '"pairwise"' if summary.get("algorithm") == "dgd_atc" else '"auto"'
    return (
        f"node {node} took {number(times)} times as long for its gradients as half of the nodes, so"
        f' the run lost {number(lost)} s; set shared.synchrony.mode = {way} to wait less'
    )
