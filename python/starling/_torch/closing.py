"""close(): the processes end at different steps, but all must end with one model.

A process that has run out of batches waits in the highest channel, so the others mix on without it.
If they do, its model is out of date, and has no weight in the last mean.
"""

import array
import collections
import contextlib
import warnings
from typing import Any

import torch

from .. import _LEAVES_EARLY, Ended, Lost, Refused, _MustLeave, _warn
from .._signals import has_sigterm
from .host import Host
from .notices import say
from .packing import fetched, mapped, tensors_in
from .replica import Replica
from .team import is_told
from .tensors import reshard

# The EMA of a slow process has had few updates, and lags behind. So a copy of the model counts with
# this power of its steps: half as many weigh 1/256.
_STEEPNESS = 8


def close(host: Host, replica: Replica, leave: bool, end: bool) -> int:
    """The node ends with its last model, or with `leave` or `end`. Returns the exit code."""
    team, crew = replica.team, host.crew
    team.stop_mixing(leave, end)
    if not team.closed and replica.has_changed_without_steps():
        warnings.warn("starling: the model has changed, but the attached optimizer has made no "
                      "step, so it has never mixed; attach the optimizer that trains it, or "
                      "call node.after_step() after each step", stacklevel=3)
    was_closed, team.closed = team.closed, True
    # A rank that leaves may be alone in this, for example after an exception.
    together = host.door.is_open() and not (leave or end or was_closed)
    try:
        with host.turn("close()", needed=together):
            exit_code = _end(host, replica, leave, end, together)
            if crew:
                crew.result = exit_code
    finally:
        if crew and not host.door.is_open():
            crew.channel.close()
    return exit_code


def _end(host: Host, replica: Replica, leave: bool, end: bool, together: bool) -> int:
    has_agreed = False
    if host.door.is_open():
        if together:
            replica.team.share_sigterm()
        if leave:
            host.duties.end(is_chief=False)
        last = all(other.team.closed for other in host.replicas)
        agrees = host.can.means and together
        try:
            if together or not host.crew:
                reshard(replica.models)
                if host.crew:
                    replica.team.require_copies(all_anew=True)
                host.stream.apply()
            if (leave or end and host.slices) and not host.crew:
                _hand_over(host)
            if agrees:
                _agree(host, replica, last)
                has_agreed = True
            if not (last or leave or end):
                return 0
        except _MustLeave:
            _warn(_LEAVES_EARLY)
            host.duties.end(is_chief=False)
        except Ended:  # nobody waits for this process
            if agrees and not _take_model_of_stop(host, replica):
                warnings.warn("starling: the run was ended before close(), so the processes "
                              "may have different models", stacklevel=3)
        except Lost as error:
            if not is_told(error):  # the others must not take this for the end of the run
                raise
            warnings.warn(f"starling: close() could not agree on a model: {error}", stacklevel=3)
        except BaseException:
            host.door.abort()
            raise
    return host.door.close(lambda: leave or has_sigterm() and not has_agreed, end)


def _has_unmixed_steps(host: Host) -> bool:
    return host.can.is_pairwise and (host.first.rhythm.since > 0 or host.stream.is_in_parts)


def _hand_over(host: Host) -> None:
    """Gives the node the steps that no mix has carried. It passes them on before it leaves."""
    if _has_unmixed_steps(host):
        with contextlib.suppress(Refused):  # the model is not finite
            host.node.start(host.stream.read(), weight=host.first.weight, copy=False)


def _take_model_of_stop(host: Host, replica: Replica) -> bool:
    """After `starling stop`. Returns whether all processes have one model."""
    if host.door.lacks_steps():  # the step was too long for the node to wait
        say("the stop came during a long step, so the model in the run folder lacks all steps "
            "that this host has made alone; save the model of this program instead")
        return host.node.size == 1
    try:
        host.door.finish(host.stream.read(), 1.0)
    except Ended:
        return False
    host.stream.write(last=True)
    return len(host.replicas) == 1 and not replica.side.has_moving_tensors()


def _await_others(host: Host) -> int:
    """Returns the step of the node at which the wait has begun. Errors: _MustLeave."""
    with host.door.waiting_at_end():
        host.end_rest()
        # This host may have to leave while it waits, and the node takes no further steps then.
        if has_sigterm() and _has_unmixed_steps(host):
            host.node.mix(host.stream.read(), weight=host.first.weight)
            host.stream.write()
        before = host.node.step
        host.mean(0.0, 1.0)
    return before


def _agree(host: Host, replica: Replica, last: bool) -> None:
    before = _await_others(host)
    for other in host.replicas:
        other.missed |= host.node.step != before
    weight = 0.0 if replica.missed else replica.weight
    steps = replica.training.steps + 1 if replica.weight else 0
    mean_weight, mean_steps = host.mean(array.array("d", [weight, steps]), 1.0, 0)
    if mean_weight == 0:  # the processes with the newest model died
        weight = 1.0
    replica.side.finish(weight, host.node.id)
    _average_copies_of_model(replica, weight if host.can.waits or not mean_steps
                             else replica.weight * (steps / mean_steps) ** _STEEPNESS)
    if last:
        host.duties.end(replica.side.is_lowest(host.node.id, host.outlook(at_once=True).is_chief))
        # Where mixes wait for nobody, the node carries the last change to the newest model.
        host.door.finish(host.stream.read(), weight if host.can.waits else replica.weight)
    elif replica is host.first:
        host.mean(host.stream.read(), weight, 0)
    if replica is host.first:
        host.stream.write(last=True)


def _average_copies_of_model(replica: Replica, weight: float) -> None:
    """Averages each object in `stateful` that has all shapes of the model, such as its EMA."""
    shapes = collections.Counter(parameter.shape for model in replica.models
                                 for parameter in model.parameters() if parameter.requires_grad)
    averaged: list[torch.Tensor] = []

    def chosen(tensor: torch.Tensor, _: Any) -> torch.Tensor:
        tensor = fetched(tensor)
        if tensor.is_floating_point() and not tensor.is_sparse and tensor.isfinite().all():
            averaged.append(tensor.detach().to("cpu", copy=True).contiguous())
            return averaged[-1]
        return tensor

    states = [mapped(state, chosen)
              if shapes <= collections.Counter(one.shape for one in tensors_in(state)) else None
              for state in replica.team.state(stateful_only=True)["stateful"]]
    if replica.side.average(averaged, weight):
        replica.team.load({"stateful": states}, None)
