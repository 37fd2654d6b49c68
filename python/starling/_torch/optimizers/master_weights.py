"""Warns about an optimizer that keeps its own copies of the parameters."""

import warnings
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import torch

from ..tensors.access import is_sharded, local
from .optimizer_state import parameters_of

_DEPTH = 4  # of the containers in which an optimizer may keep master weights
_COMPARED = 2  # parameters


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
    """

    def __init__(self, optimizers: Sequence[Any]) -> None:
        self._suspects = [one for one in optimizers
                          if not type(one).__module__.startswith("torch.optim")]
        self._looks = 0

    def after_step(self) -> None:
        self._suspects = [one for one in self._suspects if self._has_copy(one)]
        self._looks += 1
        if self._suspects and self._looks == 2:
            name, self._suspects = type(self._suspects[0]).__name__, []
            warnings.warn(f"starling: {name} keeps master weights, and overwrites each mix with "
                          "them; keep the parameters in float32 and use torch.autocast, or attach "
                          "a torch.nn.ParameterList of the master weights", stacklevel=2)

    @staticmethod
    def _has_copy(optimizer: Any) -> bool:
        parameters = _plain(parameters_of(optimizer))
        own = {values.data_ptr() for values in parameters}
        kept = [one for one in _plain(_tensors_in(vars(optimizer))) if one.data_ptr() not in own]
        trained = _plain(one for one in parameters_of(optimizer) if one.requires_grad)
        return any(values.any() and torch.equal(copy.to(values.device, values.dtype), values)
                   for values in trained[:_COMPARED] for copy in kept if copy.shape == values.shape)
