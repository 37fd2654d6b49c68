"""What a fit makes of a table, from the contents of formula.json."""

import csv
import dataclasses
import json
import pathlib
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import pandas as pd
import patsy

from .. import Refused
from . import design, factors
from .expressions import Expression
from .levels import note_new_levels
from .model_file import read_model
from .pool import require_table

_KEYS_OF_OUTCOME = ("weights", "trials", "time", "entry", "strata")


@dataclasses.dataclass
class Predictor:
    folder: pathlib.Path
    form: Mapping[str, Any]
    summary: Mapping[str, Any]
    estimates: "pd.Series[float]"
    functions: Mapping[str, Any] | None  # None if the formula is not trusted
    accept: Sequence[str] = ()

    def _evaluate(self, code: str, data: pd.DataFrame, columns: Any,
                  is_category: bool) -> factors.Values:
        if factors.subject_of(code)[1]:
            return factors.plain_values(code, data, is_category)
        if self.functions is None:
            raise Refused(f"this would have to run {code!r} as Python. If you trust the source of "
                          "this fit, open it with Fit.load(folder, trusted=True)")
        constants = {name: factors.from_json(value)
                     for name, value in self.form["constants"].items()}
        known = {name: value for name, value in self.functions.items() if factors.is_code(value)}
        return Expression(code, data, columns, known | constants).values(is_fit=False)

    def _values_of(self, code: str, data: pd.DataFrame) -> factors.Values:
        levels = self.form["levels"].get(code)
        values = self._evaluate(code, data, self.form["columns"], levels is not None)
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
            note_new_levels(code, values.levels[values.codes[unknown.argmax()]], unknown, levels,
                            f"counts as {levels[self._reference(code)]!r}", self.accept)
            agreed.codes[unknown] = self._reference(code)
        return agreed

    def _reference(self, code: str) -> int:
        """The level without an indicator; the first one if the contrast has no such level."""
        for block in self.form["blocks"]:
            contrast = dict(zip(block["factors"], block["contrasts"])).get(code) or []
            for level, row in enumerate(contrast):
                if not any(row):
                    return level
        return 0

    def _fills(self) -> dict[str, float]:
        """What the fit has put into the gaps of each term."""
        metadata, tensors = read_model(self.folder)
        return dict(zip(json.loads(metadata["columns"]), tensors.get("training.fill", ())))

    def _column(self, key: str, name: str, data: pd.DataFrame) -> "pd.Series[Any]":
        if name not in data:
            raise Refused(f"the table has no column {name!r}; add it with the {key} of each row")
        return factors.column_of(data, name)

    def offset(self, data: pd.DataFrame) -> Any:
        offset = np.zeros(len(data))
        for key in ("offset", "exposure"):
            if (name := self.form[key]) is not None:
                values = factors.numbers_in(name, self._column(key, name, data))
                offset += values if key == "offset" else np.log(values)
        return offset

    def label_code(self) -> str:
        (outcome,) = patsy.ModelDesc.from_formula(self.form["formula"]).lhs_termlist
        return str(outcome.factors[0].code)

    def label(self, data: pd.DataFrame) -> factors.Values:
        return self._evaluate(self.label_code(), data, data.columns, False)

    def classes(self) -> list[str]:
        return list(json.loads(read_model(self.folder)[0]["classes"]))

    def row_values(self, data: pd.DataFrame) -> dict[str, Any]:
        """Weights, trials, times and strata, as far as the fit has them."""
        # A fit of an earlier release has these names only in its model.
        named = self.form.get("row_columns") or {
            key: next(csv.reader([text])) if key == "strata" else [text]
            for key in _KEYS_OF_OUTCOME if (text := self.summary.get(key))}
        values = {}
        for key in filter(named.__contains__, _KEYS_OF_OUTCOME):
            columns = [self._column(key, name, data) for name in named[key]]
            if key == "strata":
                codes = np.array([factors.codes_of(column) for column in columns])
                values[key] = np.where((codes < 0).any(axis=0), np.nan,
                                       np.unique(codes, axis=1, return_inverse=True)[1].ravel())
            else:
                values[key] = factors.numbers_in(f"{key} = {named[key][0]!r}", columns[0])
        return values

    def predict(self, data: Any, linear: bool, site: Any) -> Any:
        require_table(data)
        form, summary, estimates = self.form, self.summary, self.estimates
        blocks = [design.Block(**block) for block in form["blocks"]]
        values = {code: self._values_of(code, data)
                  for code in dict.fromkeys(code for block in blocks for code in block.factors)}
        kind = summary["model"]
        by_class = estimates.unstack("class") if kind == "softmax" else estimates.to_frame()
        scores = np.tile(self.offset(data)[:, None], by_class.shape[1])
        fills = self._fills()
        for block in blocks:
            for name, column in block.columns(values, len(data)):
                if name in fills:
                    column = np.where(np.isnan(column), fills[name], column)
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
