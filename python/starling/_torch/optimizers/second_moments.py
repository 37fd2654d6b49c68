"""The second moments of Adam and its relatives, seen as one vector like that of the model.

A process that has made few steps has a second moment that is too small, by the factor 1 - beta^t.
With beta = 0.999, that is 0.1 after 100 steps. Adam corrects for it. So that hosts with different
counts can share their moments, read() divides by this factor, and blend() multiplies.

Only a state that has nothing but the entries of Adam or RMSprop is understood. Any other entry may
depend on the moment: centered RMSprop subtracts the square of its mean gradient, and the difference
could become negative. A host may lack the moment of one tensor, because it has 8 bits or another
optimizer. So a *flag* for each tensor follows the values, and a mean of both counts only the hosts
that have it.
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
_UNDERSTOOD = {_OF_ADAM: {"step", "exp_avg", "max_exp_avg_sq", "mu_product", _OF_ADAM},
               _OF_RMSPROP: {"step", "momentum_buffer", _OF_RMSPROP}}
_LEAST_FLAG = 1e-3  # a host without a weight has a tiny one


def _decay_in(optimizer: Any, group: dict[str, Any]) -> float | None:
    """The beta of the second moment. None: this optimizer has no second moment."""
    if isinstance(optimizer, torch.optim.RMSprop):
        return None if group.get("centered") else float(group["alpha"])
    is_like_adam = "eps" in group and len(group.get("betas") or ()) > 1
    return float(group["betas"][1]) if is_like_adam else None


def moment_of(parameter: torch.Tensor, optimizers: Sequence[Any]) -> Any:
    """The second moment of a parameter. None before its first gradient, for a moment that has 8
    bits or another shape, and in a state that is not understood."""
    for optimizer in optimizers:
        entries = getattr(optimizer, "state", {}).get(parameter) or {}
        name = _OF_RMSPROP if isinstance(optimizer, torch.optim.RMSprop) else _OF_ADAM
        moment = entries.get(name) if entries.keys() <= _UNDERSTOOD[name] else None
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

    flags  their count
    decay  the fastest of any group; None: the optimizers have no second moment
    """

    def __init__(self, slots: Sequence[Slot], training: Training) -> None:
        self._slots = [slot for slot in slots if slot.role is Role.TRAINED]
        self._flat, self._training, self._copier = Flat(self._slots), training, PinnedCopier()
        self.size, self.flags = self._flat.size, len(self._slots)
        self._numbers = {slot: k for k, slot in enumerate(self._slots)}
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

    def _runs(self, begin: int, count: int,
              flags: Sequence[float]) -> Iterator[tuple[Flat, int, slice, float]]:
        """Splits a range into runs of moments that exist, and have one flag. Each has a Flat, the
        index of its first value in that Flat, its place in the range, and that flag."""
        def flag_of(piece: tuple[Any, ...]) -> float:
            return 0.0 if piece[1] is None else flags[self._numbers[piece[0]]]

        pieces = ((slot, moment_of(slot.source(), self._training.optimizers), inside, place)
                  for slot, inside, place in self._flat.pieces(begin, count))
        for flag, run in itertools.groupby(pieces, flag_of):
            slots, moments, insides, places = zip(*run)
            if flag > _LEAST_FLAG:
                yield (Flat(list(map(_MomentSlot, slots, moments))), insides[0].start,
                       slice(places[0].start, places[-1].stop), flag)

    def are_on_device(self) -> bool:
        """Whether read() only queues copies on a GPU. Shards are gathered at once instead."""
        return is_on_device(self._flat) and not self._flat.is_distributed

    def read(self, begin: int, count: int) -> Callable[[], torch.Tensor]:
        """Returns a function that gives these values and all flags as bfloat16. Only that function
        waits for a GPU."""
        values, factor = torch.zeros(count, dtype=self._dtype, device="cpu"), self._correction()
        downloads, flags = [], [0.0] * self.flags
        for flat, first, place, _ in self._runs(begin, count, [1.0] * self.flags):
            for slot, _, _ in self._flat.pieces(begin + place.start, place.stop - place.start):
                flags[self._numbers[slot]] = 1.0
            if self.are_on_device():
                downloads.append((list(packed(flat, first, values[place])), values[place], first))
            else:
                self._copier.read(flat, values[place], first)

        def result() -> torch.Tensor:
            for download in downloads:
                self._copier.download(*download)
            return torch.cat([values.div_(factor).to(torch.bfloat16),
                              values.new_tensor(flags, dtype=torch.bfloat16)])

        return result

    def blend(self, values: torch.Tensor, begin: int, fraction: float) -> None:
        """Moves the moments from `begin` on this fraction of the way to the values, which end with
        the flags."""
        wide, factor = values[:-self.flags].to(self._dtype), self._correction()
        for flat, first, place, flag in self._runs(begin, len(wide), values[-self.flags:].tolist()):
            self._copier.write(flat, wide[place].mul_(factor / flag), first, fraction=fraction)
