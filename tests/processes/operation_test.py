#!/usr/bin/env python3
"""What an operator of programs relies on: their places, forks, leftovers and secrets."""

import contextlib
import ctypes
import os
import pathlib
import signal
import socket
import stat
import threading
import time
import unittest

from harness import ROOT, Node, programs, run, scratch, until
from hub_test import meet_at, start_hub
from job_test import Processes, np, opened, starling, tell, wait_for
from sites import Sites


def sockets():
    """Those of this process."""
    found = set()
    for link in pathlib.Path("/proc/self/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            found.add(os.readlink(link))
    return {name for name in found if name.startswith("socket:")}


def in_child(function):
    reader, writer = os.pipe()
    if (child := os.fork()) == 0:
        os.write(writer, " ".join(function()).encode())
        os._exit(0)
    os.close(writer)
    os.waitpid(child, 0)
    with open(reader, encoding="utf-8") as pipe:
        return set(pipe.read().split())


class Places(Processes):
    def sites_of(self, count, at_hub=False):
        sites = Sites(self, count)
        addresses = sites.free_addresses(count)
        if at_hub:
            meet_at(sites, addresses[0], range(count))
            start_hub(sites)
        else:
            for i in range(count):
                sites.keygen(i, *(("--listen", addresses[i]) if i < 2 else ()))
            sites.send_lines(range(count))
        return sites

    def test_sites_give_the_id_whatever_a_launcher_says(self):
        def work(me, sites):
            os.chdir(sites.folder(me))
            os.environ.update(STARLING_ID="0", STARLING_SIZE="7")
            x = np.zeros(2)
            with starling.Node(None, x, sites="sites.txt") as node:
                x += me
                node.mix(x)
                node.finish(x)
                found = node.id, node.size, node.graph.nodes, x.tolist()
            best = starling.minimize(lambda y: ((y - me) @ (y - me), 2 * (y - me)), np.zeros(2),
                                     None, sites=pathlib.Path("sites.txt"), out="fit")
            return found, best.x.round(4).tolist()

        self.assertEqual(self.run_all(3, work, self.sites_of(3)),
                         [((me, 3, 3, [1, 1]), [1, 1]) for me in range(3)])

    def test_node_tables_take_the_keys_of_sites(self):
        sites = self.sites_of(2, at_hub=True)
        table = '[[node]]\nid = {}\nlisten = "{}"\npublic_key = "{}"\n'
        book = "".join(table.format(*line.split()[1:4]) for line in sites.lines.values())

        def work(me):
            os.chdir(sites.folder(me))
            pathlib.Path("book.toml").write_text("shared.topology.nodes = 2\n" + book, "utf-8")
            own = ({"config": "book.toml", "id": 0}, {"config": None, "sites": "sites.txt"})[me]
            keys = {"local.secret_key_file": "site.secret"}
            with starling.Node(x=np.zeros(1), set=keys, **own) as node:
                return node.mean(me)

        self.assertEqual(self.run_all(2, work), [0.5, 0.5])

    def test_the_arguments_of_an_open_job_are_settings(self):
        file = self.folder / "token"
        self.assertEqual(run("starling", "token", "--out", file).returncode, 0)
        found = starling.settings(None, listen="127.0.0.1:7", join=["127.0.0.2:7", "127.0.0.3:7"],
                                  token_file=file)
        self.assertIn("127.0.0.1:7", found["local.listen"])
        self.assertRegex(found["local.join"], "127.0.0.2:7.*127.0.0.3:7")
        self.assertEqual(found["local.token_file"], str(file))

    def test_an_address_is_a_text(self):
        for wrong in ({"listen": 7000}, {"join": ("127.0.0.1", 7000)}, {"join": 7000}):
            with self.assertRaisesRegex(starling.Refused, "HOST:PORT"):
                starling.Node(None, np.zeros(1), **wrong)

    def test_the_options_of_an_older_program_end_earlier(self):
        options = starling._options(None, {"shared.topology.nodes": 2}, 0, type=4, sites=b"absent")
        self.assertRaisesRegex(starling.Refused, "absent", starling._settings_of, options)
        options.struct_size = type(options).sites.offset
        self.assertLess(options.struct_size, ctypes.sizeof(options))
        self.assertEqual(starling._settings_of(options)["shared.topology.nodes"], "2")

    def test_a_forked_child_has_only_the_sockets_of_the_program(self):
        def work(me, open_node):
            with socket.create_server(("127.0.0.1", 0)) as own, \
                    socket.create_connection(own.getsockname()):
                before = sockets()
                with open_node(me) as node:
                    node.mean(1)
                    counts = len(sockets() - before) > 1, in_child(sockets) == before
                    return *counts, node.mean(me)

        def at_site(sites):
            def open_node(me):
                os.chdir(sites.folder(me))
                return starling.Node(None, np.zeros(1), sites="sites.txt")
            return open_node

        def by_ipc(me):
            book = "".join(f'[[node]]\nid = {i}\nlisten = "ipc://{self.folder}/{i}"\n'
                           for i in (0, 1))
            pathlib.Path(f"{me}.toml").write_text("shared.topology.nodes = 2\n" + book, "utf-8")
            return starling.Node(f"{me}.toml", np.zeros(1), id=me)

        ways = {"meet": lambda me: opened(me, 2, np.zeros(1), {"local.web": "127.0.0.1:0"}),
                "all addresses": lambda me: opened(me, 2, np.zeros(1),
                                                   {"local.bind": "tcp://0.0.0.0:*"}),
                "sites": at_site(self.sites_of(2)), "hub": at_site(self.sites_of(2, at_hub=True)),
                "ipc": by_ipc}
        for name, open_node in ways.items():
            with self.subTest(name):
                self.assertEqual(self.run_all(2, work, open_node), [(True, True, 0.5)] * 2)


def serve_as_proxy(server, target, calls):
    """Puts each call for the target through."""
    def copy(source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def put_through(caller):
        with caller, contextlib.suppress(OSError):
            calls.append(caller.recv(4096))
            if calls[-1].startswith(f"CONNECT {target} ".encode()):
                with socket.create_connection(target.split(":")) as called:
                    caller.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
                    threading.Thread(target=copy, args=(called, caller), daemon=True).start()
                    copy(caller, called)

    with contextlib.suppress(OSError):
        while True:
            threading.Thread(target=put_through, args=server.accept()[:1], daemon=True).start()


class OpenJobs(Processes):
    HOSTS = 3

    def setUp(self):
        super().setUp()
        self.sites = Sites(self, 0)
        self.address, = self.sites.free_addresses(1)
        self.token, self.other_token = self.folder / "token", self.folder / "other"
        for file in self.token, self.other_token:
            self.assertEqual(run("starling", "token", "--out", file).returncode, 0)

    def host(self, me, keys, door):
        """Trains until each host has the work of all."""
        x = np.zeros(self.HOSTS)
        with starling.Node(None, x, token_file=self.token, set=keys | {"local.start_limit": 180},
                           **door) as node:
            while not all(os.path.exists(f"mixed-{k}") for k in range(self.HOSTS)):
                x[me] += 1
                node.mix(x)
                if x.all() and node.size == self.HOSTS:
                    tell(f"mixed-{me}")
                time.sleep(0.01)
            node.finish(x)
        return x.tolist()

    def expect_one_job(self, address):
        """The last host reaches only a proxy, and through that only this address."""
        proxy, calls = self.enterContext(socket.create_server(("127.0.0.1", 0))), []
        behind = {"local.proxy": f"http://127.0.0.1:{proxy.getsockname()[1]}"}
        hosts = [self.start(self.host, 0, {}, {"listen": address}),
                 self.start(self.host, 1, {}, {"join": address}),
                 self.start(self.host, 2, behind, {"join": [address]})]
        threading.Thread(target=serve_as_proxy, args=(proxy, self.address, calls),
                         daemon=True).start()
        models = [host() for host in hosts]
        self.assertEqual(models, [models[0]] * self.HOSTS)
        self.assertTrue(calls)

    def test_a_host_behind_a_proxy_takes_part(self):
        self.expect_one_job(self.address)

    def test_hosts_meet_at_a_hub_that_refuses_another_token(self):
        def stranger():
            with self.assertRaisesRegex(starling.Refused, "another token"):
                starling.Node(None, np.zeros(self.HOSTS), join="hub://" + self.address,
                              token_file=self.other_token)

        hub = Node(-1, [programs() / "starling", "hub", "--listen", self.address, "--token-file",
                        self.token], self.sites.root / "hub", self.sites.processes)
        until(lambda: "holders of the token" in hub.errors(), 60, "the hub", hub.errors)
        self.start(stranger)()
        self.expect_one_job("hub://" + self.address)
        hub.signal(signal.SIGTERM)
        self.sites.finish([hub])
        self.assertNotIn(self.token.read_text("utf-8")[5:15], hub.errors())

    def test_a_token_in_the_wrong_place_is_not_shown(self):
        token = self.token.read_text("utf-8").strip()
        for wrong in ({"token_file": token}, {"join": token}, {"listen": token + ":7"},
                      {"set": {"local.token": token}}, {"set": {"shared.name": token}}):
            with self.assertRaisesRegex(starling.Refused, "STARLING_TOKEN") as raised:
                starling.Node(None, np.zeros(1), **{"join": self.address, **wrong})
            self.assertNotIn(token[5:15], str(raised.exception))


class Leftovers(Processes):
    def test_restarts_keep_the_log_of_a_crash_and_remove_its_unfinished_files(self):
        def work(crashes):
            with opened(0, 1, np.zeros(1), {"shared.membership.checkpoint_every": 1}, out="run"):
                if crashes:
                    tell("running")
                    wait_for("never")

        first = self.start(work, True)
        until((self.folder / "running").exists, 60, "the first process")
        os.kill(first.pid, signal.SIGKILL)
        first()
        folder = self.folder / "run/node-0"
        log = (folder / "log.txt").read_text("utf-8")
        unfinished = [folder / "checkpoints/step-5.safetensors.123.tmp",
                      folder / "status.json.7.tmp"]
        of_user = [folder / "checkpoints/notes.tmp", folder / "notes.old.tmp"]
        for file in unfinished + of_user:
            file.touch()
        for _ in range(5):
            self.start(work, False)()
        self.assertEqual((folder / "log.5.txt").read_text("utf-8"), log)
        self.assertEqual([file for file in unfinished + of_user if file.exists()], of_user)

    def test_a_run_without_a_survivor_fails(self):
        config = self.folder / "run.toml"
        config.write_text('[shared]\nobjective.kind = "reference_quadratic"\n'
                          'algorithm.kind = "dgd_atc"\nmembership.min_nodes = 1\n')
        for nodes in (1, 3):
            # In turn: a node that loses the last frames of the others would miss a common step.
            kills = [word for i in range(nodes) for word in ("--kill", f"{i}@{20 * (i + 1)}")]
            done = run("starling", "run", "--config", config, "--nodes", nodes, *kills, "--out",
                       self.folder / f"run-{nodes}")
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertEqual(done.stderr.count("as asked"), nodes, done.stderr)

    def test_the_table_has_no_counts_if_an_error_has_left_none(self):
        done = run("starling", "run", ROOT / "configs/gossip.toml", "--nodes", 2, "--kill", "0@5",
                   "--set", "local.hold_limit=0.1", "--out", self.folder / "run")
        self.assertEqual(done.returncode, 4, done.stderr)
        self.assertRegex(done.stdout, r"status +failed")
        self.assertNotRegex(done.stdout, r"(?m)^(steps|bytes sent|wall time)")


class Token(unittest.TestCase):
    def test_a_file_is_private_and_never_replaced(self):
        self.assertRegex(run("starling", "token").stdout, r"^stl1_[0-9a-f]{56}\n$")
        file = scratch(self) / "token"
        made = run("starling", "token", "--out", file)
        token = file.read_text("utf-8")
        self.assertEqual((made.stdout, stat.S_IMODE(file.stat().st_mode)), ("", 0o600))
        self.assertEqual(run("starling", "token", "--out", file).returncode, 2)
        self.assertEqual(file.read_text("utf-8"), token)
        self.assertIn("--listen", run("starling", "hub", "--token-file", file).stderr)


if __name__ == "__main__":
    unittest.main()
