"""From a formula and the rows of a site to the table and the keys with which its node runs.

The node reads this table like a file, so all its checks apply. A category with the usual contrast
stays one column of levels there. Only so can the node count the rows of the reference level, hide
its small cells together, and compare its levels between the sites.
"""

import dataclasses
import re
from collections.abc import Mapping
from typing import Any

import numpy as np
import pandas as pd
import patsy

from .. import Refused
from . import design, factors
from .calls import Call
from .factors import Category, Values
from .sums import digest

KINDS = ("least_squares", "logistic", "poisson", "cox", "softmax")
_NUMBER_KEYS = ("weights", "offset", "exposure", "trials", "time", "entry")
_GROUP_KEYS = ("strata", "cluster")
_KEYS_OF_FILES = ("data", "labels", "label", "columns", "ignore", "names", "header", "features",
                  "categorical", "reference", "intercept", "missing_codes", "partition", "start")
# The texts that a reader of files would change, or take for a missing value or an error.
_NOT_LITERAL = re.compile(r"(?i)#?n/a|<na>|na|nan|null|none|[?.]|#.*|\s.*|.*\s|'.*"
                          r"|(?!(0|-?[1-9]\d*)$)[-+]?[\d.,]+(e[-+]?\d+)?")


def level_text(level: Any) -> str:
    if isinstance(level, str):
        return level if level.isprintable() and not _NOT_LITERAL.fullmatch(level) else repr(level)
    if isinstance(level, float) and level.is_integer() and abs(level) < 1e15:
        return str(int(level))
    is_plain = not isinstance(level, float) or 1e-4 <= abs(level) < 1e15
    return str(level) if is_plain else f"'{level}'"


def _as_list(names: Any) -> str:
    return ",".join('"' + name.replace('"', '""') + '"' if re.search('[",]', name) else name
                    for name in names)


def _sort_of(code: str, values: Values, levels: list[Any]) -> str:
    if not isinstance(values, Category):
        return "numbers" if values.shape[1] == 1 else f"{values.shape[1]} columns of numbers"
    sorts = {"text" if isinstance(level, str) else "True and False" if isinstance(level, bool)
             else "levels that are numbers" for level in levels}
    if len(sorts) > 1:
        raise Refused(f"{code} mixes text and numbers; use pandas.to_numeric() or astype(str)")
    return sorts.pop() if sorts else "no value"


@dataclasses.dataclass
class Table:
    """As ColumnTable in node/data/loaders/column_source.h."""

    rows: int
    columns: list[dict[str, Any]] = dataclasses.field(default_factory=list)
    arrays: list[Any] = dataclasses.field(default_factory=list)

    def add(self, name: str, values: Any, levels: list[Any] | None = None) -> str:
        """Returns the name that the column gets. With levels, a value below 0 is missing."""
        if levels is not None:  # the key `reference` ends a name at its first =
            for sign, instead in ((">=", "≥"), ("<=", "≤"), ("!=", "≠"), ("==", "is"), ("=", ":")):
                name = name.replace(sign, instead)
            values = np.where(values < 0, np.nan, values)
        name = " ".join(name.split())
        while any(name.lower() == column["name"].lower() for column in self.columns):
            name += "'"
        self.columns.append({"name": name, "levels": [level_text(level) for level in levels or ()]})
        self.arrays.append(np.ascontiguousarray(values, float))
        return name

    def request(self) -> dict[str, Any]:
        return {"addresses": [array.ctypes.data for array in self.arrays], "rows": self.rows,
                "columns": self.columns}


class Model:
    """The constructor does all that needs no other site, and describes the call."""

    def __init__(self, call: Call, formula: Any, data: Any, keys: Mapping[str, Any],
                 variables: Mapping[str, Any]) -> None:
        self._call, self._data = call, data
        self.table = Table(len(data) if isinstance(data, pd.DataFrame) else 0)
        self._label, self._terms, self.formula = self._parse(formula)
        self.keys: dict[str, str] = {}  # of [shared.objective]
        self._row_terms: dict[str, Any] = {}
        self._read_keys(keys)
        self.columns: list[str] = []  # of `data`, which the terms read
        self.variables: dict[str, Any] = {}  # of the program, which they read
        codes = dict.fromkeys(factor.code for term in self._terms for factor in term.factors)
        self._values = {code: self._evaluate(code, variables) for code in codes}
        self._add_label(variables)
        self._refuse_filled_products()
        usable = self._usable_rows()
        self._own_levels: dict[str, Any] = {}
        self.notes = self._check_levels(usable)
        self.levels: design.Levels = {}
        self.blocks: list[design.Block] = []
        self.terms: dict[str, str] = {}  # from the names of the node to those of patsy
        self.products: set[str] = set()  # the names of the node for the columns of interactions

    def _parse(self, formula: Any) -> tuple[str, list[Any], str]:
        self._call.must_agree["the formula"] = str(formula)
        if not isinstance(formula, str):
            raise Refused(f'formula is a {type(formula).__name__}; expected a text like "y ~ x"')
        try:
            parsed = patsy.ModelDesc.from_formula(formula)
            for term in parsed.lhs_termlist + parsed.rhs_termlist:
                for factor in term.factors:
                    factors.names_in(factor.code)
        except (patsy.PatsyError, SyntaxError) as error:
            raise Refused(f"the formula is unreadable: {error}") from None
        self._call.must_agree["the formula"] = parsed.describe()
        if [len(term.factors) for term in parsed.lhs_termlist] != [1]:
            raise Refused(f"{formula}: expected one outcome before the ~. Successes need "
                          'trials="n", and a Cox model "event ~ terms" with time="days"')
        if not isinstance(self._data, pd.DataFrame):
            raise Refused(f"data is a {type(self._data).__name__}; expected a pandas.DataFrame")
        if not len(self._data):
            raise Refused("the table has no rows, but each site needs some")
        return parsed.lhs_termlist[0].factors[0].code, parsed.rhs_termlist, parsed.describe()

    def _read_keys(self, keys: Mapping[str, Any]) -> None:
        if keys["kind"] not in KINDS:
            raise Refused(f"kind = {keys['kind']!r}: expected one of {', '.join(KINDS)}")
        for key, value in keys.items():
            if key in _KEYS_OF_FILES:
                raise Refused(f"{key}: fit() has no such key; use the formula, or change the table")
            if value is None:
                continue
            is_flag = isinstance(value, (bool, np.bool_))
            if key in _NUMBER_KEYS + _GROUP_KEYS:
                several = key == "strata" and isinstance(value, (list, tuple)) and all(
                    isinstance(name, str) for name in value) and len(value) != len(self._data)
                names = [self._add_row_term(key, one) for one in (value if several else [value])]
                self.keys[key] = _as_list(names) if key == "strata" else names[0]
            elif key == "classes" and not isinstance(value, str):
                self.keys[key] = _as_list(map(level_text, value))
            elif key == "event":
                self.keys[key] = level_text(int(value) if is_flag else value)
            else:
                self.keys[key] = str(value).lower() if is_flag else str(value)
        self._call.must_agree |= self.keys
        if keys["kind"] == "cox" and patsy.INTERCEPT not in self._terms:
            self._terms = [patsy.INTERCEPT, *self._terms]  # the baseline hazard
        scales = ("none", "standardize") if patsy.INTERCEPT in self._terms else ("none",)
        if self.keys.get("scale", "none") not in scales:
            raise Refused(f"scale = {keys['scale']!r}: expected {' or '.join(scales)}")

    def _add_row_term(self, key: str, given: Any) -> str:
        index = self._data.index
        if isinstance(given, str):
            column = factors.column_of(self._data, given)
        elif isinstance(given, pd.Series) and (given.index.equals(index) or given.index.is_unique):
            column = given if given.index.equals(index) else given.reindex(index)
        elif np.shape(given) == (len(index),) and not isinstance(given, pd.Series):
            column = pd.Series(given)
        else:
            raise Refused(f"{key}: expected the name of a column, or one value for each row")
        name = given if isinstance(given, str) else key
        if key in _GROUP_KEYS:
            codes = factors.plain_values("group", column.to_frame("group"), True).codes
            values = np.where(codes < 0, np.nan, codes)
        else:
            values = factors.numbers_in(f"{key} = {name!r}", column)
        self._row_terms[key] = name, values
        return self.table.add(name, values)

    def column_for(self, key: str) -> str | None:
        return self._row_terms[key][0] if key in self._row_terms else None

    def _evaluate(self, code: str, variables: Mapping[str, Any], is_term: bool = True) -> Values:
        inputs = [name for name in factors.names_in(code) if name in self._data.columns]
        used = {name: variables[name] for name in factors.names_in(code)
                if name not in inputs and name in variables}
        constants = {title: digest(constant) for name, value in used.items() for title, constant
                     in factors.constants_behind(name, value, variables.get("__name__", ""))}
        if code in inputs:
            values = factors.plain_values(code, self._data, False)
        else:
            rows = factors.inputs_of(code, self._data, inputs)
            values = factors.evaluate(code, rows, used)
            factors.require_row_by_row(code, rows, used, values)
        if not isinstance(values, Category) and np.isinf(values).any():
            row = self._data.index[np.isinf(values).any(axis=1).argmax()]
            raise Refused(f"{code} is infinite in the row with the index {row}")
        self._call.must_agree |= {f"the value of {title}": constants[title] for title in constants}
        if is_term:
            self.columns = list(dict.fromkeys([*self.columns, *inputs]))
            self.variables |= used
        return values

    def _add_label(self, variables: Mapping[str, Any]) -> None:
        label = self._evaluate(self._label, variables, is_term=False)
        if isinstance(label, Category):
            if not any(isinstance(level, str) for level in label.levels):
                label = np.array([*label.levels, np.nan], float)[label.codes, None]
        elif label.shape[1] != 1:
            raise Refused(f"{self._label} has several columns; expected one outcome")
        name = factors.subject_of(self._label)[0]
        is_text = isinstance(label, Category)
        self._call.must_agree[f"the type of {name}"] = "text" if is_text else "numbers"
        self.keys["label"] = (self.table.add(name, label.codes, label.levels) if is_text
                              else self.table.add(name, label[:, 0]))

    def _refuse_filled_products(self) -> None:
        """The node would fill a product with its own mean, whatever the other factor is."""
        crossed = (factor.code for term in self._terms if len(term.factors) > 1
                   for factor in term.factors)
        for code in crossed if self.keys.get("missing") == "mean" else ():
            if factors.is_missing(self._values[code]).any():
                raise Refused(f'missing = "mean" cannot fill {code}, which is part of an '
                              'interaction; use missing="drop", or fill it first with a mean from '
                              "site.sum()")

    def _usable_rows(self) -> Any:
        """As the node decides. The level of a row that it leaves out must not leave the site."""
        usable = np.ones(self.table.rows, bool)
        for array in self.table.arrays:
            usable &= ~np.isnan(array)
        for key in self._row_terms.keys() & {"weights", "trials"}:
            usable &= self._row_terms[key][1] != 0
        for values in () if self.keys.get("missing") == "mean" else self._values.values():
            usable &= ~factors.is_missing(values)
        if not usable.any():
            raise Refused("the table has no row without a missing value, and with a weight")
        return usable

    def _check_levels(self, usable: Any) -> list[str]:
        """Applies the limits of this site to the levels, and to the cells of interactions."""
        table = Table(int(usable.sum()))
        declared: list[bool | None] = []
        cells: dict[str, Category] = {}
        crossed = [[factor.code for factor in term.factors] for term in self._terms
                   if len(term.factors) > 1]
        alone = [term.factors[0].code for term in self._terms if len(term.factors) == 1]
        for code, values in self._values.items():
            if isinstance(values, Category):
                levels = (own := design.used_levels(values, usable))["levels"]
                self._own_levels[code] = own
                cells[code] = design.with_levels(values, levels, -1)
                table.add(factors.subject_of(code)[0], cells[code].codes[usable], levels)
                declared.append(values.is_declared)
            elif any(code in codes for codes in crossed) and values.shape[1] == 1:
                codes, found = pd.factorize(np.where(usable, values[:, 0], np.nan))
                cells |= {code: Category(codes, found.tolist())} if len(found) == 2 else {}
            self._call.must_agree[f"the type of {code}"] = _sort_of(
                code, values, self._own_levels.get(code, {}).get("levels"))
        for codes in dict.fromkeys(tuple(filter(cells.__contains__, all)) for all in crossed):
            # The node sees a number with two values only if it is a term by itself.
            if len(codes) > 1 or (codes and codes[0] not in [*self._own_levels, *alone]):
                both = design.cells_of([cells[code] for code in codes], usable)
                table.add(":".join(codes), both.codes, both.levels)
                declared.append(None)
        notes: list[str] = self._call.links.ask("check", declared=declared, **table.request())
        return notes

    def agree_on_levels(self) -> None:
        """Completes the table and the keys."""
        told = [self._own_levels]
        if self._own_levels:
            self._call.send(self._own_levels)
            told += [levels for levels, _ in self._call.receive()]
        for code in self._own_levels:
            self.levels[code] = design.common_levels(code, [one[code] for one in told])
            # A level that is unknown here is only in rows that the node leaves out.
            self._values[code] = design.with_levels(self._values[code], self.levels[code], 0)
        self.blocks = design.blocks_of(self._terms, self._values)
        blocks = [block for block in self.blocks if block.factors]
        if self.keys["kind"] == "cox":
            self.blocks = blocks
        has_intercept = patsy.INTERCEPT in self._terms
        if not blocks and self.keys.get("site_effects") != "true":  # a node needs a column
            blocks, has_intercept = self.blocks, False
        if not has_intercept:
            self.keys["intercept"] = "false"
        self._add_blocks(blocks, has_intercept)

    def _add_blocks(self, blocks: list[design.Block], has_intercept: bool) -> None:
        categories: list[str] = []
        references = []
        for block in blocks:
            indicated = block.indicated_levels()
            values = self._values[block.factors[0]] if indicated else None
            # Without an intercept, the node gives all levels to its first category, and only to it.
            if not (indicated and values and (len(indicated) == len(values.levels))
                    == (not has_intercept and not categories)):
                for name, column in block.columns(self._values, self.table.rows):
                    short = name.replace("[T.", "[")
                    for code in sorted(block.factors, key=len, reverse=True):
                        short = short.replace(code, factors.short_name(code), 1)
                    self.terms[added := self.table.add(short, column)] = name
                    self.products |= {added} if len(block.factors) > 1 else set()
                continue
            name = self.table.add(factors.subject_of(block.factors[0])[0], values.codes,
                                  values.levels)
            texts = self.table.columns[-1]["levels"]
            self.terms |= {f"{name}[{texts[k]}]": term for k, term in zip(indicated, block.names)}
            categories.append(name)
            references += [f"{name}={text}" for k, text in enumerate(texts) if k not in indicated]
        self.keys |= {"header": "true", "categorical": _as_list(categories),
                      "reference": _as_list(references)}


def for_analysts(text: str, index: Any) -> str:
    """A message of the node, in the words of a call with a table."""
    def row(match: re.Match[str]) -> str:
        place = int(match[1] or match[2]) - 2
        if not 0 <= place < len(index):
            return match[0]
        return ("" if match[2] else "data: ") + f"the row with the index {index[place]}"

    text = re.sub(r"^data:(\d+)|(?<=first in )line (\d+)", row, text)
    text = re.sub(r'with (shared\.objective\.)?ignore = "(\\.|[^"])*"', "of the formula", text)
    text = text.replace("list it in `categorical`", "put it into C()")
    return re.sub(r"--set: |shared\.objective\.", "", text)
