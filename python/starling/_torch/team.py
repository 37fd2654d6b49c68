"""Lets the ranks of DDP, FSDP2 or HSDP act as one replica.

With a node in each rank, the ranks would be admitted, lost and mixed at different moments. So only
the first rank, the lead, has a node. It sees whole tensors, as if the model were not sharded, and
makes all decisions. Each call of the program is a *turn*: the other ranks carry out the orders of
the lead, such as to collect some values, until it ends the turn with the result or the error.
"""

import contextlib
import functools
from collections.abc import Callable, Iterator, Sequence
from typing import Any, TypeVar, cast

import torch

from .. import Ended, Lost, Refused
from .._signals import has_sigterm, is_in_handler, later_signals, note_sigterm
from .copies import Copies
from .door import Door
from .loan import Loan
from .moments import NUMBERS, moment_of
from .packing import Distant, completed, mapped
from .passage import Passage, portions
from .ranks import Channel
from .tensors import Change, Slot, bytes_of, is_sharded, reals, slots_of
from .training import Training

_ERRORS = {kind.__name__: kind for kind in (Ended, Lost, Refused)}
_Method = TypeVar("_Method", bound=Callable[..., Any])


def is_told(error: BaseException) -> bool:
    """After any other error, the ranks may be anywhere in an order, so their replica must leave."""
    return type(error) in _ERRORS.values()


class Crew:
    """The ranks around one node, and the turn that they are in.

    teams     one for each attach()
    may_wait  whether state_dict() of the lead can wait for another host
    """

    def __init__(self, channel: Channel) -> None:
        self.group, self.channel = channel.group, channel
        self.may_wait = False
        self._turns = self._noted = 0  # those that are done, now and at the latest note
        self.teams: list[Team] = []
        self.call: str | None = None  # on the lead, during a turn
        self.result: Any = None  # likewise: what the others receive at its end
        self.figures: dict[str, Any] = {}  # of the node, after the latest turn
        self.has_ended = False  # on the others: the node has ended, or this rank has left

    @property
    def is_sharded(self) -> bool:
        return any(team.is_sharded for team in self.teams)

    def assemble(self, call: str) -> None:
        """Before a call that a program may make on one rank by mistake."""
        self.channel.call = call
        if self.group.leads:
            self.channel.send((call, "idle"))
        else:
            self._next(call)

    def end_saving(self) -> None:
        """After state_dict() outside a turn. The others stay until the lead has its state, or they
        would wait in a collective of the program, which has a timeout. But the lead does not wait
        for them, because a program may save on that rank alone."""
        if not self.may_wait or self._noted == self._turns:
            return
        if self.group.leads:
            self.channel.leave_note(self._turns)
        elif is_in_handler():  # the lead may need this rank before it can run its own handler
            return
        else:
            self.channel.call = "state_dict()"
            self.channel.await_note(self._turns)
        self._noted = self._turns

    def _end_turn(self) -> None:
        self._turns += 1
        for team in self.teams:
            team.lent.clear()

    @contextlib.contextmanager
    def leaving_on_failure(self, leave: Callable[[], None]) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            if not is_told(error):
                self.channel.close()
                leave()
            raise

    @contextlib.contextmanager
    def turn(self, call: str, door: Door, assemble: bool) -> Iterator[None]:
        """On the lead. The others serve it during the block, in follow()."""
        with self.leaving_on_failure(door.abort):
            if assemble:
                self.assemble(call)
            self.call, self.channel.call, self.result = call, call, None
            try:
                yield
            except BaseException as error:
                if is_told(error):
                    self.tell("error", type(error).__name__, str(error))
                raise
            else:
                steps = [team.training.steps for team in self.teams]
                self.figures = door.figures()
                self.tell("done", (self.result, self.figures, steps), self.may_wait)
                self._end_turn()
            finally:
                self.call = None

    def tell(self, *message: Any) -> None:
        self.channel.send((self.call, *message))

    def follow(self, call: str) -> Any:
        """On the others. Errors: those of the lead; Refused if it makes another call."""
        self.channel.call = call
        while True:
            with contextlib.ExitStack() as stack:
                kind, *content = self._next(call)
                if kind == "order":
                    stack.enter_context(later_signals())  # until the model is whole again
                while kind == "order":
                    team, method, arguments = content
                    getattr(Team, method).__wrapped__(self.teams[team], *arguments)
                    kind, *content = self._next(call)
            if kind == "done":
                self.may_wait = content[1]
                self._end_turn()
                return content[0]
            if kind == "error":
                name, text = content
                raise _ERRORS[name](text)

    def _next(self, call: str) -> list[Any]:
        theirs, *message = self.channel.receive()
        if theirs != call:
            self.channel.close()
            raise Refused(f"this rank is in {call}, but rank {self.group.ranks[0]} in {theirs}; "
                          "all ranks of a replica must make the same calls")
        return list(message)


def _on_all_ranks(method: _Method) -> _Method:
    """The lead calls it. The others get the positional arguments, but no keywords."""

    @functools.wraps(method)
    def order(team: "Team", *arguments: Any, **own: Any) -> Any:
        if team.crew:
            assert team.crew.call, "the other ranks listen only during a turn"
            team.crew.tell("order", team.crew.teams.index(team), method.__name__, arguments)
        return method(team, *arguments, **own)

    return cast(_Method, order)


class Team:
    """The models and optimizers of one attach(), on all ranks of their replica.

    crew   None: this process has a node of its own
    peers  connects ranks with a node each, whose models must stay equal all the same
    loan   until the first step, if this process has taken the count of another
    lent   the sharded tensors of state() in this turn, by numbers below those of the slots
    """

    def __init__(self, models: Sequence[torch.nn.Module], training: Training,
                 crew: Crew | None = None, peers: Channel | None = None) -> None:
        self.models, self.training, self.crew, self._peers = models, training, crew, peers
        self.is_sharded = self.closed = False
        self.has_peers = peers is not None
        self.saved_steps: int | None = None  # of the checkpoint that this rank has named
        self.keeps_steps = False  # attach(own_steps=True)
        self.shares_moments = True  # likewise
        self.loan: Loan | None = None
        self.lent: dict[int, torch.Tensor] = {}
        if channel := crew.channel if crew else peers:
            self._channel, self._passage = channel, Passage(channel)
            self._copies = Copies(models, len(channel.group.ranks))
        if crew:
            self._slots = {slot.number: slot for slot in slots_of(models, caches=True)}
            self.is_sharded = any(is_sharded(slot.source()) for slot in self._slots.values())
            crew.teams.append(self)

    def slots(self, caches: bool) -> list[Slot]:
        return slots_of(self.models, caches, self if self.crew else None)

    def stop_mixing(self, leave: bool, end: bool) -> None:
        """The first part of close(), on each rank."""
        if leave and end:
            raise Refused("close(leave=True, end=True): choose one of them")
        self.training.unhook()

    @_on_all_ranks
    def share_sigterm(self) -> None:
        """If one rank has received SIGTERM, the whole replica must leave."""
        if self.crew and any(has for has, in self._of_ranks([int(has_sigterm())])):
            note_sigterm()

    def leave_peers(self) -> None:
        if self._peers:
            self._peers.close()

    def equalize_peers(self) -> None:
        """Gossip or a codec gives each node another result, which DDP would never notice. This also
        keeps a rank out of the collectives of DDP while another one waits for a host."""
        if self._peers:
            self._copies.average(self._peers, self.training.steps)
            self._peers.call = "a step"

    def agree(self, progress: int) -> int:
        """Ranks with a node each must leave their loop at one step."""
        if self._peers is None or self.closed:
            return progress
        return max(count for count, in self._of_ranks([progress]))

    def _of_ranks(self, numbers: Sequence[int]) -> list[list[int]]:
        table = torch.zeros(len(self._channel.group.ranks), len(numbers), dtype=torch.int64,
                            device="cpu")
        table[self._channel.rank] = table.new_tensor(numbers)
        self._channel.sum(table)
        return list(table.tolist())

    def require_copies(self, all_anew: bool = False) -> None:
        """Before a mix. Errors: Refused if it would overwrite a parameter of another rank."""
        if self.crew:
            self._copies.require_shared(self._marks(all_anew))
        elif self._peers:
            self._copies.require_mixable(self._marks(all_anew))

    @_on_all_ranks
    def _marks(self, all_anew: bool) -> Any:
        return self._copies.exchange(self._channel, all_anew)

    def _tensor(self, number: int) -> Any:
        if number >= NUMBERS:
            return moment_of(self._slots[number - NUMBERS].source(), self.training.optimizers)
        return self.lent[number] if number < 0 else self._slots[number].source()

    def read(self, spans: Sequence[tuple[int, slice]], part: torch.Tensor) -> None:
        for some, place in portions(spans, part.element_size()):
            part[place].copy_(self._collect(some, part.dtype))

    def write(self, spans: Sequence[tuple[int, slice]], part: torch.Tensor, change: Change) -> None:
        for some, place in portions(spans, part.element_size()):
            self._spread(some, part.dtype, change.at(place.start), values=part[place])

    def whole(self, number: int) -> torch.Tensor:
        """In host memory."""
        like = self._tensor(number)
        whole = torch.empty(like.shape, dtype=like.dtype, device="cpu")
        part = reals(whole).view(-1)
        self.read([(number, slice(0, len(part)))], part)
        return whole

    @_on_all_ranks
    def _collect(self, spans: Sequence[tuple[int, slice]], dtype: torch.dtype) -> torch.Tensor:
        return self._passage.collect([(self._tensor(k), inside) for k, inside in spans], dtype)

    @_on_all_ranks
    def _spread(self, spans: Sequence[tuple[int, slice]], dtype: torch.dtype, change: Change, *,
                values: torch.Tensor | None = None) -> None:
        self._passage.spread([(self._tensor(k), inside) for k, inside in spans], dtype, change,
                             values)

    @_on_all_ranks
    def skip(self, steps: int) -> None:
        self.training.skip(steps)

    def borrow(self, state: dict[str, Any] | None, own_steps: int, steps: int) -> None:
        """The state of a process with more steps. None: an earlier call has brought it."""
        self._keep_own_state()
        if state:
            self.load(state, 0)
        self._begin_loan(own_steps, steps)

    @_on_all_ranks
    def _keep_own_state(self) -> None:
        self.loan = self.loan or Loan(self.training)

    @_on_all_ranks
    def _begin_loan(self, own_steps: int, steps: int) -> None:
        assert self.loan
        self.loan.begin(own_steps, steps)

    def follow_clock(self) -> None:
        """On each rank, before the program reads the progress for its loop."""
        loan, self.loan = self.loan, None
        if loan:
            loan.give_back()

    def note_step(self) -> None:
        """On each rank."""
        loan, self.loan = self.loan, None
        if loan and (not self.crew or self.crew.group.leads):
            loan.name()
        self.training.note_step()

    @_on_all_ranks
    def ranks_agree(self) -> bool:
        """Whether all ranks have loaded files of one step, as far as that shows."""
        if self.crew is None:
            return True
        fingerprints, steps = zip(*self._of_ranks([
            self.training.fingerprint(), 0 if self.saved_steps is None else 1 + self.saved_steps]))
        return len(set(fingerprints)) == 1 and set(steps) <= {0, steps[0]}

    def state(self, stateful_only: bool = False) -> dict[str, Any]:
        """Training.state(). A sharded tensor is Distant, and can be fetched during this turn."""
        if self.is_sharded:
            return self._lend_state(stateful_only)
        return self.training.state(stateful_only)

    @_on_all_ranks
    def _lend_state(self, stateful_only: bool) -> dict[str, Any]:
        def lend(tensor: Any, _: Any) -> Any:
            if not is_sharded(tensor):
                return tensor
            if any(placement.is_partial() for placement in tensor.placements):
                return tensor.detach().full_tensor()  # such as a statistic of each column
            self.lent[number := -1 - len(self.lent)] = tensor
            return Distant(tensor.shape, tensor.dtype, functools.partial(self.whole, number))

        return dict(mapped(self.training.state(stateful_only), lend))

    def load(self, state: dict[str, Any], lag: int | None) -> None:
        """Training.load() on all ranks. lag = None: only the stateful objects."""
        if not self.crew:
            return self._load_here(state, lag)
        tensors: list[torch.Tensor] = []

        def outline(tensor: torch.Tensor, _: Any) -> torch.Tensor:
            if tensor.is_sparse:
                return tensor
            tensors.append(tensor.cpu().contiguous())
            return torch.empty(tensor.shape, dtype=tensor.dtype, device="meta")

        self._load(mapped(state, outline), lag, tensors=iter(tensors))

    @_on_all_ranks
    def _load(self, outlines: dict[str, Any], lag: int | None, *,
              tensors: Iterator[torch.Tensor] | None = None) -> None:
        """One tensor at a time, so that a rank never holds more than its shards."""
        def fetch(tensor: torch.Tensor, like: Any) -> Any:
            if not tensor.is_meta:
                return tensor
            values = next(tensors) if tensors else None
            fits = like is not None and like.shape == tensor.shape
            if fits and is_sharded(like):
                return self._sharded(tensor, like, values)
            values = torch.empty_like(tensor, device="cpu") if values is None else values
            self._channel.broadcast(bytes_of(values))
            return values.to(like.device) if fits and like.dim() else values

        self._load_here(mapped(outlines, fetch, self.training.layout()), lag)

    def _sharded(self, outline: torch.Tensor, like: Any, values: torch.Tensor | None) -> Any:
        """The values of the lead, sharded as `like`."""
        result = torch.zeros_like(like.detach(), dtype=outline.dtype)
        real = reals(outline)
        for spans, place in portions([(result, slice(0, real.numel()))], real.element_size()):
            self._passage.spread(spans, real.dtype, Change(),
                                 None if values is None else reals(values).view(-1)[place])
        return result

    def _load_here(self, state: dict[str, Any], lag: int | None) -> None:
        if lag is not None:
            return self.training.load(state, lag)
        for item, received in zip(self.training.stateful, state["stateful"]):
            if received is not None:
                item.load_state_dict(completed(received, item.state_dict()))
