"""The second moments of Adam and its relatives, seen as one vector like that of the model.

A process that has made few steps has a second moment that is too small, by the factor 1 - beta^t.
With beta = 0.999, that is 0.1 after 100 steps. Adam corrects for it. So that hosts with different
counts can share their moments, read() divides by this factor, and blend() multiplies.

To share the state of a further optimizer, extend _decay_in() and moment_of().
"""

import itertools
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import torch

from ..tensors.access import local
from ..tensors.flat import Flat, Role, Slot
from ..tensors.gpu_copies import PinnedCopier, is_on_device, packed
from .training_state import Training

FIRST_MOMENT = 1 << 32  # the moment of a slot has the number of that slot, plus this
_OF_ADAM, _OF_RMSPROP = "exp_avg_sq", "square_avg"


def _decay_in(optimizer: Any, group: dict[str, Any]) -> float | None:
    """The beta of the second moment. None: this optimizer has no second moment."""
    if isinstance(optimizer, torch.optim.RMSprop):
        return float(group["alpha"])
    is_like_adam = "eps" in group and len(group.get("betas") or ()) > 1
    return float(group["betas"][1]) if is_like_adam else None


def moment_of(parameter: torch.Tensor, optimizers: Sequence[Any]) -> Any:
    """The second moment of a parameter. None before its first gradient, and for a moment that has 8
    bits or another shape."""
    for optimizer in optimizers:
        entries = getattr(optimizer, "state", {}).get(parameter) or {}
        is_rmsprop = isinstance(optimizer, torch.optim.RMSprop)
        moment = entries.get(_OF_RMSPROP if is_rmsprop else _OF_ADAM)
        if isinstance(moment, torch.Tensor) and moment.shape == parameter.shape \
                and local(moment).__class__ is local(parameter).__class__ \
                and (moment.is_floating_point() or moment.is_complex()):
            return moment
    return None


class _MomentSlot(Slot):
    def __init__(self, of: Slot, moment: torch.Tensor) -> None:
        vars(self).update(vars(of), number=FIRST_MOMENT + of.number, _parameter=moment)


class SecondMoments:
    """The moments have the order of the trained parameters. A missing one reads as zeros.

    decay  the fastest of any group; None: the optimizers have no second moment
    """

    def __init__(self, slots: Sequence[Slot], training: Training) -> None:
        self._slots = [slot for slot in slots if slot.role is Role.TRAINED]
        self._flat, self._training, self._copier = Flat(self._slots), training, PinnedCopier()
        self.size = self._flat.size
        is_double = any(slot.real_type == torch.float64 for slot in self._slots)
        self._dtype = torch.float64 if is_double else torch.float32
        decays = (_decay_in(optimizer, group) for optimizer in training.optimizers
                  for group in optimizer.param_groups)
        self.decay = min((decay for decay in decays if decay is not None), default=None)
        self._counter: Any = None  # a count of steps on a GPU, and how far it is ahead of ours
        self._ahead = 0.0

    def exist(self) -> bool:
        return any(moment_of(slot.source(), self._training.optimizers) is not None
                   for slot in self._slots)

    def _correction(self) -> float:
        """The factor 1 - beta^t of the first parameter. Those of the others differ only in the
        first steps."""
        for optimizer in self._training.optimizers:
            for group in optimizer.param_groups:
                for entries in map(getattr(optimizer, "state", {}).get, group["params"]):
                    if entries and _OF_ADAM in entries and "step" in entries:
                        decay = _decay_in(optimizer, group) or 0.0
                        return float(1 - decay ** self._count(entries["step"]))
        return 1.0

    def _count(self, step: Any) -> float:
        """A fused optimizer counts its steps on the GPU, and reading from there waits for the GPU.
        So this reads each counter once, and then counts along."""
        if not isinstance(step, torch.Tensor) or step.device.type == "cpu":
            return max(float(step), 1.0)
        if step is not self._counter:
            self._counter, self._ahead = step, float(step) - self._training.steps
        return max(self._training.steps + self._ahead, 1.0)

    def _runs(self, begin: int, count: int) -> Iterator[tuple[Flat, int, slice]]:
        """Splits a range into runs of moments that exist. Each has a Flat, the index of its first
        value in that Flat, and its place in the range."""
        pieces = ((slot, moment_of(slot.source(), self._training.optimizers), inside, place)
                  for slot, inside, place in self._flat.pieces(begin, count))
        for exists, run in itertools.groupby(pieces, lambda piece: piece[1] is not None):
            slots, moments, insides, places = zip(*run)
            if exists:
                yield (Flat(list(map(_MomentSlot, slots, moments))), insides[0].start,
                       slice(places[0].start, places[-1].stop))

    def are_on_device(self) -> bool:
        """Whether read() only queues copies on a GPU. Shards are gathered at once instead."""
        return is_on_device(self._flat) and not self._flat.is_distributed

    def read(self, begin: int, count: int) -> Callable[[], torch.Tensor]:
        """Returns a function that gives these values as bfloat16. Only that function waits for a
        GPU."""
        values, factor = torch.zeros(count, dtype=self._dtype, device="cpu"), self._correction()
        downloads = []
        for flat, first, place in self._runs(begin, count):
            if self.are_on_device():
                downloads.append((list(packed(flat, first, values[place])), values[place], first))
            else:
                self._copier.read(flat, values[place], first)

        def result() -> torch.Tensor:
            for download in downloads:
                self._copier.download(*download)
            return values.div_(factor).to(torch.bfloat16)

        return result

    def blend(self, values: torch.Tensor, begin: int, fraction: float) -> None:
        """Moves the moments from `begin` on this fraction of the way to the values."""
        wide = values.to(self._dtype).mul_(self._correction())
        for flat, first, place in self._runs(begin, len(wide)):
            self._copier.write(flat, wide[place], first, fraction=fraction)
