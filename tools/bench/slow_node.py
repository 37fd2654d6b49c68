"""Times a cluster whose slowest node takes ten times as long, with and without late gradients.

Run as `starling-bench slow-node`. The gradients sleep, so the processes need no CPU each.
Writes  a Markdown table and the ratio of the times to stdout.
Exits   with 0 if both runs reach the same optimum, with 1 if not, with 2 on a bad option.
"""

import json
import pathlib
import tempfile

from command import add_quick, header, parser_of
from launcher.node_figures import read_x
from launcher.processes import output_of
from launcher.project import ROOT, RunError, find_program

SAME = 1e-9  # the largest distance between the two optima, relative to their norm
CONFIG = """
[shared.objective]
kind = "plugin"
library = "{library}"
options = "{pauses}"
data = "{data}"
scale = "standardize"
[shared.topology]
kind = "exponential"
nodes = {nodes}
[shared.algorithm]
kind = "gradient_tracking"
[shared.stop]
gradient_norm = {target}
"""


def parse(words):
    parser = parser_of("slow-node", "Times a cluster with one slow node.")
    add = parser.add_argument
    add("--data", metavar="FILE", type=pathlib.Path, default=ROOT / "data/heart_scale.libsvm",
        help="LIBSVM file with two classes (default: heart_scale)")
    add("--pauses", metavar="MS", default="5 3:50",
        help='duration of a gradient in ms, on all nodes and on some (default: "5 3:50")')
    add("--target", metavar="G", default="1e-10", help="certified gradient norm (default: 1e-10)")
    add_quick(parser)
    return parser.parse_args(words)


def run_cluster(given, config, mode, folder, *more):
    """The summary of one run, and the model of its node 0."""
    command = [ROOT / "tools/cluster", "--bin", given.bin, "--config", config, "--json",
               "--out", folder / mode, "--set", f"shared.synchrony.mode={mode}", *more]
    summary = json.loads(output_of(command))
    if summary["status"] != "converged":
        raise RunError(f"{mode}: {summary['outcome']}")
    return summary, read_x(folder / mode / "node-0/model.safetensors")


def run(words):
    given = parse(words)
    library = find_program(given.bin.parent / "lib", "libsleepy_objective.so")
    rows, models = {}, {}
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        config = folder / "run.toml"
        config.write_text(CONFIG.format(library=library, pauses=given.pauses,
                                        data=given.data.absolute(), target=given.target,
                                        nodes=5 if given.quick else 8))
        for mode in ("bsp", "ssp"):
            rows[mode], models[mode] = run_cluster(given, config, mode, folder)
    print(f"{header()}; gradients of {given.pauses} ms\n")
    print("| mode | wall time, s | steps | gradients of each node | gradient norm |")
    print("|---|---:|---:|---|---:|")
    for mode, summary in rows.items():
        gradients = " ".join(str(node["gradients"]) for node in summary["nodes_detail"])
        print(f"| {mode} | {summary['wall_seconds']:.1f} | {summary['steps']} | {gradients} |"
              f" {summary['gradient_norm']:.1e} |")
    norm = sum(a * a for a in models["bsp"]) ** 0.5
    distance = sum((a - b) ** 2 for a, b in zip(*models.values(), strict=True)) ** 0.5 / norm
    ratio = rows["bsp"]["wall_seconds"] / rows["ssp"]["wall_seconds"]
    print(f"\ntime of bsp / time of ssp: {ratio:.1f}")
    print(f"distance between the optima, relative to their norm: {distance:.1e}")
    return 0 if distance <= SAME else 1
