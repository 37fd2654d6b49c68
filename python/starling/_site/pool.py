"""The sites of one call that reads rows: who takes part, which limits hold, and masked sums."""

import dataclasses
import json
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import pandas as pd

from .. import Refused
from .._library import REFUSED
from .calls import Call, log, printable
from .memory import Memory, Seen
from .sums import masked_sum

LEAST_ROWS, LEAST_CELL = 10, 3  # as in consensus/studies/objectives/cell_limits.h


def is_small(counts: Any, least: Any) -> Any:
    return (np.asarray(counts) > 0) & (np.asarray(counts) < least)


def entries_of(accept: Any) -> list[str]:
    """Of a list, or of a text with commas."""
    entries = accept.split(",") if isinstance(accept, str) else accept or ()
    return [entry for entry in (str(entry).strip() for entry in entries) if entry]


def require_table(data: Any) -> None:
    if not isinstance(data, pd.DataFrame):
        kind, package = type(data).__name__, type(data).__module__.partition(".")[0]
        if hasattr(data, "to_pandas"):
            raise Refused(f"data is a {package}.{kind}; pass data.to_pandas()")
        raise Refused(f"data is a {kind}; expected a pandas.DataFrame")


@dataclasses.dataclass
class Remark:
    """What a site tells all readers. It has no figures."""

    text: str
    vague: bool = False  # it only counts if no site is sure
    names_site: bool = True
    doubt: str = ""  # its entry for `accept`; empty: it is only a warning


class Pool:
    """Without a call, the rows of this machine are all that there are.

    accept    the doubts that do not apply
    own_cell  the fewest rows of a cell of this site
    notes     with figures, for this site alone
    """

    def __init__(self, call: Call | None = None, memory: Memory | None = None,
                 accept: Any = ()) -> None:
        self.call, self.memory = call, memory or Memory()
        about = call.links.about if call else {}
        self.min_rows: int = about.get("min_rows", 0)
        self.own_cell: int = about.get("min_level_rows", LEAST_CELL)
        self.accept = entries_of(accept)
        self.notes: list[str] = []
        self.remarks: list[Remark] = []
        self._used: tuple[Seen, list[Any]] | None = None
        self._sparse: set[str] = set()
        if call:
            call.must_agree["the accepted doubts"] = ", ".join(sorted(self.accept))
            call.tells |= {"limits": [self.min_rows, self.own_cell],
                           "name": about["level"], "sits_out": True}

    # --- before the sites meet

    def refuse_rows(self, rows: int, remedy: str) -> Refused:
        return Refused(f"data: has {rows} usable rows, but local.min_rows = {self.min_rows}; "
                       f"{remedy}; if the other sites may learn these rows, set local.min_rows = 1 "
                       "and local.min_level_rows = 1")

    def admit(self, data: pd.DataFrame, used: Any, groups: Any = None) -> Any:
        """Returns `used`, or no row if this site sits out. groups: a code for each row."""
        if not self.call:
            return used
        if used.sum() < self.min_rows:
            if used.any() and not self.call.links.about["has_min_rows"]:
                raise self.refuse_rows(used.sum(), "a site that sets this key itself sits out")
            return np.zeros(len(data), bool)
        self.call.tells["sits_out"] = False
        sets = [] if groups is None else [used & (groups == k) for k in np.unique(groups[used])]
        # Only totals show the groups, so a site may have a small one.
        sets = [used, *(sets if all(rows.sum() >= self.own_cell for rows in sets) else ())]
        self._used = self.memory.recognize(data), sets
        if rows := self.memory.isolated_rows(*self._used, self.own_cell):
            raise Refused(
                f"the rows of this call differ by only {rows} from those of earlier results, so "
                "the results together would reveal them, but local.min_level_rows = "
                f"{self.own_cell}. Use the same rows for all results, as with "
                "data.dropna(subset=[...]) before the first one. To start again, open a new Site, "
                "and publish no earlier result. If others may learn these rows, set "
                "local.min_level_rows = 1")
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

    def _title(self, site: int) -> str:
        assert self.call
        name = self.call.told("name")[site]
        return f"site {site}" + (f" ({name})" if name != str(site) else "")

    def _with_sites(self, remarks: Sequence[tuple[int, Remark]]) -> list[str]:
        """Each text once. A site whose remark is vague is only named if none is sure."""
        makers: dict[str, dict[int, bool]] = {}
        for site, remark in remarks:
            makers.setdefault(remark.text, {})[site] = remark.vague
        return [", ".join(self._title(site) for site in
                          [site for site in sites if not sites[site]] or sites) + f": {text}"
                for text, sites in makers.items()]

    def warnings(self) -> list[str]:
        """The remarks of all sites, for every reader. Errors: Refused if one is a doubt."""
        if not self.call:
            return []
        told: Mapping[int, Sequence[Any]] = self.call.gather(
            [dataclasses.astuple(remark) for remark in self.remarks])
        remarks = [(site, Remark(*fields)) for site, some in told.items() for fields in some]
        if doubts := [(site, remark) for site, remark in remarks if remark.doubt]:
            for text in self.notes:
                log.warning("starling: %s", text)
            entries = list(dict.fromkeys([*self.accept, *(remark.doubt for _, remark in doubts)]))
            raise self.refusal(
                f"{'; '.join(self._with_sites(doubts))}. Such a site has its figures in its log. "
                "Correct the data; or if they are right, all sites set accept = "
                + json.dumps(entries, ensure_ascii=False))
        lines = [f"{self._title(site)} sits out: it has no usable rows, or too few [sits_out]"
                 for site in self.sitting_out()]
        lines += self._with_sites([(site, remark) for site, remark in remarks if remark.names_site])
        lines += [remark.text for _, remark in remarks if not remark.names_site]
        return [printable(line) for line in dict.fromkeys(lines)]

    def remember(self) -> None:
        self.memory.sparse |= self._sparse
        self.memory.has_sat_out |= not self._used
        if self._used:
            self.memory.add(*self._used)
