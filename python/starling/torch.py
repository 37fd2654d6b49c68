"""Mixes a PyTorch model with those of other processes (docs/pytorch.md).

    node = starling.torch.attach(model, optimizer)
    for step in node.steps(total): ...                          # train as before
    node.close()                                                # one model in all processes
"""

import functools
import numbers
from collections.abc import Sequence
from contextlib import nullcontext
from typing import Any

from . import Node, Refused
from ._library import library
from ._torch.follower_rank import Follower
from ._torch.host import Host, find_host, open_hosts
from ._torch.launchers.node_setup import NodeSetup
from ._torch.launchers.torchrun import hide_launcher, hide_other_hosts
from ._torch.lead_rank import Lead
from ._torch.loop.loop_methods import require_count
from ._torch.mixing.attached_model import AttachedModel
from ._torch.mixing.schedule import MixSchedule
from ._torch.mixing.slices import shares_of
from ._torch.node_api import NodeApi
from ._torch.optimizers.training_state import Training
from ._torch.ranks.node_sharing import replica_of
from ._torch.ranks.replica import Replica

__all__ = ["FurtherModel", "ModelNode", "attach", "hide_launcher", "hide_other_hosts"]


class ModelNode(Lead, Node):
    """A node that mixes a model after every `every` steps of its optimizer. See attach()."""

    _leaves_at_exit = True  # the others may have more batches

    def __init__(self, model: Any, config: Any, every: int, overlap: bool, *, optimizer: Any = (),
                 fragments: int = 1, slow_links: bool = False, weight: Any = None,
                 start: Any = "equal", stateful: Sequence[Any] = (), steps: int | None = None,
                 formed: tuple[Replica, NodeSetup] | None = None, mix_share: float | None = None,
                 **node: Any) -> None:
        replica, setup = formed or (
            Replica(_as_list(model), Training(_as_list(optimizer), _as_list(stateful))),
            NodeSetup(config, node, slow_links))
        self._api = api = NodeApi(
            self, replica.rpc, lambda: self._node, lambda: self._free.alive, self._check,
            self._start, self._wait, self._while_waiting, self._marked_mean, super()._give_state,
            self._lent_state, self._abort, self._choose_seed, self._set_changes,
            self._weight_by_speed, self._use_weight, lambda: self._notes, self._waiting_at_end,
            self._finish, self._close)
        with api.rpc.turn("attach()", api.abort, api.figures, False) if api.rpc else nullcontext():
            require_count("every", every)
            require_count("fragments", fragments, every)
            self._host = Host(api, replica, setup, MixSchedule(int(every), int(fragments)),
                              weight=weight, overlap=overlap, slow_links=slow_links, start=start,
                              shares=shares_of(mix_share))
            first = self._host.open(functools.partial(super().__init__, config), start, steps)
        self._begin_mixing(first)

    def mean(self, value: Any, *, weight: float = 1.0, channel: int = 1) -> Any:
        """The exact mean of a metric over all processes. It waits for a mix that is in flight.

        value   a number or a tensor without dimensions, whose mean is returned as a float; or a
                tensor or array, which is changed in place and returned
        Errors  Ended, Lost, Refused
        """
        return self._host.mean(value, weight, channel)

    @property
    def progress(self) -> int:
        """The steps of the optimizers of all hosts. All ranks of a replica read the same number."""
        figures = self._api.common_figures()
        return figures["progress"] if figures \
            else max(super().progress, self._host.least_progress())

    def _follows_clock(self) -> bool:
        return self._host.follows_progress()

    def _start(self, function: Any, owner: object, *arguments: Any) -> None:
        self._host.before_call(function in (library.starling_start, library.starling_start_part,
                                            library.starling_start_giving))
        super()._start(function, owner, *arguments)

    def offer_state(self) -> None:
        self._host.offer_state()

    def _give_state(self) -> None:
        self._host.give_state()

    def _offer(self, state: Any) -> None:
        self._api.offer(state)

    def close(self, *, leave: bool = False, end: bool = False) -> int:
        """Waits for the processes that still train, and leaves one model in all of them.

        leave  do not wait; the others continue without this process
        end    do not wait; the run ends, and optimizer.step() raises Ended in the others

        After SIGTERM, it waits for a quarter of local.notice. If the others still train then, this
        process leaves and warns, and keeps its own model.

        Returns the exit code of `starling node`: 0 for success. The optimizer no longer mixes.

        Errors  Lost if the hosts cannot agree on a model. Refused if the model has changed without
                any step of its optimizer. The model then stays as it is, and the run folder gets a
                copy.
        """
        return self._host.close(self._model, leave, end)

    def _while_waiting(self) -> None:
        if not self._host.in_background():
            self._require_time()
            self._host.while_waiting()
        self._pass_on_advice()

    def _explained(self, key: str, text: str) -> str:
        if key == "long_wait" and self._host.waits_in_mean():
            return f"in node.mean(), which all processes must call: {text}"
        return text

    def _before_end(self) -> None:
        self._host.before_end()

    def _abort(self) -> None:
        if hasattr(self, "_free"):  # attach() may fail before the node opens
            super()._abort()

    def _release(self, exit_code: int, **stats: str) -> None:
        super()._release(exit_code, **stats)
        self._host.release()


# With one node for each model, one process could wait in the first node while another waits in the
# second, forever. So all models share one node.
class FurtherModel(Lead):
    """What a second attach() to the same job returns. The first node mixes this model, too.

    Attributes such as id, step, mean() and stats() are those of that node.
    """

    def __init__(self, host: Host, node: Node, model: AttachedModel) -> None:
        self._host, self._first = host, node
        self._begin_mixing(model)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(self._first, name)

    def close(self, *, leave: bool = False, end: bool = False) -> int:
        """As ModelNode.close(). The node ends with its last model, or with `leave` or `end`."""
        return self._host.close(self._model, leave, end)

    __enter__ = Node.__enter__

    def __exit__(self, kind: Any, error: Any, trace: Any) -> None:
        if kind is None:
            self.close()
        else:
            self._first.__exit__(kind, error, trace)


def attach(model: Any, optimizer: Any, config: Any = None, *, every: int | None = None,
           overlap: bool = False, fragments: int | None = None, slow_links: bool = False,
           weight: Any = None, start: str | int = "equal", stateful: Sequence[Any] = (),
           steps: int | None = None, own_steps: bool = False, group: Any = None,
           share_moments: bool = True, mix_share: float | None = None, reseed: bool = True,
           **node: Any) -> ModelNode | FurtherModel:
    """Mixes the model with those of the other nodes after every `every` steps of the optimizer.

    The optimizer, its schedulers and GradScaler work as before. The model keeps its tensors. In
    pairwise gossip, a large model passes in slices.

    model       a module, or a list of them
    optimizer   an optimizer, or a list of them; then the steps of the last one count.
                None: call node.after_step() after each step, or only evaluate, with weight=0
    config      a TOML file; None: the launcher or `set` tells the number of nodes
    every       the steps between two mixes of a parameter; 1 by default
    overlap     mix while the next steps are computed; the result arrives `every` steps later
    fragments   as overlap, but the model is cut into this many parts, which take turns: one is
                mixed after every `every / fragments` steps
    slow_links  choose every, fragments and a codec that suit the settings, unless they are given
    weight      of this process in each mean, such as its share of the samples. "speed": where mixes
                do not wait, the model moves as far as on the fastest host alone. None: the same,
                but a slow host gets the weight 1 once its gradients show data of its own
    start       "equal": all processes have built the same model, or Refused; "mean": they begin
                with the mean of their models; an id: they begin with the model of this node
    stateful    further objects with a state_dict() that a joining process receives
    steps       the steps in this process's own checkpoint. If `start` is an id, all begin with the
                model that has the most steps instead.
    own_steps   where mixes do not wait: a resumed process keeps its count and its optimizer, even
                if another has more steps. False: it takes those of that process
    group       the process group whose ranks hold copies of the model, if it is not wrapped in DDP
    share_moments  the hosts average the second moment of Adam now and then, since unlike data
                would otherwise bias the model
    mix_share   the share of the time that the slices of a large model may take. None: a tenth, and
                up to a fifth if each value would else be averaged less than once in 16 mixes
    reseed      each host gets its own seed in the global random generators, and in the samplers of
                the loaders that exist. False: all seeds stay
    node        id, meet, sites, listen, join, token_file, out and set, as for starling.Node;
                torchrun needs none of them
    Errors      Refused, Lost; optimizer.step() raises Ended when another node has ended the run
    """
    setup = NodeSetup(config, node, slow_links)
    if every is None:
        every = setup.defaults.every
    require_count("every", every)
    shares_of(mix_share)  # all ranks refuse a wrong one
    if fragments is None:
        fragments = min(setup.defaults.fragments, every)
    if steps is not None and not (isinstance(steps, numbers.Integral) and steps >= 0):
        raise Refused(f"steps = {steps!r}: expected a whole number from 0 on")
    if optimizer is not None and not _as_list(optimizer):
        raise Refused("the list of optimizers is empty")
    models = _as_list(model)
    training = Training([] if optimizer is None else _as_list(optimizer), _as_list(stateful),
                        keeps_steps=bool(own_steps), shares_moments=bool(share_moments),
                        reseeds=bool(reseed))
    if training.optimizers and not training.trains(models):
        raise Refused("the optimizer has no parameter of the model, so nothing would mix; make it "
                      "after fully_shard(), or, if it trains master weights, attach a "
                      "torch.nn.ParameterList of those")
    host, rpc = find_host(setup)
    is_further = host or rpc and not rpc.has_ended
    replica = Replica(models, training, rpc) if is_further \
        else replica_of(models, training, setup, group)
    replica.note_checkpoint(steps)
    if replica.rpc and not replica.rpc.group.leads:
        follower: Any = Follower(replica, weight)
        open_hosts[setup.address] = replica.rpc
        return follower
    if host is None:
        return ModelNode(model, config, every, overlap or setup.defaults.overlap,
                         fragments=fragments, slow_links=slow_links, weight=weight, start=start,
                         steps=steps, formed=(replica, setup), mix_share=mix_share)
    training.steps = steps or 0
    return FurtherModel(host, *host.attach_further(
        replica, setup, MixSchedule(int(every), 1), weight, start, overlap or fragments != 1))


def _as_list(value: Any) -> list[Any]:
    return list(value) if isinstance(value, (list, tuple)) else [value]
