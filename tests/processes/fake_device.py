"""A GPU for tests: its tensors lie in host memory, and it checks the rules of streams.

Each stream, and the host, has a vector clock. Two accesses to the same memory, of which one writes,
must be ordered by a stream, an event or a blocking call; else they would race on a real device.
It also counts what blocks each thread, and keeps a virtual time: gpu.now is that of this thread,
and a stream is busy `until` some time. Each call takes LAUNCH seconds of its thread.
"""

import collections
import contextlib
import threading

import torch
from starling._torch.tensors import gpu_copies as _device

BLOCKING = {"item", "tolist", "cpu", "numpy", "equal", "nonzero", "__bool__", "__float__"}
LOCK = threading.RLock()
LAUNCH = 1e-5


class Stream:
    def __init__(self, device=None):
        self.clock, self.until = collections.Counter(), 0

    def wait_event(self, event):
        self.clock |= event.clock
        self.until = max(self.until, event.until)

    def work(self, seconds):
        self.until = max(self.until, gpu.now) + seconds


class Event:
    def __init__(self, blocking=False):
        self.clock, self.asked, self.until = collections.Counter(), 0, 0

    def record(self, stream):
        self.clock, self.until = stream.clock.copy(), stream.until

    def synchronize(self):
        gpu.block("wait", self)

    def query(self):
        """Work is never complete when it is first asked for."""
        self.asked += 1
        if is_complete := self.asked > 1 and gpu.now >= self.until:
            gpu.host.clock |= self.clock
        return is_complete


class Gpu(threading.local):
    """Has the functions of torch.cuda. Only `current` and `now` belong to one thread."""

    Stream, Event = Stream, Event
    host, default, current, now = Stream(), Stream(), None, 0
    counts, faults, memories = collections.Counter(), [], []

    def current_stream(self, device=None):
        return self.current or self.default

    @contextlib.contextmanager
    def stream(self, stream):
        before, self.current = self.current, stream
        yield
        self.current = before

    def set_device(self, device):
        pass

    def count(self, what, amount=1):
        is_main = threading.current_thread() is threading.main_thread()
        self.counts[what if is_main else f"{what} beside"] += amount

    def block(self, what, awaited):
        self.count(what)
        self.host.clock |= awaited.clock
        self.now = max(self.now, awaited.until)

    def all_faults(self):
        return self.faults + ["a stream uses memory of another without record_stream()"
                              for memory in self.memories if memory.users - memory.recorded]


gpu = Gpu()


class Memory:
    def __init__(self, owner):
        self.users, self.recorded, self.accesses = set(), {owner}, {}
        gpu.memories.append(self)

    def access(self, actor, tensor, writes):
        first = tensor.storage_offset() * tensor.element_size()
        last = first + tensor.numel() * tensor.element_size()
        if isinstance(tensor, OnDevice):
            self.users.add(actor)
        for (other, begin, end, wrote), time in self.accesses.items():
            if (writes or wrote) and begin < last and first < end and actor.clock[other] < time:
                gpu.faults.append(f"a race on a {type(tensor).__name__} of {tensor.shape}")
        self.accesses[actor, first, last, writes] = actor.clock[actor]


class Tracked(torch.Tensor):
    @classmethod
    def __torch_function__(cls, function, _, arguments=(), keywords=None):
        with LOCK, torch._C.DisableTorchFunctionSubclass():
            return call(function, arguments, keywords or {})


class OnDevice(Tracked):
    """Without values if it wraps a tensor of the meta device."""

    is_meta = False

    def record_stream(self, stream):
        self.memory.recorded.add(stream)


class Pinned(Tracked):
    has_values = True


def tracked(kind, tensor, memory):
    result = tensor.as_subclass(kind)
    result.memory = memory
    return result


def call(function, arguments, keywords):
    name = function.__name__
    tensors = [one for one in (*arguments, *keywords.values()) if isinstance(one, torch.Tensor)]
    known = [one for one in tensors if isinstance(one, Tracked)]
    on_device = [one for one in tensors if isinstance(one, OnDevice)]
    written = keywords.get("out", arguments[0] if name[-1] == "_" != name[-2] else None)
    in_host = [one for one in tensors if not isinstance(one, OnDevice) and one.dim() > 0]
    is_copy = name == "copy_" and on_device and in_host
    assert is_copy or not (on_device and in_host), f"{name} joins a device and the host"
    leaves = name == "cpu" or name == "to" and "cpu" in arguments[1:2]
    skipped = name == "copy_" and in_host and not Pinned.has_values
    result = written if skipped else function(*arguments, **keywords)
    if leaves:
        result = result.as_subclass(torch.Tensor).clone()
    elif isinstance(result, tuple) and name == "split":
        return tuple(tracked(type(known[0]), part, known[0].memory) for part in result)
    elif not isinstance(result, torch.Tensor) and name not in BLOCKING or name == "requires_grad_":
        return result
    elif written is None and isinstance(result, torch.Tensor):
        for one in known:
            if result.untyped_storage()._cdata == one.untyped_storage()._cdata:  # a view
                return tracked(type(one), result, one.memory)

    actor = gpu.current_stream() if on_device else gpu.host
    actor.clock |= gpu.host.clock
    actor.clock[actor] += 1
    gpu.now += LAUNCH
    for one in known if name not in ("new_empty", "empty_like") else ():
        one.memory.access(actor, one, one is written)
    if is_copy and keywords.get("non_blocking") and isinstance(in_host[0], Pinned):
        gpu.count("copy")
    elif is_copy or on_device and (leaves or name in BLOCKING):
        gpu.block("blocking copy", actor)
    elif on_device and written is None:  # new memory may have been in use on this stream
        result = tracked(OnDevice, result, Memory(actor))
        result.memory.access(actor, result, True)
    return result


def on_device(tensor):
    return tracked(OnDevice, tensor, Memory(gpu.default))


def moved(model):
    """The model, with its parameters and buffers on the device."""
    for module in model.modules():
        for table in (module._parameters, module._buffers):
            for key, tensor in table.items():
                if tensor is not None:
                    table[key] = on_device(tensor.detach()).requires_grad_(tensor.requires_grad)
    return model


def install(bucket_bytes=_device.BUCKET_BYTES):
    """For the rest of this process."""
    def pinned_bytes(count):
        gpu.counts["pinned bytes"] += 1 << (count - 1).bit_length()
        memory = torch.zeros(count, dtype=torch.uint8, device="cpu")
        return tracked(Pinned, memory, Memory(gpu.host))

    _device.BUCKET_BYTES, _device.pinned_bytes = bucket_bytes, pinned_bytes
    _device.api_of = lambda tensor: gpu if isinstance(tensor, OnDevice) else None
