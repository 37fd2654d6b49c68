"""scikit-learn's side of `starling-bench large`: FILE SOLVER PENALTY TOLERANCE MODEL.npy

It imports only what this file needs, as a user's script would, because the imports are timed too.
"""

import importlib.util
import sys
import warnings
from typing import Any

import numpy as np
import sklearn
from sklearn.linear_model import LogisticRegression

# LIBLINEAR penalizes the coefficient of a constant column. With this value in that column, the
# penalty of the intercept is too small to matter. A larger one would only slow LIBLINEAR down.
BIAS = {"l2": 1, "l1": 10}


def read(file: str) -> tuple[Any, Any]:
    if file.endswith(".npy"):
        return np.load(file), np.load(f"{file}.labels.npy")
    if file.endswith(".npz"):  # only to find a tolerance without the time for text
        rows = importlib.import_module("scipy.sparse").load_npz(file)
        return rows, np.load(f"{file}.labels.npy")
    if file.endswith(".libsvm"):
        rows, labels = importlib.import_module("sklearn.datasets").load_svmlight_file(
            file, zero_based=False)
        rows.indices, rows.indptr = np.int32(rows.indices), np.int32(rows.indptr)  # for LIBLINEAR
        return rows, labels
    engine = "pyarrow" if importlib.util.find_spec("pyarrow") else "c"
    table = importlib.import_module("pandas").read_csv(file, header=None, engine=engine)
    return table.iloc[:, :-1].to_numpy(), table.iloc[:, -1].to_numpy()


def fit(rows: Any, labels: Any, solver: str, penalty: str, tolerance: float,
        bias: float = 0) -> Any:
    """The coefficients, and then the intercept. C = 1 is a penalty of 1 / rows."""
    version = tuple(map(int, sklearn.__version__.split(".")[:2]))
    if version < (1, 4) and solver in ("lbfgs", "newton-cg"):
        tolerance *= len(labels)  # there it applies to the sum of the losses
    model = LogisticRegression(solver=solver, tol=tolerance, max_iter=1000, random_state=0,
                               intercept_scaling=bias or BIAS[penalty])
    if penalty == "l1" and version < (1, 8):
        model.set_params(penalty="l1")
    elif penalty == "l1":
        model.set_params(l1_ratio=1)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        model.fit(rows, labels)
    return np.append(model.coef_, model.intercept_).astype(np.float64)


if __name__ == "__main__":
    np.save(sys.argv[5], fit(*read(sys.argv[1]), sys.argv[2], sys.argv[3], float(sys.argv[4])))
