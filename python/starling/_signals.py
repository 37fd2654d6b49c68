"""Keeps the signal handlers of a program from running while some state is half written."""

import contextlib
import signal
import threading
import traceback
from collections.abc import Iterator
from typing import Any

# With these, programs are asked to save their model.
_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2,
            signal.SIGALRM)


def is_in_handler() -> bool:
    """Whether a function that handles one of these signals has called this."""
    codes = [getattr(signal.getsignal(number), "__code__", None) for number in _SIGNALS]
    return any(frame.f_code in codes for frame, _ in traceback.walk_stack(None))


@contextlib.contextmanager
def later_signals(*numbers: int) -> Iterator[None]:
    """Python runs their handlers after this block. Blocking them in one thread would not do."""
    is_main = threading.current_thread() is threading.main_thread()
    handlers: dict[int, Any] = {number: handler for number in numbers or _SIGNALS
                                if is_main and callable(handler := signal.getsignal(number))}
    caught: list[tuple[Any, ...]] = []
    for number in handlers:
        signal.signal(number, lambda *arguments: caught.append(arguments))
    try:
        yield
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
        for number, frame in caught:
            handlers[number](number, frame)
