"""Fits a model as `graph plan` says, and on standard graphs: `starling-bench planned`.

Eight hosts with keys and files of their own measure their links, and fit a sparse logistic
regression with default settings. A time is that of the steps of a fit. "One mix" is the graph for
one mix of gossip, from the table without its lines.

Writes  a Markdown table to stdout, and what the measurement says to stderr.
Exits   with 1 if two fits end at different objectives.
"""

import json
import pathlib
import tempfile
import time
from statistics import fmean
from typing import NamedTuple

import jobs
import large_problems
from command import header, note, parser_of
from launcher.addresses import address_book, make_keys
from launcher.processes import output_of
from launcher.project import RunError
from network import MBIT, Delay, SharedLine, emulated

HOSTS, ROWS, PORT, LIMIT, PACKET = 8, 2000, 7700, 900, 8000
LABS = ({0, 2, 3, 6}, {1, 4, 5, 7})
REGION = (0, 1, 2, 0, 1, 2, 0, 1)
RIVALS = {"ring": (), "ring, `relay`": ("mixing.acceleration=relay",),
          "`exponential`": ("topology.kind=exponential",),
          "`complete`": ("topology.kind=complete",)}


class Network(NamedTuple):
    mbits: tuple[float, ...]  # of the hosts
    delay: Delay
    shared: tuple[SharedLine, ...] = ()
    window: int = 0  # TCP's buffers in bytes; 0: those of the machine


NETWORKS = {
    "labs": Network((100,) * HOSTS,
                    lambda i, j: 2e-4 if (i in LABS[0]) == (j in LABS[0]) else 0.015,
                    tuple(SharedLine(lab, 20 * MBIT) for lab in LABS)),
    "windows": Network((100,) * HOSTS,
                       lambda i, j: (1e-3 if REGION[i] == REGION[j]
                                     else 0.01 * (1 + REGION[i] + REGION[j])),
                       window=96 << 10),
    "weak": Network((50, 50, 50, 5, 50, 50, 50, 50), lambda *_: 0.005),
    "equal": Network((50,) * HOSTS, lambda *_: 0.01)}


def write_rows(folder: pathlib.Path, columns: int) -> None:
    lines = large_problems.lines_of(*large_problems.texts(HOSTS * ROWS, columns))
    for id in range(HOSTS):
        (folder / f"{id}.svm").write_text("".join(lines[id::HOSTS]), "ascii")


def compare(programs: pathlib.Path, network: Network, columns: int) -> str:
    with (tempfile.TemporaryDirectory() as name,
          emulated([mbit * MBIT for mbit in network.mbits], network.delay, PACKET,
                   shared=network.shared) as hosts,
          make_keys(True, programs / "starling-topology", HOSTS) as keys):
        for host in hosts if network.window else ():
            with host.visit():
                for side in "wr":
                    pathlib.Path(f"/proc/sys/net/ipv4/tcp_{side}mem").write_text(
                        f"4096 {network.window} {network.window}", "ascii")
        folder = pathlib.Path(name)
        given, table = folder / "run.toml", folder / "links.csv"
        write_rows(folder, columns)
        given.write_text(
            f'[shared]\nobjective = {{ kind = "logistic", l2 = 1e-4, features = {columns} }}\n'
            f'topology.nodes = {HOSTS}\n[local]\ndata = "{{id}}.svm"\n'
            + address_book([f"tcp://{host.address}:{PORT}" for host in hosts], keys.public),
            "utf-8")
        objectives: list[float] = []

        def run(config: pathlib.Path, *options: object) -> None:
            node = [programs / "starling-node", "--config", config, *options]
            jobs.run(lambda host: output_of([*node, "--id", host.id, *keys.options(host.id)]),
                     hosts, LIMIT)

        def fit(config: pathlib.Path, *settings: str) -> float:
            out = folder / f"run-{len(objectives)}"
            run(config, "--out", out, *(f"--set=shared.{one}" for one in settings))
            nodes = [[json.loads(line) for line in path.read_text("utf-8").splitlines()]
                     for path in out.glob("node-*/metrics.jsonl")]
            objectives.append(nodes[0][-1]["objective"])
            return fmean(lines[-1]["elapsed"] - lines[0]["elapsed"] for lines in nodes)

        def plan(links: pathlib.Path, into: str) -> str:
            return output_of([programs / "starling-topology", "plan", "--json", "--links", links,
                              "--config", given, "--output", folder / into])

        began = time.monotonic()
        run(given, "--check", "--measure", table)
        rows = table.read_text("utf-8").splitlines(keepends=True)
        note(f"measured in {time.monotonic() - began:.0f} s:\n" + "".join(rows))
        (folder / "pairs.csv").write_text("".join(r for r in rows if "others" not in r), "utf-8")
        plan(folder / "pairs.csv", "mix")
        answer = json.loads(plan(table, "plan"))["run"]
        times = [fit(given, *settings) for settings in RIVALS.values()]
        times += [fit(given, f"topology.file={folder / 'mix/topology.edges'}"),
                  fit(folder / "plan/run.toml")]
    if max(objectives) - min(objectives) > 1e-9:
        raise RunError(f"the fits end at different objectives: {objectives}")
    return (" | ".join(f"{seconds:.1f}" for seconds in times)
            + f" | `{answer['route']}` on {answer['topology']}"
            + f" | {times[0] / times[-1]:.1f} ({answer['gain']:.1f})")


def run(words: list[str]) -> int:
    parser = parser_of("planned", "Fits a model as `graph plan` says, and on standard graphs.")
    parser.add_argument("--columns", metavar="D", type=int, default=10_000, help="(default: 10000)")
    parser.add_argument("--networks", nargs="+", choices=list(NETWORKS), default=list(NETWORKS))
    given = parser.parse_args(words)
    print(f"{header()}\n\n| network | {' | '.join(RIVALS)} | one mix | planned | which is |"
          f" gain (predicted) |\n|---|{'---:|' * (len(RIVALS) + 2)}---|---:|", flush=True)
    for name in given.networks:
        print(f"| {name} | {compare(given.bin, NETWORKS[name], given.columns)} |", flush=True)
    return 0
