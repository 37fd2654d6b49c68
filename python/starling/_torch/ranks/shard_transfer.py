"""Moves ranges of tensors between the lead and the other ranks of its host.

A whole tensor may be larger than the free memory of a GPU. So values pass in *portions* of at most
one bucket, each with one collective:

    gather   each rank writes its shard into zeros, and the bytes are added up on the lead
    scatter  all ranks receive the portion, and each takes its shard

So a mix moves the model twice, or only once if the ranks hold copies. Values on a GPU use the
process groups of the program. NCCL refuses values in host memory, so those use the GlooGroup.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import TypeVar

import torch
import torch.distributed as dist

from ..tensors import gpu_copies
from ..tensors.access import changing_range, is_sharded, local, range_of
from ..tensors.rounding import Update
from .process_groups import GlooGroup, ranks_of
from .shard_layout import ShardLayout

_Key = TypeVar("_Key")
# Tensors, each with a range of its flattened real values. In a portion they follow each other.
Spans = Sequence[tuple[torch.Tensor, slice]]


def portions(spans: Iterable[tuple[_Key, slice]],
             value_bytes: int) -> Iterator[tuple[list[tuple[_Key, slice]], slice]]:
    """Cuts spans into portions. Yields the spans of each, and its place among all values."""
    most, first, count = gpu_copies.BUCKET_BYTES // value_bytes, 0, 0
    chosen: list[tuple[_Key, slice]] = []
    for key, inside in spans:
        start = inside.start
        while start < inside.stop:
            length = min(inside.stop - start, most - count)
            chosen.append((key, slice(start, start + length)))
            start, count = start + length, count + length
            if count == most:
                yield chosen, slice(first, first + count)
                chosen, first, count = [], first + count, 0
    if chosen:
        yield chosen, slice(first, first + count)


def _is_in_host(tensor: torch.Tensor) -> bool:
    return tensor.device.type == "cpu" and gpu_copies.api_of(tensor) is None


def _zeros_for(spans: Spans, dtype: torch.dtype) -> torch.Tensor:
    count = sum(inside.stop - inside.start for _, inside in spans)
    return local(spans[0][0]).new_zeros(count, dtype=dtype)


def _pieces(spans: Spans,
            portion: torch.Tensor) -> Iterator[tuple[torch.Tensor, slice, int, torch.Tensor]]:
    """Each span, its position in the portion, and its values there."""
    at = 0
    for tensor, inside in spans:
        yield tensor, inside, at, portion[at:at + inside.stop - inside.start]
        at += inside.stop - inside.start


class ShardTransfer:
    """All ranks call the same method together."""

    def __init__(self, gloo: GlooGroup) -> None:
        self._gloo, self._group = gloo, gloo.group

    def gather(self, spans: Spans, dtype: torch.dtype) -> torch.Tensor:
        """Returns the values of one portion. They are complete only on the lead."""
        portion = _zeros_for(spans, dtype)
        for tensor, inside, _, piece in _pieces(spans, portion):
            layout = ShardLayout(tensor)
            if layout.is_first and self._group.includes_lead(tensor):
                for run in layout.runs(inside, portion.device):
                    run.write(piece, range_of(local(tensor), run.own))
        data = portion.view(torch.uint8)  # a sum of floats would lose the sign of a zero
        if _is_in_host(portion):
            self._gloo.sum_at_lead(data)
        else:
            for axis in self._group.axes:
                dist.reduce(data, min(ranks_of(axis)), group=axis)
        return portion

    def scatter(self, spans: Spans, dtype: torch.dtype, update: Update,
                values: torch.Tensor | None) -> None:
        """Applies one portion of the lead to the tensors on all ranks.

        The ranks' copies of a tensor must stay equal. So for one that is not sharded, the lead
        applies the update, and the other ranks copy its result.

        values  the portion on the lead, and None elsewhere
        """
        portion = _zeros_for(spans, dtype)
        if values is not None:
            for tensor, inside, at, piece in _pieces(spans, portion.copy_(values)):
                if not is_sharded(tensor):
                    with changing_range(local(tensor), inside) as own:
                        update.at(at).apply(own, piece)
                        piece.copy_(own)
        self._broadcast(portion.view(torch.uint8))
        for tensor, inside, at, piece in _pieces(spans, portion):
            if is_sharded(tensor):
                for run in ShardLayout(tensor).runs(inside, portion.device):
                    with changing_range(local(tensor), run.own) as own:
                        update.at(at + run.first).apply(own, run.read(piece), run.offsets)
            elif values is None:
                with changing_range(local(tensor), inside) as own:
                    own.copy_(piece)

    def _broadcast(self, data: torch.Tensor) -> None:
        if _is_in_host(data):
            return self._gloo.broadcast(data)
        for axis in self._group.axes:
            dist.broadcast(data, min(ranks_of(axis)), group=axis)

    def sum(self, values: torch.Tensor) -> None:
        if _is_in_host(values):
            return self._gloo.sum(values)
        for axis in self._group.axes:
            dist.all_reduce(values, group=axis)
