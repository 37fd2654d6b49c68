"""The vector of a model in host memory, and the mix of a fragment beside the computation."""

import contextlib
import signal
import threading
from collections.abc import Iterator
from typing import Any

import torch

from . import Refused
from ._tensors import Flat

# With these, programs are asked to save their model.
_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2,
            signal.SIGALRM)


@contextlib.contextmanager
def _later_signals() -> Iterator[None]:
    """Python runs their handlers after this block. Blocking them in one thread would not do."""
    is_main = threading.current_thread() is threading.main_thread()
    handlers: dict[int, Any] = {number: handler for number in _SIGNALS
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


def _keep_valid(variances: list[tuple[torch.Tensor, torch.Tensor]]) -> None:
    """A change that arrives late may exceed a variance that has shrunk since."""
    for now, before in variances:
        now.copy_(torch.where(now < 0, before, now))


class Stream:
    """Carries a model to its node and back. One fragment at a time may be in flight.

    Keeps  one copy of the model. Its halves hold a fragment twice: as submitted, and as mixed. A
           single fragment needs a second copy during receive().
    """

    def __init__(self, flat: Flat, dtype: torch.dtype, fragments: int, pinned: bool) -> None:
        if fragments > flat.size:
            raise Refused(f"fragments = {fragments}, but the model has only {flat.size} values")
        self._flat, self._fragments = flat, fragments
        # With an odd size, two fragments are one value longer than the model.
        self._memory = torch.empty(flat.size + 1, dtype=dtype, device="cpu", pin_memory=pinned)
        self._begin, self._part = 0, self._memory[:0]  # what the mix in flight has received
        self._mixing: Any = None
        self._change: torch.Tensor | None = None

    def read(self) -> torch.Tensor:
        """The whole model. Requires: no fragment is in flight."""
        return self._flat.read(self._memory[:-1])

    def write(self) -> None:
        """Copies the vector that read() has returned back to the model."""
        with _later_signals():
            variances = self._flat.variances()
            self._flat.write(self._memory[:-1])
            _keep_valid(variances)

    def send(self, node: Any, fragment: int, weight: float) -> None:
        """Starts the mix of a fragment. Requires: apply() has ended the one before."""
        begin, end = (self._flat.size * k // self._fragments for k in (fragment, fragment + 1))
        self._begin, self._part = begin, self._flat.read(self._memory[:end - begin], begin)
        self._mixing = node.start(self._part, weight=weight, copy=False,
                                  begin=begin if self._fragments > 1 else None)

    def receive(self) -> None:
        """Waits for the mix in flight. The model stays as it is: autograd may still need it."""
        if self._mixing is None:
            return
        mixing, self._mixing, part = self._mixing, None, self._part
        mixed = self._memory[-len(part):] if self._fragments > 1 else torch.empty_like(part)
        mixing.wait(mixed)
        self._change = torch.sub(mixed, part, out=part)

    def apply(self) -> None:
        """Adds what the last mix has changed. Meanwhile the model has moved on."""
        if self._mixing is not None and self._fragments == 1:
            # The model holds its own change for a moment, so the result needs no further memory.
            self._mixing._await_end()
            with _later_signals():
                mixing, self._mixing = self._mixing, None
                variances = self._flat.variances()
                self._flat.write(self._part, add=-1)
                try:
                    mixing.wait(self._part)
                finally:
                    self._flat.write(self._part, add=1)
                    _keep_valid(variances)
        self.receive()
        if self._change is not None:
            change, self._change = self._change, None
            with _later_signals():
                variances = self._flat.variances()
                self._flat.write(change, self._begin, add=1)
                _keep_valid(variances)

    def free(self) -> None:
        self._memory = self._part = self._memory.new_empty(0)
        self._mixing = self._change = None
