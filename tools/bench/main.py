"""Starts a benchmark in Python for `starling-bench`: main.py SUBCOMMAND [OPTION]...

The subcommand slow-link is the function run(words) of slow_link.py, which returns the exit code.
"""

import importlib
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from launcher.project import exit_code_of  # noqa: E402 (after the path is set)

if __name__ == "__main__":
    name, *words = sys.argv[1:]
    benchmark = importlib.import_module(name.replace("-", "_"))
    sys.exit(exit_code_of(f"starling-bench {name}", lambda: benchmark.run(words)))
