#!/usr/bin/env python3
"""Nodes in network namespaces, as on hosts with cables between them.

The tests need root and `ip`; loss and delay also need `tc` with netem. Otherwise they are skipped
and say so.
"""

import ctypes
import os
import shutil
import signal
import subprocess
import time
import unittest

from harness import GRACE, Cluster, heart, label, skip
from meet_test import STEPS, Meeting
from optimum_test import check_optimum, configuration, easy_problem

_libc = ctypes.CDLL(None, use_errno=True)
_CLONE_NEWNET = 0x40000000
ADDRESSES = tuple(f"10.213.7.{k}" for k in range(1, 9))  # private to the namespaces
PORT = 7700
OPEN = {"shared.security": "none"}


class Hosts(unittest.TestCase):
    """Each host is a network namespace. A bridge in one more namespace connects them."""

    COUNT = 2

    def setUp(self):
        if os.geteuid() != 0:
            skip("network namespaces need root")
        if not shutil.which("ip"):
            skip("there is no `ip` here (Debian: iproute2)")
        self.names = [f"starling-{os.getpid()}-{side}" for side in [*range(self.COUNT), "bridge"]]
        for name in self.names:
            if self.ip("netns", "add", name, check=False):
                skip("this user may not create a network namespace")
            self.addCleanup(self.ip, "netns", "delete", name)
        self.within(-1, "ip", "link", "add", "bridge", "type", "bridge")
        self.within(-1, "ip", "link", "set", "bridge", "up")
        for side in range(self.COUNT):
            peer = ["peer", "name", f"to-{side}", "netns", self.names[-1]]
            self.ip("link", "add", "wire", "netns", self.names[side], "type", "veth", *peer)
            self.within(-1, "ip", "link", "set", f"to-{side}", "master", "bridge", "up")
            self.within(side, "ip", "link", "set", "lo", "up")
            self.within(side, "ip", "address", "add", f"{ADDRESSES[side]}/24", "dev", "wire")
            self.within(side, "ip", "link", "set", "wire", "up")

    @staticmethod
    def ip(*words: str, check: bool = True) -> int:
        done = subprocess.run(["ip", *words], capture_output=True, text=True, check=False)
        if check and done.returncode != 0:
            raise AssertionError(f"ip {' '.join(words)}: {done.stderr.strip()}")
        return done.returncode

    def within(self, side: int, *command: str, check: bool = True) -> int:
        return self.ip("netns", "exec", self.names[side], *command, check=check)

    def enter(self, side: int):
        """Returns a function that moves a process into a namespace."""

        def move():
            handle = os.open(f"/run/netns/{self.names[side]}", os.O_RDONLY)
            if _libc.setns(handle, _CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "setns")
            os.close(handle)

        return move

    def start(self, cluster: Cluster, options=None) -> Cluster:
        return cluster.start(
            options=options, prepare={side: self.enter(side) for side in range(self.COUNT)}
        )


class TwoHosts(Hosts):
    def cluster(self, config: dict) -> Cluster:
        """A cluster with the addresses of the two namespaces, not started yet."""
        cluster = Cluster(self, {**config, **OPEN})
        addresses = [f"tcp://{address}:{PORT}" for address in ADDRESSES[:2]]
        cluster.config_file = cluster.write_config("config.toml", addresses)
        return cluster

    def expect_same_bytes(self, disturb) -> None:
        """disturb(cluster) during a run does not change the models: lockstep computes the same."""
        cluster = self.start(self.cluster(heart(2, "star")))
        disturb(cluster)
        cluster.nodes[0].signal(signal.SIGINT)
        cluster.finish()
        steps = cluster.summary(1)["steps"]
        cluster.expect_models_of_interruption(steps)

    def make_steps(self, cluster: Cluster, steps: int) -> None:
        """Waits for this many more steps, which need a working cable."""
        cluster.reach(min(node.step() for node in cluster.nodes.values()) + steps)

    def test_two_nodes_on_two_hosts_reach_the_optimum(self):
        data = easy_problem(self)
        cluster = self.cluster(configuration(data, "star", 2, "gradient_tracking"))
        self.start(cluster).finish()
        figures = check_optimum(data, cluster.out, 2, "star")
        print(f"two namespaces: gap {figures['gap']:.1e}", flush=True)

    def test_two_hosts_meet_in_a_shared_folder(self):
        cluster = self.start(Meeting(self, heart(2, "star", **STEPS))).finish()
        cluster.expect_models(cluster.lockstep(0))
        for side in (0, 1):
            hosts = [address.split(":")[1] for address in cluster.entry(side)["listen"]]
            self.assertIn(f"//{ADDRESSES[side]}", hosts)

    def test_without_keys_an_address_outside_loopback_needs_security_none(self):
        cluster = self.cluster(heart(2, "star"))
        text = cluster.config_file.read_text("utf-8").replace('shared.security = "none"\n', "")
        cluster.config_file.write_text(text, "utf-8")
        codes = self.start(cluster).wait(30)
        self.assertEqual(set(codes.values()), {2}, cluster.messages())
        self.assertIn(ADDRESSES[0], cluster.nodes[0].errors())

    @label("timing")
    def test_a_cable_that_fails_for_less_than_the_limit_for_silence_changes_no_bit(self):
        def down_and_up(cluster: Cluster):
            for _ in range(2):
                self.make_steps(cluster, 100)
                self.within(0, "ip", "link", "set", "wire", "down")
                time.sleep(1.5 * GRACE)
                self.within(0, "ip", "link", "set", "wire", "up")
            self.make_steps(cluster, 100)

        self.expect_same_bytes(down_and_up)

    def test_loss_delay_and_reordering_change_no_bit(self):
        for side in (0, 1):
            netem = "delay 2ms 1ms loss 1% reorder 5% duplicate 1%".split()
            command = ["tc", "qdisc", "add", "dev", "wire", "root", "netem", *netem]
            if self.within(side, *command, check=False):
                skip("there is no `tc`, or the kernel has no netem")
        self.expect_same_bytes(lambda cluster: self.make_steps(cluster, 500))


if __name__ == "__main__":
    unittest.main()
