#!/usr/bin/env python3
"""The Python code that users get needs nothing that the oldest supported Python lacks.

mypy knows the standard library of each version, and tools/lint runs it for the oldest one. This
test covers the files that the lint leaves out. They have other findings too, so it takes only those
that the running Python does not have.
"""

import ast
import configparser
import pathlib
import re
import subprocess
import sys
import tempfile
import tomllib
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]
OLDEST = PROJECT["requires-python"].removeprefix(">=")
SCRIPTS = re.findall(r"tools/[\w-]+", re.findall(
    r"install\(PROGRAMS (tools/.*?)DESTINATION", (ROOT / "cmake/install.cmake").read_text("utf-8"),
    re.DOTALL)[0])
EXEMPT = (ROOT / "tools/lint-exempt.txt").read_text("utf-8").split()
TOO_NEW = {
    "module": "import tomllib",
    "name": "from typing import Self",
    "method": "def f(error: Exception): error.add_note('')",
    "keyword": "import subprocess; subprocess.Popen('', process_group=0)",
    "default": "def f(): int.from_bytes(b'')",
    "star": "def f(x, y): return x[*y]",
}


def sources() -> list[str]:
    patterns = ("python/**/*.py", "tools/launcher/*.py", "examples/**/*.py", *SCRIPTS,
                "tests/cuda/*_on_gpu.py", "tests/cuda/*_twins.py")  # tools/gpu-check runs these
    return [str(file.relative_to(ROOT)) for pattern in patterns for file in ROOT.glob(pattern)]


def findings(folder: pathlib.Path, version: str) -> dict[str, str]:
    """By file and line, because the text may name types that differ between the versions."""
    done = subprocess.run(
        ["mypy", "--config-file=", f"--python-version={version}", "--check-untyped-defs",
         "--no-site-packages", "--cache-dir=/dev/null", "."],
        cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode in (0, 1), done.stdout + done.stderr
    return dict(re.findall(r"^(\S+:\d+): error: (.*)", done.stdout, re.MULTILINE))


def stars_in_indices(name: str, text: str) -> list[str]:
    """mypy accepts this syntax of Python 3.11."""
    return [f"{name}:{node.lineno}: a star in an index" for node in ast.walk(ast.parse(text))
            if isinstance(node, ast.Subscript) and isinstance(node.slice, ast.Tuple)
            and any(isinstance(one, ast.Starred) for one in node.slice.elts)
            and not ast.get_source_segment(text, node.slice).startswith("(")]


class OldestPython(unittest.TestCase):
    def test_the_lint_checks_this_version(self):
        settings = configparser.ConfigParser()
        settings.read(ROOT / "mypy.ini")
        self.assertEqual(settings["mypy"]["python_version"], OLDEST)

    def test_only_the_planted_files_need_a_newer_python(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "package")
        folder.mkdir()
        (folder / "__init__.py").touch()  # some files have relative imports
        planted = {f"planted_{name}.py": text for name, text in TOO_NEW.items()}
        found = []
        for name, text in ({name: (ROOT / name).read_text("utf-8") for name in sources()}
                           | planted).items():
            found += stars_in_indices(name, text)
            if name in EXEMPT or name.startswith(("tests/", "planted_")):
                module = re.sub(r"\W", "_", name.removesuffix(".py"))
                (folder / f"{module}.py").write_text(text, "utf-8")
        usual = findings(folder, f"3.{sys.version_info.minor}")
        found += [f"{place}: {text}" for place, text in findings(folder, OLDEST).items()
                  if place not in usual]
        self.assertEqual([line for line in found if not line.startswith("planted_")], [])
        self.assertEqual({line.partition(":")[0] for line in found}, planted.keys())


if __name__ == "__main__":
    unittest.main()
