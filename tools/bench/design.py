"""Measures links, designs a graph for them, and times it: `starling-bench design`.

The hosts lie in three regions, in shuffled order. Each has a fast line within its region, and a
slow one that all its links to other regions share. Then one host also gets a weak line. The nodes
have keys and default settings, and average a vector several times. Only the second half of these
mixes counts, because TCP gathers speed in the first.

Writes  a Markdown table to stdout, and the accuracy of the measured links to stderr.
"""

import contextlib
import csv
import json
import math
import pathlib
import random
import tempfile
import time
from collections.abc import Callable
from statistics import fmean
from typing import Any, NamedTuple

import jobs
from command import header, note, parser_of
from launcher.addresses import address_book, make_keys
from launcher.processes import output_of
from network import MBIT, emulated, region

PORT, LIMIT, PACKET = 7700, 900, 8000
SECONDS, MOST_MIXES = 8, 10  # of each half of a run
NEAR, FAR, WEAK = 250 * MBIT, 20 * MBIT, 8 * MBIT
# Between the regions; within one, only the weak line has a delay.
DELAYS = ((0.005, 0.020, 0.035), (0.020, 0.005, 0.045), (0.035, 0.045, 0.005))


class Timed(NamedTuple):
    name: str
    predicted: float
    seconds: float  # of one mix
    contraction: float  # of the disagreement, in the worst mix


Run = Callable[..., None]  # runs all nodes with these options


def timed(run: Run, folder: pathlib.Path, graph: dict[str, Any], *settings: str) -> Timed:
    mixes = min(1 + math.ceil(SECONDS / graph["seconds"]), MOST_MIXES)
    keys = [f"stop.steps={2 * mixes + 1}", *(f"topology.{one}" for one in settings)]
    run("--out", folder / "run", *(word for key in keys for word in ("--set", f"shared.{key}")))
    nodes = [{line["step"]: line for line in map(json.loads, path.read_text("utf-8").splitlines())}
             for path in folder.glob("run/node-*/metrics.jsonl")]
    seconds = fmean(own[2 * mixes]["elapsed"] - own[mixes]["elapsed"] for own in nodes) / mixes
    left = max(line["contraction_measured"] or 0 for line in nodes[0].values())
    return Timed(graph["topology"], graph["seconds"], seconds, left)


def compare(run: Run, folder: pathlib.Path, programs: pathlib.Path) -> dict[str, Timed]:
    """The choice of plan with and without schedules, and the standard graphs beside them."""
    found = {}
    for role, more in ("schedule", ()), ("static", ("--topologies", "ring")):
        plan = json.loads(output_of([
            programs / "starling-topology", "plan", "--json", "--links", folder / "links.csv",
            "--config", folder / "run.toml", "--output", folder / role, *more]))["design"]["graphs"]
        found[f"design, {role}"] = timed(run, folder / role, plan[0],
                                         f"weights={plan[0]['weights']}",
                                         f"file={folder / role / 'topology.edges'}")
        if not more:
            standard = [one for one in plan if not one["topology"].startswith("designed")]
    for role, graph in {"standard, schedule": next(g for g in standard if g["is_schedule"]),
                        "standard, static": next(g for g in standard if not g["is_schedule"]),
                        "ring": next(g for g in standard if g["topology"] == "ring")}.items():
        kind, *degree = graph["topology"].split(":")
        found[role] = timed(run, folder / role, graph, f"kind={kind}",
                            *(f"degree={one}" for one in degree))
    return found


def measure(programs: pathlib.Path, count: int, values: int, weak: bool) -> dict[str, Timed]:
    home = [k % len(DELAYS) for k in random.Random(1).sample(range(count), count)]
    rates = [WEAK if weak and id == 0 else FAR for id in range(count)]
    with (tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as regions,
          emulated(rates, lambda i, j: DELAYS[home[i]][home[j]], PACKET) as hosts,
          make_keys(True, programs / "starling-topology", count) as keys):
        for k in set(home):
            regions.enter_context(region(
                [host for host in hosts if home[host.id] == k and rates[host.id] == FAR], NEAR))
        folder = pathlib.Path(name)
        (folder / "run.toml").write_text(
            f'[shared]\nobjective = {{ kind = "vectors", random = {values} }}\n'
            f"topology.nodes = {count}\n"
            + address_book([f"tcp://{host.address}:{PORT}" for host in hosts], keys.public),
            "utf-8")

        def run(*options: object) -> None:
            node = [programs / "starling-node", "--config", folder / "run.toml", *options]
            jobs.run(lambda host: output_of([*node, "--id", host.id, *keys.options(host.id)]),
                     hosts, LIMIT)

        began = time.monotonic()
        run("--check", "--measure", folder / "links.csv")
        seconds, delays, bandwidths = time.monotonic() - began, [], []
        for row in csv.DictReader((folder / "links.csv").read_text("utf-8").splitlines()[1:]):
            if "others" in (row["from"], row["to"]):
                continue
            i, j = int(row["from"]), int(row["to"])
            is_near = home[i] == home[j] and WEAK not in (rates[i], rates[j])
            delays += [] if is_near else [float(row["delay_ms"]) / 1000 / DELAYS[home[i]][home[j]]]
            bandwidths.append(float(row["mbit_per_s"]) * MBIT
                              / (NEAR if is_near else min(rates[i], rates[j])))
        note(f"measured in {seconds:.0f} s: delays {min(delays):.2f} to {max(delays):.2f} of the "
             f"true ones, bandwidths {min(bandwidths):.2f} to {max(bandwidths):.2f}")
        found = compare(run, folder, programs)
    return found


def run(words: list[str]) -> int:
    parser = parser_of("design", "Measures links, designs a graph, and times it beside others.")
    add = parser.add_argument
    add("--hosts", metavar="N", type=int, default=12, help="from 4 on (default: 12)")
    add("--values", metavar="D", type=int, default=125_000, help="of the vector (default: 125000)")
    add("--networks", nargs="+", choices=["regions", "weak"], default=["regions", "weak"])
    given = parser.parse_args(words)
    print(f"{header()}\n\n| network | role | graph | predicted, s | a mix, s | contraction |\n"
          "|---|---|---|---:|---:|---:|", flush=True)
    for network in given.networks:
        for role, one in measure(given.bin, given.hosts, given.values, network == "weak").items():
            print(f"| {network} | {role} | {one.name} | {one.predicted:.2f} | {one.seconds:.2f} |"
                  f" {one.contraction:.2g} |", flush=True)
    return 0
