"""A GPU for tests that counts memory and collectives. Its tensors have no values.

So a model of any size fits. The ranks run one after the other: the first one records its orders,
and another one then carries them out. fake_device.py checks the rules of streams instead.
"""

import contextlib
import math
import types
import weakref

import torch
import torch.distributed as dist
from starling._torch.mixing.staging import staging_for
from starling._torch.optimizers.training_state import Training
from starling._torch.ranks.process_groups import group_of
from starling._torch.ranks.replica import Replica
from starling._torch.ranks.rpc import RankRpc
from starling._torch.tensors import flat, gpu_copies
from torch.distributed.tensor import DTensor, Replicate, Shard
from torch.testing._internal.distributed.fake_pg import FakeStore
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_leaves

RANKS = 8
_LAYER = [(4096, 4096)] * 2 + [(1024, 4096)] * 2 + [(14336, 4096)] * 3 + [(4096,)] * 2
SHAPES = [(128256, 4096)] * 2 + [(4096,)] + 32 * _LAYER  # of Llama 3 with 8e9 parameters
SIZE = sum(map(math.prod, SHAPES))


class Nothing:
    """A stream or an event."""

    def __init__(self, *_, **__):
        pass

    record = synchronize = wait_event = __init__


def install_streams(is_on_device=lambda tensor: True):
    """For the rest of this process, these tensors take the path of those on a GPU."""
    api = types.SimpleNamespace(Stream=Nothing, Event=Nothing, current_stream=Nothing,
                                set_device=Nothing, stream=contextlib.nullcontext)
    gpu_copies.api_of = lambda tensor: api if is_on_device(tensor) else None
    gpu_copies.pinned_bytes = lambda count: torch.empty(count, dtype=torch.uint8, device="cpu")
    torch.Tensor.record_stream = Nothing


class Count(TorchDispatchMode):
    """The bytes in collectives, and the most that were allocated on the device at one time."""

    moved = held = most = 0

    def __torch_dispatch__(self, function, kinds, arguments=(), keywords=None):
        if DTensor in kinds:
            return NotImplemented
        given = [one for one in tree_leaves(arguments) if isinstance(one, torch.Tensor)]
        if "c10d" in str(function):
            self.moved += sum(one.nbytes for one in given)
        if function is torch.ops.aten.copy_.default:
            return arguments[0]
        result = function(*arguments, **keywords or {})
        if isinstance(result, torch.Tensor) and result.is_meta and not any(
                one.untyped_storage() is result.untyped_storage() for one in given):
            self._add(result.nbytes)
            weakref.finalize(result.untyped_storage(), self._add, -result.nbytes)
        return result

    def _add(self, count):
        self.held += count
        self.most = max(self.most, self.held)


def _replica(kind, rank, orders):
    install_streams(lambda tensor: tensor.is_meta)
    flat._is_dense = lambda tensor: True
    dist.init_process_group("fake", store=FakeStore(), rank=rank, world_size=RANKS)
    axes = (2, RANKS // 2) if kind == "hsdp" else (RANKS,)
    mesh, placements = dist.init_device_mesh("cpu", axes), [Replicate(), Shard(0)][-len(axes):]
    model = torch.nn.ParameterList(
        torch.empty(shape, device="meta") if kind == "ddp" else DTensor.from_local(
            torch.empty(shape[0] // axes[-1], *shape[1:], device="meta"), mesh, placements)
        for shape in SHAPES)
    rpc = RankRpc(types.SimpleNamespace(group=group_of([model], dist.group.WORLD),
                                        send=orders.append))
    rpc.call = "a step"
    return Replica([model], Training([], []), rpc)


def count_orders(kind, orders):
    """On the last rank. Returns the bytes in collectives, and the most on its device."""
    replica = _replica(kind, RANKS - 1, [])
    with Count() as count:
        for *_, method, arguments in orders:
            getattr(Replica, method).__wrapped__(replica, *arguments)
    return count.moved, count.most


def count_mix(kind, overlaps):
    """The same for one mix in float32 on the first rank, and its orders."""
    def without_pages(*size, **options):
        is_large = options.get("device") == "cpu" and isinstance(size[0], int) and size[0] >= SIZE
        return empty(1, **options).expand(size) if is_large else empty(*size, **options)

    empty, torch.empty = torch.empty, without_pages
    torch.empty_like = lambda like: like.new_empty(like.shape) if like.is_meta else like
    torch.sub = lambda *_, out: out
    orders = []
    vector = flat.Flat(_replica(kind, 0, orders).slots(caches=False))
    node = types.SimpleNamespace(start=lambda *_, **__: types.SimpleNamespace(wait=Nothing))
    staging = staging_for(vector, torch.float32, 1, types.SimpleNamespace(
        node=node, await_answer=Nothing, while_waiting=Nothing))
    # The thread that carries a fragment has its own modes, so this one does its work.
    threading = types.SimpleNamespace(Thread=lambda target, args, daemon: types.SimpleNamespace(
        start=lambda: target(*args), join=Nothing, is_alive=lambda: False))
    staging.send.__globals__["threading"] = threading
    with Count() as count:
        staging.send(0, 1.0) if overlaps else staging.read()
        staging.apply() if overlaps else staging.write()
    return count.moved, count.most, orders
