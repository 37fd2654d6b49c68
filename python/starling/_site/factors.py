"""The values of the expressions in a formula, which patsy calls factors.

A column of a model must mean the same at all sites. An expression can break that in two ways:

- It looks at other rows, as `x - x.mean()` or a spline without knots does. No list of names can
  find these. But such an expression changes its value when it sees a row alone, so we try that,
  with the rows in which a mean, a quantile or a filled-in value would show.
- It uses a variable of the program, such as knots that each site has computed from its rows. So
  the sites compare a digest of every variable that the formula or one of its functions names.
"""

import ast
import dataclasses
import inspect
import warnings
from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np
import pandas as pd
import patsy.builtins

from .. import Refused
from .spelling import hint_for

NUMBERS_AS_OBJECTS = ("integer", "floating", "mixed-integer-float", "decimal")  # by infer_dtype
_MARKED = type(patsy.builtins.C([]))
_CENTERING = (patsy.center, patsy.standardize)
_REMEDY = ("Write the constants into the formula, as in I(age - 60) or bs(age, knots=[50, 65], "
           "lower_bound=18, upper_bound=100); site.sum() gives pooled means. Or compute a column "
           "before the fit")


@dataclasses.dataclass
class Category:
    codes: Any  # of each row, its position in `levels`; -1: missing
    levels: list[Any]
    ranks: list[int] | None = None  # of the levels, if they have another order than the sorted one
    contrast: Any = None
    is_declared: bool = False  # by C()
    has_numbers_as_objects: bool = False  # so they may be levels, or a measurement


Values = Any  # a Category, or an array with one row of numbers for each row


def is_missing(values: Values) -> Any:
    return values.codes < 0 if isinstance(values, Category) else np.isnan(values).any(axis=1)


def _plain(level: Any) -> Any:
    value = level.item() if isinstance(level, (np.number, np.bool_)) else level
    return value if type(value) in (bool, int, float) else str(value)


def level_order(level: Any) -> tuple[bool, Any]:
    return isinstance(level, str), level


def is_blank(level: Any) -> bool:
    """Stata and SAS write a missing text as an empty one."""
    return isinstance(level, str) and not level.strip()


def _category(code: str, column: "pd.Series[Any]", marked: Any) -> Category:
    codes, found = pd.factorize(column)
    levels = [_plain(level) for level in found]
    blank = [k for k, level in enumerate(levels) if is_blank(level)]
    codes = np.where(np.isin(codes, blank), -1, codes) if blank else codes
    category = Category(codes, levels, None, marked and marked.contrast, marked is not None)
    category.has_numbers_as_objects = (
        marked is None and column.dtype == object
        and pd.api.types.infer_dtype(found.to_numpy(object)) in NUMBERS_AS_OBJECTS)
    is_listed = marked is not None and marked.levels is not None
    if is_listed or isinstance(column.dtype, pd.CategoricalDtype):
        order = [_plain(level) for level in (marked.levels if is_listed else column.cat.categories)]
        ranks = {level: rank for rank, level in enumerate(order)}
        for k, level in enumerate(levels):
            if level not in ranks and k not in blank:
                raise Refused(f"{code}: a row has the level {level!r}, which `levels` lacks")
        if order != sorted(order, key=level_order):
            category.ranks = [ranks.get(level, 0) for level in levels]
    return category


def values_of(code: str, result: Any, rows: int) -> Values:
    marked = result if isinstance(result, _MARKED) else None
    result = marked.data if marked else result
    if np.ndim(result) not in (1, 2) or len(result) != rows:
        raise Refused(f"{code}: expected one value for each of the {rows} rows of the table")
    if np.ndim(result) == 2 and not marked:
        return np.asarray(result, float)
    column = pd.Series(result)
    if marked or column.dtype.kind in "bOSU":
        return _category(code, column, marked)
    return numbers_in(code, column)[:, None]


def numbers_in(title: str, column: "pd.Series[Any]") -> Any:
    try:
        if column.dtype.kind not in "mMc":
            return (np.asarray(column, float) if isinstance(column.dtype, np.dtype)
                    else column.astype(float).to_numpy())
    except (TypeError, ValueError):
        pass
    raise Refused(f"{title} has values of the type {column.dtype}; expected numbers, and for dates "
                  "the days since some start")


def column_of(data: pd.DataFrame, name: str) -> "pd.Series[Any]":
    """Small types become wide ones: Stata's ages are bytes, whose squares would overflow."""
    if (count := list(data.columns).count(name)) != 1:
        raise Refused(f"the table has {'several columns' if count else 'no column'} {name!r}")
    column = data[name]
    if column.dtype.kind not in "iuf" or column.dtype in (np.int64, np.uint64, np.float64):
        return column
    return column.astype(float if column.dtype.kind == "f" or column.hasnans else np.int64)


def names_in(code: str) -> list[str]:
    """The variables that an expression reads."""
    nodes = list(ast.walk(ast.parse(code.strip(), mode="eval")))
    bound = {node.arg for node in nodes if isinstance(node, ast.arg)} | {
        node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}
    names = [node.id for node in nodes if isinstance(node, ast.Name) and node.id not in bound]
    return list(dict.fromkeys(names + [name for node in nodes if (name := quoted_name(node))]))


def quoted_name(node: ast.AST) -> str | None:
    match node:
        case ast.Call(func=ast.Name(id="Q"), args=[ast.Constant(value=str(name))]):
            return name
    return None


def subject_of(code: str) -> tuple[str, bool]:
    """The expression without C() around it, and whether that is only the name of a column."""
    node = ast.parse(code.strip(), mode="eval").body
    match node:
        case ast.Call(func=ast.Name(id="C"), args=[first, *_]):
            node = first
    name = node.id if isinstance(node, ast.Name) else quoted_name(node)
    return name or ast.unparse(node), name is not None


def short_name(code: str) -> str:
    """For the rows of a report, whose title has the whole formula."""
    subject, is_column = subject_of(code)
    if is_column:
        return subject
    tree = ast.parse(subject, mode="eval")
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and ast.unparse(node.func) in ("bs", "cr", "cc"):
            node.args, node.keywords = node.args[:1], []
    return ast.unparse(tree)


def plain_values(code: str, data: pd.DataFrame, is_category: bool) -> Values:
    """For an expression that only names a column. Nothing is evaluated."""
    column = column_of(data, subject_of(code)[0])
    return values_of(code, patsy.builtins.C(column) if is_category else column, len(data))


def codes_of(column: "pd.Series[Any]") -> Any:
    """Equal values get equal codes, and missing ones -1."""
    return plain_values("own", column.to_frame("own"), True).codes


def run(code: str, data: pd.DataFrame, variables: Mapping[str, Any]) -> Any:
    """data: only the columns that the expression reads."""
    factor = patsy.EvalFactor(code)
    state: dict[str, Any] = {}
    try:
        for k in range(factor.memorize_passes_needed(state, patsy.EvalEnvironment([variables]))):
            factor.memorize_chunk(state, k, data)
            factor.memorize_finish(state, k)
        return factor.eval(state, data)
    except Exception as error:
        cause = (isinstance(error, patsy.PatsyError) and error.__cause__) or error
        if isinstance(cause, NameError) and cause.name:
            raise Refused(f"{code}: the table has no column {cause.name!r}, and the program no "
                          f"such variable{hint_for(cause.name)}") from None
        raise Refused(f"{code}: {cause}") from cause


def evaluate(code: str, data: pd.DataFrame, variables: Mapping[str, Any]) -> Values:
    return values_of(code, run(code, data, variables), len(data))


def _telling_rows(data: pd.DataFrame, values: Values) -> set[int]:
    rows = {0, len(data) - 1}
    results = values.codes if isinstance(values, Category) else values[:, 0]
    for column in [pd.Series(results), *(data[name] for name in data)]:
        missing = column.isna().to_numpy()
        rows.add(int(missing.argmax()))
        if column.dtype.kind in "iuf" and not missing.all():
            rows |= {int(column.argmin()), int(column.argmax())}
    return rows


def _same_row(values: Values, row: int, alone: Values) -> bool:
    if isinstance(values, Category) and isinstance(alone, Category):
        return bool([*values.levels, None][values.codes[row]]
                    == [*alone.levels, None][alone.codes[0]])
    if isinstance(values, Category) or isinstance(alone, Category):  # as [None] beside texts
        return bool(is_missing(values)[row] and is_missing(alone)[0])
    return values[row].shape == alone[0].shape and np.allclose(
        values[row], alone[0], rtol=1e-9, atol=1e-12 * np.nan_to_num(abs(values[row])).max(),
        equal_nan=True)


def require_row_by_row(code: str, data: pd.DataFrame, variables: Mapping[str, Any],
                       values: Values) -> None:
    refusal = f"{code} depends on the other rows of this site, so it would differ between the sites"
    known = {**vars(patsy.builtins), **variables}
    if any(known.get(name) is centering for name in names_in(code) if name not in data
           for centering in _CENTERING):
        raise Refused(f"{refusal}. {_REMEDY}")
    for row in sorted(_telling_rows(data, values)):
        alone = data.iloc[[row]].reset_index(drop=True)
        try:
            with warnings.catch_warnings(), np.errstate(all="ignore"):
                warnings.simplefilter("ignore")
                is_same = _same_row(values, row, evaluate(code, alone, variables))
        except Refused as error:
            if alone.isna().any(axis=None):
                continue
            raise Refused(f"{refusal}. {_REMEDY}. For one row alone, it fails: {error}") from None
        if not is_same:
            raise Refused(f"{refusal}. {_REMEDY}")


def is_code(value: Any) -> bool:
    return inspect.ismodule(value) or (callable(value) and hasattr(value, "__name__"))


def constants_behind(name: str, value: Any, module: str,
                     outer: tuple[Any, ...] = ()) -> Iterator[tuple[str, Any]]:
    """The variable as JSON; for a function of this module, the variables that it reads."""
    if not is_code(value):
        yield name, as_json(name, value)
    elif inspect.isfunction(value) and value.__module__ == module and value not in outer:
        closure = inspect.getclosurevars(value)
        defaults = {key: parameter.default
                    for key, parameter in inspect.signature(value).parameters.items()
                    if parameter.default is not parameter.empty}
        for key, inner in {**closure.globals, **closure.nonlocals, **defaults}.items():
            yield from constants_behind(f"{key} in {name}()", inner, module, (*outer, value))


def as_json(name: str, value: Any) -> Any:
    if value is None or isinstance(value, (bool, int, float, str, np.number, np.bool_)):
        return value if value is None else _plain(value)
    if isinstance(value, (dict, pd.Series)):
        return {"dict" if isinstance(value, dict) else "series":
                [as_json(name, pair) for pair in value.items()]}
    if isinstance(value, (np.ndarray, pd.Index)):
        return {"array": as_json(name, value.tolist())}
    if isinstance(value, (set, frozenset)):
        value = sorted(value, key=repr)
    if isinstance(value, (list, tuple, range)):
        return [as_json(name, item) for item in value]
    raise Refused(f"the formula uses the variable {name}, a {type(value).__name__}, which the "
                  "sites cannot compare; name the columns of the table directly, or compute a "
                  "column before the fit")


def from_json(value: Any) -> Any:
    match value:
        case {"dict": pairs}:
            return {tuple(key) if isinstance(key, list) else key: from_json(item)
                    for key, item in pairs}
        case {"series": pairs}:
            return pd.Series(from_json({"dict": pairs}))
        case {"array": items}:
            return np.array(items)
        case list():
            return [from_json(item) for item in value]
    return value
