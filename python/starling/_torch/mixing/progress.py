"""The counts of a job that its node keeps: its mixes, its progress, and the steps of this host."""

from ..._library import library
from ..._library_rules import Capabilities
from ..node_api import NodeApi


class Progress:
    """Keeps the counts of the node equal to those of the program, also after a restart.

    earlier_mixes  A job that resumes from state_dict() has new nodes, which count their mixes from
                   0 again. These are the mixes before that.
    """

    def __init__(self, api: NodeApi, can: Capabilities) -> None:
        self._api, self._can = api, can
        self.earlier_mixes = self._assumed = self._loaded = 0

    @property
    def mixes(self) -> int:
        return self._api.node.step + self.earlier_mixes

    @property
    def least(self) -> int:
        """The progress to show while the node does not know it yet. See assume() and load()."""
        return max(self._assumed, self._loaded)

    @property
    def own_steps(self) -> int:
        """A process that returns to a job begins with the steps that its id has made."""
        return int(library.starling_own_steps(self._api.handle()))

    @property
    def own_mark(self) -> int:
        """The number of the last mean that this id has made before its latest step."""
        return int(library.starling_own_mark(self._api.handle()))

    def resume(self, progress: int, own_steps: int) -> None:
        """Tells the node both counts. With the progress 0, it keeps that of the job."""
        library.starling_resume(self._api.handle(), progress, own_steps)

    def assume(self, progress: int, own_steps: int) -> None:
        """For attach(steps=...), where mixes do not wait.

        There, the progress of a node can never shrink, and load_state_dict() may soon bring a
        smaller one. So the node learns this estimate only with the first step.
        """
        self._assumed = progress
        self.resume(0, own_steps)

    def load(self, progress: int, own_steps: int) -> None:
        """For a checkpoint that this process continues from.

        In a running open job, the node must first leave the members with the older model. Until
        then, it still shows their progress, so `least` shows the new one.
        """
        self.resume(progress, own_steps)
        self._assumed, self._loaded = 0, progress if self._can.may_take_over else 0

    def align(self, own_steps: int) -> None:
        """Before a step is counted. The program may have set optimizer_steps since the last one."""
        if not self._can.waits and self._api.is_alive() and (
                self._assumed or self.own_steps != own_steps):
            self.resume(self._assumed, own_steps)
            self._assumed = 0

    def count_step(self, weight: float) -> None:
        if self._api.is_alive():
            library.starling_count_step(self._api.handle(), weight)
