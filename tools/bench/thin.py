"""Fits a wide sparse model on four hosts with thin uplinks, beside one host: `starling-bench thin`.

Each host has keys, one thread and a file of its own. A time lasts from the start of the nodes to
the last model. All other settings are the defaults.

Writes  a Markdown table to stdout.
Exits   with 1 if two fits end at different objectives.
"""

import json
import pathlib
import tempfile
import time

import jobs
import large_problems
from command import header, parser_of
from launcher.addresses import address_book, make_keys
from launcher.processes import output_of
from launcher.project import RunError
from network import MBIT, emulated

HOSTS, PORT, LIMIT = 4, 7700, 900
FAST, THIN = 100_000, 100  # Mbit/s
EQUAL_OBJECTIVES = 1e-7  # relative; a large fit ends within 1e-8


def fit(programs: pathlib.Path, files: list[pathlib.Path], mbits: int, columns: int, l2: float,
        algorithm: str) -> tuple[float, list[int], float]:
    """The seconds, the bytes that each host has sent, and the objective."""
    with (tempfile.TemporaryDirectory() as name, emulated([mbits * MBIT] * len(files)) as hosts,
          make_keys(True, programs / "starling-topology", len(files)) as keys):
        config, out = pathlib.Path(name, "run.toml"), pathlib.Path(name, "run")
        config.write_text(
            f'[shared]\nobjective = {{ kind = "logistic", l2 = {l2}, features = {columns} }}\n'
            f'topology.nodes = {len(files)}\nalgorithm.kind = "{algorithm}"\n[local]\nthreads = 1\n'
            + address_book([f"tcp://{host.address}:{PORT}" for host in hosts], keys.public),
            "utf-8")
        began = time.monotonic()
        jobs.run(lambda host: output_of([
            programs / "starling-node", "--config", config, "--out", out, "--id", host.id,
            f"--set=local.data={files[host.id]}", *keys.options(host.id)]), hosts, LIMIT)
        seconds = time.monotonic() - began
        sent = []
        for host in hosts:
            with host.visit():
                links = output_of(["ip", "-json", "-stats", "link", "show", host.device])
            sent.append(json.loads(links)[0]["stats64"]["tx"]["bytes"])
        summary = json.loads((out / "node-0/summary.json").read_text("utf-8"))
    return seconds, sent, summary["objective"]


def run(words: list[str]) -> int:
    parser = parser_of("thin", "Fits a wide sparse model on hosts with thin uplinks.")
    parser.add_argument("--rows", metavar="N", type=int, default=large_problems.SPARSE.count)
    parser.add_argument("--columns", metavar="D", type=int, default=large_problems.SPARSE.columns)
    given = parser.parse_args(words)
    print(f"{header()}\n\n| hosts | algorithm | seconds without a limit | at {THIN} Mbit/s |"
          f" MB of all hosts | of the busiest |\n|---:|---|{'---:|' * 4}", flush=True)
    lines = large_problems.lines_of(*large_problems.texts(given.rows, given.columns))
    objectives = []
    with tempfile.TemporaryDirectory() as folder:
        for count, algorithm in (1, "lbfgs"), (HOSTS, "lbfgs"), (HOSTS, "gossip_lbfgs"):
            files = [pathlib.Path(folder, f"{id}.svm") for id in range(count)]
            for id, file in enumerate(files):
                file.write_text("".join(lines[id::count]), "ascii")
            fast, thin = (fit(given.bin, files, mbits, given.columns, 1 / given.rows, algorithm)
                          for mbits in (FAST, THIN))
            objectives += [fast[2], thin[2]]
            print(f"| {count} | `{algorithm}` | {fast[0]:.1f} | {thin[0]:.1f} |"
                  f" {sum(thin[1]) / 1e6:,.0f} | {max(thin[1]) / 1e6:,.0f} |", flush=True)
    if max(objectives) > min(objectives) * (1 + EQUAL_OBJECTIVES):
        raise RunError(f"the fits end at different objectives: {objectives}")
    return 0
