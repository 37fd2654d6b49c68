"""How long clusters wait for slow nodes and links, in virtual time, next to reference values.

Run as `starling-bench waiting`.
Eight simulated nodes minimize the reference quadratic (kappa = 100) to a relative error of 1e-6.
The graph is a ring with Metropolis weights and one gossip step per mix, and the step size is 1 / L.
A message takes a tenth of a gradient. Random times give medians of nine runs. The values in
brackets come from an independent program. It uses gradients of any age, and so do these runs.

Writes  Markdown tables to stdout. A time is a number of gradients on a normal node.
Exits   with 0 if all times are as close to the reference as promised, with 1 if not, with 2 on a
        bad option.
"""

import json
import statistics

from command import add_quick, parser_of
from launcher.project import ROOT
from launcher.processes import output_of

GRADIENT = 0.01  # virtual seconds of a gradient on a normal node
CLOSE = {"bsp": 0.05, "ssp": 0.2, "async": 0.2}  # largest relative difference from the reference
ALGORITHMS = {"bsp": "gradient_tracking", "ssp": "gradient_tracking", "async": "push_diging"}
MODES = {
    mode: {"shared.synchrony.mode": mode, "shared.algorithm.kind": algorithm}
    | ({} if mode == "bsp" else {"shared.synchrony.bound": 100_000})  # gradients of any age
    for mode, algorithm in ALGORITHMS.items()
}
PROBLEM = {
    "shared.objective.kappa": 100,
    "shared.objective.seed": 1,
    "shared.mixing.acceleration": "none",
    "shared.mixing.steps": 1,
    "shared.stop.relative_error": 1e-6,
}
# what: (options of starling-sim, reference times of bsp, ssp and async). An independent program
# computed them. If durations are random, all times are medians of nine runs.
NODES = {
    "all nodes are equal": (["--speeds", "constant"], (803, 803, 803)),
    "node 3 takes 10 times as long": (["--slow", "3:10"], (7281, 892, 980)),
}
# Late gradients do not help against a slow link: ssp takes as long as bsp.
LINKS = {
    "ring": ([], (4366, 4366, 1734)),
    "exponential": (["--set", "shared.topology.kind=exponential"], (4064, 4064, 961)),
}
SPEEDS = {
    "uniform": (["--speeds", "uniform"], (1001, 947, 994)),
    "exponential": (["--speeds", "exponential"], (1633, 943, 984)),
    "geometric": (["--speeds", "geometric"], (1516, 907, 977)),
    "heavy tail": (["--speeds", "heavy"], (2079, 737, 772)),
    "load": (["--speeds", "load"], (2044, 857, 1063)),
}


def simulate(programs, options, settings, config="reference_quadratic"):
    """The summary of a simulated run."""
    given = (word for item in settings.items() for word in ("--set", "{}={}".format(*item)))
    config = ROOT / f"configs/{config}.toml"
    return json.loads(output_of(
        [programs / "starling-sim", "--config", config, "--json", *options, *given]))


def gradients_until_target(programs, options, settings, seeds):
    """The median over these seeds."""
    times = [
        simulate(programs, ["--executor", "network", "--seeds", str(seed), *options], settings)
        ["virtual_seconds"] for seed in range(1, seeds + 1)
    ]
    return statistics.median(times) / GRADIENT


def table(programs, title, rows, settings, seeds):
    """Prints a table and returns how many times are too far from their reference."""
    print(f"| {title} | " + " | ".join(f"{mode} | reference" for mode in MODES) + " |")
    print("|---|" + "---:|---:|" * len(MODES))
    far = 0
    for what, (options, references) in rows.items():
        cells = []
        for (mode, more), reference in zip(MODES.items(), references):
            time = gradients_until_target(programs, options, {**settings, **more}, seeds)
            off = abs(time / reference - 1) > CLOSE[mode]
            far += off
            cells += [f"{time:.0f}" + " (!)" * off, str(reference)]
        print(f"| {what} | " + " | ".join(cells) + " |", flush=True)
    print()
    return far


def table_of_rows(programs):
    """Prints how long the quickstart takes with a slow node, with and without its rows."""
    print("| rows | bsp | ssp |")
    print("|---|---:|---:|")
    for what, balance in (("stay", "none"), ("move by speed", "speed")):
        times = [
            simulate(programs, ["--executor", "network", "--slow", "3:10"],
                     {"shared.synchrony.balance": balance, "shared.synchrony.mode": mode},
                     "quickstart")["virtual_seconds"] / GRADIENT for mode in ("bsp", "ssp")
        ]
        print(f"| {what} | " + " | ".join(f"{time:.0f}" for time in times) + " |", flush=True)
    print()


def run(words):
    parser = parser_of("waiting", "Measures how long clusters wait for slow nodes.")
    add = parser.add_argument
    add("--seeds", metavar="N", type=int, default=9, help="runs with random durations (9)")
    add_quick(parser)
    given = parser.parse_args(words)
    # The automatic step size of exact_diffusion is 1 / L.
    first = simulate(given.bin, [], {"shared.stop.steps": 1, "shared.stop.relative_error": 0})
    settings = {**PROBLEM, "shared.algorithm.step_size": first["step_size"]}
    far = table(given.bin, "nodes", NODES, settings, 1)
    if given.quick:
        return 1 if far else 0
    table_of_rows(given.bin)
    far += table(given.bin, "a gradient takes", SPEEDS, settings, given.seeds)
    links = {graph: (["--slow", "3-4:50", *more], times) for graph, (more, times) in LINKS.items()}
    far += table(given.bin, "one link takes 50 times as long", links, settings, 1)
    return 1 if far else 0
