"""Tells the user why a job waits or does not learn, although no call has failed."""

import contextlib
import logging
import threading
from collections.abc import Iterator

LONG_WAIT = 10.0  # seconds


def say(text: str) -> None:
    """Logs something that the user may have intended. A Python warning could end a program that
    runs with -W error."""
    logging.getLogger("starling").warning("starling: %s", text)


def name_long_wait(rank: int, call: str) -> None:
    say(f"rank {rank} has waited {LONG_WAIT:g} s in {call} for another rank; all ranks must make "
        "the same calls, and as many steps")


@contextlib.contextmanager
def naming_long_wait(rank: int, call: str) -> Iterator[None]:
    """If the block takes longer than LONG_WAIT, this says which rank waits in which call."""
    timer = threading.Timer(LONG_WAIT, name_long_wait, [rank, call])
    timer.daemon = True
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        timer.join()
