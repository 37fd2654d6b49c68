"""Finds a host whose columns have other units or codes, by the checks of a Site.

Those take milliseconds for each column. So the hosts first compare the moments of a sample of their
rows, and only the columns that stand out get the checks. Sparse columns differ for good reasons.
"""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import numpy as np
import scipy.sparse

from .._site.calls import log

if TYPE_CHECKING:
    from .._site.pool import Pool

MOST_COMPARED = 1000  # columns
_MOST_ROWS, _MOST_SUSPECTS, _MOST_PREDICTORS = 4000, 8, 64
_NOTABLE = 0.4  # a distance of the means in deviations, or the logarithm of a ratio of deviations


def _suspects(pool: "Pool", numbers: Any) -> list[int]:
    """The same columns on all hosts."""
    counts = len(numbers) >= pool.least_rows
    own = counts * np.array([np.full(numbers.shape[1], len(numbers)), numbers.sum(axis=0),
                             np.einsum("ij,ij->j", numbers, numbers)])
    with np.errstate(all="ignore"):
        (here, spread), (others, their_spread) = (
            (total / rows, np.sqrt(np.maximum(squares / rows - (total / rows) ** 2, 0)))
            for rows, total, squares in (own, pool.add(own) - own))
        distances = np.nan_to_num(np.fmax(abs(here - others) / np.minimum(spread, their_spread),
                                          abs(np.log(spread / their_spread))))
    worst = [int(j) for j in np.argsort(-distances)[:_MOST_SUSPECTS] if distances[j] > _NOTABLE]
    return sorted({j for theirs in pool.gather(worst) for j in theirs})


def compare_hosts(pool: "Pool", rows: Any, names: list[str], levels: Mapping[str, Any], labels: Any,
                  classes: int | None) -> None:
    """Errors: Refused on all hosts.

    rows     the columns with numbers, which have these names
    levels   the other columns
    classes  0: the labels have a unit; None: they are counts
    """
    import pandas as pd

    from .._site.comparison import Compared, compare

    sample = slice(None, None, -(-len(labels) // _MOST_ROWS))
    labels = np.asarray(labels[sample], float)
    numbers = np.asarray(np.zeros((len(labels), 0)) if scipy.sparse.issparse(rows)
                         else rows[sample, :MOST_COMPARED], float)
    columns = {names[j]: numbers[:, j] for j in (_suspects(pool, numbers) if numbers.size else ())}
    columns |= {name: np.array(values[sample], object) for name, values in levels.items()}
    if classes is not None:
        columns["y"] = labels
    if classes:  # they only show whether a host lacks some, and so has other measurements
        pool.accept.append("sites_differ=y")
    compared = Compared({name: pd.Series(values) for name, values in columns.items()})
    if classes == 2:
        compared.outcome = "label", labels, 1 - labels
        compared.predictors = list(numbers.T[:_MOST_PREDICTORS])
    compare(pool, compared)
    if classes:
        pool.accept.pop()
    for text in pool.warnings() + pool.notes:
        log.warning("starling: %s", text)
