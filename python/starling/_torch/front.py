"""What the three results of attach() share: ModelNode, FurtherModel and Follower."""

import math
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from .. import Ended, Refused, _checked, _job
from . import resume, saving
from .host import Host
from .order import reseed
from .replica import Replica
from .team import Team
from .training import Training


class Front:
    """On any rank."""

    _team: Team
    _training: Training
    _has_reseeded = False
    if TYPE_CHECKING:  # those of the node
        @property
        def progress(self) -> int: ...
        @property
        def seed(self) -> int: ...

    def steps(self, total: float, *schedulers: Any) -> Iterator[int]:
        """Yields `progress` until the optimizers of all hosts together have made `total` steps.

        The first call gives the global random generators another state in each process, so that
        each draws its own batches.

        schedulers  follow the progress; make them for `total` steps
        """
        def progress() -> int:
            step = self._team.agree(self.progress)
            for scheduler in schedulers if step < checked else ():
                self._training.follow(scheduler, step)
            return step

        def check() -> None:
            if self._team.closed:
                raise Ended("the program has closed this node")

        checked = _checked(_job.checked_total, total)
        self._team.follow_clock()
        if not self._has_reseeded:
            reseed(self.seed)
        self._has_reseeded = self._training.follows_clock = True
        return _job.loop(checked, progress, check)

    def follow(self, scheduler: Any, scale: float = 1.0) -> None:
        """Moves a scheduler forward to the step `scale * progress`. Errors: Refused."""
        if not 0 <= scale < math.inf:
            raise Refused(f"scale = {scale}: expected a finite number from 0 on")
        self._team.follow_clock()
        self._training.follow(scheduler, int(scale * self._team.agree(self.progress)))

    @property
    def optimizer_steps(self) -> int:
        """The steps of this optimizer. A process that joins begins with the count of the others.
        Where mixes do not wait, one that returns to a running job continues its own count."""
        if self._team.loan:
            self._team.loan.is_known = True
        return self._training.steps

    @optimizer_steps.setter
    def optimizer_steps(self, steps: int) -> None:
        self._training.steps = steps


class LeadFront(Front):
    """On the rank with the node."""

    _host: Host
    _replica: Replica

    def _begin_mixing(self, after_step: Callable[[], None]) -> None:
        self._replica.front, self._team = self, self._replica.team
        self._training = self._replica.training
        self._replica.note_model()
        self._training.hook(after_step)

    @property
    def weight(self) -> float:
        """The weight of this process in the next mixes."""
        return self._replica.weight

    @weight.setter
    def weight(self, weight: float) -> None:
        self._replica.weight = weight

    def state_dict(self) -> dict[str, Any]:
        """The state for a checkpoint. It waits for a mix in flight. Errors: Ended, Lost."""
        host = self._host
        try:
            with host.turn("state_dict()", needed=host.is_sharded):
                return saving.saved(host, self._replica)
        finally:
            if host.crew and not host.is_sharded:
                host.crew.end_saving()

    def load_state_dict(self, state: Mapping[str, Any] | None) -> None:
        """Continues a job. All processes call it; one without a checkpoint passes None.

        The checkpoint with the most progress gives its model to all processes. A process that has
        joined a running job keeps the model of the job. Only an open job with pairwise gossip takes
        a checkpoint that is ahead of it. Errors: Ended, Lost, Refused.
        """
        host = self._host
        with host.turn("load_state_dict()"), host.without_joiners(), host.at_start():
            resume.load(host, self._replica, state)
        self._team.equalize_peers()
