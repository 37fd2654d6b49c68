"""Lets the first rank of a host call methods on its other ranks.

If each rank of DDP or FSDP2 had its own node, the ranks would be admitted, lost and mixed at
different moments. So only the first rank, the *lead*, has a node, and makes all decisions.

All ranks make the same calls, such as optimizer.step() or close(). Each such call is a *turn*. In a
turn, the other ranks only carry out orders of the lead, such as to gather a range of the model. The
lead ends the turn by sending them its result or its error.
"""

import contextlib
import functools
from collections.abc import Callable, Iterator
from typing import Any, TypeVar, cast

from ... import Ended, Lost, Refused
from ..._signals import is_in_handler, later_signals
from .process_groups import GlooGroup

_ERRORS = {kind.__name__: kind for kind in (Ended, Lost, Refused)}
_Method = TypeVar("_Method", bound=Callable[..., Any])
_Result = TypeVar("_Result")


def is_told(error: BaseException) -> bool:
    """Whether the lead passes this error on to the other ranks. After any other error, the ranks
    may be in the middle of an order, so their host must leave the job."""
    return type(error) in _ERRORS.values()


def on_all_ranks(method: _Method) -> _Method:
    """Makes a method of Replica an order. When the lead calls it, the other ranks run it, too.
    They get the positional arguments, but no keywords."""

    @functools.wraps(method)
    def order(replica: Any, *arguments: Any, **own: Any) -> Any:
        if rpc := replica.rpc:
            assert rpc.call, "the other ranks listen only during a turn"
            rpc.tell("order", rpc.replicas.index(replica), method.__name__, arguments)
        return method(replica, *arguments, **own)

    return cast(_Method, order)


class RankRpc:
    """The ranks around one node, and the turn that they are in.

    replicas   the Replica of each attach()
    call       on the lead: the name of the current turn, or None
    figures    those of the node, after the latest turn
    has_ended  on the other ranks: the node has ended, or this rank has left
    """

    def __init__(self, gloo: GlooGroup) -> None:
        self.group, self.gloo = gloo.group, gloo
        self.replicas: list[Any] = []
        self.call: str | None = None
        self.figures: dict[str, Any] = {}
        self.has_ended = self._may_wait = False
        self._result: Any = None
        self._turns = self._posted = 0  # finished turns, and that count at the last end_saving()

    @property
    def is_sharded(self) -> bool:
        return any(replica.is_sharded for replica in self.replicas)

    def assemble(self, call: str) -> None:
        """Checks that all ranks are in this call. A program may make it on one rank by mistake."""
        self.gloo.call = call
        if self.group.leads:
            self.gloo.send((call, "idle"))
        else:
            self._next(call)

    def expect_waits(self) -> None:
        """On the lead: its state_dict() may have to wait for another host. See end_saving()."""
        self._may_wait = True

    def end_saving(self) -> None:
        """Ends a state_dict() that needs no turn, because the model is not sharded.

        The lead may wait there for a slow host. The other ranks would run on into a collective of
        the program, and reach its timeout. So they wait until the lead posts its turn. But the lead
        does not wait for them, because a program may save on that rank alone.
        """
        if not self._may_wait or self._posted == self._turns:
            return
        if self.group.leads:
            self.gloo.post_turn(self._turns)
        elif is_in_handler():  # the lead may need this rank before it can run its own handler
            return
        else:
            self.gloo.call = "state_dict()"
            self.gloo.await_turn(self._turns)
        self._posted = self._turns

    def _end_turn(self) -> None:
        self._turns += 1
        for replica in self.replicas:
            replica.end_turn()

    @contextlib.contextmanager
    def leaving_on_failure(self, leave: Callable[[], None]) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            if not is_told(error):
                self.gloo.close()
                leave()
            raise

    @contextlib.contextmanager
    def turn(self, call: str, leave: Callable[[], None], figures: Callable[[], dict[str, Any]],
             assemble: bool) -> Iterator[None]:
        """On the lead. During the block, the other ranks serve it in follow()."""
        with self.leaving_on_failure(leave):
            if assemble:
                self.assemble(call)
            self.call, self.gloo.call, self._result = call, call, None
            try:
                yield
            except BaseException as error:
                if is_told(error):
                    self.tell("error", type(error).__name__, str(error))
                raise
            else:
                steps = [replica.training.steps for replica in self.replicas]
                self.figures = figures()
                self.tell("done", self._result, self.figures, steps, self._may_wait)
                self._end_turn()
            finally:
                self.call = None

    def reply(self, result: _Result) -> _Result:
        """On the lead: follow() returns this on the other ranks, at the end of the turn."""
        self._result = result
        return result

    def tell(self, *message: Any) -> None:
        self.gloo.send((self.call, *message))

    def follow(self, call: str) -> Any:
        """On the other ranks. Errors: those of the lead; Refused if that makes another call."""
        self.gloo.call = call
        while True:
            with contextlib.ExitStack() as stack:
                kind, *content = self._next(call)
                if kind == "order":
                    stack.enter_context(later_signals())  # a handler must not see half a mix
                while kind == "order":
                    replica, method, arguments = self.replicas[content[0]], *content[1:]
                    getattr(type(replica), method).__wrapped__(replica, *arguments)
                    kind, *content = self._next(call)
            if kind == "error":
                raise _ERRORS[content[0]](content[1])
            if kind == "done":
                result, self.figures, steps, self._may_wait = content
                for replica, count in zip(self.replicas, steps):
                    replica.training.steps = count
                self._end_turn()
                if self.figures["has_ended"]:
                    self.end()
                return result

    def _next(self, call: str) -> list[Any]:
        theirs, *message = self.gloo.receive()
        if theirs != call:
            self.gloo.close()
            raise Refused(f"this rank is in {call}, but rank {self.group.ranks[0]} in {theirs}; "
                          "all ranks of a replica must make the same calls")
        return list(message)

    def end(self) -> None:
        """On the other ranks: their optimizers no longer mix."""
        self.has_ended = True
        for replica in self.replicas:
            replica.training.unhook()
        self.gloo.close()
