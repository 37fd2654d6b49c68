"""Everything that Starling does between the end of optimizer.step() and its return.

A hook on the optimizer calls Step.run(), which counts the step. If a mix is due, it passes the
model to the node in one of three forms:

    whole     the training waits for the result
    fragment  with overlap or fragments: the result is added to the model at the next mix
    slice     for a large model in pairwise gossip; the node chooses its length (slices.py)
"""

import dataclasses
import time

import torch

from ... import Refused
from .attached_model import AttachedModel
from .moment_sync import MomentSync
from .operation_base import Operation
from .slices import Slices

# Neighbors must send an evaluator the whole model. So it pauses nine times as long as that takes.
_LEAST_PAUSE, _PAUSE_PER_PASS = 0.05, 9
_LONG_PASS = 64  # steps; for a node that has not measured a pass yet


class _Overtaken(Exception):
    """The others have made the mix of this step without this process."""


@dataclasses.dataclass
class Step(Operation):
    """Errors: Ended, Lost, Refused.

    is_running  the optimizer has made a step, but its schedulers have not moved yet
    """

    _slices: Slices | None
    _overlaps: bool
    moments: MomentSync
    is_running: bool = False
    _has_just_joined: bool = False
    _pauses_until: float = 0.0

    def run(self, only_evaluates: bool = False) -> None:
        first = self._first
        with self._api.turn("a step", assemble=False):
            self._progress.align(first.training.steps)
            first.follow_speed(self._api.weight_by_speed, self._delay)
            self._progress.count_step(first.weight)
            is_due, self.is_running = first.count_step(), True
            self._collectives.marks.begin_step()
            try:
                if self._can.means:
                    self._api.node.offer_state()  # if a process waits to join
                if only_evaluates:
                    self._fetch_whole_model()
                elif self._slices:
                    self._step_in_slices(self._slices, is_due)
                elif is_due:
                    first.replica.check_parameters()
                    self._mix()
                    first.replica.equalize_peers()
            except _Overtaken:
                pass
            finally:
                self.is_running = False
            first.end_step()
            self._status.note_step()

    def _delay(self) -> float:
        """The steps after which the node has each value, even if some slices are skipped."""
        per_pass = self._slices and (self._api.node.stats().get("steps_per_pass") or _LONG_PASS)
        return float(self._first.schedule.every + 2 * (per_pass or 0))

    def _step_in_slices(self, slices: Slices, is_due: bool) -> None:
        first = self._first
        if is_due:
            first.extras.refuse_thawed()
        slices.step(is_due, first.weight, self.moments.before_mix)
        if is_due:
            first.schedule.move_to(first.schedule.mix + 1)

    def _mix(self) -> None:
        first, schedule, staging = self._first, self._first.schedule, self._staging
        staging.apply()  # the result of the fragment that has been in flight
        self.moments.before_mix()
        if self._can.means and self._progress.mixes % schedule.fragments == 0:
            if self._can.waits:
                first.extras.mix(first.weight, self._fall_in)
            else:
                first.extras.refuse_thawed()
        mix = self._progress.mixes
        if self._overlaps:
            staging.send(mix % schedule.fragments, first.weight)
        else:
            self._mix_whole()
        schedule.move_to(mix + 1)

    def _mix_whole(self) -> None:
        self._api.node.mix(self._staging.read(), weight=self._first.weight)
        self._staging.write()

    def run_further(self, model: AttachedModel) -> None:
        """The step of a model that a later attach() has added. It mixes by exact means."""
        with self._api.turn("a step", assemble=False):
            if model.count_step():
                model.replica.check_parameters()
                model.extras.mix(model.weight)
                model.schedule.move_to(model.schedule.mix + 1)

    def run_evaluator(self) -> None:
        """The step of a host that has no optimizer, and only wants the current model."""
        if self._can.waits:
            return self.run()
        time.sleep(max(self._pauses_until - time.monotonic(), 0))
        began = time.monotonic()
        self.run(only_evaluates=True)
        ended = time.monotonic()
        self._pauses_until = ended + max(_LEAST_PAUSE, _PAUSE_PER_PASS * (ended - began))

    def _fetch_whole_model(self) -> None:
        self._staging.apply()
        if self._slices:
            self._slices.tell_node()
        self._mix_whole()
        self._first.schedule.move_to(self._first.schedule.mix + 1)
        self._first.replica.equalize_peers()

    def note_join(self) -> None:
        self._has_just_joined = True

    def _fall_in(self, values: torch.Tensor) -> bool:
        """Makes the first mean of extra tensors after a join. Returns whether the values have it.

        Say that this process reaches the mix of step 30, but the others are already past this mean.
        They then mix without it, and go on to their next call. If that is the same mean at step 40,
        this process takes part, and skips to step 40. If it is node.mean(), this process must drop
        its mix. To tell these cases apart, it gives the weight 0: the node refuses a mean in which
        nobody else gives one.
        """
        if not self._has_just_joined:
            return False
        before, schedule, self._has_just_joined = self._progress.mixes, self._first.schedule, False
        try:
            self._collectives.mean(values, 0.0, 1)
            is_alone = False
        except Refused:
            is_alone = True
        if (mixes := self._progress.mixes) != before:
            self._first.extras.miss_mixes()
            schedule.move_to(mixes)
            ahead = schedule.steps_before(mixes if is_alone else mixes + 1)
            self._first.replica.skip(ahead - schedule.steps_before(before + 1))
            if is_alone:
                raise _Overtaken
        return not is_alone

    def free(self) -> None:
        self.moments = MomentSync()
