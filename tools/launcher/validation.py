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
    room = 0.08 * (max(values) - min(values)) or 1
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


def section(model: str, sites: Mapping[str, Found]) -> str:
    """HTML. `sites` has the field `validation` of each site in a summary, by its name."""
    if not sites:
        return ""
    score = SCORES.get(model, "RMSE")
    measured = {name: found for name, found in sites.items() if "not_measured" not in found}
    rows = [
        [name, f"{found['rows']:,}", number(found["score"], 3), number(found["slope"], 3),
         number(found["slope_error"], 2)] for name, found in measured.items()
    ]
    notes = ["The model was fitted again without each site, and measured on the rows of that site."]
    if model != "softmax":
        notes.append("A slope below 1 means that the predictions there are too extreme.")
    if model == "cox" or any(found["own_intercept"] for found in measured.values()):
        notes.append("Each site has set its own baseline, so only its spread of risk is tested.")
    notes += [f"Not measured at {name}: {found['not_measured']}."
              for name, found in sites.items() if name not in measured]
    parts = [f"<h2>Does the model hold at every site?</h2><p>{html.escape(' '.join(notes))}</p>"]
    if not measured:
        return parts[0]
    scores = [forest.Point(name, *[found["score"]] * 3)
              for name, found in measured.items() if found["score"] is not None]
    slopes = [
        forest.Point(name, slope, slope - 1.96 * error, slope + 1.96 * error)
        for name, found in measured.items()
        if (slope := found["slope"]) is not None and (error := found["slope_error"]) is not None
    ]
    return "\n".join([
        *parts,
        charts.table(["left out", "rows", score, "calibration slope", "standard error"], rows, 4),
        forest.plot(scores, f"{score[0].upper()}{score[1:]} at each site", GUESS.get(score, 0)),
        forest.plot(slopes, "Calibration slopes with 95 % intervals", 1),
        _calibration_plots(measured),
    ])
