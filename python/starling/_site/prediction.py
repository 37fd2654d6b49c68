"""Fit.predict(), from the contents of formula.json."""

from collections.abc import Mapping
from typing import Any

import numpy as np
import pandas as pd

from .. import Refused
from . import design, factors


def _values_of(code: str, form: Mapping[str, Any], functions: Mapping[str, Any] | None,
               data: pd.DataFrame) -> factors.Values:
    """functions: None if the formula is not trusted."""
    levels = form["levels"].get(code)
    if factors.subject_of(code)[1]:
        values = factors.plain_values(code, data, levels is not None)
    elif functions is None:
        raise Refused(f"predict() would have to run {code!r} as Python. If you trust the source of "
                      "this fit, open it with Fit.load(folder, trusted=True)")
    else:
        constants = {name: factors.from_json(value) for name, value in form["constants"].items()}
        known = {name: value for name, value in functions.items() if factors.is_code(value)}
        values = factors.evaluate(code, factors.inputs_of(code, data, form["columns"]),
                                  known | constants)
    is_category = isinstance(values, factors.Category)
    if is_category != (levels is not None):
        if not factors.is_missing(values).all():
            raise Refused(f"{code}: the fit had {'numbers' if is_category else 'levels'} here")
        values = np.full((len(data), 1), np.nan) if is_category else factors.Category(
            np.full(len(data), -1), [])
    if levels is None:
        return values
    agreed = design.with_levels(values, levels, len(levels))
    if (unknown := agreed.codes == len(levels)).any():
        level = values.levels[values.codes[unknown.argmax()]]
        raise Refused(f"{code}: no site had the level {level!r}; expected one of {levels}")
    return agreed


def _offset(form: Mapping[str, Any], data: pd.DataFrame) -> Any:
    offset = np.zeros(len(data))
    for key in ("offset", "exposure"):
        if form[key] is not None:
            values = factors.numbers_in(form[key], factors.column_of(data, form[key]))
            offset += values if key == "offset" else np.log(values)
    return offset


def predict(form: Mapping[str, Any], summary: Mapping[str, Any], estimates: "pd.Series[float]",
            functions: Mapping[str, Any] | None, data: Any, linear: bool, site: Any) -> Any:
    if not isinstance(data, pd.DataFrame):
        raise Refused(f"data is a {type(data).__name__}; expected a pandas.DataFrame")
    blocks = [design.Block(**block) for block in form["blocks"]]
    values = {code: _values_of(code, form, functions, data)
              for code in dict.fromkeys(code for block in blocks for code in block.factors)}
    kind = summary["model"]
    by_class = estimates.unstack("class") if kind == "softmax" else estimates.to_frame()
    scores = np.tile(_offset(form, data)[:, None], by_class.shape[1])
    for block in blocks:
        for name, column in block.columns(values, len(data)):
            scores += np.outer(column, by_class.loc[name])
    if form["site"] is None and site is not None:
        raise Refused("site: this model has no site effects")
    level = str(form["site"] if site is None else site)
    if form["site"] is not None and level != summary.get("reference", {}).get("site"):
        if f"site[{level}]" not in by_class.index:
            raise Refused(f"site = {level!r}: this model has no effect for such a site")
        scores += by_class.loc[f"site[{level}]"].to_numpy()
    if kind == "softmax":
        scores = np.column_stack([0 * scores[:, 0], scores])
        if not linear:
            scores = np.exp(scores - scores.max(axis=1, keepdims=True))
            scores /= scores.sum(axis=1, keepdims=True)
        return pd.DataFrame(scores, data.index, [summary["base_class"], *by_class.columns])
    if kind in ("logistic", "poisson") and not linear:
        with np.errstate(over="ignore"):
            scores = np.exp(scores) if kind == "poisson" else 1 / (1 + np.exp(-scores))
    return pd.Series(scores[:, 0], data.index)
