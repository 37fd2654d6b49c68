"""The calls in which all hosts take part, apart from a mix: means, gathers and broadcasts.

The hosts may be in different calls at one time, because one has just joined, or has run out of
batches. Each call has a *channel*. The node makes a mix before any other call, and then the call
with the lowest channel. So a host that is out of step waits in a high channel, and the others go on
without it. By default, a call has the highest one.
"""

import array
import contextlib
import functools
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import torch

from ..._library_rules import Capabilities
from ..node_api import NodeApi
from ..tensors.serialization import ByteReader, reader_of, unpack
from .mean_numbering import MeanMarks
from .progress import Progress
from .schedule import MixSchedule
from .staging import Staging

# Model k has the channels 2k and 2k + 1 for its extra tensors.
MODELS = 16
ALIGNMENT = 2 * MODELS
METRICS = ALIGNMENT + 1  # the channel 0 of node.mean()
CHUNK = 1 << 22  # values in one call; this bounds the memory
TINY = 1e-20  # a weight that counts only if all others are as small


class Collectives:
    """Errors: Ended, Lost, Refused.

    schedule, weight  those of the first model
    """

    def __init__(self, api: NodeApi, can: Capabilities, staging: Staging, progress: Progress,
                 schedule: MixSchedule, weight: Callable[[], float]) -> None:
        self._api, self._can, self._staging, self._progress = api, can, staging, progress
        self._schedule, self._weight, self._is_alone = schedule, weight, False
        self.marks = MeanMarks(can.waits)

    @contextlib.contextmanager
    def at_start(self, has_stepped: bool) -> Iterator[None]:
        """For the calls in which the processes of a job agree on their start.

        The hosts of an open job start one by one, so no other host is in such a call. There, each
        call returns the values of this process. The exception is a host that has made steps where
        mixes wait: all hosts then reach load_state_dict() together.
        """
        self._is_alone = self._can.is_open and not (self._can.waits and has_stepped)
        try:
            yield
        finally:
            self._is_alone = False

    def flush_steps(self) -> None:
        """A host that is alone skips its slices, so the model in its node gets out of date. This
        updates it before another host may see it. Requires: no call is in flight."""
        if self._api.lacks_steps():
            with self._api.without_joiners():  # their state would need memory at the same time
                self._staging.give_whole(self._weight())
            self._schedule.move_to(self._progress.mixes, self._schedule.since)

    def _make(self, call: Callable[[int], Any], channel: int | None, if_alone: Any) -> Any:
        """While this host waits, the others may mix. Its schedule then continues from their mix.
        Otherwise it would stay behind, and miss all later mixes in the same way."""
        self._staging.receive()
        if self._is_alone:
            return if_alone
        self.flush_steps()
        before = self._api.node.step
        result = call(self._can.closing_channel if channel is None else channel)
        if self._api.node.step != before:
            self._schedule.move_to(self._progress.mixes)
        return result

    def mean(self, value: Any, weight: float, channel: int | None = None, mark: int = 0) -> Any:
        """As Node.mean(). mark: see mean_numbering.py."""
        return self._make(lambda k: self._api.marked_mean(value, weight, k, mark), channel, value)

    def barrier(self) -> None:
        self.mean(0.0, 1.0)

    def gather(self, numbers: Sequence[int], channel: int | None = None) -> dict[int, list[int]]:
        """The numbers of each host that makes this call, by its id. All give equally many."""
        own = array.array("q", map(int, numbers)).tobytes()
        rows = self._make(lambda k: self._api.gather(own, k), channel, {self._api.node.id: own})
        return {sender: array.array("q", row).tolist() for sender, row in rows.items()}

    def broadcast(self, values: torch.Tensor, gives: bool, channel: int | None = None) -> Any:
        """Overwrites a vector in host memory with that of the one host that gives it."""
        for part in values.view(torch.uint8).split(CHUNK):
            self._make(functools.partial(self._api.broadcast, part, gives), channel, None)
        return values

    def broadcast_state(self, state: Any, needs: bool, channel: int | None = None) -> Any:
        """Returns the nested state of the one host that gives one; the others pass None.

        A host that does not need it gets None. It only takes part, and keeps one chunk at a time.
        """
        given = None if state is None else reader_of(state)
        length = torch.tensor([given.left if given else 0], dtype=torch.int64, device="cpu")
        size = int(self.broadcast(length, given is not None, channel))

        def chunk(begin: int) -> Any:
            part = torch.empty(min(CHUNK, size - begin), dtype=torch.uint8, device="cpu")
            if given:
                given.fill(part.numpy())
            return self.broadcast(part, given is not None, channel).numpy()

        chunks = map(chunk, range(0, size, CHUNK))
        if needs:
            return unpack(ByteReader(chunks, size))
        for _ in chunks:
            pass
