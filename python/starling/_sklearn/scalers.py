"""Finds the trace of a scaler that a host has fitted to its own rows.

Such a scaler gives a column another unit on each host, and the model of the pooled rows is then
wrong. It leaves figures that are exact on each host, which a common scaler does not:

    StandardScaler               a deviation of 1
    RobustScaler                 quartiles that are 1 apart, around a median of 0
    MinMaxScaler, MaxAbsScaler   a largest size of 1, in a single row

All columns would cost several passes, so we look at a few whose first rows are of that size.
"""

from typing import Any

import numpy as np
import scipy.sparse

_FIRST_ROWS, _MOST_COLUMNS, _MOST_CANDIDATES = 1000, 6, 1000
_LEAST_ROWS, _LEAST_VALUES = 20, 8
_ROUNDING = 2e-7  # of float32


def _likely_columns(rows: Any) -> Any:
    first = rows[:_FIRST_ROWS]
    places = np.arange(rows.shape[1])
    if scipy.sparse.issparse(first):
        places, counts = np.unique(first.indices, return_counts=True)
        places = np.sort(places[np.argsort(-counts, kind="stable")[:_MOST_CANDIDATES]])
        first = first[:, places].toarray()
    elif len(places) > _MOST_CANDIDATES:
        places = _spread(places, _MOST_CANDIDATES)
        first = first[:, places]
    varies = np.count_nonzero(np.diff(np.sort(first, axis=0), axis=0), axis=0) >= _LEAST_VALUES - 1
    fits = (abs(first).max(axis=0) <= 1 + _ROUNDING) | (abs(first.std(axis=0) - 1) < 0.5)
    return _spread(places[varies & fits], _MOST_COLUMNS)


def _spread(places: Any, most: int) -> Any:
    return places[np.linspace(0, len(places) - 1, min(len(places), most)).astype(int)]


def scaler_of_this_host(rows: Any) -> str:
    """What these rows look like; empty: nothing of the kind."""
    count = rows.shape[0]
    if count < _LEAST_ROWS or not len(places := _likely_columns(rows)):
        return ""
    some = rows[:, places].toarray() if scipy.sparse.issparse(rows) else rows.take(places, axis=1)
    columns = np.array(some.T, np.float64, order="C")
    deviations = columns.std(axis=1)
    if any((abs(deviations * factor - 1) < _ROUNDING).any()
           for factor in (1, np.sqrt(count / (count - 1)))):
        return "a deviation of 1"
    sizes = abs(columns)
    is_one = (abs(sizes - 1) < _ROUNDING).sum(axis=1) == 1
    if 2 * np.count_nonzero(is_one & (sizes.max(axis=1) < 1 + _ROUNDING)) > len(columns):
        return "a largest size of 1"
    for column in columns[abs(np.sign(columns).sum(axis=1)) <= 1]:
        low, high = np.percentile(column, [25, 75])
        if abs(high - low - 1) < _ROUNDING and len(np.unique(column)) > count / 2:
            return "quartiles that are 1 apart"
    return ""
