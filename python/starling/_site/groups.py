"""The levels of a column at all sites, for calls that hide a small cell instead of refusing it.

A site names only the levels of which it has enough rows. It counts its rarer ones under the names
that other sites have given. A level that no site can name gets the code after the last one.
"""

from typing import Any

import numpy as np
import pandas as pd

from .. import Refused
from . import design, factors
from .expressions import in_common_type
from .factors import Category
from .model import Table, level_text, sort_of
from .pool import Pool, is_small

_FEW_NUMBERS = 5  # a column of numbers with more values is a measurement


class Column:
    """The constructor needs no other site. agree() then sets `levels`: None for a measurement."""

    def __init__(self, pool: Pool, data: pd.DataFrame, name: str, used: Any,
                 is_group: bool = False) -> None:
        factors.column_of(data, name)
        self._pool, self.name, self.given = pool, name, in_common_type(data[name])[used]
        self.numbers = None
        if self.given.dtype.kind not in "bO":
            self.numbers = factors.numbers_in(f"column {name!r}", self.given)
            if np.isinf(self.numbers).any():
                raise Refused(f"column {name!r} has an infinite value")
        self._own = factors.plain_values("own", self.given.to_frame("own"), True)
        counts = np.bincount(self._own.codes + 1, minlength=len(self._own.levels) + 1)[1:]
        is_measured = self.numbers is not None and not is_group and len(counts) > _FEW_NUMBERS
        common = np.append((counts >= pool.own_cell) & (not is_measured), False)[self._own.codes]
        if common.sum() < pool.min_rows:
            common[:] = False
        self._told: dict[str, Any] = design.used_levels(self._own, common) | {
            "measured": is_measured, "sort": sort_of(name, self._own, self._own.levels),
            "numbers": self.numbers is not None}
        if common.any() and self.numbers is None:
            self._refuse_identifiers(design.with_levels(self._own, self._told["levels"], -1))
        self.levels: list[Any] | None = None
        self.codes = self._own.codes

    def _refuse_identifiers(self, named: Category) -> None:
        assert self._pool.call
        table = Table(np.count_nonzero(named.codes >= 0))
        table.add(self.name, named.codes[named.codes >= 0], named.levels)
        try:
            self._pool.call.links.ask("check", **table.request(), declared=[
                isinstance(self.given.dtype, pd.CategoricalDtype)])
        except Refused:
            raise Refused(f"column {self.name!r} looks like an identifier; leave it out, or make "
                          'it a category with astype("category")') from None

    def agree(self) -> None:
        told = self._pool.gather(self._told)
        present = [site for site in told if site["sort"] != "no value"]
        is_measured = any(site["measured"] for site in told)
        if len({site["sort"] for site in present}) > 1 or (
                is_measured and not all(site["numbers"] for site in present)):
            raise self._pool.refusal(f"the sites differ in the type of column {self.name!r}")
        if not is_measured:
            self.levels = design.common_levels(self.name, told)
            self.codes = design.with_levels(self._own, self.levels, len(self.levels)).codes
        elif self.numbers is None:
            self.numbers = np.full(len(self.codes), np.nan)

    def predictors(self) -> list[Any]:
        if self.levels is None:
            return [self.numbers]
        return [1.0 * (self.codes == k) for k in range(1, len(self.levels))]

    def titles(self) -> list[str]:
        return [f"{self.name}: {level if isinstance(level, str) else level_text(level)}"
                for level in self.levels or ()]


class Groups:
    """The rows of this site that take part, and their groups. by: a column, or None for one."""

    def __init__(self, pool: Pool, data: pd.DataFrame, by: str | None) -> None:
        assert pool.call
        self._pool, self._by, own = pool, None, None
        pool.call.must_agree["by"] = str(by)
        if by is not None:
            if not isinstance(by, str):
                raise Refused(f"by is a {type(by).__name__}; expected the name of one column")
            own = factors.codes_of(factors.column_of(data, by))
            if (own < 0).any():
                raise Refused(f"by = {by!r} has missing values; give them a level with fillna(), "
                              "or remove their rows")
        self.used = pool.admit(data, np.ones(len(data), bool), own)
        if by is not None:
            self._by = Column(pool, data, by, self.used, True)
        self.codes, self.titles = np.zeros(self.used.sum(), int), ["all"]
        self.levels: list[Any] = ["all"]

    def agree(self) -> Any:
        """Returns the rows of each group. Errors: Refused for a small group."""
        pool = self._pool
        pool.sitting_out()
        if by := self._by:
            by.agree()
            self.codes, self.titles, self.levels = by.codes, by.titles(), by.levels or []
        rows, least = pool.counts(np.bincount(self.codes, minlength=len(self.titles) + 1))
        if rows[-1] or is_small(rows, least).any():
            raise pool.refusal(
                f"a group of {by.name!r} has too few rows{pool.why(least)}; merge it with another "
                "one" if by else
                f"all sites together have fewer than {least} rows{pool.why(least)}")
        return rows[:-1]

    def columns(self) -> dict[str, Any]:
        return {self._by.name: self._by.given} if self._by else {}

    def indicators(self) -> list[Any]:
        """Of each group but the first."""
        return self._by.predictors() if self._by else []

    def count(self, codes: Any, size: int, weights: Any = None) -> Any:
        """Of this site: groups x codes."""
        return np.bincount(self.codes * size + codes, weights,
                           len(self.titles) * size).reshape(-1, size)
