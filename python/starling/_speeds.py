"""What the step of a slow host counts, where mixes do not wait.

With equal weights, each step moves the common model by 1/n, so slow hosts hold back a fast one.
With weight="speed", a host of speed s has the weight w = s^p, and each change grows by

    gain = max(s) sum(w) / sum(w s)

In a second, the weighted mean then moves by gain sum(w s) / sum(w) = max(s) steps: as far as the
fastest host would alone. The others take away noise. On equal hosts, the gain is 1.

But a gain overshoots wherever a host comes near its optimum between two averagings. With a gain of
1.5, that has cost more than slow hosts bring. A higher power p lowers the gain. It also makes slow
hosts poor carriers between two fast ones that are no neighbors. So p is the lowest power from 1 on
with which the gain is small. docs/internals/benchmarks.md measures the result.
"""

import collections
import math
import statistics
from collections.abc import Callable, Collection, Mapping

from ._notes import Notes

SPEED = "speed"
# A pause spoils one block of steps, and the median ignores it. Single steps would not do, because
# a program that runs ahead of its GPU makes many short ones and a few long ones.
_BLOCK_SECONDS, _BLOCKS = 0.25, 9
_NOTABLE_CHANGE = 0.1  # of a speed
_LOOK_SECONDS = 0.05  # between two looks at the speeds of the others
_LARGEST_GAIN = 1.1
_POWER_STEP = 1.05  # a factor
_LEAST_WEIGHT = 1e-6  # 0 would mean that the host only evaluates
# In simulations, the mean of many equal hosts was worth about so many more steps of one.
_WORTH_OF_MANY = 0.25
_FIRST_WINDOW, _LONGEST_WINDOW, _LEAST_STEPS = 1.9, 600.0, 30


class Measured(float):
    """A weight that follows the speed, with the gain for the changes of its program."""

    gain = 1.0


def measured(own: float, speeds: Collection[float]) -> Measured:
    """speeds: of all members that weigh by theirs, including `own`."""
    fastest, power = max(speeds), 1.0
    shares = [speed / fastest for speed in speeds]
    while (gain := sum(s**power for s in shares)
           / sum(s**(power + 1) for s in shares)) > _LARGEST_GAIN:
        power *= _POWER_STEP
    weight = Measured(max((own / fastest)**power, _LEAST_WEIGHT))
    weight.gain = gain
    return weight


def _loses_with_equal_weights(speeds: Collection[float]) -> bool:
    """Whether the job learns less than its fastest host would alone."""
    pace = statistics.fmean(speeds) / max(speeds)
    hosts = sum(speeds)**2 / sum(speed * speed for speed in speeds)  # as many equal ones
    return pace * (1 + _WORTH_OF_MANY * (1 - 1 / hosts)) < 1


def without_gain(weight: float) -> float:
    return Measured(weight) if isinstance(weight, Measured) else weight


class Speed:
    """Measures that of this program. It is in steps per second.

    weight  1 until the first block of steps has ended
    """

    def __init__(self, notes: Notes, now: float) -> None:
        self._notes, self.weight = notes, Measured(1.0)
        self._blocks: collections.deque[float] = collections.deque(maxlen=_BLOCKS)
        self._began, self._steps, self._told, self._looked = now, 0, 0.0, -math.inf

    def count_step(self, now: float, members: Callable[[], list[int]]) -> Measured:
        """Returns the weight for this step."""
        self._steps += 1
        if now - self._began >= _BLOCK_SECONDS:
            self._blocks.append(self._steps / (now - self._began))
            self._began, self._steps = now, 0
            speed = statistics.median_high(self._blocks)
            if abs(speed - self._told) > _NOTABLE_CHANGE * self._told:
                self._told = float(f"{speed:.3g}")
        if self._told and now - self._looked >= _LOOK_SECONDS:
            self._looked = now
            self._look(members)
        return self.weight

    def _look(self, members: Callable[[], list[int]]) -> None:
        if self._notes.hear().waits:  # all make the same steps
            self._looked = math.inf
            return
        self._notes.tell(speed=self._told)
        notes = self._notes.hear().notes
        speeds = [speed for id in members() if (speed := notes.get(id, {}).get("speed"))]
        self.weight = measured(self._told, speeds + [self._told] * (self._told not in speeds))


class UnequalSpeeds:
    """Notices hosts that cost more than they bring, in two windows of time in a row.

    Each window is twice as long as the one before.
    """

    def __init__(self) -> None:
        self._window, self._began = _FIRST_WINDOW, -math.inf
        self._steps: dict[int, int] = {}  # at the begin of the window
        self._slow: set[int] = set()  # in the window before

    def advice(self, now: float, steps: Mapping[int, int]) -> str | None:
        """At most once. steps: of each member; those of an evaluator stand still."""
        made = {id: count - self._steps[id] for id, count in steps.items()
                if count > self._steps.get(id, count)}
        most = max(made.values(), default=0)
        is_young = now - self._began < self._window or most < _LEAST_STEPS
        if self._window == math.inf or len(self._steps) > 1 and is_young:
            return None
        counts = {id: min(count + 1, most) for id, count in made.items()}  # one may be under way
        loses = len(made) > 1 and _loses_with_equal_weights(counts.values())
        before, self._slow = self._slow, {id for id in made if loses and counts[id] < most}
        if len(self._steps) > 1:
            self._window = min(2 * self._window, _LONGEST_WINDOW)
        self._began, self._steps = now, dict(steps)
        if not before & self._slow:
            return None
        self._window, slowest = math.inf, min(before & self._slow, key=made.__getitem__)
        return (f"node {max(made, key=made.__getitem__)} makes {round(most / made[slowest], 1):g} "
                f"times as many steps as node {slowest}, and with equal weights slow hosts hold "
                'the model back. If all draw from the same data, pass weight="speed". If their '
                "data differ, give each a weight in proportion to its time per step")
