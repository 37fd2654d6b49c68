"""Copies a model to a vector in host memory, from which the node mixes it, and back.

With overlap, the training goes on while a part is in flight. So the result must not overwrite the
model. If 1.0 was sent, 1.2 comes back, and the model has moved to 0.9 meanwhile, it becomes 1.1:
the model gets only the *change* that the mix has made.
"""

import contextlib
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import torch

from ... import Ended, Mixing, Refused
from ..._library import OK
from ..._signals import later_signals
from ..node_api import NodeApi
from ..tensors.flat import MOST_RANGES, Flat
from ..tensors.gpu_copies import (Bucket, PinnedCopier, choose_device, empty_buckets,
                                  event_after_work, is_on_device, packed)

_PAUSE = 0.2  # seconds between two looks at the node while the training waits
_ROOM = 1 << 21  # values of results that are added at once
_GLANCE = 0.001  # seconds between two looks at a GPU
_SHORT = 3  # a part is short if it is below a third of the model; see _choose()


class Staging:
    """Carries a model to its node and back. One part at a time may be in flight.

    mixes        gives the count of mixes in the run; it seeds the rounding to a half type
    is_in_parts  whether a mix may leave out some values
    holds_steps  whether the latest one has done so
    Keeps        room for one copy of the model, of which only the used pages take memory. A part
                 in flight lies at its start, and its result at its end. A part of more than half
                 the model needs a second copy during receive().
    """

    def __init__(self, flat: Flat, dtype: torch.dtype, fragments: int, api: NodeApi,
                 has_slices: bool, mixes: Callable[[], int]) -> None:
        if fragments > flat.size:
            raise Refused(f"fragments = {fragments}, but the model has only {flat.size} values")
        self._flat, self._fragments, self._api, self._copier = flat, fragments, api, PinnedCopier()
        self._mixes = mixes
        # With an odd size, the longer of two fragments and its result need one more value.
        self._memory = torch.empty(flat.size + 1, dtype=dtype, device="cpu")
        self._begin, self._part = 0, self._memory[:0]  # what the mix in flight has received
        self._mixing: Mixing | None = None
        self._giving: Mixing | None = None  # instead, if the part is a slice
        self._change: torch.Tensor | None = None
        self.is_in_parts, self._is_used_whole = fragments > 1 or has_slices, False
        self.holds_steps = False
        self._is_on_device = is_on_device(flat)

    @property
    def vector(self) -> torch.Tensor:
        """The room for the whole model. read() fills it, and write() takes it."""
        self._is_used_whole = True
        return self._memory[:-1]

    def read(self) -> torch.Tensor:
        """Copies the whole model to the vector, and returns that. Requires: no part is in flight.
        """
        return self._copier.read(self._flat, self.vector)

    def write(self, *, last: bool = False) -> None:
        """Copies the vector to the model.

        last  all hosts must round alike, although their counts of mixes may differ
        """
        with self._writing():
            self._copier.write(self._flat, self.vector, seed=-1 if last else self._mixes())

    @contextlib.contextmanager
    def _writing(self) -> Iterator[None]:
        """A signal handler may save the model, so it must not run in the middle of a write."""
        with later_signals(), self._flat.keeping_valid():
            yield

    def send(self, fragment: int, weight: float) -> None:
        begin, end = (self._flat.size * k // self._fragments for k in (fragment, fragment + 1))
        self.send_part(range(begin, end), weight)

    @property
    def _is_long(self) -> bool:
        return 2 * len(self._part) > len(self._memory)

    def _choose(self, part: range) -> None:
        """Makes this range the next part. After a whole model, all pages of the vector are in use.
        A short part then gets new memory, so that the system can take them back."""
        if self._is_used_whole and _SHORT * len(part) < len(self._memory):
            self._memory, self._is_used_whole = torch.empty_like(self._memory), False
        self._begin, self._part = part.start, self._memory[:len(part)]
        self._is_used_whole |= self._is_long
        self.holds_steps = len(part) < self._flat.size

    def queued_work(self) -> Any:
        """The event after the work that the GPU of the model has queued. None: it has no GPU."""
        return event_after_work(self._flat) if self._is_on_device else None

    def is_busy(self, queued: Any) -> bool:
        """Whether a part is still in flight. It may wait for that as long as the GPU has work."""
        return self._giving is not None and not self._api.has_answer()

    def mix(self, part: range, weight: float) -> None:
        """Mixes a part, and waits for the result. Requires: apply() has ended the mix before."""
        self._choose(part)
        self._api.node.mix(self._copier.read(self._flat, self._part, self._begin), weight=weight,
                           begin=self._begin)
        with self._writing():
            self._copier.write(self._flat, self._part, self._begin, seed=self._mixes())

    def give(self, part: range, weight: float) -> None:
        """Starts the mix of a slice. add_results() ends it. Requires: no part is in flight."""
        self._choose(part)
        self._copier.read(self._flat, self._part, self._begin)
        self._giving = self._api.start_giving(self._part, self._begin, weight)

    def give_whole(self, weight: float) -> None:
        """Gives the node the whole model, and waits for that. The model stays as it is."""
        self.receive()
        # The vector already has the pages of a slice, but it may still hold a change.
        room = self.vector if self._change is None else self._memory.new_empty(self._flat.size)
        whole = self._copier.read(self._flat, room)
        self._api.start_giving(whole, 0, weight).wait(whole)
        self.holds_steps = False

    def add_results(self) -> list[range]:
        """Adds to the model what the node has changed since it has got the slices, and returns
        where. Ranks with a node each exchange that list, so it has a limit."""
        self.apply()
        changed: list[range] = []
        # A transfer that is faster than this loop must not keep the training in it.
        while len(changed) < MOST_RANGES and (part := self._api.first_change()):
            with later_signals(), self._flat.keeping_valid(part):
                self._add_result(part)
            changed.append(part)
        return changed

    def _add_result(self, part: range) -> None:
        self._api.check(OK)  # a signal handler may have closed the node
        if views := self._flat.plain_views(part, self._memory.dtype):
            for begin, values in views:
                self._api.add_change(values, begin)
            return
        for begin in part[::_ROOM]:
            change = self._memory[:min(_ROOM, part.stop - begin)].zero_()
            self._api.add_change(change, begin)
            self._copier.add(self._flat, change, begin, self._mixes())

    def _start(self, weight: float) -> Mixing:
        return self._api.node.start(self._part, weight=weight, copy=False,
                                    begin=self._begin if self.is_in_parts else None)

    def send_part(self, part: range, weight: float) -> None:
        """Starts the mix of a part. Requires: apply() has ended the one before."""
        self._choose(part)
        self._copier.read(self._flat, self._part, self._begin)
        self._mixing = self._start(weight)

    def receive(self) -> None:
        """Waits for the mix in flight, and keeps its change for apply(). The model stays as it is,
        because this may run before backward(), which still needs its values."""
        giving, self._giving = self._giving, None
        if giving is not None:
            giving.wait(self._part)
        mixing, self._mixing = self._mixing, None
        if mixing is not None:
            self._await_change(mixing)

    def _await_change(self, mixing: Mixing) -> None:
        part = self._part
        mixed = torch.empty_like(part) if self._is_long else self._memory[-len(part):]
        mixing.wait(mixed)
        self._change = torch.sub(mixed, part, out=part)

    def apply(self) -> None:
        """Waits for the mix in flight, and adds its change to the model."""
        if self._mixing is not None and self._is_long:
            self._api.await_answer()  # a signal handler may call receive() meanwhile
        if self._mixing is not None and self._is_long and not self._flat.is_distributed:
            # A long part and its result do not both fit the vector. So this subtracts the part from
            # the model, receives the result in its place, and adds that. Shards are left out: they
            # would have to pass between the ranks twice.
            with self._writing():
                mixing, self._mixing = self._mixing, None
                self._flat.write(self._part, self._begin, add=-1, seed=self._mixes())
                try:
                    mixing.wait(self._part)
                finally:
                    self._flat.write(self._part, self._begin, add=1, seed=self._mixes())
        self.receive()
        if self._change is not None:
            change, self._change = self._change, None
            with self._writing():
                self._copier.write(self._flat, change, self._begin, add=1, seed=self._mixes())

    def saved(self) -> dict[str, Any]:
        """Copies of the model and of the change that apply() would add. Requires: receive()."""
        return {"model": self._copier.read(self._flat, torch.empty_like(self.vector)),
                "change": self._copy_of_change(), "begin": self._begin}

    def restore(self, saved: dict[str, Any]) -> None:
        """Undoes saved(). Requires: receive()."""
        self.vector.copy_(saved["model"])
        self.write()
        self._begin = saved["begin"]
        self._set_change(saved["change"])

    def _copy_of_change(self) -> torch.Tensor | None:
        return None if self._change is None else self._change.clone()

    def _set_change(self, change: torch.Tensor | None) -> None:
        self._change = None if change is None else change.to("cpu", copy=True)

    def in_background(self) -> bool:
        """Whether this is the thread that carries a part, which must not touch the model."""
        return False

    def stop(self) -> None:
        """Ends the use of the node by any other thread."""

    def free(self) -> None:
        self._memory = self._part = self._memory.new_empty(0)
        self._mixing = self._giving = self._change = None
        self._copier = PinnedCopier()


class ThreadedStaging(Staging):
    """The training only reads a part, and later adds its change. A thread does all in between."""

    _thread: threading.Thread | None = None
    _error: BaseException | None = None
    _stops = False

    def send_part(self, part: range, weight: float) -> None:
        self._carry(part, self._exchange, weight)

    def give(self, part: range, weight: float) -> None:
        self._carry(part, self._give, weight)

    def is_busy(self, queued: Any) -> bool:
        while self._thread and self._thread.is_alive() and queued and not queued.query():
            self._thread.join(_GLANCE)
        return self._thread is not None and self._thread.is_alive()

    def _carry(self, part: range, work: Callable[[float], None], weight: float) -> None:
        def carry(weight: float) -> None:
            try:
                work(weight)
            except BaseException as error:
                self._error = error

        self._choose(part)
        self._pack()
        self._thread = threading.Thread(target=carry, args=(weight,), daemon=True)
        self._thread.start()

    def _pack(self) -> None:
        self._flat.read(self._part, self._begin)

    def _exchange(self, weight: float) -> None:
        self._await_change(self._start(weight))

    def _give(self, weight: float) -> None:
        self._api.start_giving(self._part, self._begin, weight).wait(self._part)

    def in_background(self) -> bool:
        """Errors: after stop(), Ended in that thread, so that it stops waiting for the node."""
        in_background = threading.current_thread() is self._thread
        if in_background and self._stops:
            raise Ended("the program has closed this node")
        return in_background

    def receive(self) -> None:
        while self._thread is not None:
            self._thread.join(_PAUSE)
            if self._thread.is_alive():
                self._api.while_waiting()
            else:
                self._thread = None
        error, self._error = self._error, None
        if error is not None:
            raise error

    def stop(self) -> None:
        self._stops = True
        if self._thread is not None:
            self._thread.join()

    def free(self) -> None:
        super().free()
        self._thread = None


class GpuStaging(ThreadedStaging):
    """For a model on GPUs. The training only queues copies into buckets on each GPU. The thread
    carries the buckets to the node, and turns them into the change that the mix has made.

    Keeps  also one part on the GPUs
    """

    _buckets: Sequence[Bucket] = ()

    def _pack(self) -> None:
        self._buckets = list(packed(self._flat, self._begin, self._part))

    def _download(self) -> Sequence[Bucket]:
        buckets, self._buckets = self._buckets, []  # they hold no change yet
        choose_device(buckets)
        self._copier.download(buckets, self._part, self._begin)
        return buckets

    def _give(self, weight: float) -> None:
        self._download()
        super()._give(weight)

    def _exchange(self, weight: float) -> None:
        buckets = self._download()
        self._start(weight).wait(self._part)
        for bucket in buckets:
            self._copier.upload(bucket, self._part, self._begin, subtract=True)
        self._buckets = buckets

    def apply(self) -> None:
        self.receive()
        buckets, self._buckets = self._buckets, []
        if buckets:
            with self._writing():
                for bucket in buckets:
                    bucket.unpack(self._flat, add=1, seed=self._mixes())

    def _copy_of_change(self) -> torch.Tensor | None:
        if not self._buckets:
            return None
        change = self._memory.new_empty(sum(len(bucket.values) for bucket in self._buckets))
        self._copier.download(self._buckets, change, self._begin)
        return change

    def _set_change(self, change: torch.Tensor | None) -> None:
        self._buckets = [] if change is None else [
            self._copier.upload(bucket, change, self._begin)
            for bucket in empty_buckets(self._flat, self._begin, change)]

    def free(self) -> None:
        super().free()
        self._buckets = []


def staging_for(flat: Flat, dtype: torch.dtype, fragments: int, api: NodeApi,
                has_slices: bool = False, mixes: Callable[[], int] = lambda: 0) -> Staging:
    """Chooses the class. Shards get no thread, because it could not gather them beside the
    collectives of the program. Nor has the GPU of the lead room for them. So they go to host memory
    at once."""
    kind = Staging if flat.is_distributed else GpuStaging if is_on_device(flat) \
        else ThreadedStaging if has_slices else Staging
    return kind(flat, dtype, fragments, api, has_slices, mixes)
