"""The sites of one call that reads rows: who takes part, which limits hold, and masked sums."""

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import pandas as pd

from .. import Refused
from .._library import REFUSED
from .calls import Call, printable
from .memory import Memory, Seen
from .sums import masked_sum

LEAST_ROWS, LEAST_CELL = 10, 3  # as in consensus/studies/objectives/cell_limits.h


def is_small(counts: Any, least: Any) -> Any:
    return (np.asarray(counts) > 0) & (np.asarray(counts) < least)


def require_table(data: Any) -> None:
    if not isinstance(data, pd.DataFrame):
        raise Refused(f"data is a {type(data).__name__}; expected a pandas.DataFrame")


@dataclasses.dataclass
class Remark:
    """What a site tells all readers. It has no figures."""

    text: str
    vague: bool = False  # it only counts if no site is sure
    names_site: bool = True


class Pool:
    """Without a call, the rows of this machine are all that there are.

    own_cell  the fewest rows of a cell of this site
    notes     with figures, for this site alone
    """

    def __init__(self, call: Call | None = None, memory: Memory | None = None) -> None:
        self.call, self.memory = call, memory or Memory()
        about = call.links.about if call else {}
        self.min_rows: int = about.get("min_rows", 0)
        self.min_level_rows: int = about.get("min_level_rows", 0)
        self.own_cell = self.min_level_rows or LEAST_CELL
        self.notes: list[str] = []
        self.remarks: list[Remark] = []
        self._used: tuple[Seen, list[Any]] | None = None
        self._sparse: set[str] = set()
        if call:
            call.tells |= {"limits": [self.min_rows or LEAST_ROWS, self.own_cell],
                           "name": about["level"], "sits_out": True}

    # --- before the sites meet

    def admit(self, data: pd.DataFrame, used: Any, groups: Any = None) -> Any:
        """Returns `used`, or no row if this site has too few. groups: a code for each row."""
        if not self.call:
            return used
        if used.sum() < max(self.min_rows, 1):
            return np.zeros(len(data), bool)
        self.call.tells["sits_out"] = False
        limit = self.min_level_rows or min(self.min_rows, LEAST_CELL)
        sets = [] if groups is None else [used & (groups == k) for k in np.unique(groups[used])]
        # Only totals show the groups, so a site may have a small one.
        sets = [used, *(sets if all(rows.sum() >= (limit or LEAST_CELL) for rows in sets) else ())]
        self._used = self.memory.recognize(data), sets
        if rows := self.memory.isolated_rows(*self._used, limit or LEAST_CELL):
            text = (f"the rows of this call differ by only {rows} from those of earlier results, "
                    "so the results together would reveal them")
            remedy = ("Use the same rows for all results, as with data.dropna(subset=[...]) before "
                      "the first one. To start again, open a new Site, and publish no earlier "
                      "result")
            if limit:
                origin = "" if self.min_level_rows else ", its default beside local.min_rows"
                raise Refused(f"{text}, but local.min_level_rows = {limit}{origin}. {remedy}")
            self.notes.append(f"{text}. {remedy}")
            self.remarks.append(Remark(f"its rows differ by fewer than {LEAST_CELL} from those of "
                                       "earlier results, which reveals them; publish only one"))
        return used

    # --- afterwards

    def sitting_out(self) -> list[int]:
        """Errors: Refused if no site is left."""
        told = self.call.told("sits_out") if self.call else {0: False}
        if all(told.values()):
            raise self.refusal("no site has enough rows without a missing value, and with a weight")
        return [site for site in told if told[site]]

    def refusal(self, text: str) -> Exception:
        """For a reason that all sites know."""
        return self.call.shared_error(REFUSED, text) if self.call else Refused(text)

    def warn(self, text: str) -> None:
        """Of something that is no matter of one site."""
        self.remarks.append(Remark(text, names_site=False))

    def why(self, least: int) -> str:
        """Follows a text about the limit that counts() has returned."""
        cell = max(cell for _, cell in self._limits())
        return (f" (the highest local.min_level_rows of the sites is {cell}"
                + (", and the limit rises with each site that has a small cell" if least > cell
                   else "") + "; 1 at all sites shows everything)") if self.call else ""

    def gather(self, value: Any) -> list[Any]:
        return list(self.call.gather(value).values()) if self.call else [value]

    def add(self, values: Any) -> Any:
        array = np.asarray(values)
        if not self.call:
            return array
        is_whole = array.dtype.kind != "f"
        own = (array if is_whole else np.nan_to_num(array)).ravel().tolist()
        return np.array(masked_sum(self.call, own, is_whole)).reshape(array.shape)

    def _limits(self) -> list[list[int]]:
        return list(self.call.told("limits").values()) if self.call else [[LEAST_ROWS, LEAST_CELL]]

    @property
    def least_rows(self) -> int:
        """Behind a mean."""
        return max(max(limits) for limits in self._limits())

    def counts(self, own: Any) -> tuple[Any, int]:
        """The totals of these cells, and the least one that a result may show.

        As in node/studies/experiment/concealment.cc, that rises with each site with a small cell.
        """
        is_sparse = self.own_cell > 1 and is_small(own, LEAST_CELL).any()
        *totals, sparse = self.add(np.append(own, is_sparse).astype(np.int64))
        least = max(cell for _, cell in self._limits())
        if sparse and self.call:
            least = max(least, LEAST_CELL + (LEAST_CELL - 1) * int(sparse))
        return np.reshape(totals, np.shape(own)), least

    def exposes(self, column: str, has_small_cell: bool) -> bool:
        """Totals with and without this site differ by its cells. So the later one must hide a
        column in which this site has a small cell."""
        if not self._used:
            return column in self.memory.sparse
        if has_small_cell:
            self._sparse.add(column)
        return has_small_cell and self.memory.has_sat_out

    def warnings(self) -> list[str]:
        """The remarks of all sites, for every reader."""
        if not self.call:
            return []
        names = self.call.told("name")
        titles = {site: f"site {site}" + (f" ({name})" if name != str(site) else "")
                  for site, name in names.items()}
        makers: dict[str, dict[int, bool]] = {}
        general = []
        told: Mapping[int, Sequence[Any]] = self.call.gather(
            [dataclasses.astuple(remark) for remark in self.remarks])
        for site, remarks in told.items():
            for text, vague, names_site in remarks:
                if names_site:
                    makers.setdefault(text, {})[site] = vague
                else:
                    general.append(text)
        lines = [f"{titles[site]} sits out: it has no usable rows, or too few"
                 for site in self.sitting_out()]
        for text, sites in makers.items():
            sure = [site for site in sites if not sites[site]]
            lines.append(", ".join(titles[site] for site in sure or sites) + f": {text}")
        return [printable(line) for line in dict.fromkeys(lines + general)]

    def remember(self) -> None:
        self.memory.sparse |= self._sparse
        self.memory.has_sat_out |= not self._used
        if self._used:
            self.memory.add(*self._used)
