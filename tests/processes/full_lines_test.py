#!/usr/bin/env python3
"""Six hosts of an open job share 256 kbit/s, with default settings. None counts as dead, and
they end with one model. The time of their last mean is printed, and not judged.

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
from ending_test import EndingJob
from harness import Node, end, run, scratch, skip, until
from namespaces_test import PORT, Hosts

load("numpy")
PROGRAM = pathlib.Path(__file__).resolve().with_name("open_host.py")
HOSTS, FULL_FOR_S = 6, 20  # too short for the longest grace, so no luck of TCP decides
LINE = "dev lo root tbf rate 256kbit burst 4kb latency 100ms".split()
VALUES = 20_000
ALL_REDUCE_S = 2 * (HOSTS - 1) * 64 * VALUES / 256e3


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
        if self.within(0, "tc", "qdisc", "add", *LINE, check=False):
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

    def test_the_last_mean_fills_the_line_and_continues_after_a_death(self):
        for kills in False, True:
            job = EndingJob(self, size=VALUES)
            enter = ["ip", "netns", "exec", self.names[0]]
            self.within(0, "ip", "link", "set", "lo", "mtu", "1500")
            hosts = job.gather(HOSTS, before=enter)
            if self.within(0, "tc", "qdisc", "add", *LINE, check=False):
                skip("there is no `tc` here, or this kernel has no tbf")
            time.sleep(2.5 * ALL_REDUCE_S)  # until the transfers have noticed the line
            (job.folder / "finish").touch()
            began = time.time()
            if kills:
                time.sleep(0.7 * ALL_REDUCE_S)
                end([hosts.pop()], 0)
                began = time.time()
            until(lambda: not job.living(), 400, "the end", hosts[0].errors)
            last = job.end_with_one_model(hosts)
            ratio = (max(host.progress()["ended"] for host in hosts) - began) / ALL_REDUCE_S
            print(f"{len(hosts)} hosts: {ratio:.2f} times an all-reduce of {ALL_REDUCE_S:.0f} s")
            self.assertEqual(len(last["last_mean"]["hosts"]), len(hosts))
            self.assertIn("% complete", hosts[0].errors())
            self.within(0, "tc", "qdisc", "delete", "dev", "lo", "root")


if __name__ == "__main__":
    unittest.main()
