"""Copies between a model on GPUs and a vector in host memory.

A copy of one tensor from pageable memory blocks its thread, and stops the GPU's work. Pinned memory
for a whole model is scarce. So tensors are packed into buckets on their device, and each bucket
passes through one of two pinned buffers, on a side stream. The rules of CUDA that this obeys:

1. Streams do not wait for each other. A bucket has the event after which it may be used.
2. The allocator reuses memory as soon as the stream that allocated it is done with it. So each
   other stream that uses a bucket is recorded on it. For the same reason, even an empty bucket has
   an event: work that was queued before may still use its memory.
3. The host may touch a pinned buffer only after the event of its last copy.
4. PyTorch rounds pinned memory up to a power of two.
5. While the program captures a CUDA graph, no other thread may wait for an event or pin memory,
   unless that thread has chosen the relaxed mode of capture.

Source  "CUDA semantics" and Tensor.record_stream in the manual of PyTorch
"""

import collections
import contextlib
import ctypes
import dataclasses
import itertools
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

import torch

from .access import local
from .flat import Flat, Slot

BUCKET_BYTES = 1 << 26
_RELAXED_CAPTURE = 2  # in CUstreamCaptureMode and hipStreamCaptureMode


def api_of(tensor: torch.Tensor) -> Any:
    """The module with the streams of this tensor's device. None: the device needs plain copies."""
    return torch.cuda if tensor.is_cuda else None


def pinned_bytes(count: int) -> torch.Tensor:
    return torch.empty(count, dtype=torch.uint8, device="cpu", pin_memory=True)


def relax_capture() -> None:
    """Chooses the relaxed mode of capture for this thread (rule 5). PyTorch has no such call, so
    this asks the driver."""
    name, prefix = ("libtorch_hip.so", "hip") if torch.version.hip else ("libcuda.so.1", "cu")
    try:
        library = ctypes.CDLL(name, os.RTLD_NOLOAD)
    except OSError:  # without a driver, nothing captures
        return
    mode = ctypes.c_int(_RELAXED_CAPTURE)
    library[prefix + "ThreadExchangeStreamCaptureMode"](ctypes.byref(mode))


def _event_now(tensor: torch.Tensor) -> Any:
    """An event after all work that this thread has queued for the device of the tensor."""
    if (api := api_of(tensor)) is None:
        return None
    event = api.Event(blocking=True)  # a thread that waits for it sleeps
    event.record(api.current_stream(tensor.device))
    return event


@dataclasses.dataclass
class Bucket:
    """A copy of the values of a Flat from `begin` on, on the device of their tensors.

    ready  the event after which they may be used; None in host memory
    """

    begin: int
    values: torch.Tensor
    ready: Any = None

    def claim(self) -> None:
        """Lets the current stream use the values."""
        if self.ready is not None:
            stream = api_of(self.values).current_stream(self.values.device)
            stream.wait_event(self.ready)
            self.values.record_stream(stream)

    def release(self) -> "Bucket":
        """Notes that the current stream has queued all its work on the values."""
        self.ready = _event_now(self.values)
        return self

    def part_of(self, host: torch.Tensor, begin: int) -> torch.Tensor:
        return host[self.begin - begin:][:len(self.values)]

    def unpack(self, flat: Flat, add: int, seed: int, fraction: float = 1.0) -> None:
        self.claim()
        flat.write(self.values, self.begin, add=add, seed=seed, fraction=fraction)


def empty_buckets(flat: Flat, begin: int, like: torch.Tensor,
                  on_stream: Callable[[torch.Tensor], Any] = contextlib.nullcontext,
                  ) -> Iterator[Bucket]:
    """Buckets with room for as many values from `begin` on as `like` has, and of its type.

    on_stream  gives the context in which the memory beside a tensor is allocated
    """
    most = BUCKET_BYTES // like.element_size()
    pieces = ((local(slot.source()), piece) for slot, _, piece in flat.pieces(begin, len(like)))
    for _, run in itertools.groupby(pieces, lambda pair: (pair[0].device, api_of(pair[0]))):
        tensors, ranges = zip(*run)
        for first in range(ranges[0].start, ranges[-1].stop, most):
            with on_stream(tensors[0]):
                values = tensors[0].new_empty(min(most, ranges[-1].stop - first), dtype=like.dtype)
                bucket = Bucket(begin + first, values).release()
            yield bucket


def packed(flat: Flat, begin: int, like: torch.Tensor) -> Iterator[Bucket]:
    """The same buckets, filled with the values of the model."""
    for bucket in empty_buckets(flat, begin, like):
        flat.read(bucket.values, bucket.begin)
        yield bucket.release()


def choose_device(buckets: Iterable[Bucket]) -> None:
    """Call this first in a new thread. Otherwise the thread would make a context on device 0, which
    costs memory there, or it would spoil the capture of a CUDA graph."""
    if first := next((bucket for bucket in buckets if bucket.ready), None):
        api_of(first.values).set_device(first.values.device)
        relax_capture()


def is_on_device(flat: Flat, begin: int = 0, count: int | None = None) -> bool:
    """Whether any of these values is on a GPU."""
    pieces = flat.pieces(begin, flat.size if count is None else count)
    return any(api_of(local(slot.source())) for slot, _, _ in pieces)


def event_after_work(flat: Flat) -> Any:
    """An event after the work that is queued on the first GPU of the model. None: it has none."""
    tensors = (local(slot.source()) for slot, _, _ in flat.pieces(0, flat.size))
    return next(filter(None, map(_event_now, tensors)), None)


@dataclasses.dataclass
class _Pinned:
    memory: torch.Tensor | None = None
    copied: Any = None  # the event of its last copy

    def take(self, like: torch.Tensor) -> torch.Tensor:
        if self.copied is not None:
            self.copied.synchronize()
        count = len(like) * like.element_size()
        if self.memory is None or len(self.memory) < count:
            self.memory = pinned_bytes(1 << (count - 1).bit_length())
        return self.memory[:count].view(like.dtype)


class PinnedCopier:
    """Copies buckets through two pinned buffers, with a side stream on each device.

    Threads  one at a time
    """

    def __init__(self) -> None:
        self._buffers = itertools.cycle((_Pinned(), _Pinned()))
        self._streams: dict[torch.device, Any] = {}

    def _on_side_stream(self, tensor: torch.Tensor) -> Any:
        if (api := api_of(tensor)) is None:
            return contextlib.nullcontext()
        if tensor.device not in self._streams:
            self._streams[tensor.device] = api.Stream(tensor.device)
        return api.stream(self._streams[tensor.device])

    @contextlib.contextmanager
    def _copying(self, bucket: Bucket) -> Iterator[torch.Tensor]:
        """Gives the block a pinned buffer for a copy on the side stream. bucket.ready then marks
        the end of that copy."""
        buffer = next(self._buffers)
        with self._on_side_stream(bucket.values):
            bucket.claim()
            try:
                yield buffer.take(bucket.values)
            finally:
                buffer.copied = bucket.release().ready

    def download(self, buckets: Iterable[Bucket], host: torch.Tensor, begin: int) -> None:
        """Copies the buckets to a vector in host memory, whose first value is that at `begin`."""
        on_their_way: collections.deque[tuple[Bucket, torch.Tensor]] = collections.deque()

        def land(all_but: int) -> None:
            while len(on_their_way) > all_but:
                bucket, pinned = on_their_way.popleft()
                bucket.ready.synchronize()
                bucket.part_of(host, begin).copy_(pinned)

        for bucket in buckets:
            if bucket.ready is None:
                bucket.part_of(host, begin).copy_(bucket.values)
                continue
            with self._copying(bucket) as pinned:
                pinned.copy_(bucket.values, non_blocking=True)
            on_their_way.append((bucket, pinned))
            land(all_but=1)
        land(all_but=0)

    def upload(self, bucket: Bucket, host: torch.Tensor, begin: int, *,
               subtract: bool = False) -> Bucket:
        """Copies values from host memory to the bucket. With `subtract`, the bucket gets those
        values minus its own: the change that a mix has made."""
        part, own = bucket.part_of(host, begin), bucket.values
        with self._copying(bucket) if bucket.ready else contextlib.nullcontext() as pinned:
            arrived = torch.empty_like(own) if subtract else own
            if pinned is None:
                arrived.copy_(part)
            else:
                arrived.copy_(pinned.copy_(part), non_blocking=True)
            if subtract:
                torch.sub(arrived, own, out=own)
        return bucket

    def read(self, flat: Flat, host: torch.Tensor, begin: int = 0) -> torch.Tensor:
        """As Flat.read(). The values are complete when it returns."""
        if not is_on_device(flat, begin, len(host)):
            return flat.read(host, begin)
        self.download(packed(flat, begin, host), host, begin)
        return host

    def write(self, flat: Flat, host: torch.Tensor, begin: int = 0, *, add: int = 0,
              seed: int = 0, fraction: float = 1.0) -> None:
        """As Flat.write(). The caller may overwrite `host` when it returns."""
        if not is_on_device(flat, begin, len(host)):
            return flat.write(host, begin, add=add, seed=seed, fraction=fraction)
        for bucket in empty_buckets(flat, begin, host):
            self.upload(bucket, host, begin).unpack(flat, add, seed, fraction)

    def add(self, flat: Flat, change: torch.Tensor, begin: int, seed: int) -> None:
        """As write(), for a short part. Its buckets belong to the side stream, so the copies need
        not wait for the queued work of the program (rule 2)."""
        if not is_on_device(flat, begin, len(change)):
            return flat.write(change, begin, add=1, seed=seed)
        for bucket in empty_buckets(flat, begin, change, self._on_side_stream):
            self.upload(bucket, change, begin).unpack(flat, 1, seed)


class ChangeWatch:
    """Notices that a buffer on a GPU has changed, without waiting for the GPU.

    Each call queues a comparison, and returns the result of the call before. So it is one call
    late.

    Keeps  a copy of each such buffer on its device
    """

    def __init__(self, slots: Mapping[int, Slot]) -> None:
        self._slots = {k: slot for k, slot in slots.items()
                       if api_of(local(slot.source())) and not slot.is_distributed}
        self._before = {k: slot.values().clone() for k, slot in self._slots.items()}
        flags = pinned_bytes(len(self._slots)).zero_().split(1) if self._slots else ()
        self._flags = dict(zip(self._slots, flags))
        self._copied: dict[int, Any] = {}

    def __contains__(self, k: int) -> bool:
        return k in self._slots

    def has_moved(self, k: int) -> bool:
        now, before = self._slots[k].values(), self._before[k]
        if now.shape != before.shape or now.device != before.device:
            return True
        if k in self._copied and not self._copied[k].query():
            return False
        if self._flags[k].item():
            return True
        self._flags[k].copy_((now != before).any().to(torch.uint8), non_blocking=True)
        self._copied[k] = _event_now(now)
        return False
