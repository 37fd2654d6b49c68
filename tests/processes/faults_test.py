#!/usr/bin/env python3
"""If a run needs all nodes, a lost node ends it, and every other node names the lost one.

They end with code 4, because on_death is "wait" and hold_limit is 0. views_test.py has other cases.
"""

import json
import re
import resource
import signal
import subprocess
import sys
import time
import unittest

from harness import (GRACE, ROOT, SILENCE_LIMIT, Cluster, heart, label, log_times, patience,
                     programs, until)

# Seconds beyond the limit of the detector, until the last node has named the loss, and has ended.
NAMED_WITHIN, EXIT_WITHIN = 2.5, 4


class Faults(unittest.TestCase):
    def others(self, cluster: Cluster, lost: int):
        return [node for node in cluster.nodes.values() if node.id != lost]

    def lost_at(self, cluster: Cluster, lost: int, cause: str) -> list[int]:
        """The step that each other node reports. All must name the lost node and the cause."""
        steps = []
        for node in self.others(cluster, lost):
            pattern = rf"lost node {lost} at step (\d+): {cause}"
            for text in (node.errors(), cluster.log(node.id)):
                self.assertRegex(text, pattern, f"node {node.id}\n{cluster.messages()}")
            lines = [line for line in node.errors().splitlines() if "lost" in line]
            self.assertEqual(len(lines), 1, f"expected one line\n{node.errors()}")
            steps.append(int(re.search(pattern, node.errors()).group(1)))
        return steps

    def expect_exit(self, cluster: Cluster, lost: int, cause: str) -> None:
        codes = cluster.wait(60, self.others(cluster, lost))
        self.assertEqual(set(codes.values()), {4}, f"{codes}\n{cluster.messages()}")
        self.lost_at(cluster, lost, cause)

    def expect_exit_in_time(self, cluster: Cluster, lost: int, number: int, cause: str, limit):
        """Sends this signal to a node. The others must name it and end soon after the limit."""
        cluster.start().reach(20)
        began, wall = time.monotonic(), time.time()
        cluster.nodes[lost].signal(number)
        self.expect_exit(cluster, lost, cause)
        others = self.others(cluster, lost)
        exits = [node.ended - began for node in others]
        named = [log_times(cluster.log(n.id), f"lost node {lost}")[0] - wall for n in others]
        print(
            f"{self.id().rsplit('.', 1)[1]}: named after {min(named):.2f} .. {max(named):.2f} s, "
            f"last exit after {max(exits):.2f} s",
            flush=True,
        )
        self.assertLess(max(exits), limit + EXIT_WITHIN)
        self.assertLess(max(named), limit + NAMED_WITHIN)

    # --- killed -------------------------------------------------------------------------------

    def has_begun(self, cluster: Cluster, lost: int) -> bool:
        """A node may die before its record has left it. Then the others still wait to start."""
        def logs() -> str:
            return "".join(cluster.log(node.id) for node in self.others(cluster, lost))

        until(lambda: re.search(rf"running with|lost node|waiting for node {lost}\b", logs()), 60,
              "a start or a wait", cluster.messages)
        return bool(re.search("running with|lost node", logs()))

    def killed(self, kind: str, nodes: int, lost: int, step: int) -> None:
        cluster = Cluster(self, heart(nodes, kind))
        cluster.start(options={lost: ("--kill-at", str(step))})
        codes = cluster.wait(60, [cluster.nodes[lost]])
        self.assertEqual(codes[lost], 128 + signal.SIGKILL)
        if step == 0 and not self.has_begun(cluster, lost):  # that is another case
            cluster.close()
            return self.killed(kind, nodes, lost, step)
        self.expect_exit(cluster, lost, "connection closed")
        for reported in self.lost_at(cluster, lost, "connection closed"):
            self.assertTrue(step - 2 <= reported <= step + 1, f"{reported}, killed at {step}")
        for node in self.others(cluster, lost):
            summary = cluster.summary(node.id)
            self.assertEqual((summary["status"], summary["exit_code"]), ("failed", 4))
            self.assertIn(f"lost node {lost}", summary["reason"])
            if step > 0 or "running with" in cluster.log(node.id):  # else it has no model yet
                self.assertIn(b'"unfinished":"lost ', cluster.model_bytes(node.id))

    @label("timing")
    def test_a_kill_is_named_soon_after_the_grace(self):
        cluster = Cluster(self, heart(8))
        self.expect_exit_in_time(cluster, 5, signal.SIGKILL, "connection closed", GRACE)

    def test_all_nodes_name_a_node_that_was_killed_on_a_ring(self):
        self.killed("ring", 8, 5, 120)

    def test_all_nodes_name_a_node_that_was_killed_on_a_torus(self):
        self.killed("torus", 6, 2, 40)

    def test_every_leaf_names_a_killed_hub(self):
        self.killed("star", 6, 0, 60)

    def test_all_leaves_learn_from_the_hub_about_a_killed_leaf(self):
        self.killed("star", 6, 4, 60)

    # All neighbors of the schedule stay connected, also in rounds without an exchange.
    def test_all_nodes_name_a_node_that_was_killed_on_a_base_graph(self):
        self.killed("base_graph", 7, 3, 60)

    def test_all_nodes_name_a_node_that_was_killed_during_random_matchings(self):
        self.killed("random_matching", 6, 2, 60)

    def test_all_nodes_name_a_node_that_was_killed_at_its_first_step(self):
        self.killed("ring", 5, 1, 0)

    def test_all_nodes_name_a_node_that_was_killed_while_it_sent_a_large_vector(self):
        config = heart(4, "complete")
        for key in ("data", "l2", "partition"):
            del config[f"shared.objective.{key}"]
        config |= {"shared.objective.kind": "vectors", "shared.objective.random": 1_000_003}
        config |= {"shared.algorithm.kind": "average"}
        cluster = Cluster(self, config).start(options={1: ("--kill-at", "7")})
        cluster.wait(60, [cluster.nodes[1]])
        self.expect_exit(cluster, 1, "connection closed")

    def test_if_two_nodes_are_killed_at_once_the_others_name_at_least_one(self):
        cluster = Cluster(self, heart(8, "torus")).start()
        cluster.reach(20)
        for lost in (2, 5):
            cluster.nodes[lost].signal(signal.SIGKILL)
        others = [node for node in cluster.nodes.values() if node.id not in (2, 5)]
        codes = cluster.wait(60, others)
        self.assertEqual(set(codes.values()), {4}, f"{codes}\n{cluster.messages()}")
        for node in others:
            named = r"lost nodes? (2|5)(, 5)? at step \d+: connection closed"
            self.assertRegex(node.errors(), named)

    def kill_before_the_start(self, **more) -> Cluster:
        cluster = Cluster(self, heart(5, **{"shared.stop.steps": 30}, **more)).start([0, 1, 2, 3])
        cluster.until_logged("listening on", [2])
        cluster.nodes.pop(2).signal(signal.SIGKILL)
        return cluster

    def test_a_node_that_dies_before_the_start_may_start_again(self):
        cluster = self.kill_before_the_start()
        cluster.restart(2)
        cluster.start([4]).finish()

    @label("timing")
    def test_a_node_that_dies_before_the_start_is_missing(self):
        cluster = self.kill_before_the_start(**{"local.start_limit": 4.0}).start([4])
        self.assertEqual(set(cluster.wait(60).values()), {4}, cluster.messages())
        for node in cluster.nodes.values():
            self.assertIn("node 2 is missing", node.errors())

    def test_a_node_that_starts_again_joins_with_a_neighbors_model(self):
        cluster = Cluster(self, heart(5, **{"local.hold_limit": 600.0})).start()
        cluster.reach(20)
        cluster.nodes[2].signal(signal.SIGKILL)
        cluster.wait(10, [cluster.nodes[2]])
        cluster.restart(2)
        joined = r"joining with a neighbor's model of step \d+(.|\n)*running: nodes=5"
        cluster.until_logged(joined, [2])
        # It may have joined over one edge. The other one begins a new view, which must not cut the
        # last round short.
        cluster.until_logged(r"(?s)has connected.*has connected", [2])
        cluster.reach(max(node.step() for node in cluster.nodes.values()) + 100)
        cluster.nodes[2].signal(signal.SIGINT)
        cluster.finish(30)
        self.assertEqual(len({cluster.summary(i)["steps"] for i in range(5)}), 1,
                         "".join(cluster.log(i)[-600:] for i in range(5)))

    # --- silent -------------------------------------------------------------------------------

    @label("timing")
    def test_all_nodes_report_a_stopped_node_as_silent(self):
        cluster = Cluster(self, heart(8))
        self.expect_exit_in_time(cluster, 3, signal.SIGSTOP, "silent", SILENCE_LIMIT)
        # When it wakes up, it is alone. It must neither continue nor hang.
        cluster.nodes[3].signal(signal.SIGCONT)
        self.assertEqual(cluster.wait(60)[3], 4, cluster.messages())

    # --- disk full ----------------------------------------------------------------------------

    def out_of_space(self, cluster: Cluster, node: int, cause: str) -> None:
        path = re.escape(str(cluster.node_folder(node)))
        warning = rf"{path}/\S+: .*{cause}; the run goes on"
        until(lambda: re.search(warning, cluster.nodes[node].errors()), 60, "the warning",
              cluster.messages)
        # A limit for files also ends the status lines of this node, early on a slow machine.
        others = [other for other in cluster.nodes.values() if other.id != node]
        cluster.reach(others[0].step() + 200, nodes=others)
        self.assertIsNone(cluster.nodes[node].poll(), cluster.messages())
        cluster.nodes[0].signal(signal.SIGINT)
        codes = cluster.wait(60)
        has_model = (cluster.node_folder(node) / "model.safetensors").exists()
        self.assertEqual(codes.pop(node), 130 if has_model else 1, cluster.messages())
        self.assertEqual(set(codes.values()), {130}, cluster.messages())

    def test_a_full_disk_on_one_node_ends_no_run_and_the_warning_has_the_path(self):
        cluster = Cluster(self, heart(5))
        folder = cluster.node_folder(2)
        folder.mkdir(parents=True)
        mounted = subprocess.run(
            ["mount", "-t", "tmpfs", "-o", "size=16k", "starling-test", str(folder)],
            capture_output=True,
            check=False,
        )
        if mounted.returncode != 0:
            self.skipTest("this user may not mount; the next test uses a file size limit instead")
        self.addCleanup(subprocess.run, ["umount", str(folder)], check=True)
        self.addCleanup(cluster.close)
        cluster.start()
        self.out_of_space(cluster, 2, "No space left on device")

    def test_a_file_size_limit_on_one_node_ends_no_run_and_the_warning_has_the_path(self):
        def limit():
            resource.setrlimit(resource.RLIMIT_FSIZE, (12_000, 12_000))

        cluster = Cluster(self, heart(5)).start(prepare={3: limit})
        self.out_of_space(cluster, 3, "File too large")

    def test_if_a_node_cannot_write_its_model_only_this_node_fails(self):
        cluster = Cluster(self, heart(5, **{"shared.stop.steps": 50}))
        (cluster.node_folder(1) / "model.safetensors").mkdir(parents=True)
        (cluster.node_folder(1) / "model.safetensors" / "file").touch()
        cluster.start()
        codes = cluster.wait(60)
        self.assertEqual(codes[1], 1, cluster.messages())
        self.assertIn("model.safetensors", cluster.nodes[1].errors())
        self.assertTrue({codes[i] for i in (0, 2, 3, 4)} <= {0, 4}, codes)


class Pauses(unittest.TestCase):
    """Short pauses lose nothing. A node does not blame others for its own pause."""

    @label("timing")
    def test_a_short_pause_of_one_node_or_a_long_pause_of_all_changes_no_bit(self):
        cluster = Cluster(self, heart(5)).start()
        cluster.reach(20)
        for paused, seconds in (([3], 0.6 * SILENCE_LIMIT), (range(5), 1.2 * SILENCE_LIMIT)):
            for i in paused:
                cluster.nodes[i].signal(signal.SIGSTOP)
            time.sleep(seconds)
            for i in paused:
                cluster.nodes[i].signal(signal.SIGCONT)
            cluster.reach(max(node.step() for node in cluster.nodes.values()) + 20)
        cluster.nodes[0].signal(signal.SIGINT)
        steps = cluster.finish().summary(0)["steps"]
        cluster.expect_models_of_interruption(steps)


class Stop(unittest.TestCase):
    def test_a_node_that_has_started_late_knows_that_the_time_is_over(self):
        cluster = Cluster(self, heart(3, **{"shared.stop.seconds": 2.0})).start([0, 1])
        cluster.until_logged("waiting for node 2")
        cluster.start([2]).finish()
        for i in range(3):
            self.assertIn("finished: all seconds of the budget used", cluster.log(i))

    def expect_one_step(self, cluster: Cluster) -> None:
        summaries = [cluster.summary(i) for i in range(cluster.size)]
        self.assertEqual({s["status"] for s in summaries}, {"stopped"})
        self.assertEqual(len({s["steps"] for s in summaries}), 1, [s["steps"] for s in summaries])
        for i in range(cluster.size):
            self.assertTrue(cluster.model_bytes(i))

    def test_sigint_to_one_node_stops_all_at_the_same_step(self):
        cluster = Cluster(self, heart(5)).start()
        cluster.reach(20)
        cluster.nodes[3].signal(signal.SIGINT)
        cluster.finish(20)
        self.expect_one_step(cluster)

    def test_sigint_to_all_nodes_stops_them_at_the_same_step(self):
        cluster = Cluster(self, heart(8, "torus")).start()
        cluster.reach(20)
        for node in cluster.nodes.values():
            node.signal(signal.SIGINT)
        cluster.finish(20)
        self.expect_one_step(cluster)

    def test_sigterm_to_one_node_stops_all_if_the_run_needs_every_node(self):
        cluster = Cluster(self, heart(5, "star")).start()
        cluster.reach(20)
        cluster.nodes[2].signal(signal.SIGTERM)
        cluster.finish(20)
        self.expect_one_step(cluster)

    def test_sigint_to_tools_cluster_stops_all_nodes_and_merges_their_results(self):
        cluster = Cluster(self, heart(5))
        command = [sys.executable, ROOT / "tools/cluster", "--config", cluster.config_file]
        command += ["--out", cluster.out, "--bin", programs()]
        pipe = subprocess.PIPE
        process = subprocess.Popen(command, stdout=pipe, stderr=pipe, text=True)
        self.addCleanup(process.kill)
        metrics = [cluster.node_folder(i) / "metrics.jsonl" for i in range(5)]
        running = lambda: all(path.is_file() and path.stat().st_size > 2000 for path in metrics)
        until(running, 30, "metrics of every node")
        process.send_signal(signal.SIGINT)
        output, errors = process.communicate(timeout=patience(60))
        self.assertEqual(process.returncode, 130, errors)
        self.assertIn("stopped", output)
        self.expect_one_step(cluster)
        merged = json.loads((cluster.out / "summary.json").read_text("utf-8"))
        self.assertEqual(merged["status"], "stopped")
        self.assertEqual(merged["steps"], cluster.summary(0)["steps"])

    def test_a_second_signal_ends_a_node_at_once_and_the_others_lose_it(self):
        cluster = Cluster(self, heart(5)).start()
        cluster.reach(20)
        node = cluster.nodes[0]
        node.signal(signal.SIGSTOP)  # so that both signals are pending when it wakes up
        node.signal(signal.SIGINT)
        node.signal(signal.SIGTERM)
        node.signal(signal.SIGCONT)
        codes = cluster.wait(20)
        self.assertIn(codes[0], (128 + signal.SIGINT, 128 + signal.SIGTERM), cluster.messages())
        self.assertTrue({codes[i] for i in range(1, 5)} <= {0, 4}, codes)

    def test_sigint_before_the_start_ends_a_waiting_node(self):
        cluster = Cluster(self, heart(3)).start([0])
        cluster.until_logged("listening on", [0])
        cluster.nodes[0].signal(signal.SIGINT)
        codes = cluster.wait(10)
        self.assertEqual(codes[0], 128 + signal.SIGINT, cluster.messages())


if __name__ == "__main__":
    unittest.main()
