"""The calls of a node that its program does not see.

A ModelNode is a Node, so each of its public names is a promise to users. It keeps these calls
private, and lends them to the rest of this package.
"""

import ctypes
import dataclasses
import mmap
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager
from typing import Any

import torch

from .. import _PAUSE, Node, Refused
from .._library import BUSY, OK, Kept, Vector, library
from .._notes import Notes
from .._signals import later_signals
from .packing import Source, outline, unpack

FIGURES = ("id", "size", "members", "step", "progress", "reports", "seed", "_outlook")
_BLOCK_BYTES, _PEEKED_BYTES = 1 << 22, 1 << 20


def _consumed(memory: memoryview) -> Iterator[memoryview]:
    """Its blocks. The pages of each return to the system as soon as the next one is asked for."""
    address = ctypes.addressof(ctypes.c_char.from_buffer(memory))
    skipped, advise = -address % mmap.PAGESIZE, ctypes.CDLL(None).madvise
    yield memory[:skipped]
    for begin in range(skipped, len(memory), _BLOCK_BYTES):
        yield memory[begin:begin + _BLOCK_BYTES]
        if begin + _BLOCK_BYTES <= len(memory):
            advise(ctypes.c_void_p(address + begin), ctypes.c_size_t(_BLOCK_BYTES),
                   mmap.MADV_DONTNEED)


@dataclasses.dataclass
class Door:
    """A node, with the private methods of Node that have these names."""

    node: Node
    handle: Callable[[], int]  # its starling_node*
    is_open: Callable[[], bool]
    check: Callable[[], None]  # Errors: Ended unless it is open
    start: Callable[..., None]
    wait: Callable[[Vector], object]
    while_waiting: Callable[[], None]
    marked_mean: Callable[[Any, float, int, int], Any]
    lent_state: Callable[[], memoryview | None]
    abort: Callable[[], None]
    choose_seed: Callable[[], None]
    weight_by_speed: Callable[[], float]
    notes: Callable[[], Notes]
    waiting_at_end: Callable[[], AbstractContextManager[None]]
    finish: Callable[[Any, float], None]
    close: Callable[[Callable[[], bool], bool], int]
    has_joined: bool = False

    def figures(self) -> dict[str, Any]:
        """What the ranks without a node show of it."""
        figures = {name: getattr(self.node, name) for name in FIGURES}
        return figures | {"stats": self.node.stats(), "has_ended": not self.is_open(),
                          "joined_state": b"" if self.has_joined else None}

    @property
    def own_steps(self) -> int:
        """A process that returns begins with those of its id."""
        return int(library.starling_own_steps(self.handle()))

    @property
    def own_mark(self) -> int:
        """Of the last mean before the latest of those steps."""
        return int(library.starling_own_mark(self.handle()))

    def count_step(self, weight: float) -> None:
        if self.is_open():
            library.starling_count_step(self.handle(), weight)

    def resume(self, progress: int, own_steps: int) -> None:
        """With the progress 0, that of the job stays."""
        library.starling_resume(self.handle(), progress, own_steps)

    def next_part(self, seconds: float, most: int, may_rest: bool) -> range:
        """As starling_next_part(). Errors: Ended unless the node is open."""
        begin, count = ctypes.c_uint64(), ctypes.c_uint64()
        self.check()
        if library.starling_next_part(self.handle(), seconds, most, may_rest, begin, count) != OK:
            raise Refused(library.starling_error(self.handle()).decode())
        return range(begin.value, begin.value + count.value)

    def lacks_steps(self) -> bool:
        return self.is_open() and bool(library.starling_lacks_steps(self.handle()))

    def offer(self, state: Source) -> int:
        """One tensor at a time, so that only the node holds a copy. Returns a status."""
        import numpy

        offset, status = 0, OK
        with later_signals():  # a handler might offer another state in between
            for block in (numpy.frombuffer(one, numpy.uint8) for one in state.blocks if len(one)):
                status = status or library.starling_offer_state_part(
                    self.handle(), block.ctypes.data, len(block), offset, state.left)
                offset += len(block)
        return status

    def peek_state(self) -> Any:
        """While the node opens: the outline of the state that is arriving, or None."""
        start = ctypes.create_string_buffer(_PEEKED_BYTES)
        count = library.starling_peek_state(self.handle(), start, len(start))
        return outline(start.raw[:count])

    def take_joined_state(self) -> list[Any]:
        """What a neighbor has offered, if this process has joined. The node then forgets it."""
        state = self.lent_state()
        received = unpack(Source(_consumed(state), len(state))) if state else []
        library.starling_forget_joined_state(self.handle())
        self.has_joined = bool(received)
        return received

    def await_mix(self) -> None:
        """Afterwards Mixing.wait() returns or raises at once."""
        self.check()
        while library.starling_wait(self.handle(), None, _PAUSE) == BUSY:
            self.while_waiting()

    def export_kept(self, like: torch.Tensor) -> dict[str, Any]:
        """What the node keeps for its codec and its outer optimizer."""
        vectors = like.new_empty(library.starling_kept_vectors(self.handle()), len(like))
        kept = Kept(vectors.data_ptr())
        self._call(library.starling_start_export, kept, vectors)
        return {"vectors": vectors, "rounds": kept.rounds, "updated": kept.updated,
                "has_error": bool(kept.has_error)}

    def import_kept(self, model: torch.Tensor, kept: Mapping[str, Any] | None) -> None:
        """Without `kept`, the node continues from the model, and all other vectors are 0."""
        count = library.starling_kept_vectors(self.handle())
        if kept is None:
            vectors = model[None] if count == 1 else torch.cat(
                [model[None], model.new_zeros(count - 1, len(model))])
            kept = {"vectors": vectors, "rounds": 0, "updated": 0}
        vectors = kept["vectors"].to("cpu", model.dtype).contiguous()
        if vectors.shape != (count, len(model)):
            raise Refused("the state is of another model, codec or outer optimizer")
        self._call(library.starling_start_import,
                   Kept(vectors.data_ptr(), kept["rounds"], kept["updated"]), vectors)

    def _call(self, function: Any, kept: Kept, vectors: torch.Tensor) -> None:
        self.start(function, (kept, vectors), ctypes.byref(kept))
        self.wait(Vector(vectors))
