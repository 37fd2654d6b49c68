"""A Kaplan-Meier curve from totals that show no small cell.

The exact curve needs single times, which never leave a site. The times that a user asks for may be
years apart, which is too coarse for the estimate. So the estimate has fine steps of its own:

1. A site sorts the times of its events in an interval, and replaces those of each cell of
   neighbors by their mean. If they fill no cell, it spreads them evenly. The same goes for its
   censored rows.
2. The sites add up these counts.
3. An interval with a small total passes it on to the next one, and the last ones pass it back. The
   interval that takes it keeps its shape. So no figure depends on the size of a small cell.
4. Each site finds how far its true times would move each point. The sum of these rounded effects
   says whether the point deserves a warning.

In a step, events come first, as for tied times. So times on the grid give the exact curve. The
interval is Greenwood's, for log S, as in R. Where rows have moved, it is wider by their weight.
"""

from typing import Any

import numpy as np
import pandas as pd

from .evaluation import NORMAL_QUANTILE

# Each step ends 0.4 % later than the one before. They lie around the mean time of all rows.
_STEPS_PER_DOUBLING, _DOUBLINGS_BEFORE, _DOUBLINGS_AFTER = 192, 12, 6
_UNITS = 1 << 20  # of a row, so that one can be spread in whole numbers
PARTS_OF_ERROR = 40  # finer ones would tell other sites of single times
_MOST_ERRORS = 4  # in one effect
_MEDIAN_DIGITS = 3
_ROUNDING = 1e-9


def _blurred(times: Any, cell: int) -> Any:
    """Requires at least a cell of rising times. Ties that fill a cell keep their time."""
    values, sizes = np.unique(times, return_counts=True)
    ties, is_free = values[sizes >= cell], np.repeat(sizes < cell, sizes)
    free, found = times[is_free], [times[~is_free]]
    for part in filter(len, np.split(free, np.searchsorted(free, ties))):
        if len(part) < cell:
            found.append(ties[np.abs(ties - part[:, None]).argmin(axis=1)])
        else:
            cells = np.arange(len(part)) * (len(part) // cell) // len(part)
            found.append((np.bincount(cells, part) / np.bincount(cells))[cells])
    return np.concatenate(found)


class Steps:
    """ends: of each step. The last interval follows the grid, and its last step has no end."""

    def __init__(self, grid: Any, mean_time: float) -> None:
        self.grid = grid
        powers = np.arange(-_DOUBLINGS_BEFORE, _DOUBLINGS_AFTER, 1 / _STEPS_PER_DOUBLING)
        self.ends = np.union1d(np.ldexp(2**powers, np.frexp(mean_time)[1]), [*grid, np.inf])
        self.firsts = np.append(0, np.searchsorted(self.ends, grid, "right"))  # of each interval
        self.sizes = np.diff(self.firsts, append=len(self.ends))

    def count(self, times: Any, cell: int) -> Any:
        """The rows in each step, times _UNITS. cell: the fewest rows behind a mean."""
        times = np.sort(times)
        counts = np.zeros(len(self.ends), np.int64)
        for k, part in enumerate(np.split(times, np.searchsorted(times, self.grid, "right"))):
            steps = slice(self.firsts[k], self.firsts[k] + self.sizes[k])
            if len(part) >= cell:
                places = np.searchsorted(self.ends[steps], _blurred(part, cell) * (1 - _ROUNDING))
                counts[steps] = _UNITS * np.bincount(places, minlength=self.sizes[k])
            elif k == len(self.grid) or (part == self.grid[k]).all():
                counts[steps][-1] = _UNITS * len(part)
            else:
                start = self.grid[k - 1] if k else 0
                shares = (self.ends[steps] - start) / (self.grid[k] - start)
                counts[steps] = np.diff(np.round(_UNITS * shares), prepend=0) * len(part)
        return counts

    def totals(self, counts: Any) -> Any:
        """The rows in each interval."""
        return np.add.reduceat(counts, self.firsts) // _UNITS


def _merged(totals: Any, least: int) -> Any:
    """Requires a sum that is not small."""
    merged, carried = np.zeros_like(totals), 0
    for k, rows in enumerate(totals):
        carried += rows
        if carried >= least:
            merged[k], carried = carried, 0
    if carried:
        merged[np.flatnonzero(merged)[-1]] += carried
    return merged


def _shown_counts(steps: Steps, counts: Any, true: Any, shown: Any, least: int) -> Any:
    """The rows in each step. If the last ones have gone back, a typical number stays in their
    place, or the curve would fall to 0 too early."""
    rows = counts / _UNITS * np.repeat(shown / np.maximum(true, 1), steps.sizes)
    if true.any() and (last := np.flatnonzero(true)[-1]) > (taker := np.flatnonzero(shown)[-1]):
        rows[steps.firsts[taker]:] *= 1 - least / 2 / shown[taker]
        rows[steps.firsts[last] + steps.sizes[last] - 1] = least / 2
    return rows


def _median(ends: Any, survival: Any) -> float:
    """As in R, a curve that stays at one half gives the middle of that time."""
    reached, passed = (np.flatnonzero(survival <= 0.5 + side * _ROUNDING) for side in (1, -1))
    if not len(reached) or np.isinf(ends[reached[0]]):
        return np.nan
    last = passed[0] if len(passed) and np.isfinite(ends[passed[0]]) else reached[0]
    return float(f"{(ends[reached[0]] + ends[last]) / 2:.{_MEDIAN_DIGITS}g}")


class Curve:
    """counts: of all sites, for censored rows and for events. Requires no small sum of events.

    points      the result
    changed     for each point, whether rows have moved across it
    has_events  false if the few censored rows count as events
    medians     of the curve, and of the two ends of its interval
    """

    def __init__(self, steps: Steps, counts: Any, least: int) -> None:
        self._given = steps, counts
        self.has_events = not 0 < counts[0].sum() < least * _UNITS
        if not self.has_events:
            counts = np.array([0 * counts[0], counts.sum(axis=0)])
        true = np.array([steps.totals(kind) for kind in counts])
        shown = np.array([_merged(kind, least) for kind in true])
        self.changed = (true.cumsum(axis=1) != shown.cumsum(axis=1)).any(axis=0)[:-1]
        self.changed |= not self.has_events
        censored, events = (_shown_counts(steps, *kind, least) for kind in zip(counts, true, shown))
        at_risk = (censored + events)[::-1].cumsum()[::-1]
        with np.errstate(all="ignore"):
            hazard = np.where(events > 0, events / at_risk, 0)
            hazard[hazard > 1 - _ROUNDING] = 1
            survival = np.cumprod(1 - hazard)
            variance = np.cumsum(np.where(events > 0, hazard / (at_risk - events), 0))
            reach = np.where(survival > 0, np.exp(NORMAL_QUANTILE * np.sqrt(variance)), np.nan)
            errors = np.nan_to_num(survival * np.sqrt(variance))
            # Of one row. A row that is censored leaves its weight to the others.
            before = np.append(1, survival[:-1])
            weight = np.fmax.accumulate(np.where(at_risk >= 1, before / at_risk, 0))
        lower, upper = survival / reach, survival * reach
        self.medians = [_median(steps.ends, values) for values in (survival, lower, upper)]
        at = steps.firsts[1:] - 1
        self._errors, margin = np.where(errors > 0, errors, weight)[at], least * weight[at]
        self.points = pd.DataFrame({
            "survival": survival[at],
            "lower": np.where(self.changed, np.fmax(lower[at] - margin, 0), lower[at]),
            "upper": np.minimum(np.where(self.changed, np.fmax(upper[at], 0) + margin, upper[at]),
                                1),
            "remaining": shown.sum() - shown.sum(axis=0).cumsum()[:-1],
            "events": shown[1].cumsum()[:-1] if self.has_events else np.nan}, dtype=float)
        is_over = true.sum(axis=0)[::-1].cumsum()[::-1][:-1] == 0  # all rows have left before
        self.points.loc[is_over & (survival[at] > 0), ["survival", "lower", "upper"]] = np.nan

    def effects(self, change: Any) -> tuple[Any, Any]:
        """How far each point would move without hiding, and how far these other counts would then
        move it. Both are in PARTS_OF_ERROR."""
        steps, counts = self._given
        plain, other = (Curve(steps, counts + more, 1).points.survival for more in (0, change))
        errors = np.nan_to_num([plain - self.points.survival, other - plain]) / self._errors
        parts = np.round(PARTS_OF_ERROR * errors.clip(-_MOST_ERRORS, _MOST_ERRORS)).astype(int)
        return parts[0], parts[1]

    def give_up(self, is_wrong: Any) -> None:
        """Of these points, only the bound of an earlier one remains."""
        points = self.points
        points.loc[is_wrong, ["survival", "lower", "upper"]] = np.nan, 0, np.nan
        points.loc[is_wrong, "upper"] = points.upper.ffill().fillna(1)[is_wrong]
