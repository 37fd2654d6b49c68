"""Watches and delays the signal handlers of a program.

SIGTERM is the notice that a host will be taken away, so a node must know when it has arrived.
Python keeps one handler for each signal, and a program or its framework may replace it at any time.
So this module wraps each handler of SIGTERM as it is installed. signal.signal() and
signal.getsignal() still return the handlers of the program, and these get the same arguments.

A program without a handler gets none. Python would run it only after a native call has returned,
so a process that hangs in such a call would no longer end by the signal.
"""

import contextlib
import ctypes
import importlib
import os
import signal
import threading
import traceback
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any

# With these, programs are asked to save their model.
_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2,
            signal.SIGALRM)
# The module `signal` looks up its functions here in each call. So a replacement also reaches code
# that has run `from signal import signal` before.
_native: Any = importlib.import_module("_signal")
_install, _installed = _native.signal, _native.getsignal
_SIGACTION_BYTES = 256  # more than a struct sigaction has
_has_sigterm = False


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


def has_sigterm() -> bool:
    return _has_sigterm


def note_sigterm(value: bool = True) -> None:
    global _has_sigterm
    _has_sigterm = value


class _Watched:
    def __init__(self, handler: Callable[[int, FrameType | None], object]) -> None:
        self.handler = handler

    def __call__(self, number: int, frame: FrameType | None) -> object:
        note_sigterm()
        return self.handler(number, frame)


def _unwrapped(handler: Any) -> Any:
    return handler.handler if isinstance(handler, _Watched) else handler


def _signal(number: int, handler: Any, /) -> Any:
    is_watched = number == signal.SIGTERM and callable(handler)
    return _unwrapped(_install(number, _Watched(handler) if is_watched else handler))


def _getsignal(number: int, /) -> Any:
    return _unwrapped(_installed(number))


def watch_sigterm() -> bool:
    """Wraps a handler that is older than this module. False: only the main thread could do so."""
    handler = _installed(signal.SIGTERM)
    if not callable(handler) or isinstance(handler, _Watched):
        return True
    if threading.current_thread() is not threading.main_thread():
        return False
    # An installation also resets what the kernel knows: the flags that asyncio has set, or a native
    # handler that runs before that of Python, such as faulthandler. So that is put back.
    sigaction, action = ctypes.CDLL(None).sigaction, ctypes.create_string_buffer(_SIGACTION_BYTES)
    sigaction(signal.SIGTERM, None, action)
    _signal(signal.SIGTERM, handler)
    sigaction(signal.SIGTERM, action, None)
    return True


# The signal may come before a node opens, for example while the program loads its data.
_native.signal, _native.getsignal = _signal, _getsignal
watch_sigterm()
os.register_at_fork(after_in_child=lambda: note_sigterm(False))
