"""What the callbacks for Trainer and Lightning have in common. A further framework begins here."""

import contextlib
import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import torch

from . import Ended, Lost, Refused, _checked, _job
from ._torch.host import find_host
from ._torch.launchers.node_setup import NodeSetup, SavedJob
from ._torch.lifecycle.state_dict import token_in
from ._torch.log import say
from ._torch.loop.data_order import DataOrder
from ._torch.loop.sampler import share_epochs
from ._torch.optimizers.lr_schedulers import moves_by_count
from .torch import attach


def checked_total(total: Any) -> float | None:
    """Errors: Refused."""
    return None if total is None else float(_checked(_job.checked_total, total))


class CallbackRun:
    """One training of a framework. It attaches, and continues from a checkpoint.

    ranks      the processes among which the framework averages each gradient
    steps      those of the checkpoint that the framework has loaded
    saved      by the id of the node: its state() in that checkpoint, or None. The id is None in an
               open job, where a host that returns gets any free one.
    total      the progress at which the training ends, or None
    limit      the steps for which the framework has planned; may be infinite
    reseed, shares_epochs  as given to the callback
    ended      what the checkpoint has instead of a state, if it is from the end of a job
    has_moved  the process does not continue its checkpoint, but at node.optimizer_steps
    order      of the data; a process that continues its checkpoint has the same seed again
    """

    def __init__(self, framework: str, ranks: int, model: Any, optimizer: Any, config: Any,
                 options: Mapping[str, Any], *, steps: int, saved: Callable[[int | None], Any],
                 total: float | None, limit: float, reseed: bool | None,
                 shares_epochs: bool, ended: SavedJob | None = None) -> None:
        if shares_epochs and total is None:
            total = limit
        setup = NodeSetup(config, options, slow_links=False)
        if ranks > 1 and setup.named_node()[0] is None:
            raise Refused(f"{framework} already averages each gradient over {ranks} processes; "
                          "call starling.torch.hide_other_hosts() or hide_launcher() first in the "
                          "program, or pass the number of this host as id")
        found = saved(None) if setup.is_open else None
        options = {"group": torch.distributed.group.WORLD if ranks > 1 else None,
                   "own_steps": total is not None,
                   "_saved": ended or SavedJob(token_in(found)), **options}
        node: Any = attach(model, optimizer, config, **options, steps=steps)
        self.node, (self._host, _) = node, find_host(setup)  # None on a rank without the node
        self._ranks, self.total, self._limit = ranks, total, limit
        self._shares_epochs, self._joins = shares_epochs, setup.joins
        state = self._fitting((found if setup.is_open else saved(node.id)) or None, steps)
        # The framework may count more steps than the optimizer, if GradScaler has skipped some.
        node.load_state_dict(state and {**state, "steps": steps})
        self.has_moved = node.joined_state is not None or node.optimizer_steps > steps
        if not self.has_moved:
            node.optimizer_steps = steps
        if reseed is None and (total is not None or setup.is_open):
            reseed = True  # such hosts have no fixed shares of the data
        seed = self._choose_seed(state.get("seed") if state and not self.has_moved else None)
        self.order = DataOrder(seed, ranks, reseed, warns=node.size > 1 and bool(self._host))
        ids = [node.id] * ranks
        if ranks > 1:
            torch.distributed.all_gather_object(ids, node.id)
        self._has_one_node = len(set(ids)) == 1
        if total is not None:
            self._name_early_end(framework, total)

    def _choose_seed(self, saved: int | None) -> int:
        """The seed of this process for the order of its data.

        All hosts may have loaded copies of one checkpoint, with one saved seed. So the id is mixed
        in again. Hosts with `join` may all have the id 0 for a moment, so they also mix in the seed
        of their node, which is random.
        """
        seed = _job.seed_of(self.node.seed, self.node.optimizer_steps) if saved is None else saved
        own = _job.seed_of(seed, self.node.id, *[self.node.seed] * self._joins)
        self._saved_seed, own = self.as_first_rank((seed, own))
        return int(own)

    def as_first_rank(self, value: Any) -> Any:
        """The value of the first rank, on all ranks. For example, the ranks need one seed to split
        a permutation, but only the first one has the saved state."""
        values = [value]
        if self._ranks > 1:
            torch.distributed.broadcast_object_list(values, 0)
        return values[0]

    def _name_early_end(self, framework: str, total: float) -> None:
        node = self.node
        if self._host:
            left = self._limit - node.optimizer_steps
            if left * (node.size if self._host.capabilities().waits else 1) < total - node.progress:
                say(f"{framework} ends this host after {self._limit:.0f} steps of its own, perhaps "
                    f"before the job has made total={total:.0f}; set max_steps={total:.0f}")

    def is_done(self) -> bool:
        is_done = self.total is not None and self.node.progress >= self.total
        is_done = is_done or self.node.is_stopping
        return bool(is_done if self._has_one_node else self.as_first_rank(is_done))

    def change_order(self, loaders: Sequence[Any], *, has_own_generator: bool = False) -> None:
        if self._shares_epochs:
            share_epochs(self.node, loaders, self._ranks)
            self.order.has_changed = True
        self.order.change(loaders, has_own_generator=has_own_generator)

    def follow(self, scheduler: Any, frequency: int = 1) -> None:
        """Call this before a step. The framework has made the scheduler for `limit` steps of one
        host. With limit=1000 and total=4000, it moves to a quarter of the progress."""
        if self.total and moves_by_count(scheduler):
            is_scaled = math.isfinite(self._limit) and math.isfinite(self.total)
            self.node.follow(scheduler, (self._limit / self.total if is_scaled else 1) / frequency)

    def report(self, loss: Any) -> None:
        with contextlib.suppress(Ended, Lost):  # the next step raises them
            self.node.report(loss=loss)

    def state(self) -> dict[str, Any]:
        """The state for a checkpoint. It is empty on all ranks but the first, and after the end of
        the run, when the framework must still be able to save its model."""
        try:
            state = self.node.state_dict()
        except (Ended, Lost):
            return {}
        return {**state, "seed": self._saved_seed} if "rhythm" in state else {}

    def is_exact_to_resume(self) -> bool:
        """Whether state() before close() is a better start than the model after it."""
        can = self._host and self._host.capabilities()
        return not can or can.waits or not can.plain

    def _fitting(self, state: Any, steps: int) -> Any:
        """A state that does not fit is dropped with a warning, because it must not end the job.
        Only the rank with the node can tell."""
        if host := self._host:
            if state and (why := host.misfit(state)):
                say(f"{why}; so the job continues without the state of Starling, such as outer "
                    "momentum")
                return None
            has_joined = self.node.joined_state is not None
            if not (state or has_joined or host.capabilities().plain) and steps > 0:
                say("the checkpoint has no state of Starling, such as the outer momentum")
        return state
