"""Times a cluster with one slow link, with and without waiting for late neighbors.

Run as `starling-bench slow-link`. The gradients sleep, so the processes need no CPU each.
Writes  a Markdown table with the ratio of the times for each graph to stdout.
Exits   with 0 if all runs of a graph reach the same optimum, with 1 if not, with 2 on a bad option.
"""

import pathlib
import tempfile

from command import add_quick, header, parser_of
from launcher.project import ROOT, find_program
from slow_node import CONFIG, run_cluster

SAME = 1e-4  # the largest distance between two optima, relative to their norm
ALGORITHMS = {"bsp": "gradient_tracking", "async": "push_diging"}
GRACE = 5  # seconds; a link with long delays needs time to connect again


def parse(words):
    parser = parser_of("slow-link", "Times a cluster with one slow link.")
    add = parser.add_argument
    add("--data", metavar="FILE", type=pathlib.Path, default=ROOT / "data/heart_scale.libsvm",
        help="LIBSVM file with two classes (default: heart_scale)")
    add("--pause", metavar="MS", default="10", help="duration of a gradient in ms (default: 10)")
    add("--link", metavar="FAULTS", default="edge 3-4 delay 200ms; edge 3-4 rate 125kB",
        help="the slow link (default: 200 ms and 1 Mbit/s between nodes 3 and 4)")
    add("--target", metavar="G", default="1e-6", help="certified gradient norm (default: 1e-6)")
    add_quick(parser)
    return parser.parse_args(words)


def compare(given, config, folder, graph):
    """Prints one row of the table. Returns the distance between the two optima."""
    runs, step_size = {}, "auto"
    for mode, algorithm in ALGORITHMS.items():
        settings = {"topology.kind": graph, "algorithm.kind": algorithm, "mixing.steps": 1,
                    "mixing.acceleration": "none", "algorithm.step_size": step_size}
        words = ["--faults", given.link, "--set", f"local.grace={GRACE}"]
        for key, value in settings.items():
            words += ["--set", f"shared.{key}={value}"]
        runs[mode] = run_cluster(given, config, mode, folder / graph, *words)
        step_size = runs[mode][0]["step_size"]
    seconds = {mode: summary["wall_seconds"] for mode, (summary, _) in runs.items()}
    steps = {mode: summary["steps"] for mode, (summary, _) in runs.items()}
    (_, one), (_, other) = runs.values()
    norm = sum(a * a for a in one) ** 0.5
    distance = sum((a - b) ** 2 for a, b in zip(one, other, strict=True)) ** 0.5 / norm
    print(f"| {graph} | {seconds['bsp']:.1f} | {seconds['async']:.1f} | {steps['bsp']} |"
          f" {steps['async']} | {seconds['bsp'] / seconds['async']:.1f} | {distance:.1e} |",
          flush=True)
    return distance


def run(words):
    given = parse(words)
    library = find_program(given.bin.parent / "lib", "libsleepy_objective.so")
    print(f"{header()}; gradients of {given.pause} ms; {given.link}\n")
    print("| graph | bsp, s | async, s | steps of bsp | of async | bsp / async | distance |")
    print("|---|---:|---:|---:|---:|---:|---:|")
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        config = folder / "run.toml"
        config.write_text(CONFIG.format(library=library, pauses=given.pause,
                                        data=given.data.absolute(), target=given.target,
                                        nodes=5 if given.quick else 8))
        graphs = ["exponential"] if given.quick else ["exponential", "ring"]
        distances = [compare(given, config, folder, graph) for graph in graphs]
    return 0 if max(distances) <= SAME else 1
