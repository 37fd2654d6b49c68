#!/usr/bin/env python3
"""Programs with keys move their links to sealed frames, or say why not. Namespaces need root."""

import json
import re
import shutil
import signal
import sys
import unittest

from harness import end, programs, run, skip
from namespaces_test import ADDRESSES, PORT, Hosts
from open_job_test import Job

FIRST = f"{ADDRESSES[0]}:{PORT}"
EXACT = {"shared.synchrony.mode": "bsp"}
FAST = ("aes-256-gcm", "chacha20-poly1305")
RELAY_PORT = 7701
# Passes on every call but that of the first port, and changes one bit after every 700,000 bytes.
RELAY = f"""
import socket, threading
def carry(source, target):
    count = 0
    try:
        while data := bytearray(source.recv(1 << 16)):
            if count + len(data) > 700_000:
                data[700_000 - count] ^= 0x40
                count = 0
                print("changed", flush=True)
            count += len(data)
            target.sendall(data)
        target.shutdown(socket.SHUT_RDWR)
    except OSError:
        pass
server = socket.create_server(("", {RELAY_PORT}))
while True:
    caller = server.accept()[0]
    port = int.from_bytes(caller.getsockopt(socket.SOL_IP, 80, 16)[2:4], "big")  # SO_ORIGINAL_DST
    called = socket.create_connection(("{ADDRESSES[0]}", port))
    for ends in ((caller, called), (called, caller)):
        threading.Thread(target=carry, args=ends).start()
"""


def status_of(host, *words):
    folders = [file.parents[1] for file in host.disk.rglob("status.json")]
    return run("starling", "status", folders[0], *words).stdout if folders else ""


def links_of(host):
    def find(value):
        if isinstance(value, dict) and "why_curve" in value:
            return [(value["cipher"], value["why_curve"])] if value["connected"] else []
        inner = list(value.values()) if isinstance(value, dict) else value
        return [link for one in inner for link in find(one)] if isinstance(inner, list) else []

    return find(json.loads(status_of(host, "--json") or "{}"))


class Sealed(Hosts):
    def on(self, side):
        return ["ip", "netns", "exec", self.names[side]]

    def add_rule(self, side, rule):
        if not shutil.which("iptables-legacy"):
            skip("there is no iptables (Debian: iptables)")
        if self.within(side, "iptables-legacy", "-w", *rule.split(), check=False):
            skip("the kernel has no such rule")

    def start_two(self, job, address=FIRST):
        return [job.start(before=self.on(0), listen=address, out="run"),
                job.start(before=self.on(1), join=address, out="run")]

    def expect_links(self, job, hosts, ciphers, why=""):
        def has_them(host):
            links = links_of(host)
            return links and all(one in ciphers and why in reason for one, reason in links)

        job.until(lambda: all(map(has_them, hosts)), f"links with {ciphers} {why}")
        job.until_all_mix(hosts)
        self.assertRegex(status_of(hosts[0]), f"with ({'|'.join(ciphers)}).*{re.escape(why)}")

    def test_links_are_sealed_again_after_a_death(self):
        job = Job(self)
        first, second = self.start_two(job)
        self.expect_links(job, [first, second], FAST)
        job.may_fail.add(second)
        second.signal(signal.SIGKILL)
        again = job.start(before=self.on(1), join=FIRST, out="run")
        self.expect_links(job, [first, again], FAST)
        job.finish()

    def test_one_open_port_is_enough_behind_a_silent_firewall(self):
        self.add_rule(0, f"-A INPUT -i wire -p tcp --syn ! --dport {PORT} -j DROP")
        self.add_rule(1, "-A INPUT -i wire -p tcp --syn -j DROP")
        job = Job(self, EXACT)
        hosts = self.start_two(job)
        self.expect_links(job, hosts, ["curve"], "second port of the listener is not reachable")
        job.finish()
        for host in hosts:
            log = next(host.disk.rglob("log.txt")).read_text("utf-8")
            self.assertEqual(log.count("keeps the slower cipher"), 1, log)

    def test_links_through_a_hub_keep_curve(self):
        job = Job(self)
        hub = [programs().absolute() / "starling", "hub", "--listen", FIRST]
        job.launch(hub, before=self.on(0))
        self.expect_links(job, self.start_two(job, f"hub://{FIRST}"), ["curve"], "passes a hub")

    def test_changed_bits_end_connections_and_change_no_model(self):
        self.add_rule(0, f"-t nat -A PREROUTING -p tcp ! --dport {PORT} -j REDIRECT "
                         f"--to-ports {RELAY_PORT}")
        self.add_rule(1, "-A INPUT -i wire -p tcp --syn -j REJECT")
        job = Job(self, EXACT)
        relay = job.launch([sys.executable, "-c", RELAY], before=self.on(0))
        hosts = self.start_two(job)
        job.until(lambda: relay.stdout.read_text("ascii").count("changed") >= 10, "ten changes")
        job.hosts.remove(relay)
        self.addCleanup(end, [relay], 0)
        self.assertEqual(job.finish()["largest_other"], 0)
        drops = [json.loads(next(host.disk.rglob("summary.json")).read_bytes())["dropped_frames"]
                 for host in hosts]
        self.assertGreater(sum(one.get("a connection ended: a bad sealed frame", 0)
                               for one in drops), 2, drops)


if __name__ == "__main__":
    unittest.main()
