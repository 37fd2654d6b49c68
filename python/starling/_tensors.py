"""The tensors of PyTorch models: which of them travel, and how they become one vector."""

import enum
import zlib
from collections.abc import Iterator, Sequence
from typing import Any

import torch

from . import Refused

HALF = (torch.bfloat16, torch.float16)
_AVERAGED = (*HALF, torch.float32, torch.float64, torch.complex64, torch.complex128)


class Role(enum.Enum):
    TRAINED = enum.auto()
    FROZEN = enum.auto()
    STATISTIC = enum.auto()  # of a normalization layer: it changes with each batch
    BUFFER = enum.auto()
    DISCRETE = enum.auto()  # it has no mean: integers, or a mask with infinite values


def is_sharded(tensor: torch.Tensor) -> bool:
    """Whether this is a DTensor. PyTorch 1 has no such class."""
    return hasattr(tensor, "device_mesh") and hasattr(tensor, "to_local")


def local(tensor: Any) -> torch.Tensor:
    """The values that this process holds, outside autograd. Writing to them changes the tensor."""
    with torch.no_grad():
        return (tensor.to_local() if is_sharded(tensor) else tensor).detach()


def bytes_of(tensor: torch.Tensor) -> torch.Tensor:
    """The bytes of the values in host memory. They may or may not be a copy."""
    values = tensor.resolve_conj().cpu().contiguous()
    return values.as_strided((values.numel(),), (1,)).view(torch.uint8)


def _is_dense(tensor: torch.Tensor) -> bool:
    return tensor.layout == torch.strided and not tensor.is_quantized and not tensor.is_meta


class Slot:
    """One parameter or buffer of a model. Errors: Refused for a parameter that cannot travel."""

    def __init__(self, name: str, module: torch.nn.Module, key: str) -> None:
        self.name, self._module, self._key = name, module, key
        # A parameter is kept, because FSDP puts other tensors in its place for a while.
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
            not self.is_parameter and not bool(torch.isfinite(self.values()).all())
        ):
            self.role = Role.DISCRETE

    def source(self) -> Any:
        """A buffer is looked up each time, because model.to() replaces it."""
        return self._module._buffers[self._key] if self._parameter is None else self._parameter

    def values(self) -> torch.Tensor:
        return local(self.source())

    def reals(self) -> torch.Tensor:
        """The values, with two real numbers for a complex one."""
        values = self.values()
        return torch.view_as_real(values) if values.is_complex() else values

    def digest(self) -> int:
        return zlib.crc32(bytes_of(self.values()).numpy())


def slots_of(models: Sequence[torch.nn.Module], caches: bool) -> list[Slot]:
    """All parameters, then all dense buffers. A tensor that several modules share appears once.

    caches  include the buffers that are not in state_dict()
    """
    reshard(models)
    slots, seen = [], set()
    for table in ("_parameters", "_buffers"):
        for prefix, module in (pair for model in models for pair in model.named_modules()):
            for key, tensor in getattr(module, table).items():
                if tensor is None or id(tensor) in seen:
                    continue
                is_cache = key in module._non_persistent_buffers_set and not caches
                if table == "_buffers" and (is_cache or not _is_dense(tensor)):
                    continue
                seen.add(id(tensor))
                slots.append(Slot(f"{prefix}.{key}".lstrip("."), module, key))
    return slots


def reshard(models: Sequence[Any]) -> None:
    """After a forward pass alone, FSDP2 keeps whole parameters that ignore their shards."""
    for module in (module for model in models for module in model.modules()):
        if any(kind.__name__ == "FSDPModule" for kind in type(module).__mro__):
            module.reshard()


def shard_of(slots: Sequence[Slot]) -> tuple[int, int]:
    """Which part of the model this process holds, and the number of parts."""
    best = (0, 1)
    for tensor in (slot.source() for slot in slots if is_sharded(slot.source())):
        mesh, index, count = tensor.device_mesh, 0, 1
        for axis, position in enumerate(mesh.get_coordinate()):
            index, count = index * mesh.size(axis) + position, count * mesh.size(axis)
        if count > best[1]:
            best = (index, count)
    return best


class Flat:
    """Tensors, seen as one long vector. A range of it can be copied to the host and back."""

    def __init__(self, slots: Sequence[Slot]) -> None:
        self._slots = slots
        self._sizes = [slot.reals().numel() for slot in slots]
        self.size = sum(self._sizes)
        self._variances = [slot for slot in slots
                           if slot.role is Role.STATISTIC and slot.name.endswith("running_var")]

    def _pieces(self, part: torch.Tensor, begin: int) -> Iterator[tuple[Any, slice, Any]]:
        """Each tensor that the part touches, the range in it, and the piece of the part."""
        offset = -begin
        for slot, size in zip(self._slots, self._sizes):
            first, last = max(offset, 0), min(offset + size, len(part))
            if first < last:
                tensor = slot.reals()
                if tensor.numel() != size:
                    raise Refused(f"{slot.name} has {tensor.numel()} values, but had {size} in "
                                  "attach(); close the node and attach again")
                yield tensor, slice(first - offset, last - offset), part[first:last]
            offset += size

    def variances(self) -> list[tuple[torch.Tensor, torch.Tensor]]:
        """Those of the normalization layers, each with a copy."""
        return [(slot.values(), slot.values().clone()) for slot in self._variances]

    def read(self, part: torch.Tensor, begin: int = 0) -> torch.Tensor:
        """Fills the part with the values from `begin` on, and returns it."""
        for tensor, where, piece in self._pieces(part, begin):
            piece.copy_(tensor.reshape(-1)[where])
        return part

    def write(self, part: torch.Tensor, begin: int = 0, *, add: int = 0) -> None:
        """Copies the part to the values from `begin` on, or adds it `add` times to them."""
        for tensor, where, piece in self._pieces(part, begin):
            dense = tensor.contiguous()  # a copy for formats such as channels_last
            if add:
                dense.view(-1)[where].add_(piece.to(dense.device), alpha=add)
            else:
                dense.view(-1)[where].copy_(piece)
            if dense is not tensor:
                tensor.copy_(dense)


def vector_type(slots: Sequence[Slot], half: bool, most: float) -> torch.dtype:
    """The type of a vector for these tensors.

    half  whether the node accepts a half type
    most  a half type is chosen if at least this share of the values has it
    """
    sizes: dict[torch.dtype, int] = {}
    for reals in (slot.reals() for slot in slots):
        sizes[reals.dtype] = sizes.get(reals.dtype, 0) + reals.numel()
    for dtype in HALF if half else ():
        if sizes.get(dtype, 0) >= most * sum(sizes.values()):
            return dtype
    return torch.float64 if torch.float64 in sizes else torch.float32
