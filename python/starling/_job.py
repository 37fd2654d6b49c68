"""The calls of a Node that concern the whole job, and wait for nobody."""

import ctypes
import hashlib
import json
import logging
import math
import numbers
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from ._library import library

_IDLE_PASSES, _IDLE_SECONDS = 1000, 10.0
_ODD_GAP, _GAP_SHARE = 10, 0.05  # times the next longest gap, and of the progress
Reports = dict[int, dict[str, float]]


def json_of(write: Callable[..., int], node: int) -> Any:
    """The result of starling_stats() or a function like it."""
    room = 4096
    while (length := write(node, text := ctypes.create_string_buffer(room), room)) >= room:
        room = 2 * length
    return json.loads(text.value)


def reports_of(node: int) -> Reports:
    found = json_of(library.starling_reports, node)
    return {int(id): {name: float(value) for name, value in report.items()}
            for id, report in found.items()}


def numbers_in(report: Mapping[str, Any]) -> dict[bytes, float]:
    """Errors: ValueError."""
    found = {}
    for name, value in report.items():
        try:
            number = value.item() if hasattr(value, "item") else value
        except (ValueError, RuntimeError):  # several values
            number = None
        if not isinstance(number, numbers.Real):
            raise ValueError(f"report({name}=...) has a {type(value).__name__}; "
                             "expected one number")
        found[name.encode(errors="surrogatepass").replace(b"\0", b"\n")] = float(number)
    return found


def seed_of(*parts: int) -> int:
    """Below 2**31, which every random generator accepts."""
    return int.from_bytes(hashlib.blake2s(repr(parts).encode(), digest_size=4).digest(), "big") >> 1


def checked_total(total: Any) -> float:
    """Errors: ValueError."""
    if isinstance(total, bool) or not isinstance(total, numbers.Real) or not float(total) >= 0:
        raise ValueError(f"total = {total!r}: expected a number of steps, from 0 on")
    return float(total)


def loop(total: float, progress: Callable[[], int], check: Callable[[], None],
         after_pass: Callable[[], None],
         must_stop: Callable[[], bool] = lambda: False) -> Iterator[int]:
    """check() raises if the node is closed, since its progress would never grow."""
    before, passes, since = -1, 0, 0.0
    while (step := progress()) < total and not must_stop():
        check()
        if step != before:
            before, passes, since = step, 0, time.monotonic()
        passes += 1
        if passes >= _IDLE_PASSES and time.monotonic() - since > _IDLE_SECONDS:
            since = math.inf
            logging.getLogger("starling").warning(
                "starling: the progress has stayed at %d for %d passes of node.steps(); only a "
                "step with a weight above 0 counts, and in PyTorch only one of the attached "
                "optimizer", step, passes)
        yield step
        after_pass()


class Gaps:
    """Counts the passes of node.steps() between two calls that trade values.

    A pass without such a call may be a local step, whose change a later mix carries. It may also
    have trained nothing, because the program has skipped its batch. Only the rhythm tells them
    apart: a program that mixes in every k-th pass has many gaps of one length.
    """

    def __init__(self) -> None:
        self._open = self._ended = 0  # the passes of the present gap, and the gaps before it
        self._longest = [0, 0]  # of those gaps, in ascending order

    def add_pass(self) -> None:
        self._open += 1

    def end(self) -> None:
        self._longest = sorted([*self._longest, self._open])[1:]
        self._open, self._ended = 0, self._ended + 1

    def odd_one(self, progress: int) -> int:
        """The length of a gap that is far longer than all others, and matters to the job; or 0."""
        *_, second, longest = sorted([*self._longest, self._open])
        may_be_rhythm = longest > self._open and self._ended < 3  # no other full gap to compare
        is_odd = longest > _ODD_GAP * (second + 1) and longest >= _GAP_SHARE * progress
        return longest if is_odd and not may_be_rhythm else 0
