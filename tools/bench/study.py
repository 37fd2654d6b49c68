"""Times fits in one starling.Site beside runs of `starling node`: `starling-bench study`.

Both sides have keys and default settings, fit the same logistic model, and write their reports.
The time of a Site lasts from its opening to the end of its last report, with the rows in a pandas
table. That of runs lasts from the first start to the last exit, with the rows in CSV files.

Writes  a Markdown table to stdout.
Exits   with 1 if the estimates differ.
"""

import argparse
import importlib
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

import numpy as np
import pandas as pd

import jobs
from command import header, parser_of
from network import Host, emulated

PORT, RATE, NUMBERS = 7700, 12.5e6, 8
CONFIG = '[shared.objective]\nkind = "logistic"\nlabel = "y"\n[local]\ndata = "rows.csv"\n'
Work = Callable[[pathlib.Path, pd.DataFrame, int], list[float]]  # returns the last estimates


def random_table(rows: int, seed: int) -> pd.DataFrame:
    """Measurements with three decimals, and a category."""
    random = np.random.default_rng(seed)
    values = random.normal(size=(rows, NUMBERS)).round(3)
    table = pd.DataFrame(values, columns=[f"x{j}" for j in range(NUMBERS)])
    group = random.integers(3, size=rows)
    table.insert(0, "group", np.array(["a", "b", "c"], object)[group])
    return table.assign(y=1 * (random.logistic(size=rows) < 0.2 * values.sum(1) + 0.3 * group))


def in_site(programs: pathlib.Path, table: pd.DataFrame, fits: int) -> list[float]:
    formula = "y ~ " + " + ".join(table.columns[:-1])
    with importlib.import_module("starling").Site(sites="../sites.txt") as site:
        for _ in range(fits):
            fit = site.fit(formula, table, "logistic")
    return list(fit.table.estimate)


def in_runs(programs: pathlib.Path, table: pd.DataFrame, fits: int) -> list[float]:
    for k in range(fits):
        subprocess.run([programs / "starling", "node", "--config", "run.toml", "--sites",
                        "../sites.txt", "--out", f"{os.getpid()}-{k}"], check=True,
                       stderr=subprocess.DEVNULL)
    (model,) = pathlib.Path(f"{os.getpid()}-0").glob("*/model.safetensors")
    summary = subprocess.check_output([programs / "starling", "summary", "--json", model])
    return [term["estimate"] for term in json.loads(summary)["terms"]]


class Sites:
    """A folder and a table for each site."""

    def __init__(self, programs: pathlib.Path, root: pathlib.Path, hosts: list[Host],
                 rows: int) -> None:
        self.hosts, count = hosts, len(hosts)
        self.programs, self.folders = programs, [root / str(i) for i in range(count)]
        self.tables = [random_table(rows // count, i) for i in range(count)]
        lines = []
        for i, folder in enumerate(self.folders):
            folder.mkdir()
            self.tables[i].to_csv(folder / "rows.csv", index=False)
            (folder / "run.toml").write_text(CONFIG, "utf-8")
            lines.append(subprocess.check_output(
                [programs / "starling", "keygen", "--id", str(i), "--listen",
                 f"{hosts[i].address}:{PORT}"], cwd=folder, stderr=subprocess.DEVNULL))
        (root / "sites.txt").write_bytes(b"".join(lines))

    def time(self, work: Work, fits: int) -> tuple[float, list[float]]:
        def at_site(host: Host) -> list[float]:
            os.chdir(self.folders[host.id])
            return work(self.programs, self.tables[host.id], fits)

        began = time.perf_counter()
        estimates = jobs.run(at_site, self.hosts)[0]
        return time.perf_counter() - began, estimates


def compare(given: argparse.Namespace, count: int, rows: int, fits: int, delay_ms: float) -> bool:
    with tempfile.TemporaryDirectory() as root, emulated([RATE] * count, delay_ms / 1000) as hosts:
        sites = Sites(given.bin.absolute(), pathlib.Path(root), hosts, rows)
        pairs = [[sites.time(work, fits) for work in (in_site, in_runs)]
                 for _ in range(given.repeat)]
    ours, runs = (statistics.median(seconds for seconds, _ in side) for side in zip(*pairs))
    print(f"| {count} | {rows:,} | {fits} | {delay_ms:g} | {ours:.2f} | {runs:.2f} |"
          f" {ours / runs:.2f} |", flush=True)
    return all(len(a) == len(b) > 0 and np.allclose(a, b, 1e-9, 0) for (_, a), (_, b) in pairs)


def run(words: list[str]) -> int:
    parser = parser_of("study", "Times fits in one Site beside runs of the node.")
    add = parser.add_argument
    add("--fits", metavar="N", type=int, default=20, help="small fits (default: 20; 0: none)")
    add("--delay", metavar="MS", type=float, default=25, help="one way, for them (default: 25)")
    add("--rows", metavar="N", type=int, default=10**6, help="of the large fit (default: 1000000)")
    add("--repeat", metavar="N", type=int, default=3, help="for the median (default: 3)")
    given = parser.parse_args(words)
    sys.path.insert(0, str(given.bin.absolute().parent / "python"))
    importlib.import_module("starling._site.model")  # a notebook has loaded its libraries
    print(f"{header()}\n\n| sites | rows | fits | delay, ms | Site, s | runs, s | ratio |\n"
          "|---:|---:|---:|---:|---:|---:|---:|", flush=True)
    cases: list[Any] = [(3, 900, given.fits, given.delay), (2, given.rows, 1, 0)]
    return 0 if all([compare(given, *case) for case in cases if case[1] and case[2]]) else 1
