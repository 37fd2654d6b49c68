"""Exchanges vectors over slow and distant links, beside raw TCP: `starling-bench links`.

Two nodes with keys and default settings average a vector several times. Two sockets exchange the
same bytes in as many rounds. Neither time includes the first round, in which TCP gathers speed.
On a fast link with a long delay, the kernel's send buffer limits both sides.

Writes  a Markdown table to stdout.
Exits   with 1 if a view changes.
"""

import argparse
import concurrent.futures
import itertools
import json
import pathlib
import socket
import tempfile
import time

import jobs
from command import header, parser_of
from launcher.addresses import address_book, make_keys
from launcher.processes import output_of
from launcher.project import RunError
from network import MBIT, Host, emulated

PORT, ROUNDS, LIMIT = 7700, 3, 900


def raw_tcp(hosts: list[Host], size: int) -> float:
    """Seconds per round."""
    with (hosts[1].visit(), socket.create_server((hosts[1].address, PORT + 1)) as listener,
          hosts[0].visit()):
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


def starling(programs: pathlib.Path, hosts: list[Host], size: int) -> tuple[float, int]:
    """Seconds per round, and the number of views."""
    config = (f'[shared]\nobjective = {{ kind = "vectors", random = {size // 8} }}\n'
              f'topology = {{ kind = "path", nodes = 2 }}\nstop.steps = {2 + ROUNDS}\n')
    with (tempfile.TemporaryDirectory() as name,
          make_keys(True, programs / "starling-topology", 2) as keys):
        folder = pathlib.Path(name)
        config += address_book([f"tcp://{host.address}:{PORT}" for host in hosts], keys.public)
        (folder / "run.toml").write_text(config, "utf-8")
        node = [programs / "starling-node", "--config", folder / "run.toml"]
        jobs.run(lambda host: output_of([*node, "--id", host.id, "--out", folder / "run",
                                         *keys.options(host.id)]), hosts, LIMIT)
        seconds, views = 0.0, 0
        for own in (folder / "run").glob("node-*"):
            lines = map(json.loads, (own / "metrics.jsonl").read_text("utf-8").splitlines())
            began = {line["step"]: line["elapsed"] for line in lines}
            seconds += (began[1 + ROUNDS] - began[1]) / ROUNDS / 2
            views = max(views, len(json.loads((own / "summary.json").read_text("utf-8"))["views"]))
    return seconds, views


def compare(given: argparse.Namespace, mbits: float, milliseconds: float) -> bool:
    size = int(min(max(mbits * MBIT * given.seconds, 200e3), 40e6))
    round_trip = milliseconds / 1000
    line = [mbits * MBIT] * 2, round_trip / 2, 1500 if mbits <= 50 else 32000, max(round_trip, 0.2)
    with emulated(*line) as hosts:
        raw = raw_tcp(hosts, size)
    with emulated(*line) as hosts:
        ours, views = starling(given.bin, hosts, size)
    print(f"| {mbits:g} | {milliseconds:g} | {size / 1e6:.3g} | {size / raw / MBIT:.3g} |"
          f" {size / ours / MBIT:.3g} | {raw / ours:.2f} | {views} |", flush=True)
    return views == 1


def run(words: list[str]) -> int:
    parser = parser_of("links", "Exchanges vectors over slow links, beside raw TCP.")
    add = parser.add_argument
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
