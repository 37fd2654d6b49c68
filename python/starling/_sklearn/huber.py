"""Huber's regression with an unknown scale s, as scikit-learn has it.

    minimize over w and s   sum of  s + (2 / s) huber(residual, epsilon s)  +  alpha |w|^2

That is convex in both. For a fixed s it is a fit with the threshold epsilon s, and for fixed
residuals s follows from two sums. So the two take turns. For rows on a plane, s would fall to 0.
"""

from collections.abc import Callable
from typing import Any

import numpy as np

from .base import Training

_MOST_TURNS, _MOST_SUMS, _TOLERANCE = 100, 100, 1e-8
_NEGLIGIBLE = 1e-4  # errors, beside the deviation of the predictions


def _scale_of(training: Training, squares: Any, weights: Any, total: float, epsilon: float,
              scale: float) -> float:
    for _ in range(_MOST_SUMS):
        is_far = squares > (epsilon * scale) ** 2
        near, far = training.hosts.add([weights @ (squares * ~is_far), weights @ is_far])
        room = total - epsilon**2 * far
        before, scale = scale, float(np.sqrt(near / room) if room > 0 else 2 * scale)
        if scale in (before, 0):
            break
    return scale


def fit_with_scale(training: Training, y: Any, total: float, epsilon: float, has_intercept: bool,
                   fit: Callable[[Any, float], tuple[Any, Any]]) -> tuple[Any, Any]:
    """fit(labels, scale) returns the coefficients and the intercepts, as this function does."""
    weights = np.ones(len(y)) if training.weights is None else training.weights
    if not total > 0:
        return fit(y, 1)  # which refuses

    def mean(values: Any) -> float:
        return float(training.hosts.add([weights @ values])[0] / total)

    center = mean(y) * has_intercept
    y = y - center
    scale = mean(y**2) ** 0.5 or 1.0
    for _ in range(_MOST_TURNS):
        coefficients, intercepts = fit(y, scale)
        scores = training.rows @ coefficients
        squares = (y - scores - intercepts[0]) ** 2
        least = _NEGLIGIBLE * mean((scores - mean(scores)) ** 2) ** 0.5
        before, scale = scale, max(_scale_of(training, squares, weights, total, epsilon, scale),
                                   least)
        if abs(scale - before) <= _TOLERANCE * scale or scale == 0 or mean(squares) <= least**2:
            return coefficients, intercepts + center
    raise RuntimeError("the scale of the errors has not settled; use a larger epsilon")
