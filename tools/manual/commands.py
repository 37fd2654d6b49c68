"""docs/reference/commands.md, from what each subcommand prints for --help."""

import os
import pathlib
import re
import subprocess
import sys

INTRODUCTION = """\
# Commands

<!-- Generated from the help texts by tools/manual/commands.py. -->

`starling help SUBCOMMAND` prints each of these texts. [Configuration](configuration.md) has the
keys, the exit codes and the files of a run.
"""


def page(programs: pathlib.Path) -> str:
    def printed(*words: str) -> str:
        fixed = {"COLUMNS": "100", "STARLING_PYTHON": sys.executable}  # argparse reads the first
        return subprocess.run([programs / "starling", *words], env=os.environ | fixed, text=True,
                              capture_output=True, check=True).stdout.rstrip()

    overview = printed("help")
    commands = [[name] for name in re.findall(r"^  ([a-z]+)  ", overview, re.MULTILINE)]
    after_graph = commands.index(["graph"]) + 1
    commands[after_graph:after_graph] = (["graph", name]
                                         for name in printed("complete", "graph", "").split())
    # Subcommands of one program share their text.
    names: dict[str, list[str]] = {}
    for words in commands:
        if (text := printed(*words, "--help")) != overview:
            names.setdefault(text, []).append(" ".join(words))
    sections = [f"## {', '.join(shared)}\n\n```text\n{text}\n```\n"
                for text, shared in names.items()]
    return "\n".join([INTRODUCTION, f"```text\n{overview}\n```\n", *sections])
