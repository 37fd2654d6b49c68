"""Reads and writes the values of one tensor: sharded or not, real or complex, in any memory format.
"""

import contextlib
from collections.abc import Iterator, Sequence
from typing import Any

import torch


def is_sharded(tensor: torch.Tensor) -> bool:
    """Whether this is a DTensor. PyTorch 1 has no such class, so this looks at the attributes."""
    return hasattr(tensor, "device_mesh") and hasattr(tensor, "to_local")


def local(tensor: Any) -> torch.Tensor:
    """The values that this process holds, outside autograd. Writing to them changes the tensor."""
    with torch.no_grad():
        return (tensor.to_local() if is_sharded(tensor) else tensor).detach()


def bytes_of(tensor: torch.Tensor) -> torch.Tensor:
    """The bytes of the values, in host memory. They may or may not be a copy."""
    values = tensor.resolve_conj().cpu().contiguous()
    return values.as_strided((values.numel(),), (1,)).view(torch.uint8)


def reals(values: torch.Tensor) -> torch.Tensor:
    """A view in which each complex value is two real ones."""
    return torch.view_as_real(values) if values.is_complex() else values


def _rows(tensor: torch.Tensor, inside: slice) -> tuple[torch.Tensor, slice]:
    """A view that covers this range of the flattened real values, and the range inside that view.

    Flattening would copy all of a tensor in a format such as channels_last. So the view has only
    the rows that the range touches: for the shape (100, 10) and the values 25 to 44, these are rows
    2 to 4.
    """
    values = reals(tensor)
    if values.is_contiguous():
        return values, inside
    width = values[0].numel()
    first = inside.start // width
    return values[first:-(-inside.stop // width)], \
        slice(inside.start - first * width, inside.stop - first * width)


def range_of(tensor: torch.Tensor, inside: slice) -> torch.Tensor:
    """This range of the flattened real values. It may or may not be a copy."""
    rows, inside = _rows(tensor, inside)
    return rows.reshape(-1)[inside]


@contextlib.contextmanager
def changing_range(tensor: torch.Tensor, inside: slice) -> Iterator[torch.Tensor]:
    """As range_of(), but what the block writes to the values reaches the tensor."""
    rows, inside = _rows(tensor, inside)
    dense = rows.contiguous()
    yield dense.view(-1)[inside]
    if dense is not rows:
        rows.copy_(dense)


def reshard(models: Sequence[Any]) -> None:
    """Makes FSDP2 return to its shards. After a forward pass without a backward pass, it keeps
    whole parameters, and these would not see a write to the shards."""
    for module in (module for model in models for module in model.modules()):
        if any(kind.__name__ == "FSDPModule" for kind in type(module).__mro__):
            module.reshard()
