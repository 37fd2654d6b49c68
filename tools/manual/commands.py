"""docs/reference/commands.md, from what each subcommand prints for --help."""

import os
import pathlib
import re
import subprocess
import sys

from manual.comments import wrapped

INTRODUCTION = """\
# Commands

<!-- Generated from the help texts by tools/manual/commands.py. -->

`--help` explains each subcommand. `starling --version` prints the version, the commit, the compiler
and the libraries. [Configuration](configuration.md) has the keys, the exit codes and the files of a
run.
"""
# Lines that the page says once, or does not need.
COMMON = re.compile(r"^(  (-h, )?--help  .*|  --version  .*|options:|positional arguments:"
                    r"|starling help manual says .*)\n", re.MULTILINE)
OPTION = re.compile(r"^  (--[\w-]+).*\n(?: {8,}.*\n)*", re.MULTILINE)
FEWEST_SHARED = 3  # fewer options are quicker to read than to look up


def options(text: str) -> dict[str, re.Match[str]]:
    """By their words, since the columns differ between subcommands."""
    return {" ".join(option[0].split()): option for option in OPTION.finditer(text)}


def without_shared(text: str, earlier: dict[str, str]) -> tuple[str, str]:
    """The text without the options that it shares with an earlier one, and a link to those."""
    own = options(text)
    shared = {other: [own[words] for words in own if words in options(shown)]
              for other, shown in earlier.items()}
    other = max(shared, key=lambda name: len(shared[name]), default="")
    if len(shared.get(other, ())) < FEWEST_SHARED:
        return text, ""
    for option in shared[other]:
        text = text.replace(option[0], "")
    anchor = other.replace(",", "").replace(" ", "-")
    names = ", ".join(f"`{option[1]}`" for option in shared[other])
    return text, "\n" + wrapped(f"As for [{other}](#{anchor}): {names}.") + "\n"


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
    shown: dict[str, str] = {}
    parts = [INTRODUCTION, f"```text\n{overview}\n```\n"]
    for text, shared in names.items():
        heading, text = ", ".join(shared), COMMON.sub("", text + "\n")
        if heading == "graph":  # its usage consists of those of the next sections
            text = text.partition("usage:")[0]
        shown[heading], link = without_shared(text, shown)
        parts.append(f"## {heading}\n\n```text\n{shown[heading].rstrip()}\n```\n{link}")
    return "\n".join(parts)
