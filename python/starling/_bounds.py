"""Reads the bounds of minimize() in the forms that SciPy accepts."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from . import Refused

if TYPE_CHECKING:
    from numpy.typing import NDArray

_FORMS = "a pair (min, max) for each value of x0, one pair for all, or scipy.optimize.Bounds"


def read(bounds: Any, x: NDArray[Any]) -> tuple[NDArray[Any], NDArray[Any]] | None:
    """The lower and the upper bounds, as float64 in the shape of x. None if none is finite."""
    import numpy

    if bounds is None:
        return None
    try:
        if hasattr(bounds, "lb"):
            sides = [bounds.lb, bounds.ub]
        else:
            pairs = numpy.array(bounds if hasattr(bounds, "__len__") else list(bounds), object)
            if pairs.shape[-1:] != (2,):
                raise ValueError(f"it has the shape {pairs.shape}")
            sides = [pairs[..., 0], pairs[..., 1]]
        lower, upper = _side(sides[0], -numpy.inf, x), _side(sides[1], numpy.inf, x)
    except (TypeError, ValueError) as error:
        raise Refused(f"bounds: {error}; expected {_FORMS}") from None
    for k in numpy.flatnonzero(~((lower <= upper) & (lower < numpy.inf) & (upper > -numpy.inf))):
        raise Refused(f"bounds: no x[{k}] lies between {lower.flat[k]} and {upper.flat[k]}")
    return (lower, upper) if numpy.isfinite([lower, upper]).any() else None


def _side(given: Any, unbounded: float, x: NDArray[Any]) -> NDArray[Any]:
    """In float32, a bound moves inward to the next value that x can have."""
    import numpy

    values = numpy.array([unbounded if value is None else float(value)
                          for value in numpy.array(given, object).flat])
    if values.size not in (1, x.size):
        raise ValueError(f"it has {values.size} entries, but x0 has {x.size} values")
    with numpy.errstate(over="ignore"):
        near = values.astype(x.dtype)
    outside = near < values if unbounded < 0 else near > values
    near[outside] = numpy.nextafter(near[outside], x.dtype.type(-unbounded))
    return numpy.resize(near.astype(float), x.shape)
