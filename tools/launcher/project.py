"""What all scripts share: folders, version, command line, and errors with their exit codes."""

import argparse
import difflib
import io
import os
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAMS = ROOT / "build/release/bin"


class UsageError(Exception):
    """The user made a mistake: one line with the option or key, its value and what to do."""


class RunError(Exception):
    """Something else went wrong, such as a missing program or a full disk: one line."""


class ArgumentParser(argparse.ArgumentParser):
    """Raises UsageError for a wrong command line, and prints help that fits on one screen."""

    def __init__(self, prog: str, **options):
        def formatter(prog):
            return argparse.RawDescriptionHelpFormatter(prog, max_help_position=26, width=96)

        super().__init__(prog=prog, allow_abbrev=False, formatter_class=formatter, **options)

    def format_help(self):
        text = super().format_help()
        cites = "docs/" in text or "configs/" in text
        return text + "starling help manual says where docs/ and configs/ are.\n" * cites

    def error(self, message):
        unknown = re.match(r"unrecognized arguments: (\S+)", message)
        if unknown:
            message = f"unknown option '{unknown.group(1)}'"
            near = difflib.get_close_matches(unknown.group(1), self._option_string_actions, 1)
            message += f"; did you mean '{near[0]}'?" if near else "; see --help"
        raise UsageError(message.removeprefix("argument "))


def find_program(folder: pathlib.Path, name: str) -> pathlib.Path:
    """The absolute path of one of our programs. Errors: RunError if it is not there."""
    path = (folder / name).absolute()
    if not path.is_file():
        raise RunError(f"no {name} in {folder}: build it with tools/build, or name its folder")
    return path


def complain(name: str, line: object) -> None:
    print(f"{name}: {line}", file=sys.stderr)


def exit_code_of(name: str, body) -> int:
    """Runs body() and returns its exit code. Errors become one line and exit code 1 or 2."""
    if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.encoding != "utf-8":
        sys.stdout.reconfigure(errors="backslashreplace")  # for names that the locale lacks
    try:
        return body()
    except UsageError as error:
        complain(name, error)
        return 2
    except (RunError, OSError) as error:
        complain(name, error)
        return 1
    except KeyboardInterrupt:
        return 130


# What the user typed, e.g. "starling run". We hide it from the programs that we start.
_COMMAND = os.environ.pop("STARLING_COMMAND", None)


def command_name(default: str) -> str:
    """What the user typed, or the name of the script."""
    return _COMMAND or default
