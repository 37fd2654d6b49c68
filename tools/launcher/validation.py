"""How the model of the other sites does at each site: a table and pictures for the report."""

import html
import math
from collections.abc import Mapping
from typing import Any

from launcher import charts, forest
from launcher.display import number

SCORES = {"logistic": "AUC", "cox": "concordance", "softmax": "accuracy"}
GUESS = {"AUC": 0.5, "concordance": 0.5}  # what a model without skill reaches
SIDE, MARGIN, PER_LINE = 225, 44, 4  # of one calibration plot
Found = Mapping[str, Any]


def _calibration_plot(name: str, found: Found, left: int, top: int) -> str:
    values = [group[key] for group in found["groups"] for key in ("observed", "predicted")]
    if None in values:
        return ""
    room = max(0.08 * (max(values) - min(values)), 1e-3 * abs(values[0])) or 1
    low, high = min(values) - room, max(values) + room
    first, last = left + MARGIN, left + SIDE - 12

    def x(value: float) -> str:
        return f"{first + (value - low) / (high - low) * (last - first):.1f}"

    def y(value: float) -> str:
        return f"{top + SIDE - 30 - (value - low) / (high - low) * (last - first):.1f}"

    parts = [
        f'<text class="name" x="{first}" y="{top + 18}">{html.escape(forest.cut(name, 22))}</text>',
        f'<path d="M{x(low)} {y(low)}L{x(high)} {y(high)}" stroke="#8a93a5" '
        'stroke-dasharray="4 4"/>',
    ]
    for place, text in forest.ticks(low, high, ratios=False, most=4):
        parts.append(
            f'<path class="grid" d="M{x(place)} {y(low)}V{y(high)}M{x(low)} {y(place)}H{x(high)}"/>'
            f'<text x="{x(place)}" y="{top + SIDE - 14}" text-anchor="middle">{text}</text>'
            f'<text x="{first - 5}" y="{y(place)}" dy="4" text-anchor="end">{text}</text>'
        )
    parts += [
        f'<circle fill="{charts.COLORS[0]}" cx="{x(group["predicted"])}" '
        f'cy="{y(group["observed"])}" r="4"/>' for group in found["groups"]
    ]
    return "".join(parts)


def _calibration_plots(measured: Mapping[str, Found]) -> str:
    sites = {name: found for name, found in measured.items() if found["groups"]}
    parts = [
        _calibration_plot(name, found, SIDE * (k % PER_LINE), charts.TOP + SIDE * (k // PER_LINE))
        for k, (name, found) in enumerate(sites.items())
    ]
    height = charts.TOP + SIDE * math.ceil(len(sites) / PER_LINE)
    title = "Calibration: observed (up) against predicted (right), in groups of rows"
    return forest.figure("calibration", title, height, parts) if sites else ""


def interval(figures: Found, key: str) -> str:
    lower, upper = figures.get(f"{key}_lower"), figures.get(f"{key}_upper")
    return "-" if lower is None else f"{lower:.3f} to {upper:.3f}"


def _points(measured: Mapping[str, Found], key: str) -> list[forest.Point]:
    return [forest.Point(name, found[key], *(
        found[key] if found.get(end) is None else found[end]
        for end in (f"{key}_lower", f"{key}_upper")))
        for name, found in measured.items() if found[key] is not None]


def section(model: str, sites: Mapping[str, Found]) -> str:
    """HTML. `sites` has the field `validation` of each site in a summary, by its name."""
    if not sites:
        return ""
    score = SCORES.get(model, "RMSE")
    measured = {name: found for name, found in sites.items() if "not_measured" not in found}
    ranks = score in GUESS
    head = ["left out", "rows", score, *["95 % interval"] * ranks, "calibration slope",
            "standard error"]
    rows = [
        [name, f"{found['rows']:,}" if "rows" in found else "hidden", number(found["score"], 3),
         *[interval(found, "score")] * ranks, number(found["slope"], 3),
         number(found["slope_error"], 2)] for name, found in measured.items()
    ]
    notes = ["The model was fitted again without each site, and measured on the rows of that site."]
    if model != "softmax":
        notes.append("A slope below 1 means that the predictions there are too extreme.")
    if model == "cox" or any(found["own_intercept"] for found in measured.values()):
        notes.append("Each site has set its own baseline, so only its spread of risk is tested.")
    if plain := [name for name, found in measured.items() if not found["groups"]]:
        notes.append(f"No calibration plot for {', '.join(plain)}: it would reveal a small cell.")
    notes += [f"Not measured at {name}: {found['not_measured']}."
              for name, found in sites.items() if name not in measured]
    parts = [f"<h2>Does the model hold at every site?</h2><p>{html.escape(' '.join(notes))}</p>"]
    if not measured:
        return parts[0]
    return "\n".join([
        *parts,
        charts.table(head, rows, len(head) - 1),
        forest.plot(_points(measured, "score"), f"{score[0].upper()}{score[1:]} at each site",
                    GUESS.get(score, 0)),
        forest.plot(_points(measured, "slope"), "Calibration slopes with 95 % intervals", 1),
        _calibration_plots(measured),
    ])
