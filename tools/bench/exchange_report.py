"""The measurements as Markdown tables and as JSON. Every peer has a row, also if it is absent."""

import statistics

from command import date, load, machine
from exchange_peers import WrongAverages

# The project's aims: (up to this length, peer, largest ratio of Starling's time to the peer's).
AIMS = ((10_000, "openmpi-tcp", 2.0), (200_000, "openmpi-tcp", 1.3),
        (None, "openmpi-tcp", 1.0), (None, "raw-tcp", 1 / 0.8))


class Results:
    """All passes of all peers.

    The pass with the smallest median counts, because disturbances only add time. The JSON has all
    passes.
    """

    def __init__(self, tasks, peers, command):
        self.tasks, self.peers, self.command = tasks, peers, command
        self.date, self.machine, self.load = date(), machine(), load()
        self.passes = {(task.title, peer.key): [] for task in tasks for peer in peers}
        self.problems = {}  # (title, key) -> the first failure
        self.wrong = set()  # (title, key) with wrong averages in some pass
        self.absent = {peer.key: peer.absent() for peer in peers}

    def add(self, task, peer, measured):
        self.passes[task.title, peer.key].append(measured)

    def fail(self, task, peer, error):
        self.problems.setdefault((task.title, peer.key), str(error))
        if isinstance(error, WrongAverages):
            self.wrong.add((task.title, peer.key))

    def best(self, task, key):
        """The best pass, or None if all failed or if one had wrong averages."""
        found = self.passes.get((task.title, key), [])
        if not found or (task.title, key) in self.wrong:
            return None
        return min(found, key=lambda measured: measured.median)

    def ratio(self, task, key, other):
        """The speed relative to another peer: above 1 is faster."""
        mine, theirs = self.best(task, key), self.best(task, other)
        return theirs.median / mine.median if mine and theirs else None


def _cell(results, task, key):
    if results.absent[key]:
        return "absent"
    best = results.best(task, key)
    if not best:
        return "failed"
    ratios = (results.ratio(task, key, other) for other in ("raw-tcp", "openmpi-tcp"))
    shown = "; ".join("-" if ratio is None else f"{ratio:.2f}" for ratio in ratios)
    mark = "*" if (task.title, key) in results.problems else ""
    return f"{best.median * 1e3:.3g}{mark} ({shown})"


def _table(results, layout):
    tasks = [task for task in results.tasks if task.layout == layout]
    lines = [f"**{layout.name}**: {layout.kind}, {layout.nodes} processes, "
             f"{len(tasks[0].edges)} edges", "",
             "| peer | " + " | ".join(f"d = {task.values:,}" for task in tasks) + " |",
             "|---|" + "---:|" * len(tasks)]
    for peer in results.peers:
        cells = (_cell(results, task, peer.key) for task in tasks)
        lines.append(f"| {peer.title} | " + " | ".join(cells) + " |")
    return lines + [""]


def _aims(results):
    lines = []
    for task in results.tasks:
        bound = next((limit for limit, _, _ in AIMS if limit is None or task.values <= limit))
        for peer in results.peers:
            if not peer.key.startswith("starling-") or peer.key.endswith(("-keys", "-python")):
                continue  # the other peers do not encrypt, and the aims are for starling-node
            for limit, other, allowed in AIMS:
                ratio = results.ratio(task, peer.key, other) if limit == bound else None
                if ratio is not None:
                    verdict = "met" if 1 / ratio <= allowed else "missed"
                    lines.append(f"| {task.title} | {peer.title} | {1 / ratio:.2f} x {other} | "
                                 f"{allowed:.2f} | {verdict} |")
    if not lines:
        return []
    return ["Aims (largest time per round relative to the peer's):", "",
            "| configuration | row | measured | aim | |", "|---|---|---:|---:|---|", *lines, ""]


def _pass_by_pass(results, key, other, what):
    """The ratio of their times in each pass, because both ran in the same minute."""
    lines = []
    for task in results.tasks:
        mine, theirs = (results.passes.get((task.title, one), []) for one in (key, other))
        ratios = sorted(one.median / another.median for one, another in zip(mine, theirs))
        if ratios:
            spread = " ".join(f"{ratio:.2f}" for ratio in ratios)
            lines.append(f"| {task.title} | {statistics.median(ratios):.2f} | {spread} |")
    if not lines:
        return []
    return [f"{what} (below 1 is faster):", "",
            "| configuration | median | each pass |", "|---|---:|---|", *lines, ""]


def markdown(results):
    lines = [f"    {results.command}", "",
             f"{results.date}; {results.machine}; load average before {results.load}", "",
             "Milliseconds per gossip round, and in brackets the speed relative to raw TCP and to "
             "OpenMPI over TCP (above 1 is faster). * failed in another pass, see below.",
             "Each number is the median over rounds of the slowest node, in its best pass, without "
             "a barrier. All averages were checked.", ""]
    for layout in dict.fromkeys(task.layout for task in results.tasks):
        lines += _table(results, layout)
    notes = [f"- {peer.title}: absent: {results.absent[peer.key]}" for peer in results.peers
             if results.absent[peer.key]]
    titles = {peer.key: peer.title for peer in results.peers}
    notes += [f"- {titles[key]}, {title}: failed: {reason}"
              for (title, key), reason in results.problems.items()]
    lines += _aims(results)
    lines += _pass_by_pass(results, "starling-tcp", "starling-tcp-before",
                           "Time per round over tcp relative to the other build")
    lines += _pass_by_pass(results, "starling-python", "starling-tcp",
                           "Time of mix() in Python relative to a round of starling-node")
    return "\n".join(lines + (["Absent or failed:", *notes, ""] if notes else []))


def as_json(results):
    rows = []
    for task in results.tasks:
        for peer in results.peers:
            best = results.best(task, peer.key)
            rows.append({
                "layout": task.layout.name, "nodes": task.layout.nodes, "values": task.values,
                "rounds": task.rounds, "warm_up": task.warm_up, "pinned": task.pin,
                "peer": peer.key, "round_seconds": vars(best) if best else None,
                "against_raw_tcp": results.ratio(task, peer.key, "raw-tcp"),
                "against_openmpi_tcp": results.ratio(task, peer.key, "openmpi-tcp"),
                "passes": [vars(one) for one in results.passes[task.title, peer.key]],
                "absent": results.absent[peer.key],
                "failed": results.problems.get((task.title, peer.key))})
    return {"command": results.command, "date": results.date, "machine": results.machine,
            "load_before": results.load, "rows": rows}
