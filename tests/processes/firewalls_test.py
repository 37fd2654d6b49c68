"""Sites that share no folder, set up as in docs/hosts.md. Network namespaces need root."""

import shutil
import signal
import unittest

from harness import end, run, skip, until
from namespaces_test import Hosts
from own_rows_test import write_table
from sites import Sites

PUBLIC = "10.213.7.1:7700"


class BehindNat(Hosts):
    """Host 0 is public. Each other host is alone in a private network behind the router."""

    COUNT = 1

    def setUp(self):
        super().setUp()
        if not shutil.which("iptables-legacy"):
            skip("there is no iptables (Debian: iptables)")
        self.within(-1, "ip", "address", "add", "10.213.7.254/24", "dev", "bridge")
        self.within(-1, "sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward")
        for rule in ("-t nat -A POSTROUTING -o bridge -j MASQUERADE",
                     "-A FORWARD -i lan+ -o lan+ -j DROP"):
            if self.within(-1, "iptables-legacy", "-w", *rule.split(), check=False):
                skip("the kernel has no NAT")
        for k in range(1, 5):
            name = f"{self.names[0]}-lan{k}"
            self.ip("netns", "add", name)
            self.addCleanup(self.ip, "netns", "delete", name)
            self.names.insert(k, name)
            self.ip("link", "add", "wire", "netns", name, "type", "veth", "peer", "name", f"lan{k}",
                    "netns", self.names[-1])
            for side, device, host in ((k, "wire", 2), (-1, f"lan{k}", 1)):
                self.within(side, "ip", "address", "add", f"10.214.{k}.{host}/24", "dev", device)
                self.within(side, "ip", "link", "set", device, "up")
            self.within(k, "ip", "route", "add", "default", "via", f"10.214.{k}.1")

    def on(self, host):
        return ["ip", "netns", "exec", self.names[host]]

    def set_up(self, sites, reachable):
        for i in range(4):
            sites.keygen(i, *(["--listen", PUBLIC] if i == reachable else []))
        sites.send_lines(range(4))
        return lambda i, *words: sites.start(i, *words, before=self.on((i - reachable) % 4))

    def test_one_reachable_site_is_enough(self):
        """The cases below make each of the other sites the reachable one."""
        sites = Sites(self, 4)
        start = self.set_up(sites, 1)
        sites.finish([start(i) for i in range(4)])
        sites.expect_pooled_optimum()
        sites.logged(1, "neither end can reach the other on edge")

    def test_check_finds_the_paths_that_the_run_uses(self):
        sites = Sites(self, 4)
        start = self.set_up(sites, 3)
        sites.finish([start(1, "--check")], 4)
        nodes = [start(i) for i in (0, 2, 3)]
        sites.logged(3, "waiting for node 1 ")
        check = start(1, "--check")
        sites.finish([check])
        self.assertEqual(check.stdout.read_text("utf-8").count("through other nodes"), 2)
        sites.finish([*nodes, start(1)])

    def test_a_fifth_site_joins_once_all_have_admitted_it(self):
        sites = Sites(self, 5, 'algorithm.kind = "mudag"\nstop.steps = 1000000000')
        start = self.set_up(sites, 2)
        nodes = [start(i) for i in range(4)]
        sites.keygen(4)
        sites.send_lines([4])
        fifth = sites.start(4, "--progress", "json", before=self.on(4))
        for i in range(4):
            sites.logged(i, "running with 4 of 4")
            self.assertEqual(fifth.step(), -1)
            sites.send_lines([i])
            nodes[i].signal(signal.SIGHUP)
            sites.logged(i, "admits a cluster of 5 nodes")
        first = until(lambda: fifth.step() + 1, 60, "a step of the fifth site")
        until(lambda: fifth.step() > first + 400, 60, "more steps")
        fifth.signal(signal.SIGINT)
        sites.finish([*nodes, fifth])
        sites.expect_pooled_optimum()

    def test_a_refused_site_does_not_hold_a_run_that_waits_for_its_members(self):
        sites = Sites(self, 5, 'algorithm.kind = "mudag"\nstop.steps = 1000000000\n'
                      'membership = { on_death = "wait", checkpoint_every = 10 }')
        start = self.set_up(sites, 0)
        nodes = [start(i, "--progress", "json") for i in range(4)]
        until(lambda: min(node.step() for node in nodes) > 30, 60, "checkpoints")
        write_table(sites.folder(4) / "rows.csv", [[*row[:-1], "new"] for row in sites.rows[4]])
        sites.keygen(4)
        sites.send_lines(range(5))
        for node in nodes:
            node.signal(signal.SIGHUP)
        sites.logged(0, "running with 4 of 5")
        self.assertIn(b"cluster grew", sites.result(0, "model.safetensors").read_bytes())
        sites.finish([sites.start(4, before=self.on(4))], 2)
        later = nodes[0].step() + 300
        until(lambda: nodes[0].step() > later, 60, "more steps")
        nodes[0].signal(signal.SIGINT)
        sites.finish(nodes)
        self.assertEqual(sites.summary(1)["missing_nodes"], [4])
        self.assertGreater(max(int(file.stem[5:]) for file in
                               sites.result(0, "checkpoints").glob("step-*")), later - 20)

    def test_a_run_that_ends_before_it_grows_says_so(self):
        sites = Sites(self, 5, 'algorithm.kind = "mudag"\nstop.steps = 1000000000')
        start = self.set_up(sites, 0)
        nodes = [start(i) for i in range(4)]
        sites.logged(1, "running with 4 of 4")
        sites.keygen(4)
        sites.send_lines([1])
        nodes[1].signal(signal.SIGHUP)
        sites.logged(1, "admits a cluster of 5 nodes")
        nodes[0].signal(signal.SIGINT)
        sites.finish(nodes)
        self.assertEqual({sites.summary(i)["status"] for i in range(4)}, {"stopped"})
        self.assertIn("the run has ended before the cluster grew", nodes[1].errors())


class Names(Hosts):
    def test_a_name_with_only_an_ipv6_address_works(self):
        for side in (0, 1):
            address = ["ip", "address", "add", f"fd00:7::{side + 1}/64", "dev", "wire", "nodad"]
            if self.within(side, *address, check=False):
                skip("the kernel has no IPv6")
        sites = Sites(self, 2)
        (sites.root / "hosts").write_text("fd00:7::1 six.test\n", "utf-8")
        sites.keygen(0, "--listen", "six.test:7700")
        sites.keygen(1)
        sites.send_lines([0, 1])
        # `ip netns exec` gives the process mounts of its own.
        hosts = ["sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', sites.root / "hosts"]
        sites.finish([sites.start(i, before=["ip", "netns", "exec", self.names[i], *hosts])
                      for i in (0, 1)])
        sites.expect_pooled_optimum()

    def test_an_address_of_the_router_needs_local_bind(self):
        sites = Sites(self, 2)
        sites.keygen(0, "--listen", "10.213.7.254:7700")
        sites.keygen(1)
        sites.send_lines([0])
        node = sites.start(0, before=["ip", "netns", "exec", self.names[0]])
        sites.finish([node], 1)
        self.assertIn('set local.bind = "tcp://0.0.0.0:7700"', node.errors())


class NarrowPath(Hosts):
    def test_a_path_that_drops_large_packets_is_named(self):
        self.within(-1, "ip", "link", "set", "to-0", "mtu", "700")
        self.within(1, "ip", "link", "set", "wire", "gso_max_segs", "1")  # or the bridge joins them
        sites = Sites(self, 2)
        sites.keygen(0, "--listen", PUBLIC)
        sites.keygen(1)
        sites.send_lines([0, 1])
        on = [["ip", "netns", "exec", self.names[i]] for i in (0, 1)]
        sites.start(0, before=on[0])
        node = sites.start(1, "--set", "local.start_limit=12", before=on[1])
        sites.finish([node], 4)
        self.assertIn("drops large packets", node.errors())
        check = sites.start(1, "--check", before=on[1])
        sites.finish([check], 4)
        self.assertIn("drops large packets", check.stdout.read_text("utf-8"))


class Waiting(unittest.TestCase):
    def test_another_configuration_gives_a_warning_while_the_sites_wait(self):
        sites = Sites(self, 3)
        sites.keygen(0, "--listen", f"ipc://{sites.root}/socket")
        sites.keygen(1)
        sites.keygen(2)
        sites.send_lines(range(3))
        nodes = [sites.start(0), sites.start(1), sites.start(2, "--set", "shared.seed=7")]
        for i in (0, 2):
            until(lambda i=i: "shared.seed is" in nodes[i].errors(), 60, f"the warning of {i}")
        end(nodes[2:], seconds=0)
        sites.finish([*nodes[:2], sites.start(2)])
        sites.expect_pooled_optimum()


class Lines(unittest.TestCase):
    # The first format, which must stay readable. The keys are 32 bytes of 0 and of 255.
    A, B = f"starling-site-1 0 tcp://127.0.0.1:7000 {'0' * 64}", f"starling-site-1 1 - {'F' * 64}"

    def read(self, text):
        sites = Sites(self, 1)
        (sites.root / "sites.txt").write_bytes(text.encode())
        return run("starling-node", "--config", sites.folder(0) / "run.toml", "--sites",
                   sites.root / "sites.txt", "--print-config")

    def test_they_may_come_in_any_order_and_from_any_editor(self):
        a, b = self.A, self.B
        for text in (f"{a}\n{b}", f"\ufeff{b} # north\r\n\r\n {a}\r\n{b}\r\n", f"{a}\r{b}\r",
                     f"{a}\n{b}".replace(" ", "\u00a0")):
            done = self.read(text)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertRegex(done.stdout, rf'id = 1 .*\n(name.*\n)?public_key = "{"%nSc0" * 8}"')
            self.assertRegex(done.stdout, r"\nnodes = 2 ")

    def test_each_mistake_is_named(self):
        a, b = self.A, self.B
        for text, said in ((a, "site 1 is missing"), (f"{a}\n{b[:-1]}", "sites.txt:2: the key"),
                           (f"Hello,\n{a}", "sites.txt:1: expected"),
                           (f"{a}\n{b}\n{b[:-1]}0", "has the same id"),
                           (f"{a}\n{b}".replace("tcp://127.0.0.1:7000", "-"), "must be reachable")):
            done = self.read(text)
            self.assertEqual(done.returncode, 2)
            self.assertIn(said, done.stderr)

    def test_a_removal_replaces_a_line_or_follows_it(self):
        removal = "starling-site-1 2 removed"
        for more in (removal, f"starling-site-1 2 - {'1' * 64}\n{removal}"):
            done = self.read(f"{self.A} # North \"A\"\n{self.B}\n{more}")
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertRegex(done.stdout, r"id = 2 .*\nremoved = true .*\n$")
            self.assertIn('name = "North \\"A\\""', done.stdout)

    def test_a_megabyte_of_odd_blanks_is_read(self):
        self.assertEqual(self.read("\u00a0" * 500_000 + f"{self.A}\n{self.B}").returncode, 0)

    def test_keygen_keeps_its_key(self):
        sites = Sites(self, 1)
        sites.keygen(0)
        first = sites.lines[0]
        sites.keygen(0, "--listen", "a.test:1")
        self.assertEqual(sites.lines[0], first.replace(" - ", " tcp://a.test:1 "))


if __name__ == "__main__":
    unittest.main()
