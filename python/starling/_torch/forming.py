"""Decides in attach() whether several ranks form one replica."""

from collections.abc import Sequence
from typing import Any

import torch

from . import torchrun
from .copies import Copies
from .notices import say
from .place import Place
from .ranks import Channel, group_of, meet
from .team import Crew, Team
from .tensors import reshard, shard_of, slots_of
from .training import Training


def team_of(models: Sequence[torch.nn.Module], training: Training, place: Place,
            given: Any = None) -> Team:
    """given: a process group whose ranks hold copies of the models. Errors: Lost, Refused."""
    reshard(models)
    group = group_of(models, given)
    if group is None:
        return Team(models, training)
    copies = Copies(models, len(group.ranks))
    own = [*place.claim(), place.has_checkpoints_of_shards(), copies.first_marks()]
    answers, store = meet(group, own, place.seconds)
    *claims, marks = zip(*answers)
    ids, meshes, had_shards = map(set, claims)
    if group.is_sharded and any(had_shards):
        say("the run folder has checkpoints for each shard, so each shard keeps its own cluster, "
            "and the ranks of a host may return at different steps; a new folder avoids this")
        place.choose_shard(*shard_of(slots_of(models, caches=False)))
        return Team(models, training)
    if not group.is_sharded and not copies.are_equal(marks):
        if len(meshes) > 1:  # a model that is split by hand
            return Team(models, training)
        if len(ids) > 1:  # each rank has a model of its own
            copies.require_mixable(marks)
            return Team(models, training)
    copies.require_equal(marks)
    if not group.is_sharded:
        is_whole_job = ids == {None} and torchrun.is_launcher() \
            and torchrun.world_size() == len(group.ranks)
        if is_whole_job and group.leads:
            say("DDP already averages each gradient over all workers of torchrun; call "
                "starling.torch.hide_other_hosts() first, or pass the number of this host as id")
        if is_whole_job or len(ids) > 1:
            return Team(models, training, peers=Channel(group, store))
    place.choose_replica(group.leads)
    return Team(models, training, Crew(Channel(group, store)))
