#!/usr/bin/env python3
"""Clusters with keys compute the same bytes as without, and refuse nodes with a wrong key."""

import json
import signal
import unittest

from harness import ROOT, Cluster, Keys, heart, programs, run, scratch, until

SOON = 30
STEPS = 30
UNKNOWN = "a connection refused: unknown key"


def last_message(node) -> str:
    return node.errors().strip().splitlines()[-1] if node.errors().strip() else ""


class Encrypted(unittest.TestCase):
    def keyed(self, nodes=5, **more) -> Cluster:
        return Cluster(self, heart(nodes, **{"shared.stop.steps": STEPS, **more}), keys=True)

    def other_keys(self, count: int) -> Keys:
        keys = Keys(programs() / "starling-topology", count)
        self.addCleanup(keys.close)
        return keys

    def plain_models(self) -> list[bytes]:
        return Cluster(self, heart(5, **{"shared.stop.steps": STEPS})).lockstep(0)

    def intrude(self, cluster: Cluster, node: int, public: list[str], secret, **changed):
        """Starts a process with the id of a node, but with this address book and this secret."""
        addresses = [*cluster.addresses]
        addresses[node] = cluster.fresh_addresses(1)[0]
        label = f"intruder-{len(cluster.processes)}"
        config = cluster.write_config(f"{label}.toml", addresses, public, **changed)
        options = ("--set", f"local.secret_key_file={secret}")
        return cluster.launch(node, label, config, cluster.folder / label, options)

    def dropped(self, cluster: Cluster, reason: str) -> int:
        return sum(cluster.summary(i)["dropped_frames"].get(reason, 0) for i in cluster.nodes)

    def test_encryption_does_not_change_the_bytes_of_the_models(self):
        wanted = self.plain_models()
        secret = self.keyed().start().finish()
        for i in range(5):
            self.assertEqual(secret.model_bytes(i), wanted[i], f"node {i}")
            self.assertIn("secret key fits", secret.log(i))
            self.assertNotIn(UNKNOWN, secret.summary(i)["dropped_frames"])

    def test_an_unknown_key_is_refused_counted_and_reported_to_its_owner(self):
        cluster = self.keyed().start([0, 1, 3, 4])
        foreign = self.other_keys(1)
        book = [*cluster.keys.public]
        book[2] = foreign.public[0]
        limit = {"local.start_limit": 3.0}
        intruder = self.intrude(cluster, 2, book, foreign.secret_file(0), **limit)
        self.assertEqual(cluster.wait(SOON, [intruder]), {2: 4}, cluster.messages())
        reason = "last error from node 3: handshake failed: our public key is not"
        self.assertIn(reason, last_message(intruder))
        cluster.nodes[2] = cluster.launch(2)
        cluster.finish(SOON)
        self.assertGreater(self.dropped(cluster, UNKNOWN), 0)
        wanted = self.plain_models()
        self.assertEqual([cluster.model_bytes(i) for i in range(5)], wanted)

    def test_a_node_with_a_known_key_but_the_id_of_another_node_is_refused_and_counted(self):
        cluster = self.keyed().start([0, 1, 3, 4])
        book = [*cluster.keys.public]
        book[2], book[4] = book[4], book[2]  # node 4 claims to be node 2
        impostor = self.intrude(cluster, 2, book, cluster.keys.secret_file(4))
        self.assertEqual(cluster.wait(SOON, [impostor]), {2: 2}, cluster.messages())
        self.assertRegex(last_message(impostor), "node [13] refuses this key")
        cluster.nodes[2] = cluster.launch(2)
        cluster.finish(SOON)
        reason = "a HELLO with the key of another node"
        self.assertGreater(cluster.summary(3)["dropped_frames"].get(reason, 0), 0)

    def test_a_node_does_not_talk_to_a_wrong_key_at_a_neighbors_address_and_tries_again(self):
        cluster = self.keyed(3)
        wrong = self.other_keys(3)
        # At first, a process with another key answers for node 1. Node 0 must not send it anything.
        book = [cluster.keys.public[0], wrong.public[1], cluster.keys.public[2]]
        limit = {"local.start_limit": 4.0}
        config = cluster.write_config("impostor.toml", cluster.addresses, book, **limit)
        options = ("--set", f"local.secret_key_file={wrong.secret_file(1)}")
        impostor = cluster.launch(1, "impostor", config, cluster.folder / "impostor", options)
        cluster.start([0, 2])
        cluster.wait(SOON, [impostor])
        counted = json.loads((cluster.folder / "impostor/node-1/summary.json").read_text("utf-8"))
        self.assertGreater(counted["dropped_frames"]["a connection ended: no handshake"], 0)
        cluster.nodes[1] = cluster.launch(1)
        cluster.finish(SOON)

    def test_a_node_without_encryption_is_refused_and_learns_the_reason(self):
        cluster = self.keyed(3).start([1, 2])
        config = cluster.folder / "plain.toml"
        text = cluster.config_file.read_text("utf-8")
        kept = [line for line in text.splitlines() if not line.startswith("public_key")]
        text = "local.start_limit = 3.0\n" + "\n".join(kept) + "\n"
        config.write_text(text, "utf-8")
        no_key = ("--set", "local.secret_key_file=")
        plain = cluster.launch(0, "plain", config, cluster.folder / "plain", no_key)
        self.assertEqual(cluster.wait(SOON, [plain]), {0: 4}, cluster.messages())
        self.assertIn("last error from node 1: handshake failed: ", last_message(plain))
        cluster.nodes[0] = cluster.launch(0)
        cluster.finish(SOON)

    def test_a_node_can_change_its_key_while_the_others_accept_both_keys(self):
        cluster = self.keyed()
        new = self.other_keys(1)
        book = [*cluster.keys.public]
        book[2] = new.public[0]
        cluster.write_config("new.toml", cluster.addresses, book)
        both = self.with_two_keys(cluster, new.public[0])
        cluster.start([0, 1, 4])  # with the old address book
        cluster.until_logged("listening", (0, 1, 4), SOON)
        self.read_again(cluster, both)
        cluster.nodes[3] = cluster.launch(3)
        options = ("--set", f"local.secret_key_file={new.secret_file(0)}")
        cluster.nodes[2] = cluster.launch(2, config=cluster.folder / "new.toml", options=options)
        cluster.finish(SOON)
        self.assertEqual([cluster.model_bytes(i) for i in range(5)], self.plain_models())

    def test_after_a_node_changed_its_key_the_running_cluster_refuses_the_old_key(self):
        more = {"shared.membership.on_death": "drop", "local.hold_limit": float(SOON)}
        cluster = self.keyed(**{"shared.stop.steps": 1_000_000_000, **more}).start()
        cluster.reach(10)
        new = self.other_keys(1)
        old_book, new_book = [*cluster.keys.public], [*cluster.keys.public]
        new_book[2] = new.public[0]
        self.read_again(cluster, self.with_two_keys(cluster, new.public[0]))
        cluster.nodes[2].signal(signal.SIGKILL)
        cluster.wait(SOON, [cluster.nodes[2]])
        cluster.restart(2, options=("--set", f"local.secret_key_file={new.secret_file(0)}"))
        joined = r"joining with a neighbor's model (.|\n)*running: nodes=5"
        cluster.until_logged(joined, [2], SOON)
        new_config = cluster.write_config("new.toml", cluster.addresses, new_book)
        self.read_again(cluster, new_config.read_text("utf-8"))
        cluster.reach(cluster.nodes[0].step() + 20)
        secret = cluster.keys.secret_file(2)
        thief = self.intrude(cluster, 2, old_book, secret, **{"local.start_limit": 3.0})
        self.assertEqual(cluster.wait(SOON, [thief]), {2: 4}, cluster.messages())
        self.assertIn("our public key is not in its address book", last_message(thief))
        cluster.nodes[0].signal(signal.SIGINT)
        cluster.finish(SOON)
        self.assertGreater(cluster.summary(3)["dropped_frames"].get(UNKNOWN, 0), 0)
        for i in range(5):
            self.assertEqual(cluster.summary(i)["views"][-1]["members"], list(range(5)))

    def test_a_host_cuts_off_a_removed_key_at_once_and_names_hosts_that_still_have_it(self):
        more = {"shared.membership.on_death": "drop", "local.hold_limit": float(SOON)}
        cluster = self.keyed(**{"shared.stop.steps": 1_000_000_000, **more}).start()
        cluster.reach(10)
        book = [*cluster.keys.public]
        self.assertIn(f"node 2 has connected: address 127.0.0.1, key {book[2]}", cluster.log(3))
        book[2] = self.other_keys(1).public[0]
        cluster.write_config("config.toml", cluster.addresses, book)
        cluster.nodes[3].signal(signal.SIGHUP)
        cluster.until_logged("address book of node 4 has other keys", [3])
        cluster.until_logged("5 of 5 nodes, with other edges")
        del cluster.nodes[2]
        self.read_again(cluster, cluster.config_file.read_text("utf-8"))
        cluster.until_logged("node 4 has the same keys again", [3])
        cluster.until_logged("without node 2")
        cluster.nodes[0].signal(signal.SIGINT)
        cluster.finish(SOON)

    def test_an_invalid_address_book_changes_nothing(self):
        cluster = self.keyed(3, **{"shared.stop.steps": 1_000_000_000}).start()
        cluster.reach(10)
        good = cluster.config_file.read_text("utf-8")
        cluster.config_file.write_text(good.replace("\nid = 2", "\nid = 1"), "utf-8")
        cluster.nodes[0].signal(signal.SIGHUP)
        cluster.until_logged("address book stays", [0], SOON)
        self.assertIn("has the same id", cluster.log(0))
        cluster.reach(cluster.nodes[0].step() + 20)
        cluster.nodes[0].signal(signal.SIGINT)
        cluster.finish(SOON)

    def read_again(self, cluster: Cluster, text: str) -> None:
        """Changes the configuration file and makes one node after the other read it again."""
        cluster.config_file.write_text(text, "utf-8")
        for i, node in cluster.nodes.items():
            before = cluster.log(i).count("was read again")
            node.signal(signal.SIGHUP)
            was_read = lambda i=i, n=before: cluster.log(i).count("was read again") > n
            until(was_read, SOON, f"node {i} reads its address book")

    @staticmethod
    def with_two_keys(cluster: Cluster, key: str) -> str:
        old = cluster.keys.public[2]
        return cluster.config_file.read_text("utf-8").replace(f'"{old}"', f'["{old}", "{key}"]')


class CommandLine(unittest.TestCase):
    def test_keys_are_never_overwritten_and_only_their_owner_can_read_them(self):
        folder = scratch(self) / "keys"
        made = run("starling-topology", "keys", "--nodes", 3, "--output", folder)
        self.assertEqual((made.returncode, made.stderr), (0, ""))
        names = sorted(path.name for path in folder.iterdir())
        secrets = [f"node-{i}.secret" for i in range(3)]
        self.assertEqual(names, [*secrets, "public_keys.toml"])
        for name in secrets:
            self.assertEqual((folder / name).stat().st_mode & 0o7777, 0o600)
        before = {path.name: path.read_bytes() for path in folder.iterdir()}
        again = run("starling-topology", "keys", "--nodes", 3, "--output", folder)
        self.assertEqual(again.returncode, 2)
        self.assertIn("already", again.stderr)
        self.assertEqual({path.name: path.read_bytes() for path in folder.iterdir()}, before)
        for words in (("--nodes", 0, "--output", folder), ("--output", folder), ("--nodes", 3)):
            refused = run("starling-topology", "keys", *words)
            self.assertEqual(refused.returncode, 2, words)
            self.assertEqual(refused.stderr.count("\n"), 1, refused.stderr)

    def test_check_reports_keys_and_refuses_a_wrong_secret(self):
        cluster = Cluster(self, heart(3), keys=True)

        def check(node: int, *more):
            config = cluster.config_file
            return run("starling-node", "--config", config, "--id", node, "--check", *more)

        good = check(1, *cluster.keys.options(1))
        self.assertEqual(good.returncode, 4, good.stderr)  # no other node runs
        self.assertIn("keys: all 3 nodes", good.stdout)
        self.assertIn("node 1's secret key fits", good.stdout)
        for more, message in (
            ((), "local.secret_key_file is missing"),
            (cluster.keys.options(2), "node 2; this node is node 1"),
            (("--set", "local.secret_key_file=/nowhere"), "/nowhere"),
            ((*cluster.keys.options(1), "--set", "shared.security=none"), 'security = "none"'),
        ):
            bad = check(1, *more)
            self.assertEqual(bad.returncode, 2, bad.stdout)
            self.assertIn(message, bad.stderr)
            self.assertEqual(bad.stderr.count("\n"), 1, bad.stderr)
        cluster.keys.secret_file(1).chmod(0o644)
        self.assertIn("chmod 600", check(1, *cluster.keys.options(1)).stderr)

    def test_the_option_keys_of_tools_cluster_encrypts_all_connections(self):
        folder = scratch(self)
        done = run("tools/cluster", "--config", ROOT / "configs/quickstart.toml", "--nodes", 3,
                   "--set", "shared.stop.steps=20", "--keys", "--json",
                   "--bin", programs(), "--out", folder / "run")
        self.assertIn(done.returncode, (0, 3), done.stderr)
        self.assertEqual(json.loads(done.stdout)["nodes"], 3)
        config = (folder / "run/config.toml").read_text("utf-8")
        self.assertEqual(config.count("public_key = "), 3)
        self.assertNotIn("secret", config)
        log = (folder / "run/node-0/log.txt").read_text("utf-8")
        self.assertIn("secret key fits", log)


if __name__ == "__main__":
    unittest.main()
