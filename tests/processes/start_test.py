#!/usr/bin/env python3
"""A run with a mistake does not start: each node soon ends with one line and the right code."""

import gzip
import json
import os
import re
import signal
import subprocess
import time
import unittest

from harness import DATA, Cluster, heart, label, programs, until

SOON = 60  # seconds; only a hang takes so long


class StartCase(unittest.TestCase):
    def one_line(self, node) -> str:
        lines = [line for line in node.errors().splitlines() if line.strip()]
        self.assertEqual(len(lines), 1, node.errors())
        return lines[0]

    def refused(self, config: dict, code: int = 2) -> str:
        """Starts node 0 alone, which must end with this code. Returns its only line."""
        cluster = Cluster(self, config).start([0])
        self.assertEqual(cluster.wait(SOON), {0: code}, cluster.messages())
        return self.one_line(cluster.nodes[0])


class Configurations(StartCase):
    def differ(self, kind: str, nodes: int, odd: int, key: str, value, both) -> None:
        cluster = Cluster(self, heart(nodes, kind, **{"local.start_limit": 4.0}))
        text = value if isinstance(value, str) else json.dumps(value)
        others = [i for i in range(nodes) if i != odd]
        cluster.start(others).until_logged("listening on", others, SOON)
        began = time.monotonic()
        cluster.start([odd], options={odd: ("--set", f"{key}={text}")})
        codes = cluster.wait(SOON)
        print(f"{key} differs: all ended after {time.monotonic() - began:.2f} s", flush=True)
        self.assertEqual(set(codes.values()), {2}, f"{codes}\n{cluster.messages()}")
        for node in cluster.nodes.values():
            line = self.one_line(node)
            for part in (key, *both, f"on node {odd}"):
                self.assertIn(part, line)

    @label("timing")
    def test_if_a_value_differs_on_one_node_all_nodes_report_key_and_both_values(self):
        self.differ("ring", 5, 3, "shared.objective.l2", 2e-3, ("0.001", "0.002"))

    def test_data_files_may_have_different_paths_but_not_different_content(self):
        short = {"shared.stop.steps": 30, "local.start_limit": 4.0}
        cluster = Cluster(self, heart(3, **short))
        content = (DATA / "heart_scale.libsvm").read_bytes()
        same, other = cluster.folder / "same.libsvm", cluster.folder / "other.libsvm"
        same.write_bytes(content)
        other.write_bytes(content.replace(b"0.25", b"0.26", 1))
        cluster.start(options={1: ("--set", f"shared.objective.data={same}")}).finish(SOON)
        second = Cluster(self, cluster.config)
        second.start(options={1: ("--set", f"shared.objective.data={other}")})
        self.assertEqual(set(second.wait(SOON).values()), {2}, second.messages())
        for node in second.nodes.values():
            self.assertIn("shared.objective.data", self.one_line(node))


class Files(StartCase):
    def test_a_truncated_data_file_is_refused(self):
        cluster = Cluster(self, heart(5))
        whole = gzip.compress((DATA / "heart_scale.libsvm").read_bytes(), mtime=0)
        path = cluster.folder / "cut.libsvm.gz"
        for length in (len(whole) // 2, len(whole) - 4, 12):
            with self.subTest(length=length):
                path.write_bytes(whole[:length])
                line = self.refused({**cluster.config, "shared.objective.data": str(path)})
                self.assertIn("cut.libsvm.gz", line)

    def test_the_error_for_a_missing_data_file_names_it(self):
        config = heart(5, **{"shared.objective.data": "/nowhere/no-such.libsvm"})
        self.assertIn("no-such.libsvm", self.refused(config))

    def test_the_error_for_an_impossible_run_folder_names_it(self):
        cluster = Cluster(self, heart(3))
        cluster.out.write_text("a file", "utf-8")
        cluster.start([0])
        self.assertEqual(cluster.wait(SOON), {0: 1}, cluster.messages())
        self.assertIn(str(cluster.out), self.one_line(cluster.nodes[0]))


class Addresses(StartCase):
    def test_an_address_outside_loopback_is_refused_without_keys(self):
        for address in ("tcp://0.0.0.0:7000", "tcp://192.0.2.1:7000", "tcp://[2001:db8::1]:7000"):
            cluster = Cluster(self, heart(3))
            for place in (0, 2):  # its own address, or that of a neighbor
                with self.subTest(address=address, place=place):
                    book = [*cluster.addresses]
                    book[place] = address
                    config = cluster.write_config("open.toml", book)
                    node = cluster.launch_double(0, config)
                    self.assertEqual(cluster.wait(SOON, [node]), {0: 2}, cluster.messages())
                    line = self.one_line(node)
                    self.assertIn(address, line)
                    self.assertIn('security = "none"', line)

    def test_an_id_that_is_not_in_the_address_book_is_refused(self):
        cluster = Cluster(self, heart(3))
        node = cluster.launch_double(3, cluster.config_file)
        self.assertEqual(cluster.wait(SOON, [node]), {3: 2}, cluster.messages())
        self.assertIn("id", self.one_line(node))

    def test_a_second_process_on_a_used_port_fails_and_the_run_continues(self):
        cluster = Cluster(self, heart(5)).start()
        cluster.reach(20)
        node = cluster.launch_double(2, cluster.config_file)
        code = cluster.wait(SOON, [node])[2]
        self.assertIn(code, (1, 2), cluster.messages())
        line = self.one_line(node)
        self.assertIn(cluster.addresses[2], line)
        self.assertRegex(line, "in use")
        self.expect_progress(cluster)

    def expect_progress(self, cluster: Cluster) -> None:
        """Every node must make twenty more steps. Then we stop the run."""
        cluster.reach(max(node.step() for node in cluster.nodes.values()) + 20)
        cluster.nodes[0].signal(signal.SIGINT)
        cluster.finish(SOON)

    def start_twice(self, kind: str, nodes: int, double: int) -> None:
        cluster = Cluster(self, heart(nodes, kind)).start()
        cluster.reach(20)
        book = [*cluster.addresses]
        book[double] = cluster.fresh_addresses(1)[0]
        began = time.monotonic()
        node = cluster.launch_double(double, cluster.write_config("double.toml", book))
        self.assertEqual(cluster.wait(SOON, [node]), {double: 2}, cluster.messages())
        print(f"second process of node {double} ended after {time.monotonic() - began:.2f} s")
        self.assertIn("started twice?", self.one_line(node))
        self.assertIn(f"node {double} ", self.one_line(node))
        self.expect_progress(cluster)

    def test_a_second_process_of_a_node_that_connects_is_refused_and_the_run_continues(self):
        self.start_twice("ring", 5, 1)

    def test_a_second_hub_is_refused_and_the_run_continues(self):
        self.start_twice("star", 5, 0)

    def test_a_second_process_of_a_node_that_only_accepts_is_refused_and_the_run_continues(self):
        self.start_twice("ring", 5, 4)

    def test_a_second_process_before_the_start_is_refused_and_the_run_still_starts(self):
        cluster = Cluster(self, heart(5, **{"shared.stop.steps": 30})).start([0, 1, 2, 3])
        cluster.until_logged("node 1 has connected", [0, 2], SOON)
        book = [*cluster.addresses]
        book[1] = cluster.fresh_addresses(1)[0]
        node = cluster.launch_double(1, cluster.write_config("double.toml", book))
        self.assertEqual(cluster.wait(SOON, [node]), {1: 2}, cluster.messages())
        self.assertIn("started twice?", self.one_line(node))
        cluster.start([4]).finish(SOON)


class MissingNodes(StartCase):
    def missing(self, kind: str, nodes: int, absent: list[int], words: str) -> None:
        limit = 2.5
        cluster = Cluster(self, heart(nodes, kind, **{"local.start_limit": limit}))
        began = time.monotonic()
        cluster.start([i for i in range(nodes) if i not in absent])
        codes = cluster.wait(SOON)
        print(f"missing {absent}: all ended after {time.monotonic() - began:.2f} s", flush=True)
        self.assertEqual(set(codes.values()), {4}, f"{codes}\n{cluster.messages()}")
        for node in cluster.nodes.values():
            self.assertRegex(self.one_line(node), words)
        # The first node that gives up ends the others, which may have started later.
        first = min(node.ended for node in cluster.nodes.values())
        self.assertGreaterEqual(first - began, limit)

    @label("timing")
    def test_after_start_limit_all_missing_nodes_are_named(self):
        self.missing("torus", 6, [1, 5], r"start_limit.*nodes 1, 5 are missing")

    def test_after_start_limit_every_leaf_names_the_missing_hub(self):
        self.missing("star", 4, [0], r"start_limit.*node.* 0")

    def drop(self, **more) -> Cluster:
        """Of three nodes, the last one never starts. The others may continue without it later."""
        drop = {"shared.membership.on_death": "drop", "local.start_limit": 2.5}
        return Cluster(self, heart(3, **drop, **{"shared.stop.steps": 30}, **more)).start([0, 1])

    @label("timing")
    def test_with_min_nodes_it_starts_without_the_missing_node_and_says_so(self):
        cluster = self.drop(**{"shared.membership.min_nodes": 2}).finish(SOON)
        for i in (0, 1):
            summary = cluster.summary(i)
            used, all_samples = summary["samples_used"], summary["samples_configured"]
            self.assertEqual((used, all_samples), (180, 270))
            last = cluster.log(i).splitlines()[-1]
            self.assertIn("without the data of node 2: 180 of 270 samples", last)

    def test_the_cluster_waits_for_a_late_node(self):
        cluster = Cluster(self, heart(5, **{"shared.stop.steps": 30})).start([0, 1, 3, 4])
        cluster.until_logged("listening on", [4], SOON)
        cluster.start([2]).finish(SOON)
        self.assertEqual({cluster.summary(i)["steps"] for i in range(5)}, {30})

    def test_a_cluster_may_have_one_node(self):
        cluster = Cluster(self, heart(1, "complete", **{"shared.stop.steps": 30})).start()
        cluster.finish(SOON)
        self.assertEqual(cluster.summary(0)["steps"], 30)


class ByHand(StartCase):
    """Nodes that a user starts, without the options of a launcher."""

    def start_by_hand(self, cluster: Cluster, node: int, output) -> subprocess.Popen:
        command = [programs() / "starling-node", "--config", cluster.config_file]
        command += ["--id", str(node), "--out", cluster.out]
        environment = {**os.environ, "TERM": "xterm"}
        process = subprocess.Popen(command, stdout=output, stderr=output, env=environment)
        self.addCleanup(process.kill)
        return process

    def test_a_node_reports_its_state_on_a_terminal_and_is_quiet_elsewhere(self):
        cluster = Cluster(self, heart(3, **{"shared.stop.steps": 3000}))
        master, terminal = os.openpty()
        self.addCleanup(os.close, master)
        os.set_blocking(master, False)
        shown = ""

        def shows(text: str) -> bool:
            nonlocal shown
            try:
                shown += os.read(master, 1 << 16).decode()
            except (BlockingIOError, OSError):  # nothing new, or the last process has ended
                pass
            return text in shown

        first = self.start_by_hand(cluster, 0, terminal)
        os.close(terminal)
        until(lambda: shows("node 0: waiting for nodes 1, 2"), SOON, f"the missing nodes: {shown}")
        with open(cluster.folder / "quiet", "w+b") as quiet:
            second = self.start_by_hand(cluster, 1, quiet)
            cluster.start([2]).finish(60)
            self.assertEqual((first.wait(SOON), second.wait(SOON)), (0, 0))
            quiet.seek(0)
            self.assertEqual(quiet.read(), b"")
        until(lambda: shows("results: "), SOON, f"the result: {shown}")
        self.assertIn("running with 3 of 3 nodes, algorithm gradient_tracking", shown)
        self.assertRegex(shown, r"\rstep \d+ of at most 3000  objective 0\.\d+")
        last = shown.split("\x1b[K")[-1]
        folder = re.escape(str(cluster.node_folder(0)))
        self.assertRegex(last, rf"^node 0: finished: all 3000 steps done; .*{folder}\s*$")


class CommandLine(StartCase):
    def test_a_wrong_setting_prints_one_line_and_ends_with_code_2(self):
        cluster = Cluster(self, heart(3))
        mistakes = {
            "shared.algorithm.kind=gradient_trackin": "gradient_tracking",
            "shared.objective.l3=1": "l2",
            "shared.stop.steps=-1": "shared.stop.steps",
            "shared.topology.nodes=0": "shared.topology.nodes",
            "local.grace=0": "local.grace",
        }
        for mistake, named in mistakes.items():
            with self.subTest(mistake=mistake):
                node = cluster.launch(0, "mistaken", options=("--set", mistake))
                self.assertEqual(cluster.wait(SOON, [node]), {0: 2}, cluster.messages())
                self.assertIn(named, self.one_line(node))


if __name__ == "__main__":
    assert programs().is_dir(), f"there are no programs in {programs()}"
    unittest.main()
