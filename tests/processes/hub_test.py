#!/usr/bin/env python3
"""Sites that only dial out meet at a hub, also through a proxy. Network namespaces need root."""

import base64
import contextlib
import shutil
import signal
import socket
import threading
import time
import unittest

from harness import Node, end, label, programs, run, skip, until
from namespaces_test import Hosts
from sites import Sites

TRAINING = 'algorithm.kind = "mudag"\nstop.steps = 1000000000'


def start_hub(sites, before=()):
    (sites.root / "sites.txt").write_text("".join(sites.lines.values()), "utf-8")
    command = [*before, programs() / "starling", "hub", "--sites", sites.root / "sites.txt"]
    hub = Node(-1, command, sites.root / "hub", sites.processes)
    until(lambda: "it admits" in hub.errors(), 60, "the hub")
    return hub


def meet_at(sites, address, ids):
    for i in ids:
        sites.keygen(i, "--hub", address)
    sites.send_lines(ids)


class OnOneHost(unittest.TestCase):
    def setUp(self):
        self.sites = Sites(self, 3, TRAINING)
        self.address, = self.sites.free_addresses(1)
        self.port = int(self.address.split(":")[1])

    def check(self, i, *words):
        node = self.sites.start(i, "--check", *words)
        until(lambda: node.poll() is not None, 60, "the check")
        return node.poll(), node.stdout.read_text("utf-8") + node.errors()

    def test_a_new_site_needs_its_line_at_the_hub_and_no_restart_there(self):
        sites = self.sites
        meet_at(sites, self.address, [0, 1])
        start_hub(sites)
        self.assertIn("it works, but that site is not connected", self.check(0)[1])
        nodes = [sites.start(i) for i in (0, 1)]
        sites.running(0, [0, 1], 100)
        meet_at(sites, self.address, [0, 1, 2])
        code, said = self.check(2)
        self.assertEqual(code, 4)
        self.assertIn("its sites file lacks the line of this site", said)
        shutil.copy(sites.folder(0) / "sites.txt", sites.root)
        for node in nodes:
            node.signal(signal.SIGHUP)
        nodes.append(sites.start(2))
        sites.running(2, range(3), sites.running(2, range(3))["step"] + 400)
        nodes[0].signal(signal.SIGINT)
        sites.finish(nodes)
        sites.expect_pooled_optimum()

    def test_strangers_cost_little_and_keep_no_site_out(self):
        sites = self.sites
        meet_at(sites, self.address, range(3))
        hub = start_hub(sites)
        with contextlib.ExitStack() as stack:
            for k in range(400):
                stranger = stack.enter_context(socket.create_connection(("127.0.0.1", self.port)))
                with contextlib.suppress(ConnectionError):
                    stranger.sendall([b"", b"a" * 20_000, b"x wait\n", b"\0\n"][k % 4])
            for i in range(3):
                sites.start(i)
            sites.running(0, range(3), 100)
        if "san" not in str(programs()):  # sanitizers keep more
            self.assertLess(hub.memory_peak(), 40 << 20)
        hub.signal(signal.SIGTERM)
        sites.finish([hub])

    def test_wrong_settings_of_a_proxy_are_named_without_the_password(self):
        meet_at(self.sites, self.address, range(3))
        for proxy, said in (("http://u:hidden@127.0.0.1:1", "put the password into"),
                            ("socks5://u:hidden@127.0.0.1:1", "expected http://"),
                            ("http://127.0.0.1", "expected http://"),
                            ("http://u@127.0.0.1:1", "proxy_password_file is missing")):
            code, text = self.check(0, "--set", f"local.proxy={proxy}")
            self.assertEqual(code, 2)
            self.assertIn(said, text)
            self.assertNotIn("hidden", text)
        self.assertIn("--sites FILE", run("starling", "hub").stderr)

    def test_a_refused_login_returns_only_with_a_new_password(self):
        logins, proxy = [], self.enterContext(socket.create_server(("127.0.0.1", 0)))

        def refuse_all():
            with contextlib.suppress(OSError):
                while True:
                    with proxy.accept()[0] as caller:
                        logins.append(base64.b64decode(caller.recv(4096).split()[-1]).decode())
                        caller.sendall(b"HTTP/1.1 407 No\r\n\r\n")

        threading.Thread(target=refuse_all, daemon=True).start()
        meet_at(self.sites, self.address, range(3))
        password = self.sites.folder(1) / "password"
        password.write_text("old\n", "utf-8")
        user, port = "CORP%5Cbob%40x%y", proxy.getsockname()[1]
        self.sites.start(1, "--set", f"local.proxy=http://{user}@127.0.0.1:{port}",
                         "--set", "local.proxy_password_file=password")
        self.sites.logged(1, "when that password has changed")
        password.write_text("new\n", "utf-8")
        until(lambda: len(logins) > 1, 60, "the new password")
        self.assertEqual(logins, ["CORP\\bob@x%y:old", "CORP\\bob@x%y:new"])


class BehindAProxy(Hosts):
    """Host 0 is the hub. Hosts 1 to 3 reach only the proxy, which forwards no packet."""

    COUNT = 1

    def setUp(self):
        super().setUp()
        if not shutil.which("tinyproxy"):
            skip("there is no tinyproxy (Debian: tinyproxy-bin)")
        self.within(-1, "ip", "address", "add", "10.213.7.254/24", "dev", "bridge")
        for k in (1, 2, 3):
            name = f"{self.names[0]}-lan{k}"
            self.ip("netns", "add", name)
            self.addCleanup(self.ip, "netns", "delete", name)
            self.names.insert(k, name)
            self.ip("link", "add", "wire", "netns", name, "type", "veth", "peer", "name", f"lan{k}",
                    "netns", self.names[-1])
            for side, device, host in ((k, "wire", 2), (-1, f"lan{k}", 1)):
                self.within(side, "ip", "address", "add", f"10.214.{k}.{host}/24", "dev", device)
                self.within(side, "ip", "link", "set", device, "up")
            self.within(k, "ip", "link", "set", "lo", "up")

    def on(self, host):
        return ["ip", "netns", "exec", self.names[host]]

    def study(self, settings=""):
        sites = Sites(self, 3, settings)
        meet_at(sites, "10.213.7.1:443", range(3))
        (sites.root / "proxy.conf").write_text("Port 3128\nConnectPort 443\nBasicAuth ann s3cret\n")
        Node(-1, [*self.on(-1), "tinyproxy", "-d", "-c", sites.root / "proxy.conf"],
             sites.root / "proxy", sites.processes)
        for i in range(3):
            (sites.folder(i) / "password").write_text("s3cret\r\n", "utf-8-sig")  # as Notepad does
        return sites

    def start(self, sites, i, *words):
        return sites.start(i, "--set", f"local.proxy=http://ann@10.214.{i + 1}.1:3128", "--set",
                           "local.proxy_password_file=password", *words, before=self.on(i + 1))

    def test_three_sites_check_their_path_and_fit_the_pooled_model(self):
        sites = self.study()
        start_hub(sites, self.on(0))
        sites.finish([self.start(sites, i, "--check") for i in range(3)])
        sites.finish([self.start(sites, i) for i in range(3)])
        sites.expect_pooled_optimum()
        self.assertEqual([view["members"] for view in sites.summary(0)["views"]], [[0, 1, 2]])
        for file in sites.result(0, "").iterdir():
            self.assertNotIn(b"s3cret", file.read_bytes())
        (sites.folder(0) / "password").write_text("wrong\n", "utf-8")
        check = self.start(sites, 0, "--check")
        sites.finish([check], 4)
        self.assertRegex(check.stdout.read_text("utf-8"), "proxy .* 40[17] .*proxy_password_file")

    def outlast(self, seconds):
        sites = self.study(TRAINING)
        hub = start_hub(sites, self.on(0))
        nodes = [self.start(sites, i) for i in range(3)]
        sites.running(0, range(3), 10)
        end([hub], seconds=0)
        until(lambda: all("at most 30 days" in node.errors() for node in nodes), 60, "warnings")
        time.sleep(seconds)
        start_hub(sites, self.on(0))
        sites.running(0, range(3), sites.running(0, range(3))["step"] + 400)
        nodes[0].signal(signal.SIGINT)
        sites.finish(nodes)
        sites.expect_pooled_optimum()

    def test_a_training_outlasts_a_restart_of_the_hub(self):
        self.outlast(0)

    @label("slow")
    def test_a_training_outlasts_five_minutes_without_the_hub(self):
        self.outlast(300)


if __name__ == "__main__":
    unittest.main()
