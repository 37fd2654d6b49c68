"""Which values of a DTensor this rank holds, so that a range of them can move without the rest.

Each placement cuts the indices of one dimension. The local tensor has all combinations of the
indices that remain, in ascending order. So any range of the whole, flattened tensor meets one range
of the local one.

Take a matrix of 4 x 4 on two ranks. FSDP2 cuts its rows, so rank 1 has the values 8 to 15, without
gaps. Tensor parallelism may cut its columns, so rank 1 has 2, 3, 6, 7, 10, 11, 14 and 15.

Source  Shard and _StridedShard in torch/distributed/tensor/placement_types.py
"""

import bisect
import math
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

import torch

from ... import Refused
from ..tensors.access import is_sharded, local

_MOST_OFFSETS = 1 << 20  # in one run; each takes 8 bytes on the device, a few times


class LocalRun(NamedTuple):
    """A range of local values, and where they lie in a range of the whole tensor.

    offsets  of each value, from `first` on; None: they have no gaps
    """

    own: slice
    first: int
    offsets: torch.Tensor | None

    def read(self, piece: torch.Tensor) -> torch.Tensor:
        rest = piece[self.first:]
        return rest[:self.own.stop - self.own.start] if self.offsets is None else rest[self.offsets]

    def write(self, piece: torch.Tensor, values: torch.Tensor) -> None:
        if self.offsets is None:
            self.read(piece).copy_(values)
        else:
            piece[self.first:][self.offsets] = values.to(piece.device, piece.dtype)


def _chunk(indices: Sequence[int], count: int, k: int) -> Sequence[int]:
    """Chunk k of `count`, cut as by torch.chunk(): 5 indices in 4 chunks are 2, 2, 1 and 0 long."""
    size = -(-len(indices) // count)
    return indices[k * size:(k + 1) * size]


def _cut(indices: Sequence[int], count: int, k: int, earlier: int) -> Sequence[int]:
    """Cuts the indices into `earlier` parts, and takes chunk k of each part."""
    if earlier == 1:
        return _chunk(indices, count, k)
    return [index for part in range(earlier)
            for index in _chunk(_chunk(indices, earlier, part), count, k)]


def _cuts_of_fsdp(placements: Sequence[Any], counts: Sequence[int]) -> list[tuple[int, bool]]:
    """The axes of the mesh in the order in which FSDP2 cuts, and whether each cut is strided.

    FSDP2 cuts what tensor parallelism has left, and writes that down as a strided shard before it.
    distribute_tensor() takes these placements from left to right, which differs for uneven rows.
    """
    def is_last(axis: int) -> bool:
        factor = int(getattr(placements[axis], "split_factor", 1))
        return factor > 1 and factor == math.prod(
            count for later, count in zip(placements[axis + 1:], counts[axis + 1:])
            if getattr(later, "dim", None) == placements[axis].dim)

    axes = range(len(placements))
    return [(axis, True) for axis in axes if not is_last(axis)] \
        + [(axis, False) for axis in reversed(axes) if is_last(axis)]


class ShardLayout:
    """The part of a DTensor that this rank holds. Of any other tensor, it holds all.

    indices   those that it holds, for each dimension.
              A last dimension has the two parts of a complex value.
    parts     the number of different shards
    is_first  this is the first of the ranks that hold this shard
    Errors    Refused for placements that it does not know
    """

    def __init__(self, tensor: Any, name: str = "a tensor") -> None:
        self.indices: list[Sequence[int]] = [range(size) for size in tensor.shape]
        self.parts, self.is_first = 1, True
        if is_sharded(tensor) and not self._place(tensor):
            raise Refused(f"{name} has the placements {tensor.placements} and the local shape "
                          f"{list(local(tensor).shape)}; expected shards or copies as "
                          "distribute_tensor() makes them, on a mesh with this rank")
        self._shape = [*tensor.shape, 2 if tensor.is_complex() else 1]
        self.indices.append(range(self._shape[-1]))

    def _place(self, tensor: Any) -> bool:
        mesh = tensor.device_mesh
        if (coordinate := mesh.get_coordinate()) is None:
            return False
        placements, own = tensor.placements, local(tensor)
        counts = [mesh.size(axis) for axis in range(len(placements))]
        for placement, count, k in zip(placements, counts, coordinate):
            if placement.is_replicate():
                self.is_first &= k == 0
            elif hasattr(placement, "dim"):
                self.parts *= count
            else:
                return False
        for cuts in (_cuts_of_fsdp(placements, counts), [(k, True) for k in range(len(counts))]):
            self.indices = [range(size) for size in tensor.shape]
            for axis, is_strided in cuts:
                if not (placement := placements[axis]).is_replicate():
                    self.indices[placement.dim] = _cut(
                        self.indices[placement.dim], counts[axis], coordinate[axis],
                        int(getattr(placement, "split_factor", 1)) if is_strided else 1)
            shape = [len(indices) for indices in self.indices]
            if shape == list(own.shape) or math.prod(shape) == own.numel() == 0:
                return True
        return False

    def _count_before(self, position: int) -> int:
        """How many local values lie before this position in the whole tensor."""
        count, whole, own = 0, math.prod(self._shape), math.prod(map(len, self.indices))
        for size, indices in zip(self._shape, self.indices) if own else ():
            whole, own = whole // size, own // len(indices)
            index, position = divmod(position, whole)
            k = bisect.bisect_left(indices, index)
            count += k * own
            if k == len(indices) or indices[k] != index:
                break
        return count

    def _position(self, number: Any, tables: Sequence[Any]) -> Any:
        """The position in the whole tensor of the local value with this number. It also takes a
        tensor of such numbers."""
        position, stride = 0, 1
        for size, indices in zip(reversed(self._shape), reversed(tables)):
            position = position + indices[number % len(indices)] * stride
            number, stride = number // len(indices), stride * size
        return position

    def runs(self, inside: slice, device: torch.device) -> Iterator[LocalRun]:
        """The local values in this range of the whole tensor."""
        begin, end = self._count_before(inside.start), self._count_before(inside.stop)
        if begin == end:
            return
        first, last = (self._position(k, self.indices) for k in (begin, end - 1))
        if last - first == end - 1 - begin:
            yield LocalRun(slice(begin, end), first - inside.start, None)
            return
        tables = [torch.tensor(indices, dtype=torch.int64, device=device)
                  for indices in self.indices]
        for start in range(begin, end, _MOST_OFFSETS):
            stop = min(start + _MOST_OFFSETS, end)
            positions = self._position(torch.arange(start, stop, device=device), tables)
            yield LocalRun(slice(start, stop), 0, positions - inside.start)
