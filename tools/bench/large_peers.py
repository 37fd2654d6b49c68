"""The peers of `starling-bench large`: how they read, fit and predict, as fast as their users can.

A fit returns for each output its coefficients, and then its intercept.
"""

import functools
import importlib
import importlib.util
import warnings
from collections.abc import Callable
from typing import Any, NamedTuple

import numpy as np

from large_problems import LABEL, LEVELS, Array, Problem, Rows, arrow, scores_of

CORES = 2
module = importlib.import_module


def is_installed(name: str) -> bool:
    return importlib.util.find_spec(name) is not None


def read(file: str, columns: int) -> Rows:
    if file.endswith(".npy"):
        return np.load(file), np.load(f"{file}.labels.npy")
    if file.endswith(".libsvm"):  # Snap ML has the fastest reader
        rows, labels = (module("snapml.io").load_svmlight_file(file, columns)
                        if is_installed("snapml") else
                        module("sklearn.datasets").load_svmlight_file(file, n_features=columns))
        return rows, labels
    if file.endswith(".csv"):
        text = arrow().dictionary(arrow().int32(), arrow().string())
        table = arrow("csv").read_csv(file, convert_options=arrow("csv").ConvertOptions(
            column_types=dict.fromkeys(LEVELS, text)))
    else:
        table = arrow("parquet").read_table(file, read_dictionary=list(LEVELS))
    return table.drop_columns(LABEL), table[LABEL].to_numpy()


def model_of(fitted: Any, rows: Any, labels: Array) -> Array:
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        fitted.fit(rows, labels)
    intercept = np.ravel(fitted.intercept_)
    return np.column_stack([np.reshape(fitted.coef_, (len(intercept), -1)), intercept])


def by_liblinear(solver: int, problem: Problem, rows: Any, labels: Array, target: float) -> Array:
    """Its dual solver 7 has one thread, and must penalize the intercept."""
    library = module("liblinear.liblinearutil")
    options = f"-q -s {solver} -B 1 -c {1 / problem.strength / problem.count} -e {target}"
    fitted = library.train(library.problem(labels, rows, 1),
                           library.parameter(options + f" -R -m {CORES}" * (solver != 7)))
    sign = 1 if fitted.get_labels()[0] == 1 else -1
    return sign * np.ctypeslib.as_array(fitted.w, (1, rows.shape[1] + 1))


def by_sklearn(solver: str, precision: type, problem: Problem, rows: Any, labels: Array,
               target: float) -> Array:
    models, total = module("sklearn.linear_model"), problem.strength * problem.count
    if solver == "cd":
        fitted = models.Lasso(problem.strength, tol=target, max_iter=5000, copy_X=False)
    elif problem.kind == "least_squares":
        fitted = models.Ridge(total, solver=solver, tol=target, copy_X=False)
    else:
        fitted = models.LogisticRegression(C=1 / total, solver=solver, tol=target, max_iter=5000)
    return model_of(fitted, rows.astype(precision, copy=False), labels)


def by_snap(problem: Problem, rows: Any, labels: Array, target: float) -> Array:
    """It computes in float32, and penalizes the intercept."""
    kind = "LogisticRegression" if problem.kind == "logistic" else "LinearRegression"
    return model_of(getattr(module("snapml"), kind)(
        regularizer=problem.strength * problem.count, tol=target, n_jobs=CORES, fit_intercept=True,
        random_state=1), rows, labels)


def by_glum(problem: Problem, rows: Any, labels: Array, target: float) -> Array:
    """It has threads of its own, which those of OpenBLAS would only disturb."""
    frame = rows.to_pandas()
    for name in LEVELS:
        frame[name] = frame[name].cat.reorder_categories(sorted(frame[name].cat.categories))
    with module("threadpoolctl").threadpool_limits(1, "blas"):
        return model_of(module("glum").GeneralizedLinearRegressor(
            family=problem.kind, alpha=problem.strength, l1_ratio=0, drop_first=True,
            gradient_tol=target), frame, labels)


def by_skglm(problem: Problem, rows: Any, labels: Array, target: float) -> Array:
    kind = "SparseLogisticRegression" if problem.kind == "logistic" else "Lasso"
    fitted = getattr(module("skglm"), kind)(alpha=problem.strength, tol=target, max_iter=200)
    return model_of(fitted, rows if isinstance(rows, np.ndarray) else rows.astype(float), labels)


def predict(table: str, model: Array, file: str) -> None:
    rows, _ = read(table, 0)
    arrow("csv").write_csv(arrow().table({LABEL: np.exp(scores_of(rows, model)[:, 0])}), file,
                           arrow("csv").WriteOptions(include_header=False))


class Peer(NamedTuple):
    package: str
    fit: Callable[[Problem, Any, Array, float], Array]
    digits: int  # of the tolerance at which a search begins


PEERS = {
    **{f"LIBLINEAR {solver}": Peer("liblinear", functools.partial(by_liblinear, solver), digits)
       for solver, digits in {0: 3, 6: 3, 7: 0}.items()},
    **{f"scikit-learn {solver}{suffix}":
       Peer("sklearn", functools.partial(by_sklearn, solver, precision), digits)
       for solver, digits in {"lbfgs": 6, "newton-cg": 5, "cholesky": 0, "lsqr": 4, "cd": 3}.items()
       for suffix, precision in {"": np.float64, " float32": np.float32}.items()},
    "Snap ML": Peer("snapml", by_snap, 3),
    "glum": Peer("glum", by_glum, 2),
    "skglm": Peer("skglm", by_skglm, 4),
}
