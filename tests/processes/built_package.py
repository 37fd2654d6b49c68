"""The Python package of the build, for tests that import it or start programs that do."""

import importlib
import os
import pathlib
import re
import sys

from harness import programs, skip

FOLDER = str(programs().parent / "python")
ENVIRONMENT = {**os.environ, "PYTHONPATH": FOLDER}


def load(*names: str) -> list:
    """The package and these other modules. Skips the test without one of them."""
    cache = programs().parent / "CMakeCache.txt"
    if cache.exists() and re.search(r"(?m)^STARLING_SANITIZE:\w+=.", cache.read_text("utf-8")):
        skip("Python cannot load a library with sanitizers")
    if FOLDER not in sys.path:
        sys.path.insert(0, FOLDER)
    modules = [importlib.import_module("starling")]
    for name in names:
        try:
            modules.append(importlib.import_module(name))
        except ImportError:
            skip(f"there is no {name} (Debian: python3-{name})")
    return modules


def runs(pid: int) -> bool:
    """A zombie has ended, although nobody may collect it in a container."""
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text("utf-8").rpartition(") ")[2][0] != "Z"
    except OSError:
        return False
