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
HIDDEN = "hidden"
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


def _small_remainders(pooled: Mapping[str, Any], tables: list[Mapping[str, Any]]) -> set[str]:
    """The lines of each column in which the total minus these sites leaves a small cell."""
    shown = [{_title(line): line.get("count") for line in table["lines"]} for table in tables]
    names = set()
    for line in pooled["lines"]:
        counts = [line.get("count"), *(site.get(_title(line)) for site in shown)]
        if None not in counts and 0 < counts[0] - sum(counts[1:]) < LEAST_CELL:
            names.add(line["name"])
    return {_title(line) for line in pooled["lines"] if line["name"] in names}


def section(descriptions: Mapping[str, Mapping[str, Any]]) -> str:
    """HTML. `descriptions` has those that are at hand, by the name of their site."""
    known = {site: found for site, found in descriptions.items() if found}
    if not known:
        return ""
    whole = next(iter(known.values()))["all"]
    pooled = _column(whole)
    by_size = sorted((site for site in known if "own" in known[site]),
                     key=lambda site: known[site]["own"]["rows"])
    sites = {site: _column(found["own"]) for site, found in known.items() if "own" in found}
    telling = _small_remainders(whole, [known[site]["own"] for site in by_size])
    rows = []
    for name, total in list(pooled.items())[:MOST_LINES]:
        cells = {site: column.get(name, "-") for site, column in sites.items()}
        shown = [site for site in by_size if cells[site] != HIDDEN]
        # The others would give a single hidden cell away, by subtraction.
        if shown and (len(shown) == len(sites) - 1 or total == HIDDEN or name in telling):
            cells[shown[0]] = HIDDEN
        rows.append([name, total, *cells.values()])
    notes = ["Counts are rows, without weights. Means are rounded."]
    if any(HIDDEN in row[1:] for row in rows):
        notes.append(
            "Hidden: cells below 3 rows, sites below 10, and cells that would reveal them.")
    if len(pooled) > MOST_LINES:
        notes.append(f"These are the first {MOST_LINES} lines of description.json.")
    head = ["", "all sites" if sites else "all rows", *sites]
    return f"<h2>Data</h2>{charts.table(head, rows, len(head) - 1)}<p>{' '.join(notes)}</p>"
