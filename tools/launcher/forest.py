"""Forest plots: a point and an interval on each line, as SVG."""

import html
import math
from typing import NamedTuple

from launcher import charts

LINE = 26


class Point(NamedTuple):
    name: str
    value: float
    lower: float
    upper: float


def cut(name: str, most: int) -> str:
    return name if len(name) <= most else name[:most - 1] + "…"


def figure(label: str, title: str, height: int, parts: list[str]) -> str:
    return "\n".join([
        f'<figure><svg xmlns="http://www.w3.org/2000/svg" role="img" aria-label="{label}" '
        f'viewBox="0 0 {charts.WIDTH} {height}"><style>{charts.STYLE}</style>',
        '<rect class="paper" width="100%" height="100%"/>',
        f'<text class="title" x="24" y="32">{title}</text>',
        *parts,
        "</svg></figure>",
    ])


def ticks(low: float, high: float, ratios: bool, most: int = 8) -> list[tuple[float, str]]:
    """Round values, with their places. The place of a ratio is its logarithm."""
    if ratios and high - low > 1.5:
        factors = (1, 2, 5) if high - low < 8 else (1,)
        stride = math.ceil((high - low) / 20)
        powers = [power for power in range(-300, 300) if power % stride == 0]
        values = [factor * 10.0**power for power in powers for factor in factors]
    else:
        first, last = (math.exp(low), math.exp(high)) if ratios else (low, high)
        unit = 10.0 ** math.floor(math.log10((last - first) / most))
        step = next(k * unit for k in (1, 2, 5, 10, 20) if most * k * unit >= last - first)
        values = [k * step for k in range(math.ceil(first / step), math.floor(last / step) + 1)]
    places = [(math.log(value) if ratios else value, f"{value:.10g}") for value in values]
    return [tick for tick in places if low <= tick[0] <= high]


def plot(points: list[Point], title: str, mark: float = 0, ratios: bool = False) -> str:
    """A dashed line stands at `mark`. With `ratios`, the values are logarithms."""
    low = min([mark, *(point.lower for point in points)])
    high = max([mark, *(point.upper for point in points)])
    if high - low <= (1e-12 if ratios else 0):
        return ""
    names = [cut(point.name, 44) for point in points]
    left, bottom = 48 + charts.LETTER * max(map(len, names)), charts.TOP + LINE * len(points)

    def x(value: float) -> str:
        return f"{left + (value - low) / (high - low) * (charts.WIDTH - 40 - left):.1f}"

    parts = [
        f'<path d="M{x(mark)} {charts.TOP}V{bottom}" stroke="#8a93a5" stroke-dasharray="4 4"/>'
    ]
    for place, text in ticks(low, high, ratios):
        parts.append(f'<path class="grid" d="M{x(place)} {charts.TOP}V{bottom}"/>'
                     f'<text x="{x(place)}" y="{bottom + 20}" text-anchor="middle">{text}</text>')
    for line, (name, point) in enumerate(zip(names, points)):
        y, color = charts.TOP + LINE // 2 + LINE * line, charts.COLORS[0]
        parts.append(
            f'<text class="name" x="24" y="{y + 5}">{html.escape(name)}</text>'
            f'<path class="line" stroke="{color}" d="M{x(point.lower)} {y}H{x(point.upper)}"/>'
            f'<circle fill="{color}" cx="{x(point.value)}" cy="{y}" r="4"/>'
        )
    return figure("forest plot", title, bottom + 40, parts)
