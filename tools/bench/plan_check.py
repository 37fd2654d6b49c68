"""tools/plan_check: compares the predictions of starling-topology plan with real runs.

Processes that wait for each other work in batches, which a fixed cost per message does not model.
So the seconds are rough. Latency and bandwidth have no influence on one host, and are not tested.
"""

import argparse
import json
import math
import os
import pathlib
import platform
import sys
from dataclasses import dataclass

from launcher.processes import output_of
from launcher.project import PROGRAMS, ArgumentParser, RunError, exit_code_of
from plan_costs import Costs, Measured, calibrate, gradient_seconds, run

NAME = "tools/plan_check"
ACCURACY = 1e-6
AIM = 0.8  # share of the pairs that must be in the right order


@dataclass(frozen=True)
class Setup:
    """One way to minimize the reference quadratic with this dimension and condition number."""

    nodes: int
    graph: str  # KIND or KIND:DEGREE
    algorithm: str
    mixer: str = "none"
    mixing_steps: int = 1  # 0: auto
    dimension: int = 1000
    kappa: float = 100

    def __str__(self) -> str:
        steps = self.mixing_steps or "auto"
        return (
            f"{self.algorithm}, {self.graph} of {self.nodes}, acceleration {self.mixer}, "
            f"K = {steps}, d = {self.dimension}"
        )


def accelerated(nodes: int, graph: str, **more) -> Setup:
    return Setup(nodes, graph, "mudag", "chebyshev", 0, **more)


# Which of the two is faster? We chose these pairs before we ran any of them.
PAIRS = (
    # algorithms
    (accelerated(8, "ring"), Setup(8, "ring", "exact_diffusion")),
    (
        Setup(6, "ring", "extra", dimension=10_000),
        Setup(6, "ring", "gradient_tracking", dimension=10_000),
    ),
    (accelerated(4, "ring", dimension=100_000), Setup(4, "ring", "extra", dimension=100_000)),
    # graphs
    (Setup(8, "complete", "exact_diffusion"), Setup(8, "ring", "exact_diffusion")),
    (accelerated(8, "star", dimension=2000), accelerated(8, "complete", dimension=2000)),
    (Setup(5, "complete", "extra", dimension=5000), Setup(5, "star", "extra", dimension=5000)),
    (accelerated(8, "regular:4", dimension=20_000), accelerated(8, "ring", dimension=20_000)),
    # gossip steps
    (Setup(8, "ring", "gradient_tracking"), Setup(8, "ring", "gradient_tracking", "chebyshev", 0)),
    # sizes
    (Setup(4, "ring", "exact_diffusion"), Setup(7, "ring", "exact_diffusion")),
    (
        accelerated(6, "complete", dimension=50_000),
        Setup(6, "ring", "exact_diffusion", dimension=2000),
    ),
)


def config_of(setup: Setup, entry: dict) -> dict:
    """The run that an entry of the plan describes.

    A relative error e in the slowest mode gives a gradient of mu e |x*|. The centers are uniform in
    [-1, 1], so |x*| is close to sqrt(d / 3n).
    """
    kind, _, degree = setup.graph.partition(":")
    size = math.sqrt(setup.dimension / (3 * setup.nodes))
    config = {
        "shared.name": "plan",
        "shared.objective.kind": "reference_quadratic",
        "shared.objective.dimension": setup.dimension,
        "shared.objective.kappa": setup.kappa,
        "shared.topology.kind": kind,
        "shared.topology.nodes": setup.nodes,
        "shared.topology.weights": entry["weights"],
        "shared.mixing.acceleration": setup.mixer,
        "shared.mixing.steps": entry["mixing_steps"],
        "shared.algorithm.kind": setup.algorithm,
        "shared.stop.steps": 1_000_000,
        "shared.stop.gradient_norm": ACCURACY / setup.kappa * size,
    }
    return config | ({"shared.topology.degree": int(degree)} if degree else {})


def predict(setup: Setup, costs: Costs, gradient: float, programs: pathlib.Path) -> dict:
    """The plan's entry for this setup, with all nodes on this machine."""
    options = {
        "nodes": setup.nodes,
        "parameters": setup.dimension,
        "bandwidth": "1TB",  # within one machine, neither bandwidth nor latency matters
        "latency": 0,
        "compute_time": f"{gradient:.9g}",
        "kappa": setup.kappa,
        "accuracy": ACCURACY,
        "topologies": setup.graph,
        "weights": "metropolis",
        "algorithms": setup.algorithm,
        "processes_per_machine": setup.nodes,
    }
    command = [programs / "starling-topology", "plan", "--json"]
    for name, value in (options | costs.options()).items():
        command += ["--" + name.replace("_", "-"), value]
    for entry in json.loads(output_of(command))["ranking"]:
        wanted = (
            entry["mixing_steps_auto"]
            if setup.mixing_steps == 0
            else entry["mixing_steps"] == setup.mixing_steps
        )
        # On a complete graph, a Chebyshev mix is one plain gossip step.
        if wanted and (entry["mixer"] == setup.mixer or entry["contraction"] < 1e-9):
            return entry
    raise RunError(f"the plan has no entry for: {setup}")


def bytes_of(entry: dict, measured: Measured) -> int:
    """What the plan predicts for the steps of the run, without the checks of the target.

    All nodes know that they reached the target one agreement round later.
    """
    return (measured.steps + entry["lap_steps"]) * entry["bytes_per_step"]


def compare(pair, entries, programs: pathlib.Path, passes: int) -> list[Measured]:
    """The fastest run of each setup. They take turns, so that disturbances affect both."""
    runs: tuple[list[Measured], list[Measured]] = ([], [])
    for _ in range(passes):
        for setup, entry, found in zip(pair, entries, runs):
            found.append(run(config_of(setup, entry), programs))
    return [min(found, key=lambda m: m.seconds) for found in runs]


def lines_of(number: int, pair, entries, measured) -> tuple[list[str], bool, bool]:
    """Two rows of the table; whether their order is right and whether all bytes are exact."""
    right = (entries[0]["seconds"] < entries[1]["seconds"]) == (
        measured[0].seconds < measured[1].seconds
    )
    exact = [bytes_of(entry, m) == m.bytes_sent for entry, m in zip(entries, measured)]
    rows = []
    for i, (setup, entry, m) in enumerate(zip(pair, entries, measured)):
        verdict = ("right" if right else "WRONG") if i == 0 else ""
        predicted = "exact" if exact[i] else f"{bytes_of(entry, m)}"
        rows.append(
            f"| {number if i == 0 else ''} | {setup} | {entry['steps']} | {m.steps} | "
            f"{entry['seconds']:.2f} | {m.seconds:.2f} | {m.bytes_sent} | {predicted} | {verdict} |"
        )
    return rows, right, all(exact)


def say(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def check(given: argparse.Namespace) -> int:
    pairs = PAIRS[: given.pairs]
    say("measuring the costs of this machine:")
    costs = calibrate(given.bin, given.passes, say)
    named = zip(("step", "gossip step", "message", "byte"), costs.values())
    machine = f"{platform.machine()}, {costs.cores} cores, load {os.getloadavg()[0]:.1f}"
    print(f"{machine}; " + ", ".join(f"{name} {value * 1e6:.4g} us" for name, value in named))
    dimensions = sorted({setup.dimension for pair in pairs for setup in pair})
    gradients = {d: gradient_seconds(d, costs, given.bin, given.passes) for d in dimensions}
    print("gradient: " + ", ".join(f"d = {d} {s * 1e6:.1f} us" for d, s in gradients.items()))
    print(
        "\n| pair | setup | steps predicted | steps | seconds predicted | seconds | bytes sent "
        "| bytes predicted | order |"
    )
    print("|---:|---|---:|---:|---:|---:|---:|---:|---|", flush=True)
    ranked = exact = 0
    for number, pair in enumerate(pairs, 1):
        entries = [predict(s, costs, gradients[s.dimension], given.bin) for s in pair]
        measured = compare(pair, entries, given.bin, given.passes)
        rows, order, sent = lines_of(number, pair, entries, measured)
        print("\n".join(rows), flush=True)
        ranked, exact = ranked + order, exact + sent
    total = len(pairs)
    print(f"\n{ranked} of {total} pairs in the right order, bytes exact in {exact} of {total}")
    return 0 if exact == total and ranked >= AIM * total else 1


def main(argv: list[str]) -> int:
    parser = ArgumentParser(
        NAME,
        description=(
            "Measures what the nodes of this machine cost, predicts pairs of runs with\n"
            "starling-topology plan, runs both with tools/cluster and compares. Exit code 0: 8 of\n"
            "10 pairs are in the right order and all bytes are exact. Needs an idle machine."
        ),
    )
    add = parser.add_argument
    add("--bin", metavar="DIR", type=pathlib.Path, default=PROGRAMS, help="folder of the programs")
    add("--passes", metavar="N", type=int, default=3, help="runs of each setup; the fastest counts")
    add("--pairs", metavar="N", type=int, default=len(PAIRS), help="only the first N pairs")
    return exit_code_of(NAME, lambda: check(parser.parse_args(argv)))
