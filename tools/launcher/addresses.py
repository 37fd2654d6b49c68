"""The address book of a cluster on one machine: free ports or sockets, and keys."""

import contextlib
import pathlib
import random
import shutil
import socket
import tempfile
from collections.abc import Iterator

from launcher.processes import output_of
from launcher.toml import tomllib


def _ports() -> range:
    """The ports below those that the kernel gives to outgoing connections.

    Between our release of a port and the node's bind, an outgoing connection of another node could
    take a port that bind(0) returned.
    """
    try:
        text = pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range").read_text(encoding="ascii")
        low = int(text.split()[0])
    except (OSError, ValueError, IndexError):
        low = 32768
    return range(10240, low) if low > 12000 else range(10240, 32768)


class TcpAddresses:
    """One address tcp://127.0.0.1:PORT per node. A bound socket holds each until `release`.

    Until `close`, no other instance on this host chooses these ports, not even while a node has
    not started yet or is dead.
    """

    _BLOCK = 8  # ports per claim; each claim is an open file

    def __init__(self, nodes: int):
        self._held: list[socket.socket] = []
        self._claims: list[socket.socket] = []
        self.addresses: list[str] = []
        ports = _ports()
        for port in self._claim(ports):
            if len(self.addresses) == nodes:
                return
            holder = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
            try:
                holder.bind(("127.0.0.1", port))
            except OSError:
                holder.close()
                continue
            self._held.append(holder)
            self.addresses.append(f"tcp://127.0.0.1:{port}")
        if len(self.addresses) < nodes:
            self.close()
            raise OSError(f"cannot find {nodes} free ports from {ports.start} to {ports.stop - 1}")

    def _claim(self, ports: range) -> Iterator[int]:
        """The ports of blocks that nobody else has claimed. A claim is the name of an abstract
        socket, which the kernel frees when the process ends."""
        blocks = [ports[k : k + self._BLOCK] for k in range(0, len(ports), self._BLOCK)]
        for block in random.SystemRandom().sample(blocks, len(blocks)):
            claim = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            try:
                claim.bind(f"\0starling-ports-{block.start}")
            except OSError:
                claim.close()
                continue
            self._claims.append(claim)
            yield from block

    def take(self) -> list[socket.socket]:
        """The bound sockets themselves, which need no claim. The caller closes them."""
        held, self._held = self._held, []
        self.close()
        return held

    def release(self) -> None:
        """Frees the ports for the nodes, which start next."""
        while self._held:
            self._held.pop().close()

    def close(self) -> None:
        self.release()
        while self._claims:
            self._claims.pop().close()


class IpcAddresses:
    """One address ipc://FILE per node, in a temporary folder that `close` removes.

    The run folder will not do, because the path of a socket has at most 107 characters.
    """

    def __init__(self, nodes: int):
        self._folder = tempfile.mkdtemp(prefix="starling-")
        self.addresses = [f"ipc://{self._folder}/{i}" for i in range(nodes)]

    def release(self) -> None:
        """There is nothing to free."""

    def close(self) -> None:
        shutil.rmtree(self._folder, ignore_errors=True)


def open_addresses(transport: str, nodes: int):
    """A context with the addresses of all nodes; transport is tcp or ipc. Errors: OSError."""
    kind = IpcAddresses if transport == "ipc" else TcpAddresses
    return contextlib.closing(kind(nodes))


class Keys:
    """A CURVE key pair for each node, in a temporary folder that `close` removes.

    program  starling-topology, which makes the keys
    public   the public keys in the order of the nodes
    Errors   RunError or UsageError from that program.
    """

    def __init__(self, program: pathlib.Path, nodes: int):
        self._home = tempfile.TemporaryDirectory(prefix="starling-keys-")
        self._folder = pathlib.Path(self._home.name) / "keys"
        try:
            output_of([program, "keys", "--nodes", nodes, "--output", self._folder])
        except Exception:
            self.close()
            raise
        book = tomllib.loads((self._folder / "public_keys.toml").read_text(encoding="utf-8"))
        self.public = [node["public_key"] for node in book["node"]]

    def secret_file(self, node: int) -> pathlib.Path:
        return self._folder / f"node-{node}.secret"

    def options(self, node: int) -> list[str]:
        """The options that give a starling-node its secret key."""
        return ["--set", f"local.secret_key_file={self.secret_file(node)}"]

    def close(self) -> None:
        self._home.cleanup()


class NoKeys:
    """Stands in for Keys in a cluster without encryption."""

    public = None

    @staticmethod
    def options(_node: int) -> list[str]:
        return []


def make_keys(encrypt: bool, program: pathlib.Path, nodes: int):
    """A context with Keys or NoKeys."""
    return contextlib.closing(Keys(program, nodes)) if encrypt else contextlib.nullcontext(NoKeys())


def address_book(addresses: list[str], public_keys: list[str] | None = None) -> str:
    """One [[node]] table per address."""
    tables = []
    for i, address in enumerate(addresses):
        key = f'public_key = "{public_keys[i]}"\n' if public_keys else ""
        tables.append(f'\n[[node]]\nid = {i}\nlisten = "{address}"\n{key}')
    return "".join(tables)
