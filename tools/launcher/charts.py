"""Charts as SVG, and the HTML pages around them. They need no network, no script, no other file."""

import base64
import bisect
import html
import itertools
import math
from dataclasses import dataclass

STYLE = """
  .paper { fill: #fcfbf8 }
  text { font: 13px system-ui, -apple-system, "Segoe UI", "Helvetica Neue", Arial, sans-serif;
         fill: #5c6470 }
  .title { font-size: 17px; font-weight: 600; fill: #23272e }
  .name { font-size: 14px; fill: #23272e }
  .grid { stroke: #23272e; stroke-opacity: .1 }
  .line { fill: none; stroke-width: 2.2; stroke-linejoin: round; stroke-linecap: round }
  .band { stroke: none; fill-opacity: .12 }
  .curves:hover > g:not(:hover) { opacity: .2 }
  @media (prefers-color-scheme: dark) {
    .paper { fill: #15181d }
    text { fill: #9aa3af }
    .title, .name { fill: #eceae4 }
    .grid { stroke: #eceae4; stroke-opacity: .13 }
    .line, .band { filter: brightness(1.25) }
  }
"""
COLORS = ("#4269d0", "#e58606", "#3ca951", "#e0524b", "#a463f2", "#27a8b8", "#d6589f", "#9c6b4e",
          "#8a93a5", "#97bbf5")
DASHES = ("", "8 5", "2 5", "12 4 2 4")
WIDTH, HEIGHT, LEFT, RIGHT, TOP, BOTTOM = 900, 440, 68, 24, 52, 58
LETTER = 7.6  # mean width of a letter in the legend
MOST_POINTS = 300
Points = list[tuple[float, float]]


@dataclass
class Series:
    name: str
    points: Points
    band: list[tuple[float, float, float]]  # x, lowest and highest value; may be empty
    color: int = 0
    dash: int = 0


def thin(points: list, most: int = MOST_POINTS) -> list:
    """At most about `most` of the points. The first and the last one always stay."""
    stride = max(1, math.ceil(len(points) / most))
    kept = points[::stride]
    return kept if not points or kept[-1] == points[-1] else [*kept, points[-1]]


def _value_at(points: Points, x: float) -> float:
    """Between two points, a straight line; in logarithms if both values are positive."""
    after = bisect.bisect_right(points, x, key=lambda point: point[0])
    if after in (0, len(points)):
        return points[max(after - 1, 0)][1]
    (x0, y0), (x1, y1) = points[after - 1], points[after]
    share = (x - x0) / (x1 - x0)
    if min(y0, y1) > 0:
        return y0 * (y1 / y0) ** share
    return y0 + share * (y1 - y0)


def spread(name: str, runs: list[Points], **style) -> Series:
    """The median of the runs, and a band from the lowest to the highest one.

    A run that ends earlier than others keeps its last value.
    """
    runs = [run for run in runs if run]
    if len(runs) < 2:
        return Series(name, thin(runs[0]) if runs else [], [], **style)
    points, band = [], []
    for x in thin(sorted({x for run in runs for x, _ in run})):
        values = sorted(_value_at(run, x) for run in runs)
        points.append((x, (values[(len(values) - 1) // 2] + values[len(values) // 2]) / 2))
        band.append((x, values[0], values[-1]))
    return Series(name, points, band, **style)


class Axis:
    """Maps values to pixels. A logarithmic axis leaves out what is not positive."""

    def __init__(self, values: list[float], begin: float, end: float, log: bool):
        self._log, self._begin, self._end = log, begin, end
        self._low, self._high = self._scale(min(values)), self._scale(max(values))
        if self._high - self._low < 1e-9 * max(abs(self._low), abs(self._high), 1e-300):
            pad = abs(self._low) * 0.1 or 1.0
            self._low, self._high = self._low - pad, self._high + pad

    def _scale(self, value: float) -> float:
        return math.log10(value) if self._log else value

    def shows(self, value: float) -> bool:
        return value > 0 or not self._log

    def at(self, value: float) -> float:
        share = (self._scale(value) - self._low) / (self._high - self._low)
        return self._begin + share * (self._end - self._begin)

    def ticks(self) -> list[float]:
        """About five round values."""
        low, high = self._low, self._high
        if self._log and high - low >= 0.7:
            if high - low < 2:  # 1, 2, 5, 10, 20, ...
                tens = range(math.floor(low), math.floor(high) + 1)
                round_values = [factor * 10.0**k for k in tens for factor in (1, 2, 5)]
                return [v for v in round_values if low - 1e-9 <= math.log10(v) <= high + 1e-9]
            stride = max(1, math.ceil((high - low) / 6))
            first = math.ceil(low / stride - 1e-9) * stride
            return [10.0**k for k in range(first, math.floor(high + 1e-9) + 1, stride)]
        if self._log:
            low, high = 10**low, 10**high
        step = 10.0 ** math.floor(math.log10((high - low) / 4))
        step *= next(factor for factor in (1, 2, 5, 10) if (high - low) / (factor * step) <= 5)
        first, last = math.ceil(low / step - 1e-9), math.floor(high / step + 1e-9)
        return [k * step for k in range(first, last + 1)]


def plain(value: float) -> str:
    """10,000, 0.05, and powers of ten where digits would be hard to count."""
    if value and not 1e-2 <= abs(value) < 1e6:
        exponent = math.floor(math.log10(abs(value)) + 1e-9)
        factor = f"{value / 10.0**exponent:.3g}"
        power = "10" + str(exponent).translate(str.maketrans("-0123456789", "⁻⁰¹²³⁴⁵⁶⁷⁸⁹"))
        return power if factor == "1" else f"{factor}·{power}"
    return f"{value:,.6g}" if abs(value) < 1000 else f"{value:,.0f}"


def _with_unit(value: float, units: tuple[tuple[float, str], ...]) -> str:
    factor, unit = next((unit for unit in units if abs(value) >= unit[0]), units[-1])
    return f"{plain(round(value / factor, 6))} {unit}"


def in_bytes(value: float) -> str:
    return _with_unit(value, ((1e12, "TB"), (1e9, "GB"), (1e6, "MB"), (1e3, "kB"), (1, "B")))


def in_seconds(value: float) -> str:
    return _with_unit(value, ((1, "s"), (1e-3, "ms"), (1e-6, "µs")))


def _text(x: float, y: float, label: str, anchor: str = "start", kind: str = "") -> str:
    kind = f' class="{kind}"' if kind else ""
    return f'<text{kind} x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}">{html.escape(label)}</text>'


def _line(series: Series, pixels: list[tuple[float, float]]) -> str:
    dash = DASHES[series.dash % len(DASHES)]
    return (
        f'<polyline class="line" stroke="{COLORS[series.color % len(COLORS)]}"'
        + (f' stroke-dasharray="{dash}"' if dash else "")
        + f' points="{" ".join(f"{x:.1f},{y:.1f}" for x, y in pixels)}"/>'
    )


def _band(series: Series, x: Axis, y: Axis, bottom: float) -> str:
    """On a logarithmic axis, a band that begins at 0 or below begins at the bottom."""
    band = [point for point in series.band if x.shows(point[0]) and y.shows(point[2])]
    if all(low == high for _, low, high in band):
        return ""
    edge = [(x.at(at), y.at(high)) for at, _, high in band]
    edge += [(x.at(at), y.at(low) if y.shows(low) else bottom) for at, low, _ in reversed(band)]
    pixels = " ".join(f"{at:.1f},{value:.1f}" for at, value in edge)
    return f'<polygon class="band" fill="{COLORS[series.color % len(COLORS)]}" points="{pixels}"/>'


def chart(title: str, series: list[Series], over: str, label=plain, log_x: bool = False) -> str:
    """A chart with its legend, or nothing without a point.

    over    the name of the x axis; label(value) is the text of its ticks
    log_x   a logarithmic x axis. The y axis is one if positive values span a decade
    """
    series = [one for one in series if one.points]
    xs = [x for one in series for x, _ in one.points if x > 0 or not log_x]
    ys = [y for one in series for _, y in one.points]
    ys += [y for one in series for _, *edges in one.band for y in edges]
    log_y = bool(ys) and min((y for y in ys if y > 0), default=0) * 10 < max(ys) and min(ys) >= 0
    ys = [y for y in ys if y > 0 or not log_y]
    if not xs or not ys:
        return ""
    names = [one.name for one in series if one.name]
    legend = 44 + LETTER * max(map(len, names)) if names else 0
    height = max(HEIGHT, TOP + BOTTOM + 22 * len(names))
    right, bottom = WIDTH - RIGHT - legend, height - BOTTOM
    x, y = Axis(xs, LEFT, right, log_x), Axis(ys, bottom, TOP, log_y)
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" role="img" '
        f'aria-label="{html.escape(title)}">',
        f'<style>{STYLE}</style><rect class="paper" width="100%" height="100%"/>',
        _text(LEFT, 26, title, kind="title"),
    ]
    for tick in y.ticks():
        at = y.at(tick)
        ends = f'x1="{LEFT}" y1="{at:.1f}" x2="{right:.1f}" y2="{at:.1f}"'
        parts.append(f'<line class="grid" {ends}/>')
        parts.append(_text(LEFT - 10, at + 4.5, plain(tick), "end"))
    parts += [_text(x.at(tick), bottom + 22, label(tick), "middle") for tick in x.ticks()]
    parts += [_text((LEFT + right) / 2, height - 12, over, "middle"), '<g class="curves">']
    for row, one in enumerate(series):
        shown = [(x.at(a), y.at(b)) for a, b in one.points if x.shows(a) and y.shows(b)]
        parts += [f"<g><title>{html.escape(one.name)}</title>", _band(one, x, y, bottom),
                  _line(one, shown)]
        if one.name:
            begin, at = right + 22, TOP + 8.0 + 22 * row
            parts += [_line(one, [(begin, at), (begin + 26, at)]),
                      _text(begin + 36, at + 4.5, one.name, kind="name")]
        parts.append("</g>")
    return "\n".join([*parts, "</g>", "</svg>"])


PAGE_STYLE = """
:root { color-scheme: light dark; --ink: #23272e; --soft: #5c6470; --paper: #fcfbf8;
        --edge: #23272e1f; --bad: #b3261e; }
@media (prefers-color-scheme: dark) {
  :root { --ink: #eceae4; --soft: #9aa3af; --paper: #15181d; --edge: #eceae42b; --bad: #ff8a80; }
}
body { font: 16px/1.5 system-ui, sans-serif; color: var(--ink); background: var(--paper);
       max-width: 1040px; margin: 2.5rem auto; padding: 0 1rem; }
h1 { font-size: 1.6rem; margin: 0; }
h2 { font-size: 1.1rem; margin: 2rem 0 .5rem; }
p { color: var(--soft); }
.wide { overflow-x: auto; }
table { border-collapse: collapse; margin: 1rem 0; font-size: .94rem;
        font-variant-numeric: tabular-nums; }
td, th { padding: .3rem 1.2rem .3rem 0; text-align: left; font-weight: normal;
         vertical-align: top; border-bottom: 1px solid var(--edge); white-space: nowrap; }
th { color: var(--soft); }
.number { text-align: right; }
td:last-child, th:last-child { padding-right: 0; }
.bad { color: var(--bad); }
.switch { display: flex; flex-wrap: wrap; gap: .4rem; margin: 1.5rem 0 1rem; align-items: center; }
.switch input { position: absolute; opacity: 0; }
.switch label { padding: .2rem .8rem; border: 1px solid var(--edge); border-radius: 1rem;
                cursor: pointer; }
.switch input:checked + label { background: var(--ink); color: var(--paper); }
.switch input:focus-visible + label { outline: 2px solid #4269d0; outline-offset: 2px; }
.switch label[for=scale] { margin-left: auto; }
body:has(#scale:checked) .first-scale,
body:not(:has(#scale:checked)) .other-scale { display: none; }
figure { margin: 0 0 2rem; }
figure svg, figure img { display: block; width: 100%; height: auto; }
figure a { color: var(--soft); font-size: .85rem; }
.beside { display: flex; flex-wrap: wrap; gap: 1rem 3rem; }
.beside figure { flex: 1 1 340px; max-width: 460px; }
pre { overflow: auto; padding: 1rem; border: 1px solid var(--edge); font-size: .85rem; }
"""


def _file(svg: str) -> str:
    return "data:image/svg+xml;base64," + base64.b64encode(svg.encode()).decode()


def image(svg: str, text: str) -> str:
    """A picture whose styles do not reach the page."""
    return f'<figure><img alt="{html.escape(text)}" src="{_file(svg)}"></figure>'


def charts_over(axes: dict[str, str], charts: dict[str, dict[str, str]], first: str,
                other: tuple[str, dict[str, dict[str, str]]] | None = None) -> str:
    """Charts with a switch for their common x axis.

    axes    key -> what the switch calls the axis; `first` is the key of the one that shows first
    charts  name of the file to save -> key of the axis -> SVG
    other   the name of another scale of the x axis, and the same charts with it
    """
    axes = {key: name for key, name in axes.items() if any(c.get(key) for c in charts.values())}
    if not axes:
        return ""
    first = first if first in axes else next(iter(axes))
    hidden = (f"body:has(#over-{key}:checked) .over:not(.{key})" for key in axes)
    parts = [f'<style>{", ".join(hidden)} {{ display: none; }}</style><div class="switch">over']
    for key, name in axes.items():
        checked = " checked" if key == first else ""
        parts.append(f'<input type="radio" name="over" id="over-{key}"{checked}>'
                     f'<label for="over-{key}">{html.escape(name)}</label>')
    scales = [("first-scale", "SVG", charts)]
    if other:
        scales.append(("other-scale", f"{other[0]} SVG", other[1]))
        parts.append('<input type="checkbox" id="scale">'
                     f'<label for="scale">{other[0]} axis</label>')
    parts.append("</div>")
    for name, key, (scale, kind, drawn) in itertools.product(charts, axes, scales):
        if svg := drawn[name].get(key):
            link = f'<a download="{name}-{key}.svg" href="{_file(svg)}">save as {kind}</a>'
            parts.append(f'<figure class="over {key} {scale}">{svg}{link}</figure>')
    return "\n".join(parts)


def table(head: list[str], rows: list[list[str]], numbers: int) -> str:
    """A table whose last columns, `numbers` of them, are aligned to the right."""

    def line(kind: str, cells: list[str]) -> str:
        text = ""
        for column, cell in enumerate(cells):
            aligned = ' class="number"' if column >= len(cells) - numbers else ""
            bad = ' class="bad"' if kind == "td" and cell.startswith("diverged") else ""
            text += f"<{kind}{aligned or bad}>{html.escape(cell)}</{kind}>"
        return f"<tr>{text}</tr>"

    lines = [line("th", head), *(line("td", row) for row in rows)]
    return f'<div class="wide"><table>{"".join(lines)}</table></div>'


def code(title: str, text: str) -> str:
    return f"<h2>{title}</h2>\n<pre>{html.escape(text)}</pre>"


def page(title: str, body: str) -> str:
    title = html.escape(title)
    return f"""<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{title} · Starling</title>
<style>{PAGE_STYLE}</style>
</head>
<body>
<h1>{title}</h1>
{body}
</body>
</html>
"""
