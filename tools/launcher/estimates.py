"""The estimates of a linear model, for the terminal and the report."""

import html
import json
import math
import pathlib
from dataclasses import dataclass
from typing import Any

from launcher import charts
from launcher.display import number
from launcher.processes import output_of
from launcher.project import find_program

LINEAR_MODELS = ("least_squares", "logistic", "poisson", "softmax")
MOST_TERMS = 200
LARGEST_MODEL = 1 << 20  # bytes; a larger one has far more terms than anybody reads
FACTS = ("label", "event", "base_class", "offset", "exposure", "weights", "rows", "sites")
Term = dict[str, Any]


@dataclass
class Estimates:
    text: str = ""  # empty without standard errors
    section: str = ""  # HTML


def read_estimates(programs: pathlib.Path, model: pathlib.Path, kind: str) -> Estimates:
    """Empty unless this is a linear model with few terms. Errors: RunError, UsageError."""
    if kind not in LINEAR_MODELS or not model.is_file() or model.stat().st_size > LARGEST_MODEL:
        return Estimates()
    command = [find_program(programs, "starling-model"), "summary", model.absolute()]
    summary = json.loads(output_of([*command, "--json"]))
    if len(summary["terms"]) > MOST_TERMS:
        return Estimates()
    return Estimates("" if summary["no_standard_errors"] else output_of(command), _section(summary))


def _name(term: Term) -> str:
    return f"{term['class']}: {term['name']}" if "class" in term else str(term["name"])


def _section(summary: dict[str, Any]) -> str:
    ratio, why = summary["ratio"], summary["no_standard_errors"]
    facts = [f"{key.replace('_', ' ')}: {summary[key]}" for key in FACTS if summary.get(key)]
    if summary["deviance"] is not None:
        facts.append(f"deviance: {number(summary['deviance'], 7)}")
    facts += [f"reference: {name}[{level}]" for name, level in summary.get("reference", {}).items()]
    columns = {"estimate": "estimate"}
    if not why:
        columns |= {"standard_error": "standard error", "p_value": "p-value"}
    if ratio:
        columns[ratio] = ratio.replace("_", " ")
    if not why:
        prefix = "ratio_" if ratio else ""
        columns |= {f"{prefix}lower": "95 % from", f"{prefix}upper": "to"}
    rows = [[_name(term), *(number(term[key], 4) for key in columns)] for term in summary["terms"]]
    return "\n".join([
        f"<h2>Estimates</h2><p>{html.escape(' · '.join(facts))}</p>",
        *(f'<p class="bad">{html.escape(line)}</p>' for line in summary["warnings"]),
        f"<p>No standard errors: {html.escape(why)}</p>" if why else "",
        charts.table(["term", *columns.values()], rows, len(columns)),
        _forest_plot(summary["terms"], columns[ratio or "estimate"], bool(ratio)),
    ])


def _ticks(low: float, high: float, ratios: bool) -> list[tuple[float, str]]:
    """Round values, with their places on the axis of the estimates."""
    if ratios and high - low > 1.5:
        factors = (1, 2, 5) if high - low < 8 else (1,)
        stride = math.ceil((high - low) / 20)
        powers = [power for power in range(-300, 300) if power % stride == 0]
        values = [factor * 10.0**power for power in powers for factor in factors]
    else:
        first, last = (math.exp(low), math.exp(high)) if ratios else (low, high)
        unit = 10.0 ** math.floor(math.log10((last - first) / 8))
        step = next(k * unit for k in (1, 2, 5, 10, 20) if 8 * k * unit >= last - first)
        values = [k * step for k in range(math.ceil(first / step), math.floor(last / step) + 1)]
    ticks = [(math.log(value) if ratios else value, f"{value:.10g}") for value in values]
    return [tick for tick in ticks if low <= tick[0] <= high]


def _forest_plot(terms: list[Term], title: str, ratios: bool) -> str:
    """A point and an interval for each term but the intercept. Ratios have a logarithmic axis."""
    terms = [t for t in terms if t["lower"] is not None and t["name"].strip("()") != "intercept"]
    low = min([0.0, *(term["lower"] for term in terms)])
    high = max([0.0, *(term["upper"] for term in terms)])
    if high - low <= (1e-12 if ratios else 0):
        return ""
    names = [name if len(name) <= 44 else name[:43] + "…" for name in map(_name, terms)]
    left, bottom = 48 + charts.LETTER * max(map(len, names)), charts.TOP + 26 * len(terms)

    def x(value: float) -> str:
        return f"{left + (value - low) / (high - low) * (charts.WIDTH - 40 - left):.1f}"

    parts = [
        f'<figure><svg xmlns="http://www.w3.org/2000/svg" role="img" aria-label="forest plot" '
        f'viewBox="0 0 {charts.WIDTH} {bottom + 40}"><style>{charts.STYLE}</style>',
        '<rect class="paper" width="100%" height="100%"/>',
        f'<text class="title" x="24" y="32">{title.capitalize()}s with 95 % intervals</text>',
        f'<path d="M{x(0)} {charts.TOP}V{bottom}" stroke="#8a93a5" stroke-dasharray="4 4"/>',
    ]
    for place, text in _ticks(low, high, ratios):
        parts.append(f'<path class="grid" d="M{x(place)} {charts.TOP}V{bottom}"/>'
                     f'<text x="{x(place)}" y="{bottom + 20}" text-anchor="middle">{text}</text>')
    for line, (name, term) in enumerate(zip(names, terms)):
        y, color = charts.TOP + 13 + 26 * line, charts.COLORS[0]
        parts.append(
            f'<text class="name" x="24" y="{y + 5}">{html.escape(name)}</text>'
            f'<path class="line" stroke="{color}" d="M{x(term["lower"])} {y}H{x(term["upper"])}"/>'
            f'<circle fill="{color}" cx="{x(term["estimate"])}" cy="{y}" r="4"/>'
        )
    return "\n".join([*parts, "</svg></figure>"])
