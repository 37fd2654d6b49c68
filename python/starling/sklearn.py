"""Linear models with the interface of scikit-learn, for the rows of several hosts.

    model = LogisticRegression(C="auto", site={"sites": "sites.txt"}).fit(X, y)   # on each host

Each class has the objective of its namesake in scikit-learn, and solves it to the optimum. All have
these parameters:

C or alpha   a number; or a list of them or "auto", among which cross-validation chooses. The result
             is in `C_` or `alpha_`, and the held-out losses are in `cv_results_`.
cv           the number of folds, a splitter, or a list of splits, of the rows of this host
standardize  the penalty applies to columns with a deviation of 1 over all hosts; `coef_` is still
             for the columns of X
site         a starling.Site, or a dict with its arguments; None: this host alone
accept       doubts that do not apply: "own_scaler", "new_levels", "same_rows", "sites_differ"
"""

from collections.abc import Iterable, Mapping
from typing import Any

import numpy as np
import scipy.special
from sklearn import linear_model, svm

from ._site.site import Site
from ._sklearn.base import Training, require_number
from ._sklearn.huber import fit_with_scale
from ._sklearn.kinds import Classifier, Regressor

__all__ = ["ElasticNet", "GammaRegressor", "HuberRegressor", "Lasso", "LinearRegression",
           "LinearSVC", "LogisticRegression", "PoissonRegressor", "Ridge", "TweedieRegressor"]

_Strength = float | Iterable[float] | str
_Place = Site | Mapping[str, Any] | None
_Doubts = str | Iterable[str]
_ClassWeight = Mapping[Any, float] | str | None


class LogisticRegression(Classifier):
    """Logistic regression, and the multinomial one for more than two classes.

    C             the inverse of the penalty on the sum of the losses; numpy.inf: there is none
    l1_ratio      the share of l1 in the penalty; the rest is l2
    class_weight  a dict, or "balanced" by the weights of the classes on all hosts
    """

    def __init__(self, *, C: _Strength = 1.0, l1_ratio: float = 0.0,
                 class_weight: _ClassWeight = None, fit_intercept: bool = True,
                 standardize: bool = False, cv: Any = 5, site: _Place = None,
                 accept: _Doubts = ()) -> None:
        self.C, self.l1_ratio, self.class_weight = C, l1_ratio, class_weight
        self.fit_intercept, self.standardize = fit_intercept, standardize
        self.cv, self.site, self.accept = cv, site, accept

    def _loss(self) -> tuple[str, dict[str, float]]:
        return "softmax" if len(getattr(self, "classes_", ())) > 2 else "logistic", {}

    def _twin(self) -> Any:
        return linear_model.LogisticRegression(C=getattr(self, "C_", self.C))

    def predict_log_proba(self, X: Any) -> Any:
        """The logarithms of predict_proba()."""
        scores = self._scores(X)
        if scores.ndim == 1:
            scores = np.column_stack([np.zeros(len(scores)), scores])
        return scipy.special.log_softmax(scores, axis=1)

    def predict_proba(self, X: Any) -> Any:
        """The probability of each class in `classes_`, for each row."""
        return np.exp(self.predict_log_proba(X))


class LinearSVC(Classifier):
    """A support vector machine with the squared hinge loss. Its intercept has no penalty.

    More than two classes take a fit each, against the rest, and `C_` is that of the last one.

    penalty  "l2" or "l1"
    """

    def __init__(self, *, C: _Strength = 1.0, penalty: str = "l2",
                 class_weight: _ClassWeight = None, fit_intercept: bool = True,
                 standardize: bool = False, cv: Any = 5, site: _Place = None,
                 accept: _Doubts = ()) -> None:
        self.C, self.penalty, self.class_weight = C, penalty, class_weight
        self.fit_intercept, self.standardize = fit_intercept, standardize
        self.cv, self.site, self.accept = cv, site, accept

    def _l1_ratio(self) -> float:
        if self.penalty not in ("l1", "l2"):
            raise ValueError(f'penalty = {self.penalty!r}: expected "l1" or "l2"')
        return float(self.penalty == "l1")

    def _loss(self) -> tuple[str, dict[str, float]]:
        return "squared_hinge", {}

    def _fit_classes(self, training: Training, labels: Any, weights: Any,
                     total: float) -> tuple[Any, Any]:
        count = len(self.classes_)
        coefficients, intercepts = zip(*(self._run(training, labels == k, weights, float(total), 2)
                                         for k in range(count == 2, count)))
        return np.array(coefficients), np.concatenate(intercepts)

    def _twin(self) -> Any:
        return svm.LinearSVC(C=getattr(self, "C_", self.C), penalty=self.penalty)


class LinearRegression(Regressor):
    """Least squares without a penalty.

    positive  no coefficient is below 0
    """

    def __init__(self, *, positive: bool = False, fit_intercept: bool = True,
                 standardize: bool = False, site: _Place = None, accept: _Doubts = ()) -> None:
        self.positive = positive
        self.fit_intercept, self.standardize = fit_intercept, standardize
        self.site, self.accept = site, accept

    def _twin(self) -> Any:
        return linear_model.LinearRegression()


class Ridge(Regressor):
    """Minimizes |y - X w|^2 + alpha |w|^2."""

    _penalizes_sum = True

    def __init__(self, alpha: _Strength = 1.0, *, positive: bool = False,
                 fit_intercept: bool = True, standardize: bool = False, cv: Any = 5,
                 site: _Place = None, accept: _Doubts = ()) -> None:
        self.alpha, self.positive = alpha, positive
        self.fit_intercept, self.standardize = fit_intercept, standardize
        self.cv, self.site, self.accept = cv, site, accept

    def _twin(self) -> Any:
        return linear_model.Ridge(getattr(self, "alpha_", self.alpha))


class Lasso(Regressor):
    """Minimizes half the mean squared error plus alpha |w|_1."""

    def __init__(self, alpha: _Strength = 1.0, *, positive: bool = False,
                 fit_intercept: bool = True, standardize: bool = False, cv: Any = 5,
                 site: _Place = None, accept: _Doubts = ()) -> None:
        self.alpha, self.positive = alpha, positive
        self.fit_intercept, self.standardize = fit_intercept, standardize
        self.cv, self.site, self.accept = cv, site, accept

    def _l1_ratio(self) -> float:
        return 1.0

    def _twin(self) -> Any:
        return linear_model.Lasso(getattr(self, "alpha_", self.alpha))


class ElasticNet(Regressor):
    """As Lasso, with the penalty alpha (l1_ratio |w|_1 + (1 - l1_ratio) |w|^2 / 2)."""

    def __init__(self, alpha: _Strength = 1.0, *, l1_ratio: float = 0.5, positive: bool = False,
                 fit_intercept: bool = True, standardize: bool = False, cv: Any = 5,
                 site: _Place = None, accept: _Doubts = ()) -> None:
        self.alpha, self.l1_ratio, self.positive = alpha, l1_ratio, positive
        self.fit_intercept, self.standardize = fit_intercept, standardize
        self.cv, self.site, self.accept = cv, site, accept

    def _twin(self) -> Any:
        return linear_model.ElasticNet(getattr(self, "alpha_", self.alpha), l1_ratio=self.l1_ratio)


class HuberRegressor(Regressor):
    """Least squares for small errors, while outliers count linearly. It also finds `scale_`.

    epsilon  an outlier is further than this multiple of the scale from its prediction
    alpha    one number
    """

    _penalizes_sum = True

    def __init__(self, *, epsilon: float = 1.35, alpha: float = 0.0001, l1_ratio: float = 0.0,
                 fit_intercept: bool = True, standardize: bool = False, site: _Place = None,
                 accept: _Doubts = ()) -> None:
        self.epsilon, self.alpha, self.l1_ratio = epsilon, alpha, l1_ratio
        self.fit_intercept, self.standardize = fit_intercept, standardize
        self.site, self.accept = site, accept

    def _chooses(self) -> bool:
        require_number("alpha", self.alpha, 0)
        return False

    def _loss(self) -> tuple[str, dict[str, float]]:
        epsilon = require_number("epsilon", self.epsilon, 1)
        return "huber", {"delta": epsilon * getattr(self, "scale_", 1)}

    def _fit_numbers(self, training: Training, y: Any, total: float) -> tuple[Any, Any]:
        def fit(labels: Any, scale: float) -> tuple[Any, Any]:
            self.scale_ = scale
            return self._run(training, labels, training.weights, total / scale)

        return fit_with_scale(training, y, total, self.epsilon, self.fit_intercept, fit)

    def _twin(self) -> Any:
        return linear_model.HuberRegressor(epsilon=self.epsilon, alpha=self.alpha)


class _Deviance(Regressor):
    def __init__(self, alpha: _Strength = 1.0, *, l1_ratio: float = 0.0, fit_intercept: bool = True,
                 standardize: bool = False, cv: Any = 5, site: _Place = None,
                 accept: _Doubts = ()) -> None:
        self.alpha, self.l1_ratio = alpha, l1_ratio
        self.fit_intercept, self.standardize = fit_intercept, standardize
        self.cv, self.site, self.accept = cv, site, accept

    def _power(self) -> float:
        raise NotImplementedError

    def _loss(self) -> tuple[str, dict[str, float]]:
        power = self._power()
        kind = {0.0: "least_squares", 1.0: "poisson", 2.0: "gamma"}.get(power)
        return (kind, {}) if kind else ("tweedie", {"power": require_number("power", power, 1, 2)})

    def __sklearn_tags__(self) -> Any:
        tags = super().__sklearn_tags__()
        tags.target_tags.positive_only = self._power() != 0
        return tags

    def _twin(self) -> Any:
        twin = linear_model.TweedieRegressor(power=self._power(),
                                             alpha=getattr(self, "alpha_", self.alpha))
        return twin.fit([[0], [1]], [1, 1])  # only a fit gives it a link


class PoissonRegressor(_Deviance):
    """For counts. Minimizes half the mean deviance, plus the penalty of ElasticNet."""

    def _power(self) -> float:
        return 1


class GammaRegressor(_Deviance):
    """As PoissonRegressor, for amounts above 0."""

    def _power(self) -> float:
        return 2


class TweedieRegressor(_Deviance):
    """As PoissonRegressor, for amounts that may be 0.

    power  of the mean in the variance, from 1 to 2; 0: least squares, without a link
    """

    def __init__(self, alpha: _Strength = 1.0, *, power: float = 0.0, l1_ratio: float = 0.0,
                 fit_intercept: bool = True, standardize: bool = False, cv: Any = 5,
                 site: _Place = None, accept: _Doubts = ()) -> None:
        self.alpha, self.power, self.l1_ratio = alpha, power, l1_ratio
        self.fit_intercept, self.standardize = fit_intercept, standardize
        self.cv, self.site, self.accept = cv, site, accept

    def _power(self) -> float:
        return self.power
