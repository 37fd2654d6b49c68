"""Finds the ranks that hold one model, and connects them in host memory."""

import collections
import contextlib
import dataclasses
import datetime
import json
import os
import pickle
import time
from collections.abc import Sequence
from typing import Any

import torch
import torch.distributed as dist

from ... import Lost
from .. import log
from ..tensors.access import is_sharded

_INLINE_BYTES = 1024  # a shorter message needs only one broadcast
# A rank may take long between two calls, for example to validate. A death needs no timeout, because
# it closes the connections.
_PATIENCE = datetime.timedelta(days=7)
_KEPT_POSTS = 64  # no rank is so many turns behind the first one
_TAGS = 1 << 31

_meetings: collections.Counter[tuple[int, ...]] = collections.Counter()


class RankLost(Lost):
    """A host cannot continue without one of its ranks, but the other hosts can."""


def ranks_of(group: Any) -> list[int]:
    return [dist.get_global_rank(group, k) for k in range(dist.get_world_size(group))]


@dataclasses.dataclass
class RankGroup:
    """The ranks that hold copies or shards of one model.

    ranks  their global ranks, in ascending order
    axes   process groups of the program; one broadcast along each of them reaches all ranks
    """

    ranks: tuple[int, ...]
    axes: list[Any]
    is_sharded: bool

    @property
    def leads(self) -> bool:
        return dist.get_rank() == self.ranks[0]

    def includes_lead(self, tensor: Any) -> bool:
        """Whether this rank is the lead, or holds a shard of the same copy of the tensor as the
        lead."""
        if self.leads or not is_sharded(tensor):
            return self.leads
        return self.ranks[0] in tensor.device_mesh.mesh.flatten().tolist()


def group_of(models: Sequence[torch.nn.Module], given: Any) -> RankGroup | None:
    """The ranks that hold copies or shards of these models. None: this process alone."""
    parameters: list[Any] = [one for model in models for one in model.parameters()]
    meshes = [parameter.device_mesh for parameter in parameters if is_sharded(parameter)]
    copies = [module.process_group for model in models for module in model.modules()
              if isinstance(module, torch.nn.parallel.DistributedDataParallel)]
    found = [(ranks_of(group), [group]) for group in (*copies, given) if group is not None]
    if mesh := max(meshes, key=lambda one: one.size(), default=None):
        found.append((mesh.mesh.flatten().tolist(), [mesh.get_group(k) for k in range(mesh.ndim)]))
    ranks, axes = max(found, key=lambda pair: len(pair[0]), default=([], []))
    if len(axes) > 1 and len(ranks) == dist.get_world_size():
        axes = [dist.group.WORLD]  # one collective instead of one for each axis
    return RankGroup(tuple(sorted(ranks)), axes, bool(meshes)) if meshes or len(ranks) > 1 else None


def _default_store() -> Any:
    world: Any = dist.group.WORLD
    if hasattr(world, "get_group_store"):
        return world.get_group_store()
    return dist.distributed_c10d._get_default_store()  # older releases have no public way


def meet(group: RankGroup, own: Any, seconds: float) -> tuple[list[Any], Any]:
    """Lets the ranks exchange a value through the store of the program. Errors: Lost.

    Returns the value of each rank, and a store that only these ranks use.
    """
    _meetings[group.ranks] += 1
    name = (os.environ.get("TORCHELASTIC_RESTART_COUNT"), group.ranks, _meetings[group.ranks])
    store = dist.PrefixStore(f"starling/{name}", _default_store())
    store.set(str(dist.get_rank()), json.dumps(own))
    limit = time.monotonic() + seconds
    with log.naming_long_wait(dist.get_rank(), "attach()"):
        for rank in group.ranks:
            try:
                store.wait([str(rank)], datetime.timedelta(seconds=seconds, milliseconds=1))
            except RuntimeError as error:
                if time.monotonic() < limit:  # the store has failed
                    raise
                raise Lost(f"rank {rank} holds this model, too, but has not called attach() within "
                           f"local.start_limit = {seconds:g} s; all ranks of a replica call it. To "
                           "mix one rank alone, attach model.module") from error
    return [json.loads(store.get(str(rank))) for rank in group.ranks], store


class GlooGroup:
    """A process group of Gloo among the ranks of a host, for Starling alone.

    A message through the program's NCCL group would make the GPU wait. This group works in host
    memory, has no timeout, and notices a death at once. Messages are pickled, because the ranks of
    one process group trust each other. Errors: RankLost.

    rank  the position of this one in the group
    call  what the program does now, for the warning about a long wait
    """

    def __init__(self, group: RankGroup, store: Any) -> None:
        self.group, self._global_rank, self.call = group, dist.get_rank(), "attach()"
        self.rank = group.ranks.index(self._global_rank)
        self._posts: collections.deque[list[Any]] = collections.deque(maxlen=_KEPT_POSTS)
        with log.naming_long_wait(self._global_rank, self.call):
            self._backend: Any = dist.ProcessGroupGloo(store, self.rank, len(group.ranks),
                                                       _PATIENCE)

    def _run(self, operation: str, *arguments: Any) -> None:
        if self._backend is None:
            raise RankLost("this rank has left its replica")
        work = getattr(self._backend, operation)(*arguments)
        try:
            with contextlib.suppress(RuntimeError):  # the second wait repeats a real error
                work.wait(datetime.timedelta(seconds=log.LONG_WAIT))
            if not work.is_completed():
                log.name_long_wait(self._global_rank, self.call)
            work.wait()
        except RuntimeError as error:
            raise RankLost(f"another rank of this replica has ended or left ({error})") from error
        finally:
            del work  # a traceback would hold on to it, and so keep the connections open

    def broadcast(self, tensor: torch.Tensor) -> None:
        self._run("broadcast", [tensor])

    def sum(self, tensor: torch.Tensor) -> None:
        self._run("allreduce", [tensor])

    def gather(self, numbers: Sequence[Any]) -> list[Any]:
        """The integers of each rank. All give lists of the same shape."""
        own = torch.tensor(numbers, dtype=torch.int64, device="cpu")
        table = own.new_zeros(len(self.group.ranks), *own.shape)
        table[self.rank] = own
        self.sum(table)
        return list(table.tolist())

    def sum_at_lead(self, tensor: torch.Tensor) -> None:
        self._run("reduce", [tensor])

    def post_turn(self, number: int) -> None:
        """On the lead: tells the other ranks that it has passed this number. It does not wait, and
        no rank has to take the post.

        This and await_turn() ignore a rank that has gone. The next message reports it.
        """
        post = torch.zeros(1, device="cpu", dtype=torch.uint8)
        self._posts.append([])
        for rank in range(1, len(self.group.ranks)) if self._backend is not None else ():
            with contextlib.suppress(RuntimeError):
                self._posts[-1].append(self._backend.send([post], rank, number % _TAGS))

    def await_turn(self, number: int) -> None:
        post = torch.zeros(1, device="cpu", dtype=torch.uint8)
        if self._backend is not None:
            with log.naming_long_wait(self._global_rank, self.call), \
                    contextlib.suppress(RuntimeError):
                self._backend.recv([post], 0, number % _TAGS).wait()

    def send(self, message: Any) -> None:
        """On the lead: sends any object to all other ranks, which must call receive()."""
        data = pickle.dumps(message)
        data = (len(data).to_bytes(8, "little") + data).ljust(_INLINE_BYTES)
        for part in (data[:_INLINE_BYTES], data[_INLINE_BYTES:]):
            if part:
                self.broadcast(torch.frombuffer(bytearray(part), dtype=torch.uint8))

    def receive(self) -> Any:
        data = self._bytes(_INLINE_BYTES)
        end = 8 + int.from_bytes(data[:8], "little")
        if end > _INLINE_BYTES:
            data += self._bytes(end - _INLINE_BYTES)
        return pickle.loads(data[8:end])

    def _bytes(self, count: int) -> bytes:
        data = bytearray(count)
        self.broadcast(torch.frombuffer(data, dtype=torch.uint8))
        return bytes(data)

    def close(self) -> None:
        """Leaves the group. The other ranks get RankLost in their next call."""
        self._posts.clear()
        self._backend = None
