"""A resumed process takes the count and the optimizer of a faster one, but may give them back.

Only its first step or its first call of node.steps() shows which of the two the program needs
(resume.py). Until then, the process keeps its own state in host memory.
"""

import zlib
from typing import Any

from .notices import say
from .packing import mapped, pack, unpack
from .training import Training, load_optimizer


def _mark_of(value: Any) -> int:
    return zlib.crc32(pack(value))


def _settings_in(group: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in group.items() if key != "params"}


class Loan:
    """Made before the other state is loaded, on each rank.

    own_steps  the count of this process
    steps      the count that it has taken
    is_known   the program has read that count
    """

    def __init__(self, training: Training) -> None:
        self._training = training
        self.own_steps = self.steps = training.steps
        self.is_known = False
        state = training.state()
        self._optimizers = pack(state["optimizers"])
        self._others = [*training.schedulers(), *training.stateful]
        self._their_states = [mapped(one.state_dict(), lambda x, _: x.detach().clone())
                              for one in self._others]

    def begin(self, own_steps: int, steps: int) -> None:
        """After the other state is loaded. Notes it, to tell what the program changes later."""
        self.own_steps, self.steps, self._training.steps = own_steps, steps, steps
        self._marks = [_mark_of(one.state_dict()) for one in self._others]
        self._taken = [(one.state, [{key: _mark_of(value)
                                     for key, value in _settings_in(group).items()}
                                    for group in one.param_groups])
                       for one in self._training.optimizers]

    def give_back(self) -> None:
        """What the program has loaded or set meanwhile stays."""
        training = self._training
        if training.steps == self.steps:
            training.steps = self.own_steps
        if not training.forget_waiting_state():
            self._restore_optimizers()
        for item, state, mark in zip(self._others, self._their_states, self._marks):
            if _mark_of(item.state_dict()) == mark:
                item.load_state_dict(state)
        if self.is_known:
            say(f"node.optimizer_steps was {self.steps}, but with node.steps() this process "
                f"returns to its own count, {self.own_steps}; if the program needs that one "
                "earlier, pass own_steps=True to attach()")

    def _restore_optimizers(self) -> None:
        for optimizer, own, (moments, marks) in zip(
                self._training.optimizers, unpack(self._optimizers), self._taken):
            if own is None or optimizer.state is not moments:  # load_state_dict() replaces them
                continue
            changes = [{key: value for key, value in _settings_in(group).items()
                        if _mark_of(value) != before.get(key)}
                       for group, before in zip(optimizer.param_groups, marks)]
            load_optimizer(optimizer, own)
            for group, changed in zip(optimizer.param_groups, changes):
                group.update(changed)

    def name(self) -> None:
        """At the first step, when the loan has become final."""
        say(f"this process has made {self.own_steps} steps, and continues from step {self.steps} "
            "of another, with its optimizer; to keep its own, loop over node.steps(), or pass "
            "own_steps=True to attach()")
