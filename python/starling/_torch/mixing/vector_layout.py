"""Chooses the tensors that form the vector of the node. The rest are extra_tensors.py."""

import collections
from collections.abc import Sequence

import torch

from ..._library_rules import Capabilities
from ..tensors.flat import Role, Slot
from ..tensors.rounding import HALF

_MOSTLY = 0.75  # of the values


def carries_all(can: Capabilities) -> bool:
    """Extra tensors need exact means, and a checkpoint of the node has only its vector. In both
    cases, the vector must also hold frozen parameters and buffers."""
    return not can.means or can.has_checkpoints


def vector_of(slots: Sequence[Slot], can: Capabilities) -> tuple[list[Slot], torch.dtype]:
    """The tensors in the vector, and its type."""
    if carries_all(can):
        carried = [slot for slot in slots if slot.role is not Role.DISCRETE
                   and (slot.is_parameter or can.outer == "none")]
        return carried, _type_for(carried, (), 1)
    roles = (Role.TRAINED, Role.STATISTIC) if can.plain else (Role.TRAINED,)
    carried = [slot for slot in slots if slot.role in roles]
    # A model in bfloat16 often keeps its normalization layers in float32. Where mixes wait, these
    # few tensors become extra tensors, and the vector needs half the bytes.
    dtype = _type_for(carried, HALF if can.plain else (), _MOSTLY if can.waits else 1)
    return [slot for slot in carried if dtype not in HALF or slot.real_type == dtype], dtype


def _type_for(slots: Sequence[Slot], halves: Sequence[torch.dtype], least: float) -> torch.dtype:
    """One of the `halves` if at least this share of the values has it, and else the widest type."""
    sizes: collections.Counter[torch.dtype] = collections.Counter()
    for slot in slots:
        sizes[slot.real_type] += slot.size
    widest = torch.float64 if torch.float64 in sizes else torch.float32
    return next((dtype for dtype in halves if sizes[dtype] >= least * sizes.total()), widest)
