"""What attach() returns on the ranks of a replica that have no node (team.py)."""

from collections.abc import Mapping
from typing import Any

from .. import Ended, Node
from .door import FIGURES
from .front import Front
from .metrics import add_ranks, with_values
from .saving import FORMAT
from .team import Team
from .tensors import reshard


class Follower(Front):
    """Has the calls and attributes of ModelNode. Its figures are those of the latest call."""

    __enter__, __exit__ = Node.__enter__, Node.__exit__  # they call close(), or _abort()
    _may_be_told_to_leave, _has_finished = Node._may_be_told_to_leave, False

    def __init__(self, team: Team, weight: float) -> None:
        assert team.crew, "a follower has a lead"
        self._team, self._training, self._crew = team, team.training, team.crew
        self.weight, self._exit_code = weight, 0
        self._follow("attach()", assemble=False)
        team.training.hook(self.after_step)

    def _enter(self, call: str, assemble: bool = True) -> None:
        if self._crew.has_ended:
            raise Ended("the program has closed this node")
        if assemble:
            with self._crew.leaving_on_failure(self._abort):
                self._crew.assemble(call)

    def _follow(self, call: str, assemble: bool = True) -> Any:
        self._enter(call, assemble)
        with self._crew.leaving_on_failure(self._abort):
            result, self._crew.figures, steps = self._crew.follow(call)
        for team, count in zip(self._crew.teams, steps):
            team.training.steps = count
        if self._crew.figures["has_ended"]:
            self._end()
        return result

    def _end(self) -> None:
        self._crew.has_ended = True
        for team in self._crew.teams:
            team.training.unhook()
        self._crew.channel.close()

    def _abort(self) -> None:
        self._exit_code = 1
        self._end()

    def __getattr__(self, name: str) -> Any:
        if name not in (*FIGURES, "joined_state"):
            raise AttributeError(name)
        return self._crew.figures[name]

    def report(self, /, **numbers: Any) -> None:
        """Only the numbers of the lead travel."""

    def stats(self) -> dict[str, Any]:
        return dict(self._crew.figures["stats"])

    def after_step(self, *_: Any) -> None:
        self._team.note_step()
        self._follow("a step", assemble=False)

    def mean(self, value: Any, *, weight: float = 1.0, channel: int = 1) -> Any:
        self._enter("mean()")
        add_ranks(self._crew.channel, value, weight)
        return with_values(value, self._follow("mean()", assemble=False))

    def offer_state(self) -> None:
        if self._crew.is_sharded:
            self._follow("offer_state()")

    def reload(self) -> None:
        """Only the lead has an address book."""

    def state_dict(self) -> dict[str, Any]:
        if self._crew.is_sharded:
            reshard(self._team.models)
            self._follow("state_dict()")
        else:
            self._crew.end_saving()
        return {"format": FORMAT, "steps": self.optimizer_steps}

    def load_state_dict(self, state: Mapping[str, Any] | None) -> None:
        reshard(self._team.models)
        steps = state.get("steps") if isinstance(state, Mapping) else None
        self._team.saved_steps = steps if isinstance(steps, int) else None
        self._follow("load_state_dict()")

    def close(self, *, leave: bool = False, end: bool = False) -> int:
        self._team.stop_mixing(leave, end)
        was_closed, self._team.closed = self._team.closed, True
        if leave or end:
            self._end()
        elif not (was_closed or self._crew.has_ended):
            reshard(self._team.models)
            self._exit_code = self._follow("close()")
        return self._exit_code
