"""The hosts of a benchmark: on loopback, or in network namespaces with slow and distant lines.

    with emulated([12.5e6] * 4, delay=0.025) as hosts:  # 100 Mbit/s, 25 ms one way
        results = jobs.run(work, hosts)

The kernel's own TCP runs on these lines. Unlike netem, they need no module of the kernel.
"""

import contextlib
import ctypes
import fcntl
import functools
import heapq
import itertools
import math
import multiprocessing
import os
import pathlib
import select
import struct
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

MBIT = 125e3  # bytes
Delay = Callable[[int, int], float]  # seconds from one host to another
Filter = Callable[[int, int], bool]  # whether a packet from one host to another arrives
_DEVICE, _NEAR_DEVICE = "line", "near"
_CLONE_NEWNET, _TUNSETIFF, _TUN_WITHOUT_HEADER = 0x40000000, 0x400454CA, 0x1001
_LAST_BYTE_OF_TARGET = 19  # in an IPv4 header
_libc = ctypes.CDLL(None, use_errno=True)


class SharedLine(NamedTuple):
    """Carries all that leaves these hosts, and all that enters them."""

    members: set[int]
    rate: float


class Host(NamedTuple):
    id: int
    address: str = "127.0.0.1"
    device: str = "lo"
    namespace: int | None = None  # a descriptor

    @property
    def bind(self) -> str:
        """For the key local.bind."""
        return f"tcp://{self.address}:*"

    def enter(self) -> None:
        """Moves this thread to the host."""
        if self.namespace is not None:
            _enter(self.namespace)

    @contextlib.contextmanager
    def visit(self) -> Iterator[None]:
        """Sockets and programs that begin in this context stay on the host."""
        with _coming_back():
            self.enter()
            yield

    def traffic(self) -> tuple[int, int]:
        """The bytes that its device has received and sent, with all headers. Call it on the host.

        On loopback, these are the bytes of all programs in the namespace.
        """
        lines = pathlib.Path("/proc/thread-self/net/dev").read_text("ascii").splitlines()
        rows = (line.replace(":", " ").split() for line in lines)
        return next((int(row[1]), int(row[9])) for row in rows if row[0] == self.device)


def loopback(count: int) -> list[Host]:
    return [Host(id) for id in range(count)]


@contextlib.contextmanager
def emulated(rates: Sequence[float], delay: float | Delay = 0, packet: int = 4000,
             queue: float = 0.5, shared: Sequence[SharedLine] = (),
             passes: Filter = lambda *_: True) -> Iterator[list[Host]]:
    """Yields one host for each rate, in bytes per second. It needs root or a user namespace.

    With a delay, a child process carries the packets. Each waits for the uplink of its sender,
    travels, and waits for the downlink of its receiver. Without a delay, the kernel carries them.
    That takes far less processor time, but limits only the uplinks.

    delay   in seconds, one way; or a function of the ids of sender and receiver
    packet  with a delay, the most bytes of one. Fast lines need large ones, so that Python keeps up
    queue   with a delay, a line drops what would wait longer than these seconds
    shared  with a delay, further lines on the way
    passes  with a delay, it is asked for each packet
    """
    with contextlib.ExitStack() as stack:
        hosts = [_new_host(id, stack) for id in range(len(rates))]
        if delay:
            devices = [_tun_device(host, packet, stack) for host in hosts]
            delay_of = delay if callable(delay) else lambda *_: delay
            lines = [*(SharedLine({id}, rate) for id, rate in enumerate(rates)), *shared]
            carrier = multiprocessing.get_context("fork").Process(
                target=_carry, args=(devices, lines, delay_of, passes, packet, queue, os.getpid()))
            carrier.start()
            stack.callback(carrier.join)
            stack.callback(carrier.kill)
        else:
            _bridge(hosts, rates, _new_host(len(hosts), stack))
        for host in hosts:
            _configure(host, "ip", f"address add {host.address}/24 dev {_DEVICE}",
                       f"link set {_DEVICE} up", "link set lo up")
        yield hosts


@contextlib.contextmanager
def region(hosts: list[Host], rate: float) -> Iterator[None]:
    """These hosts of emulated() reach each other over a second line, which has no delay."""
    with contextlib.ExitStack() as stack:
        _bridge(hosts, [rate] * len(hosts), _new_host(0, stack), _NEAR_DEVICE)
        for host in hosts:
            _configure(host, "ip", f"link set {_NEAR_DEVICE} up", *(
                f"route add {other.address} dev {_NEAR_DEVICE} src {host.address}"
                for other in hosts if other != host))
        yield


def _enter(namespace: int) -> None:
    if _libc.setns(namespace, _CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot enter a network namespace; run as root")


@contextlib.contextmanager
def _coming_back() -> Iterator[None]:
    with open("/proc/thread-self/ns/net", "rb") as home:
        try:
            yield
        finally:
            _enter(home.fileno())


def _new_host(id: int, stack: contextlib.ExitStack) -> Host:
    """Its namespace lives as long as the stack. Its address is private to the namespaces."""
    with _coming_back():
        if _libc.unshare(_CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "cannot create a network namespace")
        namespace = stack.enter_context(open("/proc/thread-self/ns/net", "rb"))
    return Host(id, f"10.213.7.{id + 1}", _DEVICE, namespace.fileno())


def _configure(host: Host, program: str, *commands: str) -> None:
    with host.visit():
        subprocess.run([program, "-batch", "-"], input="\n".join(commands), text=True, check=True)


def _bridge(hosts: list[Host], rates: Sequence[float], switch: Host,
            device: str = _DEVICE) -> None:
    _configure(switch, "ip", "link add switch up type bridge", *(
        f"link add port{host.id} up master switch type veth peer name {device} "
        f"netns /proc/{os.getpid()}/fd/{host.namespace}" for host in hosts))
    for host, rate in zip(hosts, rates):
        _configure(host, "tc", f"qdisc add dev {device} root tbf rate {8 * rate:.0f}bit "
                               "burst 256kb latency 50ms")


def _tun_device(host: Host, packet: int, stack: contextlib.ExitStack) -> int:
    with host.visit():
        device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
        stack.callback(os.close, device)
        fcntl.ioctl(device, _TUNSETIFF,
                    struct.pack("16sH22x", _DEVICE.encode(), _TUN_WITHOUT_HEADER))
    _configure(host, "ip", f"link set {_DEVICE} mtu {packet}")
    return device


def _carry(devices: list[int], lines: Sequence[SharedLine], delay_of: Delay, passes: Filter,
           largest: int, queue: float, parent: int) -> None:
    free = [0.0] * 2 * len(lines)  # when each line is free again, outward and inward
    due: list[tuple[float, int, int, bytes, tuple[int, ...]]] = []  # with the receiver, and the way
    order = itertools.count()

    @functools.cache
    def way(sender: int, receiver: int, inward: bool) -> tuple[int, ...]:
        near, far = (receiver, sender) if inward else (sender, receiver)
        crossed = [2 * k + inward for k, line in enumerate(lines)
                   if near in line.members and far not in line.members]
        return tuple(reversed(crossed) if inward else crossed)

    def after(places: tuple[int, ...], at: float, size: int) -> float:
        """Infinite if a line drops the packet."""
        for place in places:
            if free[place] - at >= queue:
                return math.inf
            at = free[place] = max(free[place], at) + size / lines[place // 2].rate
        return at

    while os.getppid() == parent:
        patience = max(due[0][0] - time.monotonic(), 0) if due else 1
        readable = select.select(devices, [], [], patience)[0]
        now = time.monotonic()
        for device in readable:
            sender, packet = devices.index(device), os.read(device, largest)
            receiver = packet[_LAST_BYTE_OF_TARGET] - 1
            is_ours = packet[0] >> 4 == 4 and 0 <= receiver < len(devices)
            if not (is_ours and passes(sender, receiver)):
                continue
            if (left := after(way(sender, receiver, False), now, len(packet))) < math.inf:
                heapq.heappush(due, (left + delay_of(sender, receiver), next(order), receiver,
                                     packet, way(sender, receiver, True)))
        while due and due[0][0] <= now:
            at, _, receiver, packet, places = heapq.heappop(due)
            if not places:
                os.write(devices[receiver], packet)
            elif (whole := after(places, at, len(packet))) < math.inf:
                heapq.heappush(due, (whole, next(order), receiver, packet, ()))
