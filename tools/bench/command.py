"""What the commands of all benchmarks share: the option --bin, and the lines that they print."""

import datetime
import os
import pathlib
import platform
import sys

from launcher.project import PROGRAMS, ArgumentParser


def parser_of(subcommand: str, description: str) -> ArgumentParser:
    parser = ArgumentParser(f"starling-bench {subcommand}", description=description)
    parser.add_argument("--bin", metavar="DIR", type=pathlib.Path, default=PROGRAMS,
                        help="folder of the programs")
    return parser


def add_quick(parser: ArgumentParser) -> None:
    """For a benchmark whose other options cannot make it short."""
    parser.add_argument("--quick", action="store_true",
                        help="tiny jobs, which only show that everything runs")


def machine() -> str:
    info = pathlib.Path("/proc/cpuinfo").read_text(encoding="utf-8", errors="replace")
    names = [line.split(":", 1)[1].strip() for line in info.splitlines()
             if line.startswith("model name")]
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return (f"{os.cpu_count()} x {names[0] if names else platform.machine()}, {memory:.0f} GiB, "
            f"{platform.system()} {platform.release()}")


def load() -> str:
    """Call this before the first run: load by others disturbs peers that spin, such as OpenMPI."""
    return f"{os.getloadavg()[0]:.1f}"


def date() -> str:
    return datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%d %H:%M UTC")


def header() -> str:
    """When and where a benchmark runs. Call this before the first measurement."""
    return f"{date()}; {machine()}; load average before {load()}"


def note(text: str) -> None:
    print(text, file=sys.stderr, flush=True)
