"""Warns about an optimizer that keeps its own copies of the parameters."""

import math
import warnings
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import torch

from ..log import say
from ..tensors.access import is_sharded, local
from .optimizer_state import parameters_of

_DEPTH = 4  # of the containers in which an optimizer may keep master weights
_COMPARED = 2  # parameters
_NEAR = 0.3  # of the norm of a parameter; no moment or mean gradient is so near to it
_HAS_MASTERS = ("keeps master weights, and overwrites each mix with them; keep the parameters in "
                "float32 and use torch.autocast, or attach a torch.nn.ParameterList of the master "
                "weights")
_HAS_SECOND_MODEL = ("keeps a second model in the state of the optimizer, which no mix reaches, so "
                     "it drifts apart; call optimizer.eval() before close(), if it has that "
                     "method, or use an optimizer with a scheduler")


def _tensors_in(value: Any, depth: int = _DEPTH) -> Iterator[torch.Tensor]:
    if isinstance(value, torch.Tensor):
        yield value
    elif depth and isinstance(value, (dict, list, tuple)):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _tensors_in(item, depth - 1)


def _is_ordinary(tensor: torch.Tensor) -> bool:
    return is_sharded(tensor) or type(tensor) in (torch.Tensor, torch.nn.Parameter) \
        and tensor.layout == torch.strided and not tensor.is_meta


def _plain(tensors: Iterable[torch.Tensor]) -> list[torch.Tensor]:
    """Leaves out subclasses of Tensor, as for states of 8 bits. They may lack any operation."""
    return [values for values in (local(one) for one in tensors if _is_ordinary(one))
            if type(values) is torch.Tensor and values.is_floating_point()]


class MasterWeights:
    """Some optimizers train a float32 copy of each parameter, and write it to the model in each
    step. That overwrites each mix.

    Such a copy equals its parameter after every step, so this looks for one after the first two
    steps. The optimizers of PyTorch keep none.

    Others, such as schedule-free ones and Lookahead, keep a second model that is only near to the
    first one. No mix reaches it, so those of the hosts drift apart.
    """

    def __init__(self, optimizers: Sequence[Any]) -> None:
        self._suspects = [one for one in optimizers
                          if not type(one).__module__.startswith("torch.optim")]
        self._looks = 0

    def after_step(self) -> None:
        distances = {one: self._distance_to_copy(one) for one in self._suspects}
        self._suspects = [one for one in self._suspects if distances[one] <= _NEAR]
        self._looks += 1
        if self._suspects and self._looks == 2:
            optimizer, self._suspects = min(self._suspects, key=distances.__getitem__), []
            if distances[optimizer]:  # the steps may not depend on it
                say(f"{type(optimizer).__name__} {_HAS_SECOND_MODEL}")
            else:
                warnings.warn(f"starling: {type(optimizer).__name__} {_HAS_MASTERS}", stacklevel=2)

    @staticmethod
    def _distance_to_copy(optimizer: Any) -> float:
        """From a parameter to the nearest tensor that the optimizer keeps, relative to its norm."""
        parameters = _plain(parameters_of(optimizer))
        own = {values.data_ptr() for values in parameters}
        kept = [one for one in _plain(_tensors_in(vars(optimizer))) if one.data_ptr() not in own]
        trained = _plain(one for one in parameters_of(optimizer) if one.requires_grad)
        distances = (float((copy.to(values.device, values.dtype) - values).float().norm()
                           / values.float().norm())
                     for values in trained[:_COMPARED] if values.any()
                     for copy in kept if copy.shape == values.shape)
        return min(filter(math.isfinite, distances), default=math.inf)
