"""A resumed process takes the count and the optimizer of a faster one, but may give them back.

Only its first step or its first call of node.steps() shows which of the two the program needs
(resume.py). Until then, the process keeps its own state in host memory.
"""

import zlib
from typing import Any

from .notices import say
from .packing import mapped, pack, unpack
from .training import Training


class Loan:
    """Made before the other state is loaded, on each rank.

    own_steps  the count of this process
    steps      the count that it has taken
    """

    def __init__(self, training: Training) -> None:
        self._training = training
        self.own_steps = self.steps = training.steps
        state = training.state()
        self._schedulers = training.schedulers()
        self._optimizers = pack([state["optimizers"], [one[1] for one in state["schedulers"]]])
        self._stateful = mapped(state["stateful"], lambda tensor, _: tensor.detach().clone())
        self._marks = (0, 0)

    def _present_marks(self) -> tuple[int, int]:
        stateful: Any = self._training.state(stateful_only=True)
        return self._training.fingerprint(), zlib.crc32(pack(stateful))

    def begin(self, own_steps: int, steps: int) -> None:
        """After the other state is loaded."""
        self.own_steps, self.steps = own_steps, steps
        self._training.steps, self._marks = steps, self._present_marks()

    def give_back(self) -> None:
        """What the program has loaded or set meanwhile stays."""
        training, marks = self._training, self._present_marks()
        if training.steps == self.steps:
            training.steps = self.own_steps
        if not training.forget_waiting_state() and marks[0] == self._marks[0]:
            optimizers, schedulers = unpack(self._optimizers)
            training.restore(optimizers, list(zip(self._schedulers, schedulers)))
        if marks[1] == self._marks[1]:
            for item, state in zip(training.stateful, self._stateful):
                item.load_state_dict(state)

    def name(self) -> None:
        """At the first step, when the loan has become final."""
        say(f"this process has made {self.own_steps} steps, and continues from step {self.steps} "
            "of another, with its optimizer; to keep its own, loop over node.steps(), or pass "
            "own_steps=True to attach()")
