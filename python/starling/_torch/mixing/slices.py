"""Passes a large model to its node one slice at a time, in pairwise gossip.

To copy a whole model after each step would take longer than the step. So each mix carries only a
slice. The node chooses its length from the time that the slice before has cost, so that mixing
takes at most a tenth of the time (node/embedding/calls/slicer.h).
"""

import time
from collections.abc import Callable

from ..._library_rules import Capabilities
from ..log import say
from ..node_api import NodeApi
from .schedule import MixSchedule
from .staging import Staging

LARGE = 1 << 22  # values; a smaller model passes as a whole
# A slice in flight needs memory twice in the host, and once on a GPU. So unless the program has
# chosen `every` or overlap, it has at most a sixth of the model, or 32 MiB if that is more.
_MOST_SHARE, _BYTES_THAT_ALWAYS_FIT = 6, 1 << 25
_SHARE_OF_OTHER_WORK = 0.1  # of the time of the slices


def needs_slices(size: int, schedule: MixSchedule, can: Capabilities) -> bool:
    if not can.is_pairwise or schedule.fragments > 1 or size < LARGE:
        return False
    if not can.in_place:
        say("each mix passes the whole model, because these settings run an algorithm inside "
            "the node; slices need the default way of mixing")
    return can.in_place


class Slices:
    """Measures what each slice costs, and asks the node for the next one.

    overlaps  the program has asked for overlap. If it mixes in each step, slices overlap anyway.
    may_rest  a host that is alone may skip its slices, because this rank can read all values later
    """

    def __init__(self, api: NodeApi, staging: Staging, size: int, value_bytes: int, *, every: int,
                 overlaps: bool, may_rest: bool) -> None:
        self._api, self._staging, self._may_rest = api, staging, may_rest
        self.overlaps = overlaps or every == 1
        self._most = size if overlaps or every > 1 \
            else max(size // _MOST_SHARE, _BYTES_THAT_ALWAYS_FIT // value_bytes)
        self._spent = 0.0  # seconds, on the slice in flight
        self._debt = 0.0  # seconds that other work has taken beyond its share

    def mix(self, weight: float, between: Callable[[], None]) -> None:
        """Ends the slice in flight, and begins the next one.

        between  other work that needs the node while no slice is in flight. It may take a tenth as
                 long as the slices, so it is skipped in some steps.
        """
        self._staging.await_device()  # the GPU trains during this wait, so it does not count
        began = time.perf_counter()
        self._staging.apply()
        ready = time.perf_counter()
        spent = self._spent + ready - began
        if self._debt <= 0:
            between()
        applied = time.perf_counter()
        self._debt = max(self._debt + applied - ready - _SHARE_OF_OTHER_WORK * spent, 0.0)
        part = self._api.next_part((1 + _SHARE_OF_OTHER_WORK) * spent, self._most, self._may_rest)
        if self.overlaps and len(part) <= self._most:
            self._staging.send_part(part, weight)
        else:
            self._staging.mix(part, weight)
        self._spent = time.perf_counter() - applied
