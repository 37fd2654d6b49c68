"""Exchanges vectors over slow and distant links, beside raw TCP: `starling-bench links`.

Two nodes with keys and default settings average a vector several times. Two sockets exchange the
same bytes in as many rounds. Neither time includes the first round, in which TCP gathers speed.
On a fast link with a long delay, the kernel's send buffer limits both sides.

Writes  a Markdown table to stdout.
Exits   with 1 if a view changes.
"""

import argparse
import concurrent.futures
import functools
import itertools
import json
import pathlib
import socket
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from exchange_report import header  # noqa: E402 (after the path is set)
from launcher.addresses import Keys, address_book  # noqa: E402
from launcher.processes import Process, as_they_end, end  # noqa: E402
from launcher.project import PROGRAMS, ArgumentParser, RunError, exit_code_of  # noqa: E402
from shaped_link import ADDRESSES, coming_back, enter, shaped_link  # noqa: E402

NAME = "starling-bench links"
PORT, ROUNDS, LIMIT = 7700, 3, 900


def raw_tcp(namespaces: list[int], size: int) -> float:
    """Seconds per round."""
    with coming_back():
        enter(namespaces[1])
        with socket.create_server((ADDRESSES[1], PORT + 1)) as listener:
            enter(namespaces[0])
            ends = [socket.create_connection(listener.getsockname(), LIMIT), listener.accept()[0]]

    def exchange(link: socket.socket) -> float:
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        own, other, times = bytes(size), memoryview(bytearray(size)), []
        with link, concurrent.futures.ThreadPoolExecutor(1) as sender:
            for _ in range(1 + ROUNDS):
                sender.submit(link.sendall, own)
                rest = other
                while rest:
                    if not (count := link.recv_into(rest)):
                        raise RunError("the raw connection has ended")
                    rest = rest[count:]
                times.append(time.perf_counter())
        return (times[-1] - times[0]) / ROUNDS

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        return sum(pool.map(exchange, ends)) / 2


def starling(programs: pathlib.Path, namespaces: list[int], size: int) -> tuple[float, int]:
    """Seconds per round, and the number of views."""
    keys = Keys(programs / "starling-topology", 2)
    config = (f'[shared]\nobjective = {{ kind = "vectors", random = {size // 8} }}\n'
              f'topology = {{ kind = "path", nodes = 2 }}\nstop.steps = {2 + ROUNDS}\n')
    config += address_book([f"tcp://{address}:{PORT}" for address in ADDRESSES], keys.public)
    nodes: list[Process] = []
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        (folder / "run.toml").write_text(config, "utf-8")
        try:
            for i, namespace in enumerate(namespaces):
                Process([programs / "starling-node", "--config", folder / "run.toml", "--id", i,
                         "--out", folder / "run", *keys.options(i)], nodes,
                        functools.partial(enter, namespace), stderr=None)
            if any(node.poll() for node in as_they_end(nodes, LIMIT)):
                raise RunError("a node has failed")
        finally:
            end(nodes, seconds=0)
            keys.close()
        seconds, views = 0.0, 0
        for own in (folder / "run").glob("node-*"):
            lines = map(json.loads, (own / "metrics.jsonl").read_text("utf-8").splitlines())
            began = {line["step"]: line["elapsed"] for line in lines}
            seconds += (began[1 + ROUNDS] - began[1]) / ROUNDS / 2
            views = max(views, len(json.loads((own / "summary.json").read_text("utf-8"))["views"]))
    return seconds, views


def compare(given: argparse.Namespace, mbits: float, milliseconds: float) -> bool:
    size = int(min(max(mbits * 125e3 * given.seconds, 200e3), 40e6))
    with shaped_link(mbits, milliseconds / 1000) as namespaces:
        raw = raw_tcp(namespaces, size)
    with shaped_link(mbits, milliseconds / 1000) as namespaces:
        ours, views = starling(given.bin, namespaces, size)
    print(f"| {mbits:g} | {milliseconds:g} | {size / 1e6:.3g} | {size / raw / 125e3:.3g} |"
          f" {size / ours / 125e3:.3g} | {raw / ours:.2f} | {views} |", flush=True)
    return views == 1


def run(words: list[str]) -> int:
    parser = ArgumentParser(NAME, description="Exchanges vectors over slow links, beside raw TCP.")
    add = parser.add_argument
    add("--bin", metavar="DIR", type=pathlib.Path, default=PROGRAMS, help="folder of the programs")
    add("--mbits", metavar="N", type=float, nargs="+", default=[1, 20, 500],
        help="Mbit/s in each direction (default: 1 20 500)")
    add("--round-trips", metavar="MS", type=float, nargs="+", default=[2, 100, 300],
        help="default: 2 100 300")
    add("--seconds", metavar="S", type=float, default=3,
        help="that a vector takes at this rate, within 0.2 to 40 MB (default: 3)")
    given = parser.parse_args(words)
    print(f"{header()}\n\n| link, Mbit/s | round trip, ms | vector, MB | raw TCP, Mbit/s |"
          " Starling, Mbit/s | ratio | views |\n|---:|---:|---:|---:|---:|---:|---:|", flush=True)
    steady = [compare(given, *link) for link in itertools.product(given.mbits, given.round_trips)]
    return 0 if all(steady) else 1


if __name__ == "__main__":
    sys.exit(exit_code_of(NAME, lambda: run(sys.argv[1:])))
