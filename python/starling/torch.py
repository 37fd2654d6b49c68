"""Mixes a PyTorch model with those of other processes (docs/pytorch.md).

    node = starling.torch.attach(model, optimizer, every=50)    # then train as before
    node.close()                                                # one model in all processes
"""

import array
import contextlib
import functools
import logging
import math
import numbers
import warnings
import weakref
from collections.abc import Sequence
from typing import Any

import torch

from . import Ended, Lost, Node, Refused, _newest, _slow_links, settings
from ._packing import pack, unpack
from ._place import Place
from ._replica import Abilities, Replica, Rhythm, as_list, require_count
from ._side import Side
from ._stream import Stream
from ._tensors import Flat, Role, Slot, reshard, shard_of, slots_of
from ._torchrun import hide_launcher
from ._training import Training

__all__ = ["FurtherModel", "ModelNode", "attach", "hide_launcher"]

# The channels of Node.mean(). The lowest one goes first, so a process that is out of step waits in
# a high one while the others work. Model k has the channels 2k and 2k + 1.
_MODELS = 16
_ALIGNMENT = 2 * _MODELS
_METRICS = _ALIGNMENT + 1
_ARRIVAL = 255

_open_nodes: "weakref.WeakValueDictionary[object, ModelNode]" = weakref.WeakValueDictionary()


class _Attached:
    """What attach() returns has these properties."""

    _replica: Replica

    @property
    def optimizer_steps(self) -> int:
        """The steps of the optimizer. A process that joins begins with the count of the others."""
        return self._replica.training.steps

    @optimizer_steps.setter
    def optimizer_steps(self, steps: int) -> None:
        self._replica.training.steps = steps

    @property
    def weight(self) -> float:
        """The weight of this process in the next mixes."""
        return self._replica.weight

    @weight.setter
    def weight(self, weight: float) -> None:
        self._replica.weight = weight


class ModelNode(_Attached, Node):
    """A node that mixes a model after every `every` steps of its optimizer. See attach()."""

    _leaves_at_exit = True  # the others may have more batches
    _in_step = _in_metric = False

    def __init__(self, model: Any, config: Any, every: int, overlap: bool, *, optimizer: Any = (),
                 fragments: int = 1, slow_links: bool = False, weight: float = 1.0,
                 start: str | int = "equal", stateful: Sequence[Any] = (),
                 steps: int | None = None, **node: Any) -> None:
        require_count("every", every)
        require_count("fragments", fragments, every)
        models = as_list(model)
        self._replica = Replica(models, Training(as_list(optimizer), as_list(stateful)),
                                Rhythm(int(every), int(fragments)), weight)
        self._replicas: list[tuple[Replica, Side]] = []
        self._overlaps = overlap or fragments > 1
        self._place = Place(config, node, slow_links)
        self._slots = slots_of(models, caches=False)
        shard = shard_of(self._slots)
        self._place.choose_shard(*shard)
        options = self._place.options
        self._can = Abilities(settings(config, options["set"], id=options["id"]))
        if self._can.carries_all:
            self._slots = slots_of(models, caches=True)
        if not self._can.means:
            if fragments != 1:
                self._require_in_place("slow_links" if slow_links else "fragments")
            for name, given in (("weight", weight != 1), ("start", start != "equal"),
                                ("stateful", stateful)):
                if given:
                    self._require_in_place(name)
                    raise Refused(f"{name} does not work with shared.mixing.aggregator: no rule "
                                  "can check it")
        carried, dtype = self._can.carried(self._slots)
        if not any(slot.is_parameter for slot in carried):
            raise Refused("the model has no parameters that require a gradient")
        self._stream = Stream(Flat(carried), dtype, int(fragments), carried[0].values().is_cuda)
        if self._can.means:
            layout = repr((shard, [(slot.reals().shape, slot.reals().dtype) for slot in carried]))
            inside = set(carried)
            side = self._side([slot for slot in self._slots if slot not in inside], layout)
            self._replicas.append((self._replica, side))
            options.update(start=start, state=self._state_for_others)
        self._meeting = self._place.meeting()
        with self._meeting or contextlib.nullcontext():
            super().__init__(config, self._stream.read(), **options)
        try:
            self._received = unpack(self.joined_state) if self.joined_state else []
            self._replica.rhythm.restart(self.step)
            self._replica.training.steps = self._replica.rhythm.steps_before(self.step)
            if steps is not None and not self._received and self.step == 0:
                start = self._resume(steps, start)
            self._stream.write()
            if self._can.means:
                self._begin(0, start)
        except BaseException:
            super().close(leave=True)
            raise
        self._replica.note_model()
        self._replica.training.hook(self.after_step)
        _open_nodes[self._place.address] = self

    def _resume(self, steps: int, start: str | int) -> str | int:
        """The process with the most steps gives its state. Returns the start that this means."""
        training = self._replica.training
        training.steps = steps
        if not self._can.means or isinstance(start, str):
            return start
        mean = functools.partial(self._relaying_mean, channel=_ARRIVAL)
        counts = _newest.steps_of_all(steps, self.id, self.size, mean)
        most = max(counts)
        leader = start if counts[start] == most else counts.index(most)
        if leader != start:
            if not self._can.plain:  # the node refers each change to the model of `start`
                raise Refused(f"node {leader} has made {most} steps, and node {start} fewer; pass "
                              f"start={leader} in all processes, so that this work is not lost")
            mean(self._stream.read(), float(self.id == leader))
        if any(0 <= count < most for count in counts):
            state = _newest.broadcast(pack(training.state()) if self.id == leader else None, mean)
            if steps < most:
                training.load(unpack(state), 0)
                logging.getLogger("starling").warning(
                    "starling: this process has made %d steps, and continues from step %d of node "
                    "%d", steps, most, leader)
        return leader

    def _require_in_place(self, name: str) -> None:
        if not self._can.in_place:
            raise Refused(f"{name} needs the default way of mixing, but these settings run an "
                          "algorithm inside the node; see docs/pytorch.md")

    def _side(self, slots: Sequence[Slot], layout: str) -> Side:
        """The side of the next model."""
        return Side(slots, layout, functools.partial(self._side_mean, 2 * len(self._replicas)))

    def _side_mean(self, channel: int, values: torch.Tensor, weight: float, first: bool) -> None:
        self._relaying_mean(values, weight, channel + first)

    def _relaying_mean(self, value: Any, weight: float, channel: int) -> Any:
        """Node.mean(). If the others mix meanwhile, this process has skipped steps, and it counts
        from their mix on. Otherwise it could miss all later mixes in the same way."""
        self._stream.receive()
        before = self.step
        result = super().mean(value, weight=weight, channel=channel)
        if self.step != before:
            self._replica.rhythm.restart(self.step)
        return result

    def _begin(self, index: int, start: str | int) -> None:
        """Makes a model equal to that of the others."""
        replica, side = self._replicas[index]
        state = self._received[index] if index < len(self._received) else None
        if state is None:
            self._relaying_mean(0.0, 1.0, _ARRIVAL)
            side.begin(start, self.id)
            return
        self._received[index] = None
        side.load(state["side"])
        mix = self.step if index == 0 else state["rhythm"][0]
        # During a step, the schedulers have not moved yet, so that step can be made once more.
        lag = replica.rhythm.catch_up(state["rhythm"], mix, -1 if state["in_step"] else 0)
        side.outdated = lag > 0 and self._can.waits
        replica.training.load(state["training"], lag)

    def _state_for_others(self) -> bytes:
        return pack([
            {"side": side.state(), "training": replica.training.state(),
             "rhythm": (replica.rhythm.mix, replica.rhythm.since),
             "in_step": self._in_step and replica is self._replica}
            for replica, side in self._replicas
        ])

    def after_step(self, *_: Any) -> None:
        """Called after each step of the optimizer. Errors: Ended, Lost, Refused."""
        self._replica.training.note_step()
        self._replica.missed = False
        self._in_step = True
        try:
            due = self._replica.rhythm.step()
            if self._can.means:
                self.offer_state()
            if due:
                self._mix_model()
        finally:
            self._in_step = False

    def _mix_model(self) -> None:
        rhythm = self._replica.rhythm
        self._stream.apply()
        if self._can.means and self.step % rhythm.fragments == 0:
            side = self._replicas[0][1]
            if self._can.waits:
                side.mix(self.weight)
            else:
                side.refuse_thawed()
        mix = self.step
        if self._overlaps:
            self._stream.send(self, mix % rhythm.fragments, self.weight)
        else:
            self.mix(self._stream.read(), weight=self.weight)
            self._stream.write()
        rhythm.restart(mix + 1)

    def mean(self, value: Any, *, weight: float = 1.0, channel: int = 1) -> Any:
        """The exact mean of a metric over all processes. It waits for a mix that is in flight.

        value   a number or a tensor without dimensions, whose mean is returned as a float; or a
                tensor or array, which is changed in place and returned
        Errors  Ended, Lost, Refused
        """
        self._require_in_place("mean()")
        if not 0 <= channel < _ARRIVAL - _METRICS:
            raise Refused(f"channel = {channel}: expected 0 to {_ARRIVAL - _METRICS - 1}")
        self._in_metric = True
        try:
            return self._metric(value, weight, _METRICS + channel)
        finally:
            self._in_metric = False

    def offer_state(self) -> None:
        """A process that joined during a metric would go on without it, and pair the next ones
        wrongly. So it waits for the next step."""
        if not self._in_metric:
            super().offer_state()

    def _metric(self, value: Any, weight: float, channel: int) -> Any:
        if len(self._replicas) > 1:
            self._align_further_models()
        if isinstance(value, torch.Tensor) and value.dim() == 0:
            value = value.item()
        if isinstance(value, numbers.Real):
            return self._mean_of_number(float(value), weight, channel)
        if not isinstance(value, torch.Tensor):
            return self._relaying_mean(value, weight, channel)
        if not value.is_floating_point():
            raise Refused(f"the tensor has the type {value.dtype}, which cannot hold a mean; "
                          "use tensor.double()")
        values = value.detach().cpu().contiguous()
        self._relaying_mean(values, weight, channel)
        value.detach().copy_(values)
        return value

    def _mean_of_number(self, value: float, weight: float, channel: int) -> float:
        """A loss that overflows must not end its process, but only finite values can travel."""
        parts = array.array("d", [value if math.isfinite(value) else 0,
                                  not value < math.inf, not value > -math.inf])
        mean, above, below = self._relaying_mean(parts, weight, channel)
        return float(mean + (math.inf if above else 0) - (math.inf if below else 0))

    def _align_further_models(self) -> None:
        """Their mixes are means, so node.step does not show that a process has missed one."""
        counts = torch.zeros(_MODELS, dtype=torch.float64, device="cpu")
        for index, (replica, _) in enumerate(self._replicas):
            counts[index] = replica.rhythm.since
        self._relaying_mean(counts, 1.0, _ALIGNMENT)
        for index, (replica, _) in enumerate(self._replicas[1:], 1):
            replica.rhythm.since = round(float(counts[index]))

    def close(self, *, leave: bool = False, end: bool = False) -> int:
        """Waits for the processes that still train, and leaves one model in all of them.

        leave  do not wait; the others continue without this process
        end    do not wait; the run ends, and optimizer.step() raises Ended in the others
        Returns the exit code of starling-node: 0 for success. The optimizer no longer mixes.
        """
        return self._close_model(self._replica, leave, end)

    def _close_model(self, replica: Replica, leave: bool, end: bool) -> int:
        if leave and end:
            raise Refused("close(leave=True, end=True): choose one of them")
        replica.training.unhook()
        if not replica.closed and replica.has_changed_without_steps():
            warnings.warn("starling: the model has changed, but the attached optimizer has made no "
                          "step, so it has never mixed; attach the optimizer that trains it",
                          stacklevel=3)
        was_closed, replica.closed = replica.closed, True
        if self._free.alive:
            last = all(other.closed for other, _ in self._replicas)
            agrees = self._can.means and not (leave or end or was_closed)
            try:
                self._stream.apply()
                if agrees:
                    self._agree(replica, last)
                if not (last or leave or end):
                    return 0
            except Ended:  # nobody waits for this process
                if agrees:
                    warnings.warn("starling: the run was ended before close(), so the processes "
                                  "may have different models", stacklevel=3)
            except Lost as error:
                warnings.warn(f"starling: close() could not agree on a model: {error}",
                              stacklevel=3)
            except BaseException:
                self._abort()
                raise
        return int(super().close(leave=leave))

    def _agree(self, replica: Replica, last: bool) -> None:
        reshard(replica.models)
        before = self.step
        self._relaying_mean(0.0, 1.0, _ARRIVAL)
        for other, _ in self._replicas:
            other.missed |= self.step != before
        weight = 0.0 if replica.missed else replica.weight
        if self._relaying_mean(weight, 1.0, 0) == 0:  # the processes with the newest model died
            weight = 1.0
        dict(self._replicas)[replica].finish(weight, self.id)
        if last:
            # Where mixes wait for nobody, the node carries the last change to the newest model.
            self.finish(self._stream.read(), weight=weight if self._can.waits else replica.weight)
        elif replica is self._replica:
            self._relaying_mean(self._stream.read(), weight, 0)
        if replica is self._replica:
            self._stream.write()

    def _release(self, exit_code: int, **stats: str) -> None:
        super()._release(exit_code, **stats)
        for replica in (self._replica, *(replica for replica, _ in self._replicas)):
            replica.training.unhook()
        self._stream.free()
        if _open_nodes.get(self._place.address) is self:
            del _open_nodes[self._place.address]
        if self._meeting:
            self._meeting.remove()

    def _add(self, replica: Replica, start: str | int) -> Side:
        if len(self._replicas) == _MODELS:
            raise Refused(f"a node mixes at most {_MODELS} models; attach a list of models")
        known = {id(slot.source()) for slot in self._slots}
        slots = [slot for slot in slots_of(replica.models, caches=False)
                 if id(slot.source()) not in known]
        trained = [slot.values().shape for slot in slots if slot.role is Role.TRAINED]
        side = self._side(slots, repr((shard_of(slots), trained)))
        self._replicas.append((replica, side))
        try:
            self._begin(len(self._replicas) - 1, start)
        except BaseException:
            self._replicas.pop()
            raise
        self._slots += slots
        return side


class FurtherModel(_Attached):
    """A further attach() at the place of an open node. The node mixes this model, too.

    Two nodes would wait for each other forever if their processes took turns in different orders.
    Attributes such as id, step, mean() and stats() are those of the node.
    """

    def __init__(self, node: ModelNode, replica: Replica, start: str | int) -> None:
        self._host, self._replica = node, replica
        self._side = node._add(replica, start)
        replica.note_model()
        replica.training.hook(self.after_step)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(self._host, name)

    def after_step(self, *_: Any) -> None:
        """Called after each step of the optimizer. Errors: Ended, Lost, Refused."""
        self._replica.training.note_step()
        self._replica.missed = False
        if self._replica.rhythm.step():
            self._side.mix(self.weight)
            self._replica.rhythm.restart(self._replica.rhythm.mix + 1)

    def close(self, *, leave: bool = False, end: bool = False) -> int:
        """As ModelNode.close(). The node ends with its last model, or with `leave` or `end`."""
        return self._host._close_model(self._replica, leave, end)

    def __enter__(self) -> "FurtherModel":
        return self

    def __exit__(self, kind: Any, error: Any, trace: Any) -> None:
        if kind is None:
            self.close()
        else:
            self._host.__exit__(kind, error, trace)


def attach(model: Any, optimizer: Any, config: Any = None, *, every: int | None = None,
           overlap: bool = False, fragments: int | None = None, slow_links: bool = False,
           weight: float = 1.0, start: str | int = "equal", stateful: Sequence[Any] = (),
           steps: int | None = None, **node: Any) -> ModelNode | FurtherModel:
    """Mixes the model with those of the other nodes after every `every` steps of the optimizer.

    The optimizer, its schedulers and GradScaler work as before. The model keeps its tensors.

    model       a module, or a list of them
    optimizer   an optimizer, or a list of them; then the steps of the last one count
    config      a TOML file; None: the launcher or `set` tells the number of nodes
    every       the steps between two mixes of a parameter; 1 by default
    overlap     mix while the next steps are computed; the result arrives `every` steps later
    fragments   as overlap, but one of so many parts of the model every `every / fragments` steps
    slow_links  choose every, fragments and a codec, unless they are given
    weight      of this process in each mean, such as its share of the samples
    start       "equal": all processes have built the same model, or Refused; "mean": they begin
                with the mean of their models; an id: they begin with the model of this node
    stateful    further objects with a state_dict() that a joining process receives
    steps       those that this process has made before, by its own checkpoint; if `start` is an
                id, the process with the most steps takes the place of that node
    node        id, meet, out and set, as for starling.Node; torchrun needs none of them
    Errors      Refused, Lost; optimizer.step() raises Ended when another node has ended the run
    """
    if every is None:
        every = _slow_links.EVERY if slow_links else 1
    require_count("every", every)
    if fragments is None:
        fragments = min(_slow_links.FRAGMENTS, every) if slow_links else 1
    if steps is not None and not (isinstance(steps, numbers.Integral) and steps >= 0):
        raise Refused(f"steps = {steps!r}: expected a whole number from 0 on")
    if not as_list(optimizer):
        raise Refused("the list of optimizers is empty")
    if not (training := Training(as_list(optimizer), as_list(stateful))).trains(as_list(model)):
        warnings.warn("starling: the optimizer has no parameter of the model", stacklevel=2)
    place = Place(config, node, slow_links)
    host = _open_nodes.get(place.address)
    if host is None:
        return ModelNode(model, config, every, overlap or slow_links, optimizer=optimizer,
                         fragments=fragments, slow_links=slow_links, weight=weight, start=start,
                         stateful=stateful, steps=steps, **node)
    can = host._can
    simple = can.means and can.plain and can.waits and place.shared == host._place.shared
    if not simple or overlap or fragments != 1:
        raise Refused("a second attach() at the place of an open node needs the same settings, "
                      "without overlap, fragments, codec or outer optimizer; attach both at once: "
                      "attach([first, second], [first_optimizer, second_optimizer], ...)")
    training.steps = steps or 0
    if start not in ("equal", "mean", *range(host.size)):
        raise Refused(f'start = {start!r}: expected "equal", "mean" or the id of a node')
    return FurtherModel(host, Replica(as_list(model), training, Rhythm(int(every), 1), weight),
                        start)
