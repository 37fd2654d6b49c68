"""The descriptive table of a study, from the files description.json of its nodes."""

import json
import pathlib
from collections.abc import Mapping
from typing import Any

from launcher import charts
from launcher.project import RunError

VERSION = 1
MOST_LINES = 200
LEAST_CELL = 3
HIDDEN, MISSING = "hidden", "missing values"
Line = dict[str, Any]


def read_description(folder: pathlib.Path) -> dict[str, Any]:
    """Empty if the node has none. Errors: RunError for a damaged file, or a newer version."""
    path = folder / "description.json"
    if not path.is_file():
        return {}
    try:
        description: dict[str, Any] = json.loads(path.read_text(encoding="utf-8"))
        if description["starling_description"] > VERSION:
            raise RunError(f"'{path}' has a newer format; use a newer Starling")
        for table in (description["all"], description.get("own", description["all"])):
            _column(table)
    except (ValueError, KeyError, TypeError):
        raise RunError(f"'{path}' is damaged") from None
    return description


def _cell(line: Line) -> str:
    if "count" in line:
        return f"{line['count']:,} ({line['percent']:.1f} %)"
    if "mean" in line:
        return f"{line['mean']:,.12g} ({line['deviation']:,.12g})"
    return f"{line['total']:,.12g}" if "total" in line else HIDDEN


def _title(line: Line) -> str:
    return f"{line['name']}: {line['level']}" if "level" in line else f"{line['name']}, mean (SD)"


def _column(table: Mapping[str, Any]) -> dict[str, str]:
    return {"rows": f"{table['rows']:,}"} | {_title(line): _cell(line) for line in table["lines"]}


def _is_hidden(line: Line) -> bool:
    return _cell(line) == HIDDEN


def _telling_columns(whole: Mapping[str, Any], sites: list[Mapping[str, Any]]) -> set[str]:
    """Those that no site may show. Nodes decide this themselves, but an earlier release did not."""
    names = {line["name"] for table in (whole, *sites) for line in table["lines"]
             if _is_hidden(line)}
    shown = [{_title(line): line.get("count", 0) for line in table["lines"]} for table in sites]
    for line in whole["lines"]:
        rest = line.get("count", 0) - sum(site.get(_title(line), 0) for site in shown)
        if 0 < rest < LEAST_CELL:
            names.add(line["name"])
    return names


def hides_any(description: Mapping[str, Any], part: str, name: str | None = None) -> bool:
    """Whether the table `all` or `own` hides a line of this column, or of any."""
    lines = description.get(part, {}).get("lines", [])
    return any(_is_hidden(line) and name in (None, line["name"]) for line in lines)


def section(descriptions: Mapping[str, Mapping[str, Any]]) -> str:
    """HTML. `descriptions` has those that are at hand, by the name of their site."""
    known = {site: found for site, found in descriptions.items() if found}
    if not known:
        return ""
    whole = next(iter(known.values()))["all"]
    tables = {site: found["own"] for site, found in known.items() if "own" in found}
    telling = _telling_columns(whole, list(tables.values()))
    sites = [_column(table) for table in tables.values()]
    rows = [["rows", *(f"{table['rows']:,}" for table in (whole, *tables.values()))]]
    for line in whole["lines"][:MOST_LINES]:
        hides = line["name"] in telling and line.get("level") != MISSING
        rows.append([_title(line), _cell(line),
                     *(HIDDEN if hides else site.get(_title(line), "-") for site in sites)])
    notes = ["Counts are rows, without weights. Means are rounded."]
    if any(line.get("level") == MISSING for line in whole["lines"]):
        notes.append("Missing values include those of rows that were left out.")
    if any(HIDDEN in row[1:] for row in rows):
        notes.append("If a site has a cell below 3 rows in a column, or fewer than 10 values, that "
                     "column is hidden at all sites. So are totals that would reveal the cell.")
    if len(whole["lines"]) > MOST_LINES:
        notes.append(f"These are the first {MOST_LINES} lines of description.json.")
    head = ["", "all sites" if sites else "all rows", *tables]
    return f"<h2>Data</h2>{charts.table(head, rows, len(head) - 1)}<p>{' '.join(notes)}</p>"
