"""The tensors of a model, seen as one long vector.

A *slot* is one parameter or buffer. A Flat puts slots in a row, so that any range of their values
can be copied out and back. It holds no values itself.
"""

import bisect
import contextlib
import enum
import itertools
import zlib
from collections.abc import Iterator, Sequence
from typing import Any, Protocol

import torch

from ... import Refused
from .access import bytes_of, changing_range, is_sharded, local, range_of, reals, reshard
from .rounding import HALF, Update, is_plain

_AVERAGED = (*HALF, torch.float32, torch.float64, torch.complex64, torch.complex128)
MOST_RANGES = 8  # of the model, that one step with slices changes
_NAMED = 3  # tensors in one message


class Role(enum.Enum):
    TRAINED = enum.auto()
    FROZEN = enum.auto()
    STATISTIC = enum.auto()  # of a normalization layer: it changes with each batch
    BUFFER = enum.auto()
    DISCRETE = enum.auto()  # it has no mean: integers, or a mask with infinite values


def _is_dense(tensor: torch.Tensor) -> bool:
    return tensor.layout == torch.strided and not tensor.is_quantized and not tensor.is_meta


class WholeTensors(Protocol):
    """Gives access to whole tensors of which several ranks hold copies or shards
    (ranks/replica.py).

    spans  the numbers of slots, each with a range of its real values; together they fill the part
    """

    def read(self, spans: Sequence[tuple[int, slice]], part: torch.Tensor) -> None: ...

    def write(self, spans: Sequence[tuple[int, slice]], part: torch.Tensor,
              update: Update) -> None: ...

    def whole(self, number: int) -> torch.Tensor: ...


class Slot:
    """One parameter or buffer of a model. Errors: Refused for a parameter that cannot travel.

    number   is equal on all ranks of a host, so an order to them can name the tensor by it
    replica  if it is given, all methods concern the whole tensor, and else the part on this rank
    """

    def __init__(self, name: str, module: torch.nn.Module, key: str, number: int,
                 replica: WholeTensors | None) -> None:
        self.name, self._module, self._key = name, module, key
        self.number, self.replica = number, replica
        # FSDP2 puts other tensors in the place of a parameter for a while, so this keeps the real
        # one.
        self._parameter = module._parameters.get(key)
        self.is_parameter = self._parameter is not None
        source = self.source()
        if torch.nn.parameter.is_lazy(source):
            raise Refused(f"{name} has no shape yet; run the model once before attach()")
        if not _is_dense(source):
            raise Refused(f"{name} is sparse, quantized or on the meta device; "
                          "expected a dense tensor with values")
        if self.is_parameter:
            if source.requires_grad and source.dtype not in _AVERAGED:
                raise Refused(f"{name} has the type {source.dtype}; train it in float16, bfloat16, "
                              "float32, float64, complex64 or complex128")
            self.role = Role.TRAINED if source.requires_grad else Role.FROZEN
        else:
            self.role = Role.STATISTIC if key in ("running_mean", "running_var") else Role.BUFFER
        if source.dtype not in _AVERAGED or (
            not self.is_parameter and not bool(torch.isfinite(local(source)).all())
        ):
            self.role = Role.DISCRETE

    def source(self) -> Any:
        """The tensor itself. A buffer is looked up each time, because model.to() replaces it."""
        return self._module._buffers[self._key] if self._parameter is None else self._parameter

    @property
    def shape(self) -> torch.Size:
        source = self.source()
        return torch.Size((source if self.replica else local(source)).shape)

    @property
    def size(self) -> int:
        """The number of real values. A complex one counts twice."""
        return self.shape.numel() * (2 if self.source().is_complex() else 1)

    @property
    def real_type(self) -> torch.dtype:
        dtype: torch.dtype = self.source().dtype
        return {torch.complex64: torch.float32, torch.complex128: torch.float64}.get(dtype, dtype)

    @property
    def is_distributed(self) -> bool:
        """Whether other ranks hold some of the values."""
        return self.replica is not None and is_sharded(self.source())

    def values(self) -> torch.Tensor:
        """They may or may not be a copy. Values from several ranks are gathered in host memory."""
        if self.replica and self.is_distributed:
            return self.replica.whole(self.number)
        return local(self.source())

    def assign(self, values: torch.Tensor) -> None:
        """Overwrites the tensor, on all ranks."""
        if self.replica is None:
            local(self.source()).copy_(values)
        else:
            part = reals(values.to(self.source().dtype)).reshape(-1)
            self.replica.write([(self.number, slice(0, self.size))], part, Update())

    def digest(self) -> int:
        return zlib.crc32(bytes_of(self.values()).numpy())


def listed(slots: Sequence[Slot]) -> str:
    """The first names, for a message."""
    more = f" and {len(slots) - _NAMED} more tensors" if len(slots) > _NAMED else ""
    return ", ".join(slot.name for slot in slots[:_NAMED]) + more


def slots_of(models: Sequence[torch.nn.Module], caches: bool,
             replica: WholeTensors | None = None) -> list[Slot]:
    """All parameters, then all dense buffers. A tensor that several modules share appears once.

    caches  include the buffers that are not in state_dict()
    """
    reshard(models)
    slots, seen, numbers = [], set(), itertools.count()
    for table in ("_parameters", "_buffers"):
        for prefix, module in (pair for model in models for pair in model.named_modules()):
            for (key, tensor), number in zip(getattr(module, table).items(), numbers):
                if tensor is None or id(tensor) in seen:
                    continue
                is_cache = key in module._non_persistent_buffers_set and not caches
                if table == "_buffers" and (is_cache or not _is_dense(tensor)):
                    continue
                seen.add(id(tensor))
                slots.append(Slot(f"{prefix}.{key}".lstrip("."), module, key, number, replica))
    return slots


def shard_of(slots: Sequence[Slot]) -> tuple[int, int]:
    """Which shard of the model this rank holds, and the number of shards."""
    best = (0, 1)
    for tensor in (slot.source() for slot in slots if is_sharded(slot.source())):
        mesh, index, count = tensor.device_mesh, 0, 1
        for axis, position in enumerate(mesh.get_coordinate()):
            index, count = index * mesh.size(axis) + position, count * mesh.size(axis)
        if count > best[1]:
            best = (index, count)
    return best


class Flat:
    """Tensors, seen as one long vector. A range of it can be copied out and back."""

    def __init__(self, slots: Sequence[Slot]) -> None:
        self._slots = slots
        self._sizes = [slot.size for slot in slots]
        self._ends = list(itertools.accumulate(self._sizes))
        self.size = sum(self._sizes)
        self._replica = slots[0].replica if slots else None
        self.is_distributed = any(slot.is_distributed for slot in slots)
        self._variances = {slot for slot in slots
                           if slot.role is Role.STATISTIC and slot.name.endswith("running_var")}

    def pieces(self, begin: int, count: int) -> Iterator[tuple[Slot, slice, slice]]:
        """Each slot that this range touches, with the place of the common values in both.

        With two slots of 10 values, the values 8 to 12 give (first, 8:10, 0:2) and (second,
        0:3, 2:5).
        """
        for k in range(bisect.bisect_right(self._ends, begin), len(self._slots)):
            slot, size = self._slots[k], self._sizes[k]
            if (offset := self._ends[k] - size - begin) >= count:
                break
            first, last = max(offset, 0), min(offset + size, count)
            if first < last:
                if slot.size != size:
                    raise Refused(f"{slot.name} has {slot.size} values, but had {size} in "
                                  "attach(); close the node and attach again")
                yield slot, slice(first - offset, last - offset), slice(first, last)

    def spans(self, begin: int, count: int) -> list[tuple[int, slice]]:
        """The same for the other ranks of a host, as in WholeTensors."""
        return [(slot.number, inside) for slot, inside, _ in self.pieces(begin, count)]

    def read(self, part: torch.Tensor, begin: int = 0) -> torch.Tensor:
        """Fills the part with the values from `begin` on, and returns it."""
        if self._replica and self.is_distributed:
            self._replica.read(self.spans(begin, len(part)), part)
            return part
        for slot, inside, piece in self.pieces(begin, len(part)):
            part[piece].copy_(range_of(slot.values(), inside))
        return part

    def write(self, part: torch.Tensor, begin: int = 0, *, add: int = 0, seed: int = 0,
              fraction: float = 1.0) -> None:
        """Copies the part to the values from `begin` on, or adds it `add` times to them.

        seed, fraction  as in Update
        """
        update = Update(begin, add, seed, fraction)
        if self._replica:
            return self._replica.write(self.spans(begin, len(part)), part, update)
        for slot, inside, piece in self.pieces(begin, len(part)):
            with changing_range(slot.values(), inside) as own:
                update.at(piece.start).apply(own, part[piece])

    def plain_views(self, part: range, dtype: torch.dtype) -> list[tuple[int, torch.Tensor]]:
        """The memory of these values, each piece with its first position, if C code may add to all
        of it. Else this is empty."""
        if self._replica or dtype in HALF:
            return []
        pieces = [(slot.values(), inside, piece)
                  for slot, inside, piece in self.pieces(part.start, len(part))]
        if not all(is_plain(values, dtype) for values, _, _ in pieces):
            return []
        return [(part.start + piece.start, values.view(-1)[inside])
                for values, inside, piece in pieces]

    @contextlib.contextmanager
    def keeping_valid(self, part: range | None = None) -> Iterator[None]:
        """Keeps the variances of batch normalization from becoming negative during the block.

        Say that a mix lowers a variance by 0.3, but the training has shrunk it to 0.2 while the mix
        was in flight. The sum would be -0.1, so this value keeps its 0.2.

        part  the values that the block may change; None: all
        """
        begin, count = (part.start, len(part)) if part else (0, self.size)
        before = [(slot, slot.values().clone()) for slot, _, _ in self.pieces(begin, count)
                  if slot in self._variances] if self._variances else []
        try:
            yield
        finally:
            for slot, old in before:
                now = slot.values()
                slot.assign(torch.where(now < 0, old, now))
