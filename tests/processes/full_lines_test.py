#!/usr/bin/env python3
"""Six hosts of an open job share 256 kbit/s, with default settings. None counts as dead.

This checks that the figures of the kernel reach the failure detector. The rules themselves are
tested in virtual time, in tests/node/redial_test.cc.
"""

import json
import pathlib
import shutil
import signal
import sys
import time
import unittest

from built_package import FOLDER, load
from harness import Node, end, run, scratch, skip, until
from namespaces_test import PORT, Hosts

load("numpy")
PROGRAM = pathlib.Path(__file__).resolve().with_name("open_host.py")
HOSTS, FULL_FOR_S = 6, 20  # too short for the longest grace, so no luck of TCP decides


class SharedLine(Hosts):
    COUNT = 1

    def test_no_edge_goes_down(self):
        if not shutil.which("tc"):
            skip("there is no `tc` here (Debian: iproute2)")
        folder, hosts = scratch(self), []
        self.addCleanup(end, hosts, 0)
        token = folder / "token"
        token.touch(0o600)
        token.write_text(run("starling", "token").stdout)
        self.within(0, "ip", "link", "set", "lo", "mtu", "1500")
        enter = ["ip", "netns", "exec", self.names[0], "env", f"PYTHONPATH={FOLDER}"]

        def logs():
            return "".join(log.read_text("utf-8") for log in folder.glob("run-*/*/log.txt"))

        def are_one_job():
            return all(len(host.progress().get("members", ())) == len(hosts) for host in hosts)

        for i in range(HOSTS):
            keywords = {"listen": f"127.0.0.1:{PORT + i}", "token_file": str(token),
                        "join": f"127.0.0.1:{PORT}" if i else None, "out": str(folder / f"run-{i}")}
            command = [*enter, sys.executable, PROGRAM, i, json.dumps(keywords)]
            Node(i, command, folder / f"host-{i}", hosts)
            until(are_one_job, 60, f"the join of host {i}", logs)
        line = "dev lo root tbf rate 256kbit burst 4kb latency 100ms".split()
        if self.within(0, "tc", "qdisc", "add", *line, check=False):
            skip("this kernel has no tbf")
        time.sleep(FULL_FOR_S)
        self.assertIn("suspect", logs(), "the line was never full")
        self.assertNotIn("is lost", logs())
        self.within(0, "tc", "qdisc", "delete", "dev", "lo", "root")
        for host in hosts:
            host.signal(signal.SIGUSR1)
        until(lambda: all(host.poll() is not None for host in hosts), 120, "the end", logs)
        self.assertEqual([host.poll() for host in hosts], [0] * HOSTS, logs())
        self.assertEqual(len({host.progress()["model"] for host in hosts}), 1, logs())


if __name__ == "__main__":
    unittest.main()
