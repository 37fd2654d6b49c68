#!/usr/bin/env python3
"""Garbage at the port of a node does not change any model and needs little memory."""

import contextlib
import random
import signal
import unittest

import intruder
from harness import Cluster, heart, until

MEMORY = 48 << 20  # bytes that a node may need more than without garbage


class Garbage(unittest.TestCase):
    def config(self, steps: int) -> dict:
        return heart(5, **{"shared.stop.steps": steps})

    def peak(self, cluster: Cluster, peaks: dict) -> None:
        for node in cluster.nodes.values():
            peaks[node.id] = max(peaks.get(node.id, 0), node.memory_peak())

    def test_garbage_at_every_port_changes_no_model_and_needs_little_memory(self):
        quiet = Cluster(self, self.config(10**9)).start()
        quiet_peaks, peaks = {}, {}
        quiet.reach(100)
        self.peak(quiet, quiet_peaks)
        quiet.close()

        disturbed = Cluster(self, self.config(10**9)).start()
        ports = [disturbed.port(i) for i in range(5)]
        with intruder.Vandal(ports, seed=1) as vandal:
            disturbed.reach(100)
            enough = vandal.rounds + 15
            until(lambda: vandal.rounds >= enough, 120, "three rounds of garbage at each port")
            rounds = vandal.rounds
            self.peak(disturbed, peaks)
        disturbed.nodes[0].signal(signal.SIGINT)
        disturbed.finish(120)
        more = max(peaks[i] - quiet_peaks[i] for i in range(5))
        drops = [disturbed.summary(i)["dropped_frames"] for i in range(5)]
        print(f"{rounds} rounds of garbage; at most {more / 2**20:.1f} MiB more; drops {drops[0]}")
        self.assertGreaterEqual(rounds, 5, "garbage must reach every port")
        self.assertTrue(all(vandal.answers.values()), f"every node must answer: {vandal.answers}")
        self.assertTrue(all(sum(counts.values()) > 0 for counts in drops), drops)
        self.assertLess(more, MEMORY)
        steps = disturbed.summary(0)["steps"]
        disturbed.expect_models_of_interruption(steps)

    def test_a_run_starts_in_spite_of_garbage(self):
        cluster = Cluster(self, self.config(200)).start([0, 1, 2, 3])
        with intruder.Vandal([cluster.port(i) for i in range(4)], seed=2) as vandal:
            until(lambda: all(vandal.answers.values()), 30, "every waiting node answers")
            cluster.start([4]).finish(60)
        self.assertEqual({cluster.summary(i)["steps"] for i in range(5)}, {200})

    def test_a_node_closes_connections_of_older_zeromq_versions(self):
        cluster = Cluster(self, self.config(200)).start([3])
        cluster.until_logged("listening on", [3])
        signature = intruder.GREETING[:10]
        greetings = {
            "1.0, unversioned": b"\1\0\1\0",
            "1.0": signature + b"\0\5\1\0",
            "2.0": signature + b"\1\5\0\0",
        }
        for name, greeting in greetings.items():
            with self.subTest(version=name), intruder.connect(cluster.port(3)) as link:
                link.sendall(greeting)
                link.settimeout(2)
                received = b""
                with contextlib.suppress(ConnectionResetError):
                    while more := link.recv(1 << 16):
                        received += more
                self.assertLessEqual(len(received), len(intruder.GREETING))

    def test_many_unfinished_handshakes_do_not_keep_neighbors_out(self):
        cluster = Cluster(self, self.config(200)).start([0, 1, 3, 4])
        chance = random.Random(3)
        links = []
        self.addCleanup(lambda: [link.close() for link in links])
        cluster.until_logged("listening on", [3])
        for _ in range(200):
            link = intruder.connect(cluster.port(3))
            link.sendall((intruder.GREETING + intruder.ready())[: chance.randrange(100)])
            links.append(link)
        cluster.start([2]).finish(60)  # node 2 connects to node 3


if __name__ == "__main__":
    unittest.main()
