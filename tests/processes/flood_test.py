#!/usr/bin/env python3
"""Floods of garbage at every port of a cluster need little memory and do not change the models.

Options   --megabytes M   amount of each kind of garbage (default: 64)
          --table         print the peak memory under each flood and run no test
"""

import itertools
import random
import struct
import sys
import unittest

import intruder
from harness import Cluster, heart

NODES = 5
STEPS = 200
MEMORY = 24 << 20  # bytes that all floods together may cost a node; each flood is much larger
SOON = 60
CURVE = intruder.GREETING.replace(b"NULL\0", b"CURVE")


class Floods:
    """Sends each kind of garbage to all ports in turn until the nodes have taken enough of it."""

    def __init__(self, ports: list[int], megabytes: int, seed: int):
        self._ports, self._bytes = itertools.cycle(ports), megabytes << 20
        self._connections = 4 * megabytes  # limit if the nodes close each connection at once
        self._crowded = ports[0]
        self._chance = random.Random(seed)
        self._held = []

    def _random(self, size: int) -> bytes:
        return self._chance.randbytes(size)

    def _until_enough(self, talk) -> str:
        taken, connections = 0, 0
        while taken < self._bytes and connections < self._connections:
            taken += talk(next(self._ports))
            connections += 1
        return f"{taken / 2**20:.0f} MB over {connections} connections"

    def garbage(self) -> str:
        chunk = self._random(1 << 20)
        return self._until_enough(lambda port: intruder.pour(port, [chunk] * 16))

    def garbage_after_a_handshake(self) -> str:
        start = intruder.GREETING + intruder.ready()
        chunk = intruder.message(self._random(200_000)) * 5
        return self._until_enough(lambda port: intruder.pour(port, [chunk] * 32, start))

    def garbage_after_a_curve_greeting(self) -> str:
        chunk = self._random(1 << 20)
        return self._until_enough(lambda port: intruder.pour(port, [chunk] * 16, CURVE))

    def a_frame_of_2_to_the_60(self) -> str:
        claim = b"\2" + struct.pack(">Q", 1 << 60)
        for start in (intruder.GREETING + intruder.ready() + claim, CURVE + claim):
            for _ in range(20):
                intruder.pour(next(self._ports), [self._random(100_000)], start)
        return "40 claims"

    def slow_connections(self) -> str:
        """Opens more connections than a node keeps. Each sends half a greeting and stays open."""
        for greeting in (intruder.GREETING, CURVE):
            for number in range(300):
                link = intruder.connect(self._crowded)
                link.sendall(greeting[: number % 60])
                self._held.append(link)
        return f"{len(self._held)} connections"

    def close(self) -> None:
        for link in self._held:
            link.close()

    KINDS = (
        garbage,
        garbage_after_a_handshake,
        garbage_after_a_curve_greeting,
        a_frame_of_2_to_the_60,
        slow_connections,
    )


class Flooded(unittest.TestCase):
    def run_of(self) -> dict:
        # The nodes wait for node 0 as long as the floods last.
        return heart(NODES, **{"shared.stop.steps": STEPS, "local.start_limit": 3600})

    def flooded(self, keys: bool, seed: int) -> tuple[Cluster, list]:
        """Floods a cluster while it waits for node 0 and while it runs. Returns it and the table.

        Node 0 has to connect to node 1, which many slow connections keep busy by then.
        """
        cluster = Cluster(self, self.run_of(), keys=keys).start(range(1, NODES))
        waiting = list(cluster.nodes.values())
        cluster.until_logged("listening", seconds=SOON)
        floods = Floods([cluster.port(i) for i in range(1, NODES)], MEGABYTES, seed)
        self.addCleanup(floods.close)
        rows = [("undisturbed", "", self.peaks(waiting))]
        for kind in Floods.KINDS:
            poured = kind(floods)
            rows.append((kind.__name__.replace("_", " "), poured, self.peaks(waiting)))
        cluster.start([0])
        with intruder.Vandal([cluster.port(i) for i in range(NODES)], seed):
            cluster.finish(SOON)
        return cluster, rows

    @staticmethod
    def peaks(nodes) -> int:
        """The largest memory of any of these nodes so far."""
        return max(node.memory_peak() for node in nodes)

    def check_flood(self, keys: bool) -> None:
        cluster, rows = self.flooded(keys, seed=1)
        for what, poured, peak in rows:
            print(f"{what:32} {poured:36} {peak / 2**20:6.1f} MiB", flush=True)
        self.assertLess(rows[-1][2] - rows[0][2], MEMORY)
        for i in range(1, NODES):
            drops = cluster.summary(i)["dropped_frames"]
            self.assertGreater(drops.get("a connection ended: no handshake", 0), 0, drops)
            self.assertGreater(drops.get("a connection ended: it never had a session", 0), 0, drops)
        crowded_out = "a connection ended: too many strangers"
        self.assertGreater(cluster.summary(1)["dropped_frames"].get(crowded_out, 0), 0)
        cluster.expect_models(cluster.lockstep(0))

    def test_a_cluster_without_keys_resists_floods(self):
        self.check_flood(keys=False)

    def test_a_cluster_with_keys_resists_floods(self):
        self.check_flood(keys=True)


def table() -> None:
    """The amount of each flood, and the largest memory of any node until then."""
    case = Flooded()
    print("| flood | without keys | peak memory | with keys | peak memory |")
    print("|---|---|---:|---|---:|")
    rows = [case.flooded(keys, seed=1)[1] for keys in (False, True)]
    for (what, *clear), (_, *keyed) in zip(*rows):
        cells = (f"{poured} | {peak / 2**20:.1f} MiB" for poured, peak in (clear, keyed))
        print(f"| {what} | {' | '.join(cells)} |")
    case.doCleanups()


if __name__ == "__main__":
    MEGABYTES = 64
    if "--megabytes" in sys.argv:
        at = sys.argv.index("--megabytes")
        MEGABYTES = int(sys.argv[at + 1])
        del sys.argv[at : at + 2]
    if "--table" in sys.argv:
        table()
    else:
        unittest.main()
