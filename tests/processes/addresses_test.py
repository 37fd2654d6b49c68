#!/usr/bin/env python3
"""Addresses that are missing, change during a run, or take long to look up."""

import os
import signal
import socket
import subprocess
import unittest

from firewalls_test import Sites
from harness import Cluster, Node, heart, label, until
from launcher.addresses import TcpAddresses
from namespaces_test import ADDRESSES, PORT, Hosts

ENDLESS = 'algorithm.kind = "mudag"\nstop.steps = 1000000000\nmembership.on_death = "wait"'
PROGRESS = ("--progress", "json")
# Knows one name. As soon as the file `broken` exists, it creates `asked` and never answers.
RESOLVER = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>
int getaddrinfo(const char* name, const char* port, const struct addrinfo* hints,
                struct addrinfo** list) {
  if (name && strcmp(name, "slow.test") == 0) {
    if (access(FOLDER "/broken", F_OK) == 0)
      for (close(creat(FOLDER "/asked", 0600));;) pause();
    name = "127.0.0.1";
  }
  return ((__typeof__(getaddrinfo)*)dlsym(RTLD_NEXT, "getaddrinfo"))(name, port, hints, list);
}
"""


def make_steps(node: Node, steps: int) -> None:
    first = until(lambda: node.step() + 1, 60, "a step")
    until(lambda: node.step() > first + steps, 60, f"{steps} more steps\n{node.errors()}")


def stop_at_the_pooled_optimum(sites: Sites, nodes: list[Node]) -> None:
    make_steps(nodes[1], 400)
    nodes[1].signal(signal.SIGINT)
    sites.finish(nodes)
    sites.expect_pooled_optimum()


class Loopback(unittest.TestCase):
    def free_addresses(self, count: int) -> list[str]:
        held = TcpAddresses(count)
        self.addCleanup(held.close)
        held.release()
        return held.addresses

    def test_any_one_of_three_sites_may_only_dial(self):
        for hidden in range(3):
            sites = Sites(self, 3)
            for i, address in enumerate(self.free_addresses(3)):
                sites.keygen(i, *([] if i == hidden else ["--listen", address]))
            sites.send_lines(range(3))
            sites.finish([sites.start(i) for i in range(3)])
            sites.expect_pooled_optimum()

    def test_after_sighup_a_site_warns_until_it_can_listen_on_its_new_address(self):
        old, new = self.free_addresses(2)
        sites = Sites(self, 2, ENDLESS)
        sites.keygen(0, "--listen", old)
        sites.keygen(1)
        sites.send_lines([0, 1])
        nodes = [sites.start(i, *PROGRESS) for i in (0, 1)]
        make_steps(nodes[1], 10)
        sites.keygen(0, "--listen", new)
        sites.send_lines([0, 1])
        with socket.create_server(("127.0.0.1", int(new.rpartition(":")[2]))):
            nodes[0].signal(signal.SIGHUP)
            sites.logged(0, f'cannot call it there yet: cannot listen on "{new}"')
        sites.logged(0, f"listening on {new}")
        nodes[1].signal(signal.SIGKILL)
        sites.finish([nodes[1]], 137)
        nodes[1] = sites.start(1, *PROGRESS)  # it knows only the new address
        stop_at_the_pooled_optimum(sites, nodes)

    def test_a_site_that_only_dialed_can_become_the_reachable_one(self):
        first, second = self.free_addresses(2)
        sites = Sites(self, 2, ENDLESS)
        sites.keygen(0)
        sites.keygen(1, "--listen", first)
        sites.send_lines([0, 1])
        nodes = [sites.start(i, *PROGRESS) for i in (0, 1)]
        make_steps(nodes[1], 10)
        nodes[1].signal(signal.SIGKILL)
        sites.finish([nodes[1]], 137)
        sites.keygen(0, "--listen", second)
        sites.keygen(1)
        sites.send_lines([0, 1])
        nodes[0].signal(signal.SIGHUP)
        sites.logged(0, f"listening on {second}")
        nodes[1] = sites.start(1, *PROGRESS)
        stop_at_the_pooled_optimum(sites, nodes)

    def test_a_lookup_that_hangs_disturbs_no_other_link(self):
        keys = {"shared.membership.on_death": "drop", "local.hold_limit": 60.0}
        cluster = Cluster(self, heart(4, "complete", **keys), keys=True)
        library = cluster.folder / "resolver.so"
        command = ["cc", "-shared", "-fPIC", f'-DFOLDER="{cluster.folder}"', "-x", "c", "-"]
        subprocess.run([*command, "-o", library], input=RESOLVER, text=True, check=True)
        mock = {"LD_PRELOAD": str(library), "ASAN_OPTIONS": "verify_asan_link_order=0"}
        book = [*cluster.addresses[:3], f"tcp://slow.test:{cluster.port(3)}"]
        cluster.config_file = cluster.write_config("config.toml", book)
        cluster.start(options={3: ("--set", f"local.bind={cluster.addresses[3]}")},
                      prepare=dict.fromkeys(range(4), lambda: os.environ.update(mock))).reach(10)
        (cluster.folder / "broken").touch()
        cluster.nodes.pop(3).signal(signal.SIGKILL)
        until((cluster.folder / "asked").exists, 60, "a lookup")
        cluster.until_logged("3 of 4 nodes, without node 3")
        make_steps(cluster.nodes[0], 200)
        cluster.nodes[0].signal(signal.SIGINT)
        self.assertEqual(cluster.finish().summary(1)["missing_nodes"], [3])


class MovingHost(Hosts):
    @label("timing")
    def test_the_only_reachable_site_follows_its_name_to_a_new_address(self):
        sites = Sites(self, 2, ENDLESS)
        names = sites.root / "hosts"
        names.write_text(f"{ADDRESSES[0]} north.test\n", "utf-8")
        sites.keygen(0, "--listen", f"north.test:{PORT}")
        sites.keygen(1)
        sites.send_lines([0, 1])
        # `ip netns exec` gives the process mounts of its own.
        hosts = ["sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', names]
        nodes = [sites.start(i, *PROGRESS, before=["ip", "netns", "exec", self.names[i], *hosts])
                 for i in (0, 1)]
        make_steps(nodes[1], 10)
        with open(names, "r+", encoding="utf-8") as file:  # never empty, so no lookup goes further
            file.write(ADDRESSES[2])
        self.within(0, "ip", "address", "delete", f"{ADDRESSES[0]}/24", "dev", "wire")
        self.within(0, "ip", "address", "add", f"{ADDRESSES[2]}/24", "dev", "wire")
        sites.logged(0, f"listening on tcp://{ADDRESSES[2]}:{PORT}")
        stop_at_the_pooled_optimum(sites, nodes)


if __name__ == "__main__":
    unittest.main()
