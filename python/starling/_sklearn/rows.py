"""The rows of one host, as the library reads them (node/studies/lent_rows.h)."""

from typing import Any

import numpy as np
import scipy.sparse
from sklearn.model_selection import check_cv
from sklearn.utils import check_array

FORM = {"accept_sparse": "csr", "dtype": [np.float64, np.float32]}  # for check_array


def weights_of(sample_weight: Any, rows: int) -> Any:
    """None without weights."""
    if sample_weight is None:
        return None
    if np.isscalar(sample_weight):
        sample_weight = np.full(rows, sample_weight)
    weights = check_array(sample_weight, ensure_2d=False, dtype=np.float64,
                          input_name="sample_weight", ensure_non_negative=True)
    if weights.shape != (rows,):
        raise ValueError(f"sample_weight has the shape {weights.shape}, but X has {rows} rows")
    return weights


def arrays_of(rows: Any) -> dict[str, Any]:
    """They share the memory of the rows wherever its layout allows that."""
    if not scipy.sparse.issparse(rows):
        return {"narrow" if rows.dtype == np.float32 else "value": np.ascontiguousarray(rows)}
    if not rows.has_canonical_format:
        rows = rows.copy()
        rows.sum_duplicates()
    return {"row_begin": rows.indptr.astype(np.uint64),
            "column": np.ascontiguousarray(rows.indices, np.int32),
            "value": np.ascontiguousarray(rows.data, np.float64)}


def folds_of(cv: Any, y: Any, is_classifier: bool) -> tuple[Any, int]:
    """The fold that holds each row out, or -1; and the number of folds."""
    folds, count = np.full(len(y), -1.0), 0
    for count, (train, test) in enumerate(
            check_cv(cv, y, classifier=is_classifier).split(np.empty((len(y), 0)), y), 1):
        is_used = np.zeros(len(y), int)
        is_used[train] += 1
        is_used[test] += 1
        if (is_used != 1).any() or (folds[test] >= 0).any():
            raise ValueError("cv: each split must train on all rows that it does not hold out, and "
                             "no two may hold out the same row, as with KFold or PredefinedSplit")
        folds[test] = count - 1
    return folds, count
