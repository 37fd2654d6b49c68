#!/usr/bin/env python3
"""starling status and starling stop, for nodes that run, wait, hang and have ended."""

import contextlib
import json
import shutil
import signal
import time
import unittest

from harness import ROOT, Cluster, heart, run, scratch, until

PATIENT = {"local.hold_limit": 600.0, "local.start_limit": 600.0}


def status_of(cluster: Cluster, node: int) -> dict:
    done = run("starling", "status", cluster.node_folder(node), "--json", "--timeout", 100)
    return json.loads(done.stdout)["nodes"][0]


class Commands(unittest.TestCase):
    def expect(self, code: int, *words) -> str:
        done = run("starling", *words, *([] if "--timeout" in words else ["--timeout", 200]))
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_one_node_shows_the_run_and_stops_all_at_one_step(self):
        cluster = Cluster(self, heart(3, **PATIENT), "runs/only").start()
        cluster.reach(50)
        with contextlib.chdir(cluster.folder):
            lines = self.expect(0, "status").splitlines()
        for i in range(3):
            self.assertRegex(lines[i], rf"^node {i}: running at step \d+, 3 of 3 nodes, objective")
        until(lambda: status_of(cluster, 1)["links"][0]["received_bytes_per_s"] > 0, 60, "a speed")
        self.assertIn("link to node 2: sending", self.expect(0, "status", cluster.out, "--id", 1))
        said = self.expect(0, "stop", cluster.out, "--id", 1)
        self.assertTrue(cluster.model_bytes(1))
        cluster.finish()
        step, = {cluster.summary(i)["step"] for i in range(3)}
        self.assertEqual(said, f"node 1: ended at step {step}: stopped\n")
        self.assertEqual(self.expect(0, "status", cluster.out).count("ended"), 3)

    def test_a_wait_is_never_older_than_the_latest_step(self):
        cluster = Cluster(self, heart(3, **PATIENT, **{"shared.topology.kind": "star"})).start()
        cluster.reach(50)
        for _ in range(10):
            began, step = time.monotonic(), status_of(cluster, 1)["step"]
            until(lambda step=step: status_of(cluster, 1)["step"] > step + 100, 60, "more steps")
            for wait in status_of(cluster, 1)["waits"]:
                if wait["node"] == 1:
                    self.assertLessEqual(wait["seconds"], time.monotonic() - began)

    def test_a_node_answers_and_stops_before_the_others_have_come(self):
        cluster = Cluster(self, heart(3, **PATIENT))
        cluster.node_folder(0).mkdir(parents=True)
        (cluster.node_folder(0) / "stop.request").touch()  # for an earlier process
        cluster.start([0]).until_logged("waiting for")
        said = self.expect(0, "status", cluster.out)
        self.assertIn("waiting at step 0, 1 of 3 nodes; without nodes 1, 2", said)
        self.assertRegex(said, "\n  membership: (outside|gathering)\n")
        self.assertIn("link to node 1: down", said)
        self.assertIn("before the start", self.expect(0, "stop", cluster.out))
        self.assertEqual(cluster.wait(60), {0: 130})

    def test_a_node_answers_and_stops_while_it_waits_for_a_dead_one(self):
        cluster = Cluster(self, heart(2, "path", **PATIENT)).start()
        cluster.reach(5)
        cluster.nodes[1].signal(signal.SIGKILL)
        cluster.wait(60, [cluster.nodes[1]])
        cluster.until_logged(r"(?s)running with.*waiting for node 1", [0])
        self.assertRegex(self.expect(1, "status", cluster.out),
                         r"node 0: waiting at step [1-9].*without node 1\nnode 1: not running")
        self.assertIn("node 1 is dead", self.expect(1, "stop", cluster.out))
        self.assertEqual(cluster.wait(60)[0], 130)
        self.assertIn("node 1 is dead", self.expect(1, "stop", cluster.out, "--id", 1))
        self.assertNotIn("dead", self.expect(0, "stop", cluster.out, "--id", 0))

    def test_the_chain_of_waits_leads_to_a_suspended_node(self):
        cluster = Cluster(self, heart(3, "path", **PATIENT)).start()
        cluster.reach(5)
        cluster.nodes[2].signal(signal.SIGSTOP)
        until(lambda: [(wait["node"], wait["for"]) for wait in status_of(cluster, 0)["waits"]]
              == [(0, 1), (1, 2)], 60, "both waits")
        for command in ("status", "stop"):
            said = self.expect(1, command, cluster.out, "--id", 2, "--timeout", 1)
            self.assertIn("node 2: no answer", said)
        cluster.nodes[2].signal(signal.SIGCONT)
        self.assertFalse(status_of(cluster, 2)["stopping"], "the request was withdrawn")

    def test_one_node_leaves_and_the_others_continue(self):
        more = {**PATIENT, "shared.membership.on_death": "drop"}
        cluster = Cluster(self, heart(3, **more)).start()
        cluster.reach(5)
        self.assertIn("such as node-0", self.expect(2, "status", cluster.out, "--id", 7))
        self.assertIn("choose one with --id", self.expect(2, "stop", cluster.out, "--leave"))
        self.assertIn(": left", self.expect(0, "stop", cluster.out, "--leave", "--id", 2))
        cluster.reach(cluster.summary(2)["step"] + 50, nodes=[cluster.nodes[0]])
        self.assertEqual(status_of(cluster, 0)["members"], [0, 1])
        self.expect(0, "stop", cluster.out)
        cluster.finish()

    def test_a_wrong_folder_is_named(self):
        folder = scratch(self)
        self.assertIn("no node has started here", self.expect(2, "status", folder))
        self.assertIn("No such file", self.expect(2, "stop", folder / "none"))

    def test_the_stored_answer_of_another_host_is_not_shown_as_current(self):
        folder = scratch(self) / "node-0"
        folder.mkdir()
        (folder / "metrics.jsonl").touch()
        shutil.copy(ROOT / "tests/releases/status-1.json", folder / "status.json")
        self.assertIn("no answer", self.expect(1, "status", folder, "--timeout", 1))
        for text, message in (('{"version": 2}', "has version 2"), ("{", "is damaged")):
            (folder / "status.json").write_text(text, "utf-8")
            self.assertIn(message, self.expect(2, "status", folder))


if __name__ == "__main__":
    unittest.main()
