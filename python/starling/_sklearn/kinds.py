"""What the classifiers have in common, and what the regressors have."""

from collections.abc import Mapping
from typing import Any

import numpy as np
from sklearn.base import ClassifierMixin, RegressorMixin
from sklearn.utils.multiclass import check_classification_targets

from .base import LinearModel, Training, require_number
from .hosts import Hosts, is_alone
from .tables import in_order

_MANY_CLASSES = 20  # if most rows also have their own, they are identifiers


class Classifier(ClassifierMixin, LinearModel):
    class_weight: Mapping[Any, float] | str | None

    _strength = "C"
    _penalizes_sum = True

    def _checked_labels(self, y: Any, hosts: Hosts) -> tuple[Any, Any]:
        check_classification_targets(y)
        if not (self.class_weight in (None, "balanced") or isinstance(self.class_weight, Mapping)):
            raise ValueError(f'class_weight = {self.class_weight!r}: expected None, "balanced", or '
                             "a dict")
        classes = np.unique(y).tolist()
        if hosts.size > 1 and len(classes) > max(len(y) / 2, _MANY_CLASSES):
            raise ValueError(f"y has {len(classes)} different values in {len(y)} rows, which must "
                             "not leave this host; for numbers, use a regressor")
        return y, classes

    def _agree_on_classes(self, hosts: Hosts, y: Any, told: Mapping[int, Any]) -> None:
        try:
            classes = in_order({name for names in told.values() for name in names}, "y")
        except ValueError as error:
            raise hosts.refusal(str(error)) from None
        if len(classes) < 2:
            raise hosts.refusal(f"y has only one class, {classes[0]!r}; a classifier needs two")
        codings = {tuple(names) for names in told.values()}
        if (len(codings) == 2 and all(len(names) == 2 for names in codings)
                and "sites_differ" not in self._accepted()):
            raise hosts.refusal(
                "y has the classes {} on some hosts, and {} on the others; write them alike, or if "
                'these are {} classes, set accept="sites_differ"'.format(
                    *map(list, sorted(codings)), len(classes)))
        self.classes_ = np.array(classes, None if y.dtype.kind in "US" else y.dtype)

    def _class_factors(self, totals: Any) -> Any:
        """totals: the weight of each class on all hosts."""
        if isinstance(self.class_weight, str):
            return totals.sum() / np.count_nonzero(totals) / np.where(totals > 0, totals, np.inf)
        given, classes = dict(self.class_weight or {}), self.classes_.tolist()
        if unknown := [name for name in given if name not in classes]:
            raise ValueError(f"class_weight names {unknown}, but the classes are {classes}")
        return np.array([require_number("class_weight", given.get(name, 1), 0) for name in classes])

    def _fit_labels(self, training: Training, y: Any, told: Mapping[int, Any]) -> None:
        self._agree_on_classes(training.hosts, y, told)
        labels, weights = np.searchsorted(self.classes_, y), training.weights
        training.compare(labels, len(self.classes_))
        totals = training.hosts.add(np.bincount(labels, weights, len(self.classes_)))
        if self.class_weight is not None and totals.any():
            factors = self._class_factors(totals)
            weights = factors[labels] * (1 if weights is None else weights)
            totals = factors * totals
        coefficients, self.intercept_ = self._fit_classes(training, labels, weights, totals.sum())
        self.coef_ = np.atleast_2d(coefficients)

    def _fit_classes(self, training: Training, labels: Any, weights: Any,
                     total: float) -> tuple[Any, Any]:
        return self._run(training, labels, weights, float(total), len(self.classes_))

    def _labels_to_score(self, y: Any) -> tuple[Any, list[str]]:
        if not (is_known := np.isin(y, self.classes_)).all():
            raise ValueError(f"y has the class {y[~is_known].tolist()[0]!r}, but the model has "
                             f"{self.classes_.tolist()}")
        return np.searchsorted(self.classes_, y), list(map(str, range(len(self.classes_))))

    def evaluate(self, X: Any, y: Any, sample_weight: Any = None) -> dict[str, Any]:
        figures = super().evaluate(X, y, sample_weight)
        return figures | {"recall": dict(zip(self.classes_.tolist(),
                                             figures.get("recall", {}).values()))}

    def decision_function(self, X: Any) -> Any:
        """The score of each row for the second of two classes, or else for each class."""
        return self._scores(X)

    def predict(self, X: Any) -> Any:
        """The class of each row. It needs no other host."""
        scores = self._scores(X)
        return self.classes_[scores.argmax(axis=1) if scores.ndim == 2 else (scores > 0) * 1]

    def score(self, X: Any, y: Any, sample_weight: Any = None) -> float:
        """The accuracy on the rows of all hosts. Each host calls it with its own rows."""
        if is_alone(self.site):
            return float(super().score(X, y, sample_weight))
        return float(self.evaluate(X, y, sample_weight)["accuracy"])


class Regressor(RegressorMixin, LinearModel):
    def _loss(self) -> tuple[str, dict[str, float]]:
        return "least_squares", {}

    def _has_log_link(self) -> bool:
        return self._loss()[0] in ("poisson", "gamma", "tweedie")

    def _numbers(self, y: Any) -> Any:
        y = y.astype(np.float64, copy=False)
        kind, keys = self._loss()
        if self._has_log_link() and y.min() <= 0:
            if y.min() < 0 or kind == "gamma" or keys.get("power") == 2:
                raise ValueError(f"y has the value {y.min():g}, which {type(self).__name__} cannot "
                                 "predict")
        return y

    def _checked_labels(self, y: Any, hosts: Hosts) -> tuple[Any, Any]:
        return self._numbers(y), None

    def _fit_labels(self, training: Training, y: Any, told: Mapping[int, Any]) -> None:
        weights = training.weights
        training.compare(y, None if self._loss()[0] == "poisson" else 0)
        (total,) = training.hosts.add([len(y) if weights is None else weights.sum()])
        self.coef_, (self.intercept_,) = self._fit_numbers(training, y, float(total))

    def _fit_numbers(self, training: Training, y: Any, total: float) -> tuple[Any, Any]:
        return self._run(training, y, training.weights, total)

    def _labels_to_score(self, y: Any) -> tuple[Any, list[str]]:
        return self._numbers(y), []

    def predict(self, X: Any) -> Any:
        """The prediction for each row. It needs no other host."""
        scores = self._scores(X)
        return np.exp(scores) if self._has_log_link() else scores

    def score(self, X: Any, y: Any, sample_weight: Any = None) -> float:
        """R2 on the rows of all hosts, or D2 with the logarithm as the link. Each host calls it."""
        if is_alone(self.site) and not self._has_log_link():
            return float(super().score(X, y, sample_weight))
        figures = self.evaluate(X, y, sample_weight)
        return float(figures.get("d2", figures["r2"]))
