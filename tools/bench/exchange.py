"""Times a gossip round of Starling on this host beside raw TCP, OpenMPI over TCP and Gloo.

Run as `starling-bench exchange`.
Every node sends float32 values to each neighbor over loopback, receives as many, and computes the
average with Metropolis weights. The next round begins with the result.
  raw TCP   the practical limit: non-blocking sockets and Starling's kernel on chunks that stay in
            the cache, without header, checksum or deadline
  OpenMPI   MPI_Isend and MPI_Irecv of the whole vector, then Starling's kernel; only over TCP
  Gloo      isend and irecv of torch.distributed, with one thread and some time in Python
  Starling  nodes that run `average`, with sessions, credit, heartbeats and checksums. ipc means
            Unix sockets. With shared.checksum = "header", only TCP checks the values
A time runs from the end of one round to the end of the next, without a barrier. Each node takes the
median of its rounds, and the slowest node counts. The other programs leave out a warm-up of at most
50 rounds. The order of the programs alternates, and the best pass counts. A program whose averages
differ from those of exchange_oracle.py gets no time.

Without --pin, times vary by 20 to 50 %. OpenMPI spins while it waits, so other work can slow it
down tenfold. Loopback has almost no latency, so the table does not show what pipelining hides.
For short vectors, Starling pays for libzmq, which passes each frame between two threads.

Writes  Markdown tables (or --json) to stdout, progress to stderr.
Exits   with 0 if every installed peer ran and was right, with 1 if one failed, with 2 on a bad
        option.
"""

import argparse
import json
import pathlib
import shlex
import signal
import sys
from dataclasses import dataclass, field

import exchange_report as report
from exchange_peers import Gloo, OpenMpi, RawTcp, Starling, StarlingPython
from launcher.project import PROGRAMS, ArgumentParser, RunError

NAME = "starling-bench exchange"


@dataclass(frozen=True)
class Layout:
    """A graph of Starling: a ring, or an exponential graph (i to i + 1, i + 2, i + 4, ...)."""

    name: str
    kind: str
    nodes: int

    def edges(self) -> list[tuple[int, int]]:
        n = self.nodes
        hops = [1 << k for k in range(n.bit_length()) if 1 << k < n]
        if self.kind == "ring":
            hops = [1]
        pairs = ((i, (i + hop) % n) for i in range(n) for hop in hops)
        return sorted({(min(i, j), max(i, j)) for i, j in pairs if i != j})


@dataclass(frozen=True)
class Task:
    """What every peer does: it averages vectors of this length on a graph for some rounds."""

    layout: Layout
    values: int
    rounds: int
    pin: bool = False
    edges: list[tuple[int, int]] = field(default_factory=list, compare=False)

    @property
    def warm_up(self) -> int:
        return max(2, min(50, self.rounds // 10))

    @property
    def stride(self) -> int:
        """We check about a thousand coordinates. An odd stride reaches all places of a chunk."""
        return max(1, self.values // 1000) | 1

    def samples(self) -> list[int]:
        places = list(range(0, self.values, self.stride))
        return places if places[-1] == self.values - 1 else places + [self.values - 1]

    @property
    def title(self) -> str:
        return f"{self.layout.name} d={self.values}"


LAYOUTS = (Layout("ring4", "ring", 4), Layout("ring8", "ring", 8),
           Layout("exponential8", "exponential", 8))
LENGTHS = (1_000, 100_000, 1_000_000, 25_000_000)
ROUNDS = ((10_000, 2000), (200_000, 400), (2_000_000, 80))  # (up to this length, rounds)
ROUNDS_BEYOND = 12


def make_task(layout: Layout, values: int, rounds: int | None, pin: bool) -> Task:
    by_length = next((rounds for limit, rounds in ROUNDS if values <= limit), ROUNDS_BEYOND)
    return Task(layout, values, rounds or by_length, pin, layout.edges())


def peers_in(programs):
    return [RawTcp(programs), OpenMpi(programs), Gloo(programs),
            Starling(programs, "tcp", "payload"), Starling(programs, "tcp", "header"),
            Starling(programs, "tcp", "header", keys=True),
            Starling(programs, "ipc", "payload"), Starling(programs, "ipc", "header"),
            StarlingPython(programs)]


PEER_KEYS = [peer.key for peer in peers_in(PROGRAMS)]


def _list_of(what, allowed):
    def parse(text):
        words = text.split(",")
        for word in words:
            if word not in allowed:
                raise argparse.ArgumentTypeError(
                    f"there is no {what} '{word}'; choose from {' '.join(allowed)}")
        return words
    return parse


def _lengths(text):
    try:
        values = [int(float(word)) for word in text.split(",")]
    except (ValueError, OverflowError):
        values = [0]
    if not all(1 <= value <= 10**9 for value in values):
        raise argparse.ArgumentTypeError(f"'{text}' is not a list of lengths like 1e3,1e6")
    return values


def _count(text):
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"'{text}' is not a whole number above 0")
    return int(text)


def parse(argv):
    parser = ArgumentParser(NAME, description=(
        "Times a gossip round of Starling beside raw TCP, OpenMPI over TCP and Gloo on loopback."))
    layouts = [layout.name for layout in LAYOUTS]
    add = parser.add_argument
    add("--only", metavar="PEER,...", type=_list_of("peer", PEER_KEYS), default=PEER_KEYS,
        help=f"some of {' '.join(PEER_KEYS)}; speed ratios need raw-tcp and openmpi-tcp")
    add("--layouts", metavar="NAME,...", type=_list_of("layout", layouts), default=layouts,
        help=f"some of {' '.join(layouts)}")
    add("--values", metavar="D,...", type=_lengths,
        help="lengths of the vectors (default: 1e3,1e5,1e6, and 25e6 with four nodes)")
    add("--rounds", metavar="R", type=_count, help="measured rounds (default: 2000 to 12)")
    add("--passes", metavar="P", type=_count, default=2, help="repeat everything (default: 2)")
    add("--pin", action="store_true", help="run node i of every peer on core i mod cores")
    add("--deadline", metavar="SECONDS", type=_count, default=300, help="limit for one run")
    add("--json", action="store_true", help="print all numbers as JSON")
    add("--before", metavar="DIR", type=pathlib.Path,
        help="programs of another build: compare its starling-tcp with ours")
    add("--bin", metavar="DIR", type=pathlib.Path, default=PROGRAMS,
        help="folder of the programs (default: that of starling-bench)")
    return parser.parse_args(argv)


def tasks_of(given):
    # Eight nodes with 25 million values need 8 GB in the peers that copy whole vectors.
    return [make_task(layout, values, given.rounds, given.pin)
            for layout in LAYOUTS if layout.name in given.layouts
            for values in given.values or LENGTHS
            if given.values or layout.nodes <= 4 or values <= 1_000_000]


def measure(results, passes, deadline, say):
    """Runs all peers of a task one after the other. Every second pass reverses their order."""
    for number in range(passes):
        for task in results.tasks:
            for peer in results.peers if number % 2 == 0 else results.peers[::-1]:
                if results.absent[peer.key]:
                    continue
                place = f"pass {number + 1}/{passes} {task.title} {peer.key}"
                try:
                    measured = peer.run(task, deadline)
                except RunError as error:
                    results.fail(task, peer, error)
                    say(f"{place}: failed: {error}")
                    continue
                results.add(task, peer, measured)
                say(f"{place}: {measured.median * 1e3:.4g} ms")


def _stop(number, _frame):
    """Raises an exception, so that we end all processes and remove all folders on the way out."""
    print(f"{NAME}: stopped", file=sys.stderr)
    raise SystemExit(128 + number)


def run(argv):
    given = parse(argv)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, _stop)
    peers = [peer for peer in peers_in(given.bin.resolve()) if peer.key in given.only]
    if given.before:
        peers.append(Starling(given.before.resolve(), "tcp", "payload", before=True))
    shown = [word for i, word in enumerate(argv)
             if word != "--bin" and (i == 0 or argv[i - 1] != "--bin")]
    if given.before:
        shown = [word.replace(str(given.before), "DIR") for word in shown]
    results = report.Results(tasks_of(given), peers, shlex.join([*NAME.split(), *shown]))
    measure(results, given.passes, given.deadline,
            lambda line: print(line, file=sys.stderr, flush=True))
    print(json.dumps(report.as_json(results)) if given.json else report.markdown(results))
    return 1 if results.problems else 0
