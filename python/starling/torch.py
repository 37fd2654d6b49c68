"""Mixes a PyTorch model with those of other processes (docs/pytorch.md).

    node = starling.torch.attach(model, optimizer, every=10)
    for step in node.steps(total): ...                          # train as before
    node.close()                                                # one model in all processes
"""

import contextlib
import functools
import numbers
import warnings
from collections.abc import Sequence
from typing import Any

from . import Node, Refused
from ._library import OK, library
from ._torch import closing, joining
from ._torch.door import Door
from ._torch.follower import Follower
from ._torch.forming import team_of
from ._torch.front import LeadFront
from ._torch.host import Host, open_places
from ._torch.metrics import Metrics
from ._torch.place import Place
from ._torch.replica import Replica, Rhythm, as_list, require_count
from ._torch.team import Team
from ._torch.torchrun import hide_launcher, hide_other_hosts
from ._torch.training import Training

__all__ = ["FurtherModel", "ModelNode", "attach", "hide_launcher", "hide_other_hosts"]


class ModelNode(LeadFront, Node):
    """A node that mixes a model after every `every` steps of its optimizer. See attach()."""

    _leaves_at_exit = True  # the others may have more batches

    def __init__(self, model: Any, config: Any, every: int, overlap: bool, *, optimizer: Any = (),
                 fragments: int = 1, slow_links: bool = False, weight: Any = 1.0,
                 start: Any = "equal", stateful: Sequence[Any] = (), steps: int | None = None,
                 formed: tuple[Team, Place] | None = None, **node: Any) -> None:
        team, place = formed or (
            Team(as_list(model), Training(as_list(optimizer), as_list(stateful))),
            Place(config, node, slow_links))
        door = Door(self, lambda: self._node, lambda: self._free.alive, lambda: self._check(OK),
                    self._start, self._wait, self._while_waiting, self._marked_mean,
                    self._lent_state, self._abort, self._choose_seed, self._weight_by_speed,
                    lambda: self._notes, self._waiting_at_end, self._finish, self._close)
        with team.crew.turn("attach()", door, False) if team.crew else contextlib.nullcontext():
            require_count("every", every)
            require_count("fragments", fragments, every)
            self._replica = Replica(team, Rhythm(int(every), int(fragments)), weight)
            self._host = host = Host(door, self._replica, place, config, overlap, slow_links, start)
            self._metrics = Metrics(host)
            if host.can.means:
                place.options.update(start=start, state=functools.partial(joining.offered, host))
            with host.meeting or contextlib.nullcontext():
                super().__init__(config, host.stream.read(), **place.options)
            try:
                if host.can.in_place:
                    self._set_changes(0.0, host.statistics)
                with host.at_start():
                    joining.begin_first(host, start, steps)
                team.equalize_peers()
            except BaseException:
                super().close(leave=True)
                raise
        self._begin_mixing(self.after_step)
        open_places[place.address] = host

    def after_step(self, *_: Any) -> None:
        """Counts a step, and mixes if that is due. The attached optimizer calls this itself.

        Errors  Ended, Lost, Refused
        """
        self._host.after_step()

    def mean(self, value: Any, *, weight: float = 1.0, channel: int = 1) -> Any:
        """The exact mean of a metric over all processes. It waits for a mix that is in flight.

        value   a number or a tensor without dimensions, whose mean is returned as a float; or a
                tensor or array, which is changed in place and returned
        Errors  Ended, Lost, Refused
        """
        return self._metrics.mean(value, weight, channel)

    @property
    def progress(self) -> int:
        """The steps of the optimizers of all hosts. All ranks of a replica read the same number."""
        crew = self._host.crew
        return crew.figures["progress"] if crew and crew.figures and not crew.call \
            else max(super().progress, self._host.assumed_progress, self._host.loaded_progress)

    def _follows_clock(self) -> bool:
        return any(replica.training.follows_clock for replica in self._host.replicas)

    def _start(self, function: Any, owner: object, *arguments: Any) -> None:
        """The program has not asked for a slice in flight, so that must not refuse its calls."""
        if self._host.slices and not self._host.stream.is_carrier():
            self._host.stream.receive()
            if function not in (library.starling_start, library.starling_start_part):
                self._host.end_rest()
        super()._start(function, owner, *arguments)

    def offer_state(self) -> None:
        self._host.end_rest()
        self._give_state()

    def _give_state(self) -> None:
        if self._host.admits and not self._host.stream.is_carrier():
            with self._host.turn("offer_state()", needed=self._host.is_sharded):
                super()._give_state()

    def _offer(self, state: Any) -> None:
        self._check(self._host.door.offer(state))

    def close(self, *, leave: bool = False, end: bool = False) -> int:
        """Waits for the processes that still train, and leaves one model in all of them.

        leave  do not wait; the others continue without this process
        end    do not wait; the run ends, and optimizer.step() raises Ended in the others

        After SIGTERM, it waits for a quarter of local.notice. If the others still train then, this
        process leaves and warns, and keeps its own model.

        Returns the exit code of starling-node: 0 for success. The optimizer no longer mixes.
        """
        return closing.close(self._host, self._replica, leave, end)

    def _while_waiting(self) -> None:
        if self._host.stream.is_carrier():
            return self._pass_on_advice()
        self._require_time()
        joining.refuse_other_model(self._host)
        crew = self._host.crew
        if crew and crew.call:
            crew.tell("idle")  # the other ranks may now handle signals
        if crew and crew.call or not self._host.is_sharded:
            self._give_state()
        self._pass_on_advice()
        self._metrics.name_lone_call()

    def _explained(self, key: str, text: str) -> str:
        if key == "long_wait" and self._metrics.since is not None:
            return f"{text}, in node.mean(); all processes must make this call"
        return text

    def _before_end(self) -> None:
        self._host.stream.stop()

    def _abort(self) -> None:
        if hasattr(self, "_free"):  # attach() may fail before the node opens
            super()._abort()

    def _release(self, exit_code: int, **stats: str) -> None:
        super()._release(exit_code, **stats)
        self._host.release()


# Two nodes would wait for each other forever if their processes took turns in different orders.
class FurtherModel(LeadFront):
    """What a second attach() to the same job returns. The first node mixes this model, too.

    Attributes such as id, step, mean() and stats() are those of that node.
    """

    def __init__(self, host: Host, replica: Replica, start: str | int) -> None:
        self._host, self._replica = host, replica
        joining.begin_further(host, replica, start)
        self._begin_mixing(self.after_step)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(self._host.node, name)

    def after_step(self, *_: Any) -> None:
        """Counts a step, and mixes if that is due. The attached optimizer calls this itself.

        Errors  Ended, Lost, Refused
        """
        with self._host.turn("a step", assemble=False):
            if self._replica.note_step():
                self._team.require_copies()
                self._replica.side.mix(self.weight)
                self._replica.rhythm.restart(self._replica.rhythm.mix + 1)

    def close(self, *, leave: bool = False, end: bool = False) -> int:
        """As ModelNode.close(). The node ends with its last model, or with `leave` or `end`."""
        return closing.close(self._host, self._replica, leave, end)

    __enter__ = Node.__enter__

    def __exit__(self, kind: Any, error: Any, trace: Any) -> None:
        if kind is None:
            self.close()
        else:
            self._host.node.__exit__(kind, error, trace)


def attach(model: Any, optimizer: Any, config: Any = None, *, every: int | None = None,
           overlap: bool = False, fragments: int | None = None, slow_links: bool = False,
           weight: Any = 1.0, start: str | int = "equal", stateful: Sequence[Any] = (),
           steps: int | None = None, own_steps: bool = False, group: Any = None,
           share_moments: bool = True, **node: Any) -> ModelNode | FurtherModel:
    """Mixes the model with those of the other nodes after every `every` steps of the optimizer.

    The optimizer, its schedulers and GradScaler work as before. The model keeps its tensors. In
    pairwise gossip, a large model passes in slices, which take at most a tenth of the time.

    model       a module, or a list of them
    optimizer   an optimizer, or a list of them; then the steps of the last one count.
                None: call node.after_step() after each step, or only evaluate, with weight=0
    config      a TOML file; None: the launcher or `set` tells the number of nodes
    every       the steps between two mixes of a parameter; 1 by default
    overlap     mix while the next steps are computed; the result arrives `every` steps later
    fragments   as overlap, but the model is cut into this many parts, which take turns: one is
                mixed after every `every / fragments` steps
    slow_links  choose every, fragments and a codec for the way of mixing, unless they are given
    weight      of this process in each mean, such as its share of the samples. "speed": for
                unequal hosts with the same data; the model moves as far as on the fastest alone
    start       "equal": all processes have built the same model, or Refused; "mean": they begin
                with the mean of their models; an id: they begin with the model of this node
    stateful    further objects with a state_dict() that a joining process receives
    steps       the steps in this process's own checkpoint. If `start` is an id, all begin with the
                model that has the most steps instead.
    own_steps   where mixes do not wait: a resumed process keeps its count and its optimizer, even
                if another has more steps. Otherwise it gets them back only when it calls
                node.steps().
    group       the process group whose ranks hold copies of the model, if it is not wrapped in DDP
    share_moments  the hosts average the second moment of Adam now and then, since unlike data
                would otherwise bias the model
    node        id, meet, sites, listen, join, token_file, out and set, as for starling.Node;
                torchrun needs none of them
    Errors      Refused, Lost; optimizer.step() raises Ended when another node has ended the run
    """
    place = Place(config, node, slow_links)
    if every is None:
        every = place.usual.every
    require_count("every", every)
    if fragments is None:
        fragments = min(place.usual.fragments, every)
    if steps is not None and not (isinstance(steps, numbers.Integral) and steps >= 0):
        raise Refused(f"steps = {steps!r}: expected a whole number from 0 on")
    if optimizer is not None and not as_list(optimizer):
        raise Refused("the list of optimizers is empty")
    models = as_list(model)
    training = Training([] if optimizer is None else as_list(optimizer), as_list(stateful))
    if training.optimizers and not training.trains(models):
        warnings.warn("starling: the optimizer has no parameter of the model; make it after "
                      "fully_shard(), or, if it trains master weights, attach a "
                      "torch.nn.ParameterList of those", stacklevel=2)
    found = open_places.get(place.address)
    host, crew = (found, found.crew) if isinstance(found, Host) else (None, found)
    is_further = host or crew and not crew.has_ended
    team = Team(models, training, crew) if is_further else team_of(models, training, place, group)
    team.saved_steps, team.keeps_steps = steps, bool(own_steps)
    team.shares_moments = bool(share_moments)
    if team.crew and not team.crew.group.leads:
        follower: Any = Follower(team, weight)
        open_places[place.address] = team.crew
        return follower
    if host is None:
        return ModelNode(model, config, every, overlap or place.usual.overlap,
                         fragments=fragments, slow_links=slow_links, weight=weight, start=start,
                         steps=steps, formed=(team, place))
    with host.turn("attach()", assemble=False):
        can = host.can
        simple = can.means and can.plain and can.waits and place.shared == host.place.shared
        if not simple or overlap or fragments != 1:
            raise Refused("a second attach() at the place of an open node needs the same settings, "
                          "without overlap, fragments, codec or outer optimizer; attach both at "
                          "once: attach([first, second], [first_optimizer, second_optimizer], ...)")
        team.require_copies()
        training.steps = steps or 0
        if start not in ("equal", "mean", *range(host.node.size)):
            raise Refused(f'start = {start!r}: expected "equal", "mean" or the id of a node')
        return FurtherModel(host, Replica(team, Rhythm(int(every), 1), weight), start)
