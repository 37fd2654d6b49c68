"""The columns of text and the categories in a table of pandas or polars."""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import numpy as np
from sklearn.compose import ColumnTransformer
from sklearn.preprocessing import OneHotEncoder

from .._site.levels import note_new_levels
from .differences import MOST_COMPARED

_TYPES_WITH_LEVELS = ("object", "str", "category", "large_string", "dictionary",  # pandas
                      "String", "Categorical", "Enum")  # polars
_SPARSE_FROM = 3  # columns of the encoding for each of the table


def _has_levels(column: Any) -> bool:
    kind = str(column.dtype)
    if kind == "object":  # it may have numbers
        return any(isinstance(value, str) for value in column)
    return kind.startswith(_TYPES_WITH_LEVELS)


def _values_of(table: Any, name: str) -> list[Any]:
    column = table[name]
    if (column.isna() if hasattr(column, "isna") else column.is_null()).any():
        raise ValueError(f"column {name!r} of X has missing values (NaN); fill them, or leave "
                         "these rows out")
    return list(column.to_list())


def names_of(table: Any) -> list[str]:
    """Of the columns; empty if they only count from 0, as those of an array do."""
    names = list(map(str, getattr(table, "columns", ())))
    for name, kind in zip(names, map(str, getattr(table, "dtypes", ()))):
        if kind.lower().startswith(("date", "time", "duration", "period")):
            raise ValueError(f"column {name!r} of X has the type {kind}; turn it into a number, or "
                             "leave it out")
    return [] if names == list(map(str, range(len(names)))) else names


def parts_of(table: Any, rows: Any, levels: Mapping[str, Any]) -> tuple[Any, list[str], Any]:
    """The columns with numbers, their names, and the values of each other column."""
    names = [name for name in names_of(table) if name not in levels]
    if not levels:
        return rows, names or [f"x{j}" for j in range(min(rows.shape[1], MOST_COMPARED))], {}
    return (np.asarray(table[names] if names else np.zeros((len(table), 0)), float), names,
            {name: table[name].to_list() for name in levels})


def _are_numbers(texts: Sequence[Any]) -> bool:
    """Measurements, unlike codes such as 01 or 250."""
    return (all(re.fullmatch(r"\s*[-+]?[\d.,]+\s*", str(text)) for text in texts)
            and any(re.search(r"\d[.,]\d", str(text)) for text in texts))


def own_levels(table: Any) -> tuple[dict[str, list[Any]], list[Any]]:
    """The levels of each such column, sorted, and their positions in each row."""
    names = [name for name in getattr(table, "columns", ()) if _has_levels(table[name])]
    if not all(isinstance(name, str) for name in names):
        raise ValueError("a table with categories needs texts as the names of its columns")
    levels, codes = {}, []
    for name in names:
        values = _values_of(table, name)
        levels[name] = in_order(set(values), f"column {name!r}")
        if not str(table[name].dtype).lower().startswith(("cat", "enum")) and _are_numbers(
                levels[name]):
            raise ValueError(f"column {name!r} of X has numbers as text; convert it to numbers, or "
                             "to a category if they are codes")
        places = {level: place for place, level in enumerate(levels[name])}
        codes.append(np.fromiter(map(places.__getitem__, values), np.float64, len(values)))
    return levels, codes


def in_order(values: Iterable[Any], title: str) -> list[Any]:
    """Errors: ValueError for numbers beside texts, and for texts that look alike."""
    try:
        ordered = sorted(values)
    except TypeError:
        raise ValueError(f"{title} has both numbers and texts; write it alike") from None
    seen: dict[str, str] = {}
    for text in ordered if ordered and isinstance(ordered[0], str) else ():
        if (other := seen.setdefault(" ".join(text.lower().split()), text)) != text:
            raise ValueError(f"{title} has {other!r} and {text!r}, which differ only in case or "
                             "blanks; write them alike")
    return ordered


def encoder_of(table: Any, levels: Mapping[str, list[Any]]) -> ColumnTransformer:
    """Its columns are an indicator for each level, and then the numbers."""
    columns = len(table.columns)
    is_wide = columns + sum(map(len, levels.values())) > _SPARSE_FROM * columns
    indicators = OneHotEncoder(categories=list(levels.values()), handle_unknown="ignore")
    numbers = [name for name in table.columns if name not in levels]
    return ColumnTransformer([("levels", indicators, list(levels)),
                              ("numbers", "passthrough", numbers)],
                             sparse_threshold=float(is_wide),
                             verbose_feature_names_out=False).fit(table[:1])


def encoded(table: Any, encoder: ColumnTransformer, accept: Sequence[str]) -> Any:
    """New rows. A level that the training has not seen has no indicator."""
    _, indicators, names = encoder.transformers_[0]
    if not hasattr(table, "columns"):
        raise ValueError(f"X is a {type(table).__name__}, but the model was fitted to a table with "
                         "categories")
    for name, levels in zip(names, indicators.categories):
        values, known = _values_of(table, name), set(levels)
        is_new = np.array([value not in known for value in values])
        if is_new.any():
            note_new_levels(name, values[is_new.argmax()], is_new, levels,
                            "adds nothing to the score", accept)
    return encoder.transform(table)
