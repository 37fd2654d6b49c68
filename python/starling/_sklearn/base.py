"""What all estimators do: agree with the other hosts, run a node, and apply its model."""

import dataclasses
import numbers
import secrets
from collections.abc import Callable, Mapping
from typing import Any, ClassVar

import numpy as np
import scipy.sparse
from sklearn.base import BaseEstimator, is_classifier
from sklearn.pipeline import make_pipeline
from sklearn.utils import check_array, check_consistent_length, column_or_1d
from sklearn.utils.validation import check_is_fitted, validate_data

from .._site.site import Site
from .._site.sums import digest
from . import tables
from .differences import compare_hosts
from .hosts import Hosts, call_of_hosts
from .rows import FORM, arrays_of, folds_of, weights_of
from .scalers import scaler_of_this_host

_OF_ONE_HOST = ("site", "cv")  # parameters that may differ
_MOST_NAMED = 200  # columns whose names a message may show


@dataclasses.dataclass
class Training:
    """One call of fit() on this host, once the hosts have agreed."""

    hosts: Hosts
    arrays: dict[str, Any]  # of the rows and their folds
    folds: int
    weights: Any  # None: no host has any
    rows: Any
    compare: Callable[[Any, int | None], None]  # the hosts, given the labels and their classes


def require_number(name: str, value: Any, least: float, most: float = np.inf) -> float:
    if not isinstance(value, numbers.Real) or not least <= float(value) <= most:
        raise ValueError(f"{name} = {value!r}: expected a number from {least:g}"
                         + (" on" if most == np.inf else f" to {most:g}"))
    return float(value)


def _plain(value: Any) -> str:
    """Equal for equal parameters, whatever their types."""
    if isinstance(value, Mapping):
        pairs = sorted(f"{_plain(key)}: {_plain(value[key])}" for key in value)
        return "{" + ", ".join(pairs) + "}"
    if isinstance(value, (list, tuple, np.ndarray)):
        return "(" + ", ".join(map(_plain, value)) + ")"
    is_number = isinstance(value, numbers.Real) and not isinstance(value, bool)
    return repr(float(value)) if is_number else str(value)


class LinearModel(BaseEstimator):
    """A subclass has the parameters below, and says what its penalty means."""

    fit_intercept: bool
    standardize: bool
    site: Site | Mapping[str, Any] | None
    accept: Any

    _strength: ClassVar[str] = "alpha"  # the parameter that sets the penalty
    _penalizes_sum: ClassVar[bool] = False  # of the losses, and not their mean

    def __sklearn_tags__(self) -> Any:
        tags = super().__sklearn_tags__()
        tags.input_tags.sparse = True
        return tags

    def __getstate__(self) -> dict[str, Any]:
        """A Site stays with its process."""
        state = dict(super().__getstate__())
        return state | {"site": None} if isinstance(self.site, Site) else state

    # --- what subclasses change

    def _l1_ratio(self) -> float:
        return require_number("l1_ratio", getattr(self, "l1_ratio", 0.0), 0, 1)

    def _loss(self) -> tuple[str, dict[str, float]]:
        """The kind of the objective, and its own keys."""
        raise NotImplementedError

    def _checked_labels(self, y: Any, hosts: Hosts) -> tuple[Any, Any]:
        """The labels, and what the other hosts must know about them."""
        raise NotImplementedError

    def _fit_labels(self, training: Training, y: Any, told: Mapping[int, Any]) -> None:
        raise NotImplementedError

    def _labels_to_score(self, y: Any) -> tuple[Any, list[str]]:
        """As numbers, and the names of the classes."""
        raise NotImplementedError

    def _twin(self) -> Any:
        """An estimator of scikit-learn that predicts alike from the same coefficients."""
        raise NotImplementedError

    # --- the fit

    def fit(self, X: Any, y: Any, sample_weight: Any = None) -> Any:
        """Fits the model of the rows of all hosts. Each host calls it with its own rows.

        X              a NumPy array, a SciPy matrix, or a table of pandas or polars
        sample_weight  of each row; None: 1
        Errors         ValueError; starling.Refused, which is one, if hosts differ or another one
                       has a mistake; starling.Lost; RuntimeError without a confirmed optimum
        """
        for name in [name for name in vars(self) if name.endswith("_") and name[0] != "_"]:
            delattr(self, name)
        with call_of_hosts(self.site, f"{type(self).__name__}.fit") as hosts:
            with hosts.preparing():
                self._require_parameters(hosts)
                names, (levels, codes) = tables.names_of(X), tables.own_levels(X)
                rows, y = self._checked_rows(X, y, bool(levels))
                hosts.check_levels(levels, codes)
                y, of_labels = self._checked_labels(y, hosts)
                weights = weights_of(sample_weight, len(y))
                folds, count = (folds_of(getattr(self, "cv"), y, is_classifier(self))
                                if self._chooses() else (None, 0))
                pool = hosts.pool(self._accepted())
                hosts.call.must_agree |= {
                    "the number of columns of X": self.n_features_in_,
                    **{f"the name of column {j + 1} of X": name
                       for j, name in enumerate(names[:_MOST_NAMED])},
                    "the names of the later columns of X": digest(names[_MOST_NAMED:]),
                    "the columns with levels": ", ".join(levels) or "none",
                    "whether X is sparse": scipy.sparse.issparse(rows),
                    "the number of folds": count}
            if levels:
                rows = self._encode(hosts, X, levels)
            told = hosts.gather([of_labels, weights is not None,
                                 scaler_of_this_host(rows) if hosts.size > 1 else "",
                                 secrets.token_hex(4)])
            # After gossip, the coefficients of one fit differ between the hosts.
            self._fit_name = told[min(told)][3]
            self._refuse_own_scalers(hosts, {host: told[host][2] for host in told})
            if weights is None and any(has_weights for _, has_weights, *_ in told.values()):
                weights = np.ones(len(y))
            arrays = arrays_of(rows) | ({} if folds is None else {"fold": folds})

            def compare(labels: Any, classes: int | None) -> None:
                if pool:
                    compare_hosts(pool, *tables.parts_of(X, rows, levels), labels, classes)

            self._fit_labels(Training(hosts, arrays, count, weights, rows, compare), y,
                             {host: told[host][0] for host in told})
        return self

    def _accepted(self) -> list[str]:
        return self.accept.split(",") if isinstance(self.accept, str) else list(self.accept)

    def _chooses(self) -> bool:
        return not isinstance(getattr(self, self._strength, 0), numbers.Real)

    def _penalties(self) -> Any:
        """On the mean or on the sum of the losses; None: "auto"."""
        given: Any = getattr(self, self._strength, 0)
        if isinstance(given, str) and given == "auto":
            return None
        values = list(given) if np.ndim(given) == 1 and len(given) else [given]
        found = np.array([require_number(self._strength, value, 0) for value in values])
        if self._strength == "C" and not found.all():
            raise ValueError(f"C = {given!r}: expected numbers above 0")
        return 1 / found if self._strength == "C" else found

    def _require_parameters(self, hosts: Hosts) -> None:
        hosts.call.must_agree |= {f"the parameter {name}": _plain(value)
                                  for name, value in self.get_params(deep=False).items()
                                  if name not in _OF_ONE_HOST}
        self._penalties()
        self._l1_ratio()
        self._loss()
        if self.standardize and not self.fit_intercept:
            raise ValueError("standardize=True centers the columns, so it needs fit_intercept=True")

    def _checked_rows(self, X: Any, y: Any, has_levels: bool) -> tuple[Any, Any]:
        if not has_levels:
            rows, y = validate_data(self, X, y, y_numeric=not is_classifier(self), **FORM)
            return rows, y
        validate_data(self, X, y, skip_check_array=True)
        check_consistent_length(X, y)
        return X, column_or_1d(check_array(y, ensure_2d=False, dtype=None, input_name="y"))

    def _encode(self, hosts: Hosts, table: Any, levels: Mapping[str, list[Any]]) -> Any:
        told = hosts.gather(levels).values()
        try:
            common = {name: tables.in_order({level for theirs in told for level in theirs[name]},
                                            f"column {name!r}") for name in levels}
        except ValueError as error:
            raise hosts.refusal(str(error)) from None
        self.encoder_ = tables.encoder_of(table, common)
        return check_array(self.encoder_.transform(table), input_name="X", **FORM)

    def _refuse_own_scalers(self, hosts: Hosts, traces: Mapping[int, str]) -> None:
        found = [host for host in traces if traces[host]]
        # With a common scaler, one host has the largest value.
        is_sure = len(found) > 1 or any("largest" not in traces[host] for host in found)
        if is_sure and "own_scaler" not in self._accepted():
            raise hosts.refusal(
                f"columns of X have exactly {traces[found[0]]} at "
                f"{hosts.call.links.title(*found)}, as after a scaler that each host has fitted "
                "alone; their units then differ between the hosts. Pass the unscaled rows, with "
                "standardize=True if the penalty should not depend on units; if the rows are "
                'right, set accept="own_scaler"')

    def _run(self, training: Training, labels: Any, weights: Any, total: float,
             classes: int = 0) -> tuple[Any, Any]:
        """Returns the coefficients and the intercepts. total: the weight of all rows."""
        if not total > 0:
            raise training.hosts.refusal("the weights of all rows are zero")
        kind, own = self._loss()
        unit, ratio = 1 / total if self._penalizes_sum else 1, self._l1_ratio()
        penalties = self._penalties()
        keys = {key: repr(value) for key, value in own.items()} | {
            "kind": kind, "intercept": str(bool(self.fit_intercept)).lower(),
            "scale": "standardize" if self.standardize else "",
            "lower": "0" if getattr(self, "positive", False) else "",
            "weights": "" if weights is None else "sample_weight",
            "classes": ",".join(map(str, range(classes))),
            "accept": ",".join(name for name in self._accepted() if name != "own_scaler")}
        for key, share in (("l1", ratio), ("l2", 1 - ratio)):
            if share > 0:
                keys[key] = (f"auto:{share!r}" if penalties is None
                             else ",".join(map(repr, (share * unit * penalties).tolist())))
        if penalties is None or len(penalties) > 1:
            keys["folds"] = str(training.folds)
        arrays = training.arrays | {
            name: np.ascontiguousarray(values, np.float64)
            for name, values in (("label", labels), ("weight", weights)) if values is not None}
        summary, tensors = training.hosts.fit(
            type(self).__name__, keys, arrays, rows=len(labels), columns=training.rows.shape[1],
            classes=list(map(str, range(classes))), penalizes_sum=self._penalizes_sum)
        self.summary_ = summary
        if self._chooses():
            self._take_choice(summary.get("penalty"), unit)
        return np.array(tensors["coefficients"]), np.array(tensors["intercept"])

    def _take_choice(self, chosen: Mapping[str, Any] | None, unit: float) -> None:
        """chosen: None for a list with one entry."""
        given = getattr(self, self._strength)
        if chosen is None:
            setattr(self, f"{self._strength}_", float(given[0]))
            return
        path, penalties = chosen["path"], self._penalties()
        values = np.array([(point["l1"] + point["l2"]) / unit for point in path])
        if penalties is not None:
            values = np.array([given[abs(penalties - value).argmin()] for value in values], float)
        elif self._strength == "C":
            values = 1 / values
        losses, errors = (np.array([point[key] for point in path], float)
                          for key in ("loss", "error"))
        self.cv_results_ = {self._strength: values, "loss": losses, "error": errors}
        setattr(self, f"{self._strength}_", float(values[np.nanargmin(losses)]))

    # --- the model

    def __sklearn_is_fitted__(self) -> bool:
        return hasattr(self, "coef_")

    def _scores(self, X: Any) -> Any:
        check_is_fitted(self)
        if hasattr(self, "encoder_"):
            rows = check_array(tables.encoded(X, self.encoder_, self._accepted()), **FORM)
        else:
            rows = validate_data(self, X, reset=False, **FORM)
        model = vars(self)
        scores = np.asarray(rows @ model["coef_"].T) + model["intercept_"]
        return scores[:, 0] if scores.ndim == 2 and scores.shape[1] == 1 else scores

    def evaluate(self, X: Any, y: Any, sample_weight: Any = None) -> dict[str, Any]:
        """The test figures of the rows of all hosts. Each host calls it with its own rows.

        The result has `rows` and `loss`. A classifier adds `accuracy`, `recall` for each class, and
        with two classes `auc`. A regressor adds `rmse`, `mae` and `r2`, and with the logarithm as
        its link `d2`. A figure that the limits of a host hide is NaN.

        Errors  as fit()
        """
        with call_of_hosts(self.site, f"{type(self).__name__}.evaluate") as hosts:
            with hosts.preparing():
                scores = self._scores(X)
                check_consistent_length(scores, y)
                labels, classes = self._labels_to_score(
                    column_or_1d(check_array(y, ensure_2d=False, dtype=None, input_name="y")))
                weights = weights_of(sample_weight, len(labels))
                if len(labels) < (least := hosts.limits()[0]):
                    raise ValueError(f"X has {len(labels)} rows, but local.min_rows = {least}; if "
                                     "the other hosts may learn them, set local.min_rows = 1")
                hosts.call.must_agree["the model"] = self._fit_name
            kind, keys = self._loss()
            has_score_per_class = scores.ndim == 2
            figures = hosts.figures("softmax" if has_score_per_class else kind, keys, classes,
                                    scores=scores, label=labels,
                                    weight=np.ones(len(labels)) if weights is None else weights)
        if has_score_per_class and kind != "softmax":
            figures["loss"] = np.nan  # these scores are no logits
        return figures

    def to_sklearn(self) -> Any:
        """An estimator of scikit-learn with this model, which needs no Starling.

        It is a Pipeline if the table had categories. Its fit() would begin anew, on one host.
        """
        check_is_fitted(self)
        twin = self._twin()
        for name in ("coef_", "intercept_", "classes_", "feature_names_in_"):
            if hasattr(self, name):
                setattr(twin, name, np.copy(getattr(self, name))[()])
        twin.n_features_in_ = twin.coef_.shape[-1]
        if not hasattr(self, "encoder_"):
            return twin
        del twin.feature_names_in_
        return make_pipeline(self.encoder_, twin)
