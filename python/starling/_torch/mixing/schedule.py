"""Counts the steps between two mixes."""

from collections.abc import Sequence


class MixSchedule:
    """`fragments` mixes share `every` steps as evenly as possible.

    With every=5 and fragments=2, the mixes follow the steps 2, 5, 7, 10, and so on.

    mix    the number of the next mix in the run; it selects the fragment
    since  the steps since the last mix
    """

    def __init__(self, every: int, fragments: int) -> None:
        self.every, self.fragments, self.mix, self.since = every, fragments, 0, 0

    def steps_before(self, mix: int) -> int:
        """The steps of the run when this many mixes have been made."""
        return mix * self.every // self.fragments

    def _interval(self) -> int:
        return self.steps_before(self.mix + 1) - self.steps_before(self.mix)

    @property
    def position(self) -> int:
        """The steps so far. GradScaler may skip steps of an optimizer on one host alone, but all
        hosts agree on this count after each mix."""
        return self.steps_before(self.mix) + self.since

    def count_step(self) -> bool:
        """Returns whether a mix is due."""
        self.since += 1
        return self.since >= self._interval()

    def move_to(self, mix: int, since: int = 0) -> None:
        self.mix, self.since = mix, since

    def catch_up(self, theirs: Sequence[int], mix: int, least: int) -> int:
        """For a process that joins before `mix`. Returns how many steps it must skip.

        It has the state of a member, whose `mix` and `since` were `theirs` then. Say that every=10,
        and the state is of step 23, but the others have made the mix after step 30 meanwhile. Then
        this process skips 7 steps, and reaches the next mix together with them.

        If the state is of step 29 and that mix is still to come, it skips none. A state from inside
        step 30 has already counted that step, but not its mix. Then the result is -1: this process
        makes step 30 once more, to reach the mix. `least` is the smallest allowed result.
        """
        at_last_mix = self.steps_before(mix) - self.steps_before(theirs[0]) - theirs[1]
        self.mix = mix
        lag = max(at_last_mix, min(0, at_last_mix + self._interval() - 1), least)
        self.since = lag - at_last_mix
        return lag
