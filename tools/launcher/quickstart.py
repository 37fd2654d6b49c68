"""starling demo and tools/quickstart: a first run on real data, and its cost by three methods."""

import argparse
import json
import os
import pathlib
import sys
import tempfile

from launcher import arguments
from launcher.cluster import NAME, run
from launcher.commands import starling_command
from launcher.processes import output_of
from launcher.project import (
    PROGRAMS, ROOT, ArgumentParser, RunError, UsageError, exit_code_of, find_program
)
from launcher.results import count, size

INTRODUCTION = """\
Eight processes fit one logistic regression without a server. Each process holds one eighth of the
breast cancer data (569 samples) and exchanges parameters with its two neighbors on a ring.
"""

GOSSIP = "shared.algorithm.kind=gossip"
# The cluster runs the second one; the simulator counts the others.
METHODS = {
    "plain gossip": "shared.mixing.acceleration=none",
    "Chebyshev gossip": None,
    "Newton on exact sums": "shared.algorithm.kind=newton shared.mixing.acceleration=auto",
}


def simulated(given: argparse.Namespace, setting: str) -> dict:
    """The summary of the same experiment with other settings, from the simulator."""
    simulator = find_program(given.bin, "starling-sim")
    command = [simulator, "--config", given.out / "config.toml", "--json"]
    command += [word for one in setting.split() for word in ("--set", one)]
    try:
        return json.loads(output_of(command, accept=(0, 3)))  # 3: it spent its budget
    except ValueError:
        raise RunError("starling-sim --json did not print JSON") from None


def costs(summary: dict) -> str:
    """If the run missed the target, its numbers are lower bounds."""
    bound = "" if summary.get("status") in ("converged", "stopped") else "more than "
    steps, gossip = count(summary.get("steps")), count(summary.get("gossip_steps"))
    return f"{bound}{steps} steps, {gossip} gossip steps, {size(summary.get('bytes_sent'))}"


def more_rows(given, summary: dict) -> list[tuple[str, str]]:
    table = []
    for name, setting in METHODS.items():
        try:
            table.append((name, costs(simulated(given, setting) if setting else summary)))
        except (RunError, UsageError) as error:
            table.append((name, f"not measured: {error}"))
    return table


def default_folder() -> pathlib.Path:
    """The first command of a new user must also work in a folder such as / or /usr/share."""
    runs = pathlib.Path("runs")
    nearest = runs if os.path.lexists(runs) else runs.parent
    if nearest.is_dir() and os.access(nearest, os.W_OK):
        return runs / "quickstart"
    print("The folder runs cannot be written here, so the results go to a temporary one.",
          file=sys.stderr)
    return pathlib.Path(tempfile.mkdtemp(prefix="starling-demo-"))


def demo(argv: list[str]) -> int:
    parser = ArgumentParser(prog=NAME, usage=f"{NAME} [--out DIR]", description=INTRODUCTION)
    parser.add_argument("--out", metavar="DIR", help="run folder (default: runs/quickstart)")
    parser.add_argument("--bin", default=PROGRAMS, help=argparse.SUPPRESS)
    given = parser.parse_args(argv)
    print(INTRODUCTION, file=sys.stderr)
    options = [f"--config={ROOT / 'configs/quickstart.toml'}", f"--bin={given.bin}",
               f"--out={given.out or default_folder()}", "--set", GOSSIP]
    code = run(arguments.parse(options), more_rows)
    if code == 0:
        print(f"\nFor a project of your own: {starling_command(pathlib.Path(given.bin))} init",
              file=sys.stderr)
    return code


def main(argv: list[str]) -> int:
    return exit_code_of(NAME, lambda: demo(argv))
