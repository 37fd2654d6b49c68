#!/usr/bin/env python3
"""What an operator of programs relies on: their places, forks, leftovers and secrets."""

import contextlib
import ctypes
import os
import pathlib
import signal
import socket
import stat
import unittest

from harness import Node, programs, run, scratch, until
from hub_test import meet_at, start_hub
from job_test import Processes, np, opened, starling, tell, wait_for
from sites import Sites

PATIENT = {"local.grace": 30}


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
            with starling.Node(None, x, sites="sites.txt", set=PATIENT) as node:
                x += me
                node.mix(x)
                node.finish(x)
                found = node.id, node.size, node.graph.nodes, x.tolist()
            best = starling.minimize(lambda y: ((y - me) @ (y - me), 2 * (y - me)), np.zeros(2), None,
                                     sites=pathlib.Path("sites.txt"), set=PATIENT, out="minimum")
            return found, best.x.round(4).tolist()

        self.assertEqual(self.run_all(3, work, self.sites_of(3)),
                         [((me, 3, 3, [1, 1]), [1, 1]) for me in range(3)])

    def test_node_tables_take_the_keys_of_sites(self):
        sites = self.sites_of(2, at_hub=True)
        book = "".join('[[node]]\nid = {}\nlisten = "{}"\npublic_key = "{}"\n'.format(*line.split()[1:4])
                       for line in sites.lines.values())

        def work(me):
            os.chdir(sites.folder(me))
            pathlib.Path("book.toml").write_text("shared.topology.nodes = 2\n" + book, "utf-8")
            own = {"config": "book.toml", "id": 0} if me == 0 else {"config": None, "sites": "sites.txt"}
            keys = PATIENT | {"local.secret_key_file": "site.secret"}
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
                return starling.Node(None, np.zeros(1), sites="sites.txt", set=PATIENT)
            return open_node

        def by_ipc(me):
            book = "".join(f'[[node]]\nid = {i}\nlisten = "ipc://{self.folder}/{i}"\n' for i in (0, 1))
            pathlib.Path(f"{me}.toml").write_text("shared.topology.nodes = 2\n" + book, "utf-8")
            return starling.Node(f"{me}.toml", np.zeros(1), id=me, set=PATIENT)

        ways = {"meet": lambda me: opened(me, 2, np.zeros(1), {"local.web": "127.0.0.1:0"}),
                "all addresses": lambda me: opened(me, 2, np.zeros(1),
                                                   {"local.bind": "tcp://0.0.0.0:*"}),
                "sites": at_site(self.sites_of(2)), "hub": at_site(self.sites_of(2, at_hub=True)),
                "ipc": by_ipc}
        for name, open_node in ways.items():
            with self.subTest(name):
                self.assertEqual(self.run_all(2, work, open_node), [(True, True, 0.5)] * 2)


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
        unfinished = [folder / "checkpoints/step-5.safetensors.123.tmp", folder / "status.json.7.tmp"]
        of_user = [folder / "checkpoints/notes.tmp", folder / "notes.old.tmp"]
        for file in unfinished + of_user:
            file.touch()
        for _ in range(5):
            self.start(work, False)()
        self.assertEqual((folder / "log.5.txt").read_text("utf-8"), log)
        self.assertEqual([file for file in unfinished + of_user if file.exists()], of_user)

    def test_a_run_without_a_survivor_fails(self):
        config = self.folder / "run.toml"
        config.write_text('[shared]\nobjective.kind = "reference_quadratic"\nalgorithm.kind = "dgd_atc"\n')
        for nodes in (1, 3):
            kills = [word for i in range(nodes) for word in ("--kill", f"{i}@50")]
            done = run("starling", "run", "--config", config, "--nodes", nodes, *kills, "--out",
                       self.folder / f"run-{nodes}")
            self.assertEqual(done.returncode, 1, done.stderr)


class Token(unittest.TestCase):
    def test_a_file_is_private_and_starts_a_hub(self):
        self.assertRegex(run("starling", "token").stdout, r"^stl1_[0-9a-f]{56}\n$")
        sites = Sites(self, 0)
        file = scratch(self) / "token"
        made = run("starling", "token", "--out", file)
        token = file.read_text("utf-8")
        self.assertEqual((made.stdout, stat.S_IMODE(file.stat().st_mode)), ("", 0o600))
        self.assertEqual(run("starling", "token", "--out", file).returncode, 2)
        self.assertEqual(file.read_text("utf-8"), token)
        self.assertIn("--listen", run("starling", "hub", "--token-file", file).stderr)
        address, = sites.free_addresses(1)
        hub = Node(-1, [programs() / "starling", "hub", "--listen", address, "--token-file", file],
                   sites.root / "hub", sites.processes)
        until(lambda: "holders of the token" in hub.errors(), 60, "the hub", hub.errors)
        hub.signal(signal.SIGTERM)
        sites.finish([hub])
        self.assertNotIn(token[5:15], hub.errors())


if __name__ == "__main__":
    unittest.main()
