"""The columns of a model: which levels the sites have together, and how a row becomes numbers.

patsy chooses contrasts, names and order. What it has chosen is kept as plain data, so a saved fit
builds the same columns by the same code.
"""

import dataclasses
import functools
import itertools
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import numpy as np
import pandas as pd
import patsy.builtins

from .. import Refused
from .factors import Category, Values, level_order

Levels = dict[str, list[Any]]  # by the code of a factor


@dataclasses.dataclass
class Block:
    """The products of the columns of some factors. That of no factor is the intercept."""

    names: list[str]
    factors: list[str]
    contrasts: list[list[list[float]] | None]  # for each factor: one row per level; None: numbers

    def columns(self, values: Mapping[str, Values], rows: int) -> Iterator[tuple[str, Any]]:
        """Requires categories with the agreed levels. A missing value gives NaN."""
        def part(code: str, contrast: list[list[float]] | None, j: int) -> Any:
            if contrast is None:
                return values[code][:, j]
            return np.array([*(row[j] for row in contrast), np.nan])[values[code].codes]

        widths = [values[code].shape[1] if contrast is None else len(contrast[0])
                  for code, contrast in zip(self.factors, self.contrasts)]
        # As in patsy, the first factor changes fastest.
        for name, chosen in zip(self.names, np.ndindex(*widths[::-1]), strict=True):
            parts = list(map(part, self.factors, self.contrasts, chosen[::-1]))
            yield name, functools.reduce(np.multiply, parts or [np.ones(rows)])

    def indicated_levels(self) -> list[int] | None:
        """The level of each column, if these are the indicators of one category."""
        if len(self.factors) != 1 or self.contrasts[0] is None:
            return None
        matrix = np.array(self.contrasts[0])
        levels: list[int] = matrix.argmax(axis=0).tolist()
        is_plain = len(set(levels)) == len(levels) >= len(matrix) - 1
        return levels if is_plain and (matrix == np.eye(len(matrix))[:, levels]).all() else None


def used_levels(category: Category, usable: Any) -> dict[str, Any]:
    """What the other sites learn. It is sorted, so that it does not show the order of the rows."""
    counts = np.bincount(category.codes[usable] + 1, minlength=len(category.levels) + 1)
    used = sorted(np.flatnonzero(counts[1:]).tolist(),
                  key=lambda k: level_order(category.levels[k]))
    return {"levels": [category.levels[k] for k in used],
            "ranks": category.ranks and [category.ranks[k] for k in used]}


def cells_of(categories: Sequence[Category], usable: Any) -> Category:
    """The combinations of levels in the usable rows."""
    sizes = [len(category.levels) + 1 for category in categories]
    codes, found = pd.factorize(
        np.ravel_multi_index([category.codes[usable] + 1 for category in categories], sizes))
    return Category(codes, [
        " and ".join(str(["missing", *category.levels][k]) for category, k in zip(categories, cell))
        for cell in zip(*np.unravel_index(found, sizes))])


def common_levels(code: str, sites: Sequence[Mapping[str, Any]]) -> list[Any]:
    """All levels of all sites: in the order that some sites give, and then sorted."""
    levels = [level for site in sites for level in site["levels"]]
    if any(isinstance(level, float) for level in levels):  # as pandas would pool them
        levels = [float(level) for level in levels]
    orders = [dict(zip(site["levels"], site["ranks"])) for site in sites if site["ranks"]]
    common = sorted(set(levels), key=lambda level: (
        max((order[level] for order in orders if level in order), default=np.inf),
        level_order(level)))
    for order in orders:
        if sorted(order, key=order.__getitem__) != [level for level in common if level in order]:
            raise Refused(f"the sites order the levels of {code} differently; choose the order "
                          f"with C(..., levels={common!r})")
    return common


def with_levels(category: Category, levels: list[Any], unknown: int) -> Category:
    places = {level: k for k, level in enumerate(levels)}
    codes = np.array([*(places.get(level, unknown) for level in category.levels), -1])
    return dataclasses.replace(category, codes=codes[category.codes], levels=levels, ranks=None)


def blocks_of(terms: Sequence[Any], values: Mapping[str, Values]) -> list[Block]:
    """terms: of patsy. Requires categories with the agreed levels."""
    example = {code: patsy.builtins.C(found.levels[:1], found.contrast, found.levels)
               if isinstance(found, Category) else np.zeros((1, found.shape[1]))
               for code, found in values.items()}
    given = [patsy.Term([patsy.LookupFactor(factor.code) for factor in term.factors])
             for term in terms]
    try:
        (design,) = patsy.design_matrix_builders([given], lambda: iter([example]),
                                                 patsy.EvalEnvironment([]))
    except patsy.PatsyError as error:
        raise Refused(f"{error.message}; the levels of all sites are " + "; ".join(
            f"{code}: {found.levels}" for code, found in values.items()
            if isinstance(found, Category))) from None
    names = iter(design.column_names)
    return [Block(list(itertools.islice(names, part.num_columns)),
                  [factor.name() for factor in part.factors],
                  [part.contrast_matrices[factor].matrix.tolist()
                   if factor in part.contrast_matrices else None for factor in part.factors])
            for parts in design.term_codings.values() for part in parts if part.num_columns]
