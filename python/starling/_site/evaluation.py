"""Site.evaluate() and Fit.evaluate(): how well a fit ranks and predicts some rows.

Every figure comes from totals over the sites. The concordance counts the pairs within each site, as
a Cox model does. The AUC ranks the rows of all sites, by counts of their scores (scoring.py).
"""

import operator
import re
import statistics
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import numpy as np
import pandas as pd

from .. import Refused
from . import comparison
from .factors import Category
from .model import level_text
from .pool import Pool, is_small, require_table
from .ranking import Spans
from .scoring import test_figures
from .sums import masked_sum

if TYPE_CHECKING:
    from .prediction import Predictor

NORMAL_QUANTILE = statistics.NormalDist().inv_cdf(0.975)
_TENTHS = np.array([statistics.NormalDist().inv_cdf(k / 10) for k in range(1, 10)])
_FEW_SCORES = 20  # with no more, the scores are the cells of the terms
_MOST_STEPS, _TOLERANCE = 60, 1e-9
_THRESHOLDS = {">": operator.gt, ">=": operator.ge, "<": operator.lt, "<=": operator.le}


def _outcomes(model: "Predictor", data: pd.DataFrame, has_trials: bool) -> Any:
    """Numbers; for softmax, the place of the class. NaN: missing."""
    label, kind, event = model.label(data), model.summary["model"], model.summary["event"]
    if not isinstance(label, Category):
        if kind in ("least_squares", "poisson") or has_trials:
            return label[:, 0]
        codes, found = pd.factorize(label[:, 0])
        label = Category(codes, found.tolist())
    classes, values = model.classes(), []
    threshold = re.fullmatch(r"([<>]=?) *([-+.\de]+)", event or "")
    for level in label.levels:
        is_text = isinstance(level, str)
        text = level_text(level if is_text else float(level))
        if not is_text and (kind in ("least_squares", "poisson") or has_trials):
            values.append(float(level))
        elif threshold and not is_text:
            values.append(_THRESHOLDS[threshold[1]](level, float(threshold[2])))
        elif kind == "cox" and (event or text in ("0", "1")):
            values.append(text.lower() == (event or "1").lower())
        elif text in classes:
            values.append(classes.index(text))
        else:
            raise Refused(f"the outcome has the value {level!r}, but the fit had "
                          f"{classes or 'other codes'}")
    return np.array([*values, np.nan], float)[label.codes]


def _maximum(pool: Pool, sums: Callable[[Any], Any], start: Any) -> tuple[Any, Any, float]:
    """Newton's method. sums: the value, the gradient and the negative Hessian of this site.

    Returns the place, its covariance and the value; NaN if there is no maximum.
    """
    size, best, step = len(start), -np.inf, np.zeros(len(start))
    for _ in range(_MOST_STEPS):
        with np.errstate(all="ignore"):
            own = np.array(sums(start + step), float)
        value, *rest, failed = pool.add(np.append(own, not np.isfinite(own).all()))
        if failed or value < best - _TOLERANCE * abs(best):
            step = step / 2
            continue
        hessian = np.reshape(rest[size:], (size, size))
        if np.linalg.matrix_rank(hessian) < size:
            break
        start, best, step = start + step, value, np.linalg.solve(hessian, rest[:size])
        if (np.abs(step) < _TOLERANCE * (1 + np.abs(start))).all():
            return start + step, np.linalg.inv(hessian), value
    return np.full(size, np.nan), np.full((size, size), np.nan), np.nan


def _with_interval(name: str, value: float, error: float, ends: Any = (-np.inf, np.inf)) -> Any:
    lower, upper = np.clip(value + np.array([-1, 1]) * NORMAL_QUANTILE * error, *ends)
    return {name: value, f"{name}_error": error, f"{name}_lower": lower, f"{name}_upper": upper}


class Evaluation:
    """The constructor does all that needs no other site."""

    def __init__(self, pool: Pool, model: "Predictor", data: Any, site: Any = None) -> None:
        require_table(data)
        self._pool, self._model, self._kind = pool, model, model.summary["model"]
        model.accept = pool.accept
        rows = pd.DataFrame({key: np.zeros(0) for key in ("y", "score", "offset")})
        self._class_scores = np.zeros((0, 0))
        if len(data):
            rows = self._read(model, data, site)
        rows = rows.assign(**{key: 1.0 for key in ("weights", "trials") if key not in rows})
        complete = rows.notna().all(axis=1).to_numpy()
        used = pool.admit(data, complete & (rows.weights * rows.trials != 0).to_numpy())
        self._dropped = np.count_nonzero(~complete) if used.any() else 0
        self._data, self._used, rows = data, used, rows[used]
        self._y, self._score, self._offset, self._weights, self._trials = (
            rows[key].to_numpy(float) for key in ("y", "score", "offset", "weights", "trials"))
        entry = rows["entry"].to_numpy() if "entry" in rows else None
        time = rows["time"].to_numpy() if "time" in rows else np.zeros(len(rows))
        for is_wrong, what in (
                (~np.isfinite(rows.to_numpy(float)), "an infinite value, or no exposure"),
                ((self._weights < 0) | (self._trials < 0), "a negative weight or number of trials"),
                (entry is not None and entry >= time, "an entry that is not before its time"),
                (self._kind != "least_squares" and self._y < 0, "a negative count"),
                (self._kind == "logistic" and self._y > self._trials, "too many successes")):
            if np.any(is_wrong):
                raise Refused(f"a row has {what}; correct it, or remove it")
        self._at_risk = time if entry is None else time - entry
        self._spans = Spans(time, self._y, entry, np.asarray(rows.get("strata", 0), int))

    def _read(self, model: "Predictor", data: pd.DataFrame, site: Any) -> pd.DataFrame:
        rows = pd.DataFrame(model.row_values(data), pd.RangeIndex(len(data)))
        rows["y"], rows["offset"] = _outcomes(model, data, "trials" in rows), model.offset(data)
        scores = model.predict(data, True, site)
        if self._kind == "softmax":
            self._class_scores = scores = scores[model.classes()].to_numpy()
            scores = np.where(np.isnan(scores).any(axis=1), np.nan, scores.argmax(axis=1))
        return rows.assign(score=np.asarray(scores))

    def result(self) -> dict[str, Any]:
        pool, y, weights = self._pool, self._y, self._weights
        pool.sitting_out()
        cells, least = pool.counts(self._cells().sum(axis=1))
        rows, dropped = pool.add([len(y), self._dropped]).tolist()
        if rows < pool.least_rows or (cells[:1 + (self._kind == "logistic")] < least).any():
            raise pool.refusal(f"an evaluation needs {pool.least_rows} rows without a missing "
                               f"value, and {least} of each outcome{pool.why(least)}")
        found: dict[str, Any] = {"rows": rows, "dropped_rows": dropped}
        if self._kind != "cox":
            found = self._test_figures(least) | found
        if self._kind == "softmax":
            return found
        mean, squares = pool.add([self._score.sum(), self._score @ self._score]) / rows
        centered = self._score - mean
        found |= self._concordance() | self._slope(rows, mean)
        sizes = np.unique(self._score, return_counts=True)[1]
        is_telling = len(sizes) <= min(_FEW_SCORES, len(y) / 2) and is_small(
            sizes, pool.own_cell).any()
        # The weighted events of a group, and a mean of few scores, would count a hidden cell.
        hides = pool.add(int(is_telling)) > 0 or is_small(cells, least).any()
        predicted = (self._spans.expected_events(centered, weights) if self._kind == "cox"
                     else self._trials * self._mean(self._score))
        cuts = _TENTHS * np.sqrt(max(squares - mean * mean, 0))
        return found | self._calibration(np.searchsorted(cuts, centered), predicted, least, hides)

    def _test_figures(self, least_cell: int) -> dict[str, Any]:
        call, kind = self._pool.call, self._kind
        return test_figures(
            lambda words: masked_sum(call, words, True) if call else words,
            (self._pool.min_rows, least_cell) if call else (0, 0), kind, {},
            self._model.classes() if kind in ("logistic", "softmax") else [],
            scores=self._class_scores[self._used] if kind == "softmax" else self._score,
            label=self._y / self._trials, weight=self._weights * self._trials)

    def compared(self) -> comparison.Compared:
        """The score stands for all terms, where they go with the outcome."""
        model, y = self._model, self._y
        label = model.label_code()
        names = [*model.form["columns"], *([label] if self._kind == "least_squares" else ())]
        found = comparison.Compared(comparison.columns_of(self._data, names, self._used))
        if self._kind in ("logistic", "cox"):
            found.outcome, found.predictors = (label, y, self._trials - y), [self._score]
        if self._kind == "cox":
            found.time = model.summary["time"], self._at_risk, y
        if exposure := model.form["exposure"]:
            values = comparison.columns_of(self._data, [exposure], self._used)[exposure]
            found.exposure = exposure, values.to_numpy(float), y
        return found

    def _cells(self) -> Any:
        """Of each row: its events, and its trials without one. Or it is only a row."""
        y = np.ceil(self._y).astype(np.int64)
        if self._kind in ("logistic", "cox"):
            return np.array([y, np.ceil(self._trials).astype(np.int64) - y])
        return np.array([y if self._kind == "poisson" else np.ones_like(y)])

    def _mean(self, score: Any) -> Any:
        if self._kind == "logistic":
            return np.exp(-np.logaddexp(0, -score))
        return np.exp(score) if self._kind == "poisson" else score

    def _concordance(self) -> Any:
        """Its variance is the sum of the squared influences of the rows, as in R."""
        y, score, weights, spans = self._y, self._score, self._weights, self._spans
        copies = np.ones(len(y))
        if self._kind == "logistic":  # a row for its successes, and one for its failures
            copies, y = np.append(y, self._trials - y), np.repeat([1.0, 0.0], len(y))
            y, score, weights, copies = (values[copies > 0] for values in (
                y, np.tile(score, 2), np.tile(weights, 2), copies))
        if self._kind != "cox":
            spans = Spans(-y, np.ones(len(y)))
        partners, signed = spans.pairs(score, weights * copies)
        pairs, surplus = self._pool.add([weights * copies @ partners, weights * copies @ signed])
        if pairs <= 0:
            return _with_interval("concordance", np.nan, np.nan)
        influence = weights * (signed - surplus / pairs * partners) / pairs
        return _with_interval("concordance", (1 + surplus / pairs) / 2,
                              np.sqrt(self._pool.add(copies @ influence**2)), (0, 1))

    def _slope(self, rows: int, mean: float) -> Any:
        """The coefficient of the score in a model of these rows, which keeps the offset."""
        y, weights, trials, kind = self._y, self._weights, self._trials, self._kind
        center = mean - self._pool.add(self._offset.sum()) / rows
        score = self._score - self._offset - center
        columns = np.array([np.ones(len(y)), score])

        def sums(point: Any) -> Any:
            if kind == "cox":
                return self._spans.likelihood(score, self._offset, weights, point[0])
            linear = point @ columns + self._offset
            mean = self._mean(linear)
            if kind == "least_squares":
                value, curvature = -(y - linear) ** 2 / 2, np.ones(len(y))
            elif kind == "poisson":
                value, curvature = y * linear - mean, mean
            else:
                value = y * linear - trials * np.logaddexp(0, linear)
                curvature = trials * mean * (1 - mean)
            return [weights @ value, *columns @ (weights * (y - trials * mean)),
                    *((columns * weights * curvature) @ columns.T).ravel()]

        point, covariance, value = _maximum(
            self._pool, sums, np.array([1.0] if kind == "cox" else [center, 1.0]))
        dispersion = -2 * value / (rows - 2) if kind == "least_squares" else 1
        return _with_interval("slope", point[-1], np.sqrt(dispersion * covariance[-1, -1]))

    def _calibration(self, tenth: Any, predicted: Any, least: int, hides: bool) -> Any:
        """Neighbors merge until each group is large enough. Only then are their means added up."""
        pool, size = self._pool, len(_TENTHS) + 1
        counts = pool.add(np.array([np.bincount(tenth, cell, size) for cell in (
            None, *self._cells())]).astype(np.int64))
        needed = np.array([pool.least_rows, least, 0 if self._kind == "cox" else least])
        group, first = np.zeros(size, int), 0
        for k in range(1, size):
            parts = np.array([counts[:, first:k].sum(axis=1), counts[:, k:].sum(axis=1)])
            splits = not hides and (parts >= needed[:len(counts)]).all() and not is_small(
                parts, least).any()
            group[k], first = group[k - 1] + splits, k if splits else first
        weight, observed, expected = pool.add(np.array([
            np.bincount(group[tenth], self._weights * values, group[-1] + 1)
            for values in (self._trials, self._y, predicted)], float))
        means = {"observed": observed.sum() / weight.sum(),
                 # The baseline hazard of these rows makes the sums of a Cox model equal.
                 "predicted": np.nan if self._kind == "cox" else expected.sum() / weight.sum()}
        if hides:
            pool.warn(f"means and groups are hidden, as they count a small cell{pool.why(least)} "
                      "[hidden_figures]")
            return dict.fromkeys(means, np.nan) | {"groups": None}
        return means | {"groups": pd.DataFrame({
            "rows": np.bincount(group, counts[0]).astype(int), "observed": observed / weight,
            "predicted": expected / weight})}
