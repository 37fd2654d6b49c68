"""What a run has found on held-out rows: its test figures, and the choice of its penalty."""

import html
from collections.abc import Mapping
from typing import Any

from launcher import charts

_NAMES = {"loss": "loss", "auc": "AUC", "rmse": "RMSE", "mae": "mean absolute error", "r2": "R2",
          "d2": "D2"}
_MOST_CLASSES = 20


def _figure(value: float | None, form: str = "{:.6g}", factor: float = 1) -> str:
    return "not measured" if value is None else form.format(factor * value)


def _share(value: float | None) -> str:
    return _figure(value, "{:.2f} %", 100)


def _penalty_text(point: Mapping[str, Any]) -> str:
    return ", ".join(f"{key} = {point[key]:.4g}" for key in ("l1", "l2") if point[key]) or "none"


def rows(summary: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Pairs of a name and a value."""
    table = []
    if chosen := summary.get("penalty"):
        ends = (chosen["path"][0], chosen["path"][-1])
        at_end = any((end["l1"], end["l2"]) == (chosen["l1"], chosen["l2"]) for end in ends)
        table.append(("chosen penalty",
                      f"{_penalty_text(chosen)}, the best of {len(chosen['path'])}"
                      + "; a value beyond them may be better" * at_end))
    if test := summary.get("test"):
        table.append(("test rows", f"{test['rows']:,}"))
        if "accuracy" in test:
            table.append(("accuracy, test", _share(test["accuracy"])))
        table += [(f"{name}, test", _figure(test[key])) for key, name in _NAMES.items()
                  if key in test]
        recall = list((test.get("recall") or {}).items())[:_MOST_CLASSES]
        table += [(f"recall of {name if name.isprintable() else ascii(name)}, test", _share(value))
                  for name, value in recall]
    return table


def section(summary: Mapping[str, Any]) -> str:
    """The curve of the held-out loss, and the figures; empty without any."""
    figures = "".join(f"<tr><th>{html.escape(name)}<td>{html.escape(value)}</tr>\n"
                      for name, value in rows(summary))
    if not figures:
        return ""
    path = [point for point in (summary.get("penalty") or {}).get("path", [])
            if point["loss"] is not None]
    key = "l1" if len({point["l1"] for point in path}) > 1 else "l2"
    path.sort(key=lambda point: point[key])
    curve = charts.Series(
        "", [(point[key], point["loss"]) for point in path],
        [(point[key], point["loss"] - point["error"], point["loss"] + point["error"])
         for point in path if point["error"] is not None])
    chart = charts.chart("Held-out loss, with its standard error", [curve], key, log_x=True)
    lines = [[_penalty_text(point), _figure(point["loss"]), _figure(point["error"], "{:.2g}")]
             for point in path]
    return (f'<h2>Held-out rows</h2><div class="beside"><table>\n{figures}</table>'
            + (charts.image(chart, "the held-out loss of each penalty") if chart else "") + "</div>"
            + (charts.table(["penalty", "held-out loss", "standard error"], lines, 2)
               if lines else ""))
