"""report.html: one page about a run, with its charts and its graph."""

import html
import json
import math
import pathlib
import re

from launcher import charts, held_out
from launcher.display import number
from launcher.result_file import write_result
from launcher.results import count, gossips, size, status_text

FIGURES = (
    ("objective", "Global objective"),
    ("consensus_error", "Consensus error"),
    ("gradient_bound", "Bound on the global gradient"),
)
OF_THE_LABEL = ("global objective", "worst node", "accuracy", "R2", "RMSE")
AXES = {  # key of metrics.jsonl -> its name, and the text of its ticks
    "step": ("steps", charts.plain),
    "gossip_steps": ("gossip steps", charts.plain),
    "bytes_sent": ("bytes of a node", charts.in_bytes),
    "elapsed": ("seconds", charts.in_seconds),
}


def chosen_settings(config: str, source: str = "") -> str:
    """A configuration without the keys that have their default.

    source  the configuration that a launcher gave to this node; only that one marks its defaults
    """
    defaults = set(re.findall(r"(?m)^(.*?) +# default$", f"{config}\n{source}"))
    kept = "".join(f"{line}\n" for line in config.splitlines()
                   if line.strip() and line.rpartition(" # ")[0].rstrip() not in defaults)
    return re.sub(r"(?m)^\[.*\]\n(?=\[|\Z)", "", kept)


def read_metrics(path: pathlib.Path) -> list[dict]:
    """The lines of a node's metrics.jsonl. A killed node may leave half a line, which we skip."""
    records = []
    try:
        with open(path, encoding="utf-8", errors="replace") as lines:
            for line in lines:
                try:
                    record = json.loads(line)
                except ValueError:
                    continue
                if isinstance(record, dict):
                    records.append(record)
    except OSError:
        pass
    return records


def points(records: list[dict], over: str, key: str) -> charts.Points:
    """(x, value) for all records in which both are finite numbers."""

    def usable(value) -> bool:
        is_number = isinstance(value, (int, float)) and not isinstance(value, bool)
        return is_number and math.isfinite(value)

    return [
        (float(record[over]), float(record[key]))
        for record in records
        if usable(record.get(over)) and usable(record.get(key))
    ]


def _all_nodes(metrics: list[list[dict]], over: str, key: str) -> charts.Series:
    return charts.spread("", [points(records, over, key) for records in metrics])


def _charts(out: pathlib.Path, nodes: int) -> str:
    metrics = [read_metrics(out / f"node-{i}" / "metrics.jsonl") for i in range(nodes)]
    drawn = {
        key: {
            over: charts.chart(title, [_all_nodes(metrics, over, key)], name, label)
            for over, (name, label) in AXES.items()
        }
        for key, title in FIGURES
    }
    shown = charts.charts_over({over: name for over, (name, _) in AXES.items()}, drawn, "step")
    if shown and nodes > 1:
        shown += "<p>Line: the median of the nodes. Band: from the lowest to the highest node.</p>"
    return shown


def _graph(out: pathlib.Path) -> str:
    """The picture that starling-sim draws of a graph, or of the rounds of a schedule."""
    file = out / "graph.svg"
    return charts.image(file.read_text(encoding="utf-8"), "the graph") if file.is_file() else ""


def _switches(summary: dict) -> str:
    rows = [
        [str(entry.get("to")), count(entry.get("step")), number(entry.get("spectral_gap"), 3),
         count(entry.get("mixing_steps"))]
        for entry in summary.get("switches") or []
        if isinstance(entry, dict) and entry.get("state") == "made"
    ]
    if not rows:
        return ""
    return ("<h2>Switches</h2><p>The picture shows the first graph, and the figures beside it are "
            "those of the last one.</p>"
            + charts.table(["to", "at step", "spectral gap", "gossip steps per mix"], rows, 3))


def _details(summary: dict, losses: bool) -> str:
    details = [entry for entry in summary.get("nodes_detail") or [] if isinstance(entry, dict)]
    if not details:
        return ""
    rows = [
        [
            count(entry.get("id")),
            status_text(entry),
            count(entry.get("steps")),
            count(entry.get("samples")),
            number(entry.get("objective"), 10) if losses else "hidden",
            size(entry.get("bytes_sent")),
        ]
        for entry in details
    ]
    head = ["node", "status", "steps", "samples", "objective", "bytes sent"]
    return f"<h2>Nodes</h2>{charts.table(head, rows, 4)}"


def write_report(
    out: pathlib.Path, title: str, table: list[tuple[str, str]], summary: dict,
    failures: list[str], nodes: int, estimates: str = "", hides_cells: bool = False,
) -> pathlib.Path:
    """Writes OUT/report.html from the summary, the nodes' metrics and the picture of the graph.

    hides_cells  leaves out the figures that follow from the counts of the label
    """
    table = [row for row in table if not (hides_cells and row[0].startswith(OF_THE_LABEL))
             and row not in held_out.rows(summary)]
    failed = "".join(f'<p class="bad">{html.escape(line)}</p>\n' for line in failures)
    figures = "".join(
        f"<tr><th>{html.escape(name)}<td>{html.escape(value)}</tr>\n" for name, value in table
    )
    try:
        config = (out / "config.toml").read_text(encoding="utf-8")
    except OSError:
        config = ""
    run = (f'<div class="beside"><table>\n{figures}</table>\n{_graph(out)}</div>\n'
           f"{_switches(summary)}\n"
           f"{'' if hides_cells else _charts(out, nodes)}\n{_details(summary, not hides_cells)}")
    if gossips(summary):
        parts = f"{run}\n{estimates}"
    elif estimates:  # its readers are not those who tune the optimizer
        parts = (f"{estimates}\n<h2>Run</h2><details><summary>How the nodes computed this</summary>"
                 f"{run}</details>")
    else:
        parts = run
    settings = charts.code("Configuration", chosen_settings(config) if estimates else config)
    body = f"{failed}{held_out.section(summary)}{parts}\n{settings}"
    path = out / "report.html"
    write_result(path, charts.page(title, body))
    return path
