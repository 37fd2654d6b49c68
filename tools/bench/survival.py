"""Times a Cox model on two processes beside R's coxph on all rows: `starling-bench survival`.

Starling has keys, and each process has one site. Both sides compute standard errors and the
concordance. The time of a fit excludes reading the file; that of a process includes everything.

Writes  a Markdown table to stdout.
Exits   with 1 if the estimates or their errors differ by more than 1e-6.
"""

import json
import os
import pathlib
import subprocess
import tempfile
import time
from typing import Any

import numpy as np

from command import header, parser_of
from launcher.project import RunError

COLUMNS, DAYS, TOLERANCE = 20, 3650, 1e-6
CONFIG = """local.data = "{id}.csv"
local.bind = "tcp://127.0.0.1:*"
shared.topology.nodes = 2
shared.objective = { kind = "cox", label = "died", time = "time" }
"""
COXPH = """suppressMessages(library(survival))
read <- function(i) cbind(read.csv(paste0(i, ".csv"), colClasses = "numeric"), site = i)
rows <- rbind(read(0), read(1))
terms <- paste(grep("^x", names(rows), value = TRUE), collapse = "+")
formula <- as.formula(paste("Surv(time, died) ~ strata(site) +", terms))
seconds <- system.time(fit <- coxph(formula, rows))[["elapsed"]]
cat(sprintf("%.17g", c(seconds, coef(fit), sqrt(diag(vcov(fit))))))
"""


def write_sites(folder: pathlib.Path, count: int) -> None:
    """Normal columns, times in whole days, and about half of the rows censored."""
    random = np.random.default_rng(1)
    slopes = random.normal(size=COLUMNS) * 0.2
    names = ",".join([*(f"x{j}" for j in range(COLUMNS)), "time", "died"])
    for site in (0, 1):
        rows = random.normal(size=(count // 2, COLUMNS)).round(3)
        event = random.exponential(DAYS / (2 + site) * np.exp(-rows @ slopes))
        end = random.uniform(0, DAYS, len(rows))
        table = np.column_stack([rows, np.ceil(np.minimum(event, end)), event <= end])
        np.savetxt(folder / f"{site}.csv", table, "%g", ",", header=names, comments="")


def measure(commands: list[list[str]], folder: pathlib.Path) -> tuple[float, int]:
    """The seconds until all have ended, and the highest peak of memory in bytes."""
    begin, peak = time.perf_counter(), 0
    with open(folder / "output", "wb") as output:
        started = [subprocess.Popen(words, cwd=folder, stdout=output, stderr=subprocess.DEVNULL)
                   for words in commands]
    for process in started:
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode, peak = status, max(peak, 1024 * usage.ru_maxrss)
    if any(process.returncode for process in started):
        raise RunError(f"{commands[0][0]} has failed")
    return time.perf_counter() - begin, peak


def compare(programs: pathlib.Path, rscript: str, folder: pathlib.Path, count: int) -> bool:
    """Prints one row."""
    write_sites(folder, count)
    (folder / "run.toml").write_text(CONFIG, "utf-8")
    (folder / "coxph.R").write_text(COXPH, "utf-8")
    starling = str((programs / "starling").absolute())
    whole, peak = measure([[
        starling, "node", "--config", "run.toml", "--id",
        str(i), "--meet", "meet", "--out", "run"
    ] for i in (0, 1)], folder)
    run = json.loads((folder / "run/node-0/summary.json").read_text("utf-8"))
    terms: list[dict[str, Any]] = json.loads(subprocess.check_output(
        [starling, "summary", folder / "run/node-0/model.safetensors", "--json"]))["terms"]
    their_whole, their_peak = measure([[rscript, "coxph.R"]], folder)
    seconds, *theirs = map(float, (folder / "output").read_text("utf-8").split())
    print(
        f"| {count:,} | {run['mixing']['sums']['count']} | {run['wall_seconds']:.2f} |"
        f" {seconds:.2f} | {run['wall_seconds'] / seconds:.2f} | {whole:.2f} | {their_whole:.2f} |"
        f" {peak / 1e6:,.0f} | {their_peak / 1e6:,.0f} |", flush=True)
    ours = [term[key] for key in ("estimate", "standard_error") for term in terms]
    return bool(np.allclose(ours, theirs, rtol=TOLERANCE, atol=0))


def run(words: list[str]) -> int:
    parser = parser_of("survival", "Times a Cox model beside R's coxph.")
    add = parser.add_argument
    add("--rows", metavar="N", type=int, nargs="*", default=[100_000, 1_000_000],
        help="of both sites together (default: 100000 1000000)")
    add("--rscript", metavar="FILE", default="Rscript", help="R with the package survival")
    given = parser.parse_args(words)
    print(f"{header()}\n\n| rows | sums | fit, s | `coxph`, s | ratio | processes, s | R, s |"
          f" peak of a node, MB | of R, MB |\n{'|---:' * 9}|")
    right = True
    for count in given.rows:
        with tempfile.TemporaryDirectory() as name:
            right &= compare(given.bin, given.rscript, pathlib.Path(name), count)
    return 0 if right else 1
