"""Turns nested state with tensors into bytes and back. Unlike pickle, reading runs no code.

    8 bytes   the length of the JSON text, little-endian
    JSON      the state; each container and tensor is [kind, ...]
    the rest  the bytes of the tensors, in the order of the text

The state of an optimizer is larger than its model. So both directions take one tensor at a time.
"""

import collections
import dataclasses
import io
import itertools
import json
import math
from collections.abc import Callable, Iterable
from typing import Any

import torch

from ... import Refused
from .access import bytes_of, is_sharded, local

_SEQUENCES = {"list": list, "tuple": tuple, "set": set}
_LENGTH_BYTES = 8


class Opaque:
    """Stands for an object that is not plain data, such as a function. It does not travel, so the
    receiver keeps its own (completed())."""


class LocalShard:
    """The values of a DTensor that one rank holds."""

    def __init__(self, values: torch.Tensor) -> None:
        self.values = values


@dataclasses.dataclass
class RemoteTensor:
    """Stands for a tensor that other ranks hold. fetch() gathers its values when they are needed.
    """

    shape: torch.Size
    dtype: torch.dtype
    fetch: Callable[[], torch.Tensor]


def fetched(tensor: torch.Tensor | RemoteTensor) -> torch.Tensor:
    return tensor.fetch() if isinstance(tensor, RemoteTensor) else tensor


class ByteReader:
    """Reads bytes that arrive in blocks of any size. It asks for a block only when it needs it.

    left  the number of bytes that have not been read
    """

    def __init__(self, blocks: Iterable[Any], size: int) -> None:
        self.blocks, self.left, self._rest = iter(blocks), size, memoryview(b"")

    def require(self, size: int) -> int:
        if size > self.left:
            raise ValueError("the data ends too early")
        return size

    def fill(self, buffer: Any) -> Any:
        """Writes the next bytes to the buffer, and returns it."""
        empty = memoryview(buffer)
        self.left -= self.require(len(empty))
        while empty:
            self._rest = self._rest or memoryview(next(self.blocks))
            count = min(len(empty), len(self._rest))
            empty[:count] = self._rest[:count]
            empty, self._rest = empty[count:], self._rest[count:]
        return buffer


def _size_of(shape: Iterable[int], dtype: torch.dtype) -> int:
    return math.prod(shape) * torch.empty(0, dtype=dtype, device="cpu").element_size()


# An inner function that calls itself forms a reference cycle, which would keep all tensors alive.
# So these two stand on their own.
def _encode(value: Any, tensors: list[torch.Tensor | RemoteTensor]) -> Any:
    """The JSON form of a value. Its tensors are appended to the list."""
    if isinstance(value, (torch.Tensor, RemoteTensor)):
        values: Any = value if isinstance(value, RemoteTensor) else local(value)
        tensors.append(values)
        kind = "shard" if not isinstance(value, RemoteTensor) and is_sharded(value) else \
            "sparse" if getattr(values, "is_sparse", False) else "tensor"
        return [kind, str(values.dtype).removeprefix("torch."), list(values.shape)]
    if isinstance(value, dict):
        kind = "counter" if isinstance(value, collections.Counter) else "dict"
        return [kind, [[_encode(key, tensors), _encode(item, tensors)]
                       for key, item in value.items()]]
    for kind, sequence in _SEQUENCES.items():
        if isinstance(value, sequence):
            return [kind, [_encode(item, tensors) for item in value]]
    if type(value).__module__ == "numpy" and value.shape == ():
        value = value.item()
    return value if isinstance(value, (type(None), bool, int, float, str)) else ["foreign"]


def _decode(value: Any, reader: ByteReader | None) -> Any:
    """Undoes _encode(). Without a reader, each tensor is None."""
    if not isinstance(value, list):
        return value
    kind, *content = value
    if kind in ("tensor", "sparse", "shard"):
        if reader is None:
            return None
        tensor = _read_tensor(reader, *content)
        if kind == "shard":
            return LocalShard(tensor)
        return tensor.to_sparse() if kind == "sparse" else tensor
    if kind in ("dict", "counter"):
        items = {_decode(key, reader): _decode(item, reader) for key, item in content[0]}
        return items if kind == "dict" else collections.Counter(items)
    if kind == "foreign":
        return Opaque()
    return _SEQUENCES[kind](_decode(item, reader) for item in content[0])


def _read_tensor(reader: ByteReader, name: str, shape: list[int]) -> torch.Tensor:
    dtype = vars(torch)[name]
    if min(shape, default=0) < 0:
        raise ValueError("a tensor has a negative size")
    reader.require(_size_of(shape, dtype))
    tensor = torch.empty(shape, dtype=dtype, device="cpu")
    reader.fill(bytes_of(tensor).numpy())
    return tensor


def reader_of(state: Any) -> ByteReader:
    """The bytes of the state. Its tensors must not change until they have been read."""
    def block_of(tensor: torch.Tensor) -> Any:
        return bytes_of(tensor.to_dense() if tensor.is_sparse else tensor).numpy()

    tensors: list[torch.Tensor | RemoteTensor] = []
    text = json.dumps(_encode(state, tensors)).encode()
    head = len(text).to_bytes(_LENGTH_BYTES, "little") + text
    return ByteReader(itertools.chain([head], (block_of(fetched(one)) for one in tensors)),
                      len(head) + sum(_size_of(one.shape, one.dtype) for one in tensors))


def pack(state: Any) -> bytes:
    data = io.BytesIO()  # it grows in place, and getvalue() makes no copy
    data.writelines(reader_of(state).blocks)
    return data.getvalue()


def _read_text(reader: ByteReader) -> Any:
    length = int.from_bytes(reader.fill(bytearray(_LENGTH_BYTES)), "little")
    return json.loads(reader.fill(bytearray(reader.require(length))))


def outline(start: bytes) -> Any:
    """Reads the first bytes of a state. Returns the state without its tensors, or None if the bytes
    are too few."""
    try:
        return _decode(_read_text(ByteReader([start], len(start))), None)
    except (ValueError, TypeError, LookupError, RecursionError):  # unpack() will name the fault
        return None


def unpack(data: bytes | ByteReader) -> Any:
    """Errors: Refused if these are not the bytes of a state."""
    reader = data if isinstance(data, ByteReader) else ByteReader([data], len(data))
    try:
        return _decode(_read_text(reader), reader)
    except Refused:  # from the blocks of the reader
        raise
    except (ValueError, TypeError, LookupError, RecursionError) as error:
        raise Refused(f"the state of the other processes is unreadable ({error!r}); "
                      "all processes must use starling.torch of one release") from error


def map_tensors(state: Any, function: Callable[[Any, Any], Any], like: Any = None) -> Any:
    """A copy of a nested state, with function(tensor, other) in the place of each tensor.

    like  a similar state. `other` is the tensor that it has at the same place, or further outside:
          with like = {"state": [parameter]}, all moments of that parameter get it as `other`.
    """
    if isinstance(state, (torch.Tensor, RemoteTensor)):
        return function(state, like if isinstance(like, torch.Tensor) else None)
    if isinstance(like, (list, tuple)):
        like = dict(enumerate(like))

    def inner(key: Any, item: Any) -> Any:
        return map_tensors(item, function, like.get(key) if isinstance(like, dict) else like)

    if type(state) in (dict, collections.OrderedDict):
        return type(state)((key, inner(key, item)) for key, item in state.items())
    if type(state) in (list, tuple):
        return type(state)(inner(key, item) for key, item in enumerate(state))
    return state


def tensors_in(state: Any) -> list[torch.Tensor]:
    found: list[torch.Tensor] = []
    map_tensors(state, lambda tensor, _: found.append(tensor))
    return found


def _on_own_device(received: Any, own: Any) -> Any:
    if all(isinstance(one, torch.Tensor) and not is_sharded(one) for one in (received, own)):
        return received.to(own.device)
    return received


def as_own_setting(received: Any, own: Any) -> Any:
    """Gives a received setting the form of this process's own. For example, a learning rate may be
    a number in one process, and a tensor on a GPU in another."""
    is_number = received.numel() == 1 if isinstance(received, torch.Tensor) \
        else isinstance(received, (int, float))
    if is_number and isinstance(own, torch.Tensor) and own.numel() == 1:
        return torch.full_like(own, float(received))
    if is_number and isinstance(received, torch.Tensor) and isinstance(own, (int, float)):
        return received.item()
    return _on_own_device(received, own)


def completed(received: Any, own: Any, fitted: Callable[[Any, Any], Any] = _on_own_device) -> Any:
    """The received state, with this process's own object in the place of each Opaque one.

    fitted  gives any other value the form that it has in this process
    """
    if isinstance(received, Opaque):
        return own
    if type(received) is dict:
        known = own if isinstance(own, dict) else {}
        return {key: completed(item, known.get(key), fitted) for key, item in received.items()}
    if type(received) in (list, tuple):
        fits = isinstance(own, (list, tuple)) and len(own) == len(received)
        return type(received)(completed(item, own[k] if fits else None, fitted)
                              for k, item in enumerate(received))
    return fitted(received, own)
