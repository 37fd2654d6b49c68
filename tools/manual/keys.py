"""The table of keys in docs/reference/configuration.md, from `starling node --keys markdown`."""

import pathlib
import re
import subprocess

BEGIN, END = "<!-- keys -->\n", "<!-- /keys -->"
HEAD = "| key | default | meaning |\n|---|---|---|\n"
ROW = re.compile(r"^\| (`\S+`) \| ?(.*?) \| (.*?) \| (.*) \|$", re.MULTILINE)
TYPES = {"a path": "path", "text or a list": "list", "true or false": "`true`, `false`"}
WIDE = 10_000  # a limit from here on only catches typing errors


def values(expected: str) -> str:
    """Choices and narrow ranges. The default of a number tells its type."""
    if number := re.match(r"a (?:whole )?number(?: from (\S+) to ([\d.]+)| > 0 and <= ([\d.]+))?",
                          expected):
        least, most = number[1], number[2] or number[3]
        if not most or float(most) >= WIDE:
            return ""
        most = re.sub(r"^0\.9{6,}$", "below 1", most)
        return f"{least} to {most}" if least else f"at most {most}"
    return "" if expected == "text" else TYPES.get(expected, expected)


def described(key: str, expected: str, meaning: str) -> str:
    """Adds the values, unless the name or the meaning already tells them."""
    shown = values(expected)
    choices = re.findall(r"`(.*?)`", shown)
    told = (choices and all(f"{choice}:" in meaning for choice in choices)
            or shown == "path" and key.endswith("file`")
            or shown == "list" and "commas" in meaning)
    return f"{meaning} ({shown})" if shown and not told else meaning


def table(printed: str) -> str:
    """Keys that follow each other share a row if they differ only in their names."""
    rows: list[list[str]] = []
    for key, default, expected, meaning in ROW.findall(printed):
        cells = [default, described(key, expected, meaning)]
        if rows and rows[-1][1:] == cells:
            rows[-1][0] += f", {key}"
        else:
            rows.append([key, *cells])
    return HEAD + "".join(f"| {' | '.join(row)} |\n".replace("|  |", "| |") for row in rows)


def page(programs: pathlib.Path, written: str) -> str:
    """The page as it is written, with the present table."""
    printed = subprocess.check_output([programs / "starling", "node", "--keys", "markdown"],
                                      text=True)
    return written[:written.index(BEGIN)] + BEGIN + table(printed) + written[written.index(END):]
