#!/usr/bin/env python3
"""Sites with private rows and keys lose no work when hosts restart, join or are removed."""

import contextlib
import fcntl
import os
import re
import shutil
import signal
import unittest

import oracles
from harness import Process, end, label, programs, run, until
from sites import Sites

EVERY = 50
STEPS_TO_OPTIMUM = 500
ENDLESS = f"stop.steps = 1000000000\nmembership.checkpoint_every = {EVERY}\n"
TRAINING = ENDLESS + 'algorithm.kind = "gradient_tracking"'
# It moves so slowly that its model tells how many steps are behind it.
CRAWLING = ENDLESS + 'algorithm = { kind = "dgd_atc", step_size = 1e-7 }'


class Restarts(unittest.TestCase):
    def study(self, count, settings, first=None, listens=None):
        sites = self.sites = Sites(self, count, settings, l2=0.1)
        self.addresses = sites.free_addresses(count)
        for i in range(first or count):
            sites.keygen(i, *(["--listen", self.addresses[i]] if listens in (None, i) else []))
        sites.send_lines(range(first or count))
        self.nodes = {}
        self.start(range(first or count))
        return sites

    def start(self, ids, *words):
        for i in ids:
            self.nodes[i] = self.sites.start(i, *words)

    def kill(self, ids):
        for i in ids:
            self.nodes[i].signal(signal.SIGSTOP)
        end([self.nodes[i] for i in ids], seconds=0)

    def reload(self, ids):
        self.sites.send_lines(ids)
        for i in ids:
            self.nodes[i].signal(signal.SIGHUP)

    def stop(self, ids):
        """Returns the step at which the first of these sites has begun."""
        self.nodes[ids[0]].signal(signal.SIGINT)
        self.sites.finish([self.nodes[i] for i in ids])
        return self.sites.summary(ids[0])["views"][0]["step"]

    def newest(self, i):
        files = self.sites.result(i, "checkpoints").glob("step-*.safetensors")
        return max(files, key=lambda file: int(file.stem[5:]))

    def saved_step(self, ids):
        return max(int(self.newest(i).stem[5:]) for i in ids)

    def size_per_step(self, file, step):
        return sum(value**2 for value in oracles.read_safetensors(file)["x"][1]) ** 0.5 / step

    def expect_unspoiled(self, i, pace):
        model, steps = self.sites.result(i, "model.safetensors"), self.sites.summary(i)["steps"]
        self.assertAlmostEqual(self.size_per_step(model, steps) / pace, 1, delta=0.05)

    def test_a_new_disk_and_a_restored_one_only_receive(self):
        sites = self.study(4, CRAWLING)
        sites.running(1, range(4), 3 * EVERY)
        self.nodes[1].signal(signal.SIGSTOP)
        shutil.copytree(sites.result(1, "checkpoints"), sites.root / "backup")
        self.nodes[1].signal(signal.SIGCONT)
        sites.running(0, range(4), 4 * self.saved_step([1]))
        self.kill(range(4))
        reached = self.saved_step([3])
        pace = self.size_per_step(self.newest(3), reached)
        for i in (0, 1, 2):
            shutil.rmtree(sites.result(i, "checkpoints"))
        (sites.root / "backup").rename(sites.result(1, "checkpoints"))
        self.start(range(4), "--set", f"shared.stop.steps={reached + 10}")
        sites.finish(self.nodes.values())
        for i in range(4):
            self.assertIn(f"continues from step {reached} of node 3", self.nodes[i].errors())
            self.expect_unspoiled(i, pace)

    @label("timing")
    def test_checkpoints_win_over_a_survivor_that_was_cut_off_long_ago(self):
        sites = self.study(3, CRAWLING)
        sites.running(0, range(3), EVERY)
        self.nodes[2].signal(signal.SIGSTOP)
        sites.running(0, [0, 1], sites.running(0, [0, 1])["step"] + 3000)
        self.kill([0, 1])
        reached = self.saved_step([0, 1])
        self.nodes[2].signal(signal.SIGCONT)
        self.start([0, 1])
        sites.running(0, range(3))
        self.assertGreaterEqual(self.stop(range(3)), reached - EVERY)
        self.assertRegex(self.nodes[2].errors(), r"takes a neighbor's model of step \d+; its own")

    def test_five_sites_lose_one_remove_it_and_restart(self):
        sites, others = self.study(5, TRAINING), [0, 1, 3, 4]
        sites.running(0, range(5), EVERY)
        self.kill([2])
        reached = sites.running(0, others, sites.running(0, others)["step"] + 3 * EVERY)["step"]
        sites.lines[2] = "starling-site-1 2 removed\n"
        self.reload(others)
        until(lambda: sites.status(4).get("removed_nodes") == [2], 60, "the later book")
        self.assertGreaterEqual(sites.running(0, others)["step"], reached - EVERY)
        reached = sites.running(0, others, reached + 3 * EVERY)["step"]
        self.kill(others)
        self.start(others)
        status = sites.running(0, others, reached + STEPS_TO_OPTIMUM)
        self.assertEqual((status["missing_nodes"], status["removed_nodes"]), ([], [2]))
        self.assertGreaterEqual(self.stop(others), reached - EVERY - 5)
        sites.expect_pooled_optimum(others)
        folders = [sites.folder(i) / "runs/study" for i in (2, *others)]
        done = run("starling", "collect", *folders, "--out", sites.root / "merged")
        self.assertRegex(done.stdout, r"status +stopped\nending +interrupted\n(.*\n)*nodes +4\b")
        self.assertNotIn("node 2", done.stderr)

    def test_a_stop_reaches_the_sites_of_a_run_that_waits(self):
        sites = self.study(4, TRAINING + '\nmembership.on_death = "wait"')
        sites.running(0, range(4), EVERY)
        self.kill([3])
        until(lambda: "(at most 30 days)" in self.nodes[0].errors(), 60, "the warning")
        self.nodes[0].signal(signal.SIGINT)
        sites.finish([self.nodes[0]], 130)
        sites.finish([self.nodes[1], self.nodes[2]], 4)
        self.assertIn("command at node 0 while the run was waiting", self.nodes[2].errors())

    def test_the_majority_follows_a_removal_and_the_graph_can_still_change(self):
        sites = self.study(5, TRAINING)
        sites.running(0, range(5), EVERY)
        for i in (0, 1):
            sites.lines[i] = f"starling-site-1 {i} removed\n"
        self.reload([2, 3, 4])
        sites.logged(2, "running with 3 of 3")
        until(lambda: sites.status(0)["phase"] == "waiting", 60, "the wait of a removed site")
        self.kill([4])
        sites.running(2, [2, 3], sites.running(2, [2, 3])["step"] + 100)
        (sites.root / "next.toml").write_text('[shared.topology]\nkind = "path"\n', "utf-8")
        self.start([4], "--set", f"local.switch_file={sites.root / 'next.toml'}")
        sites.logged(2, "switched at step")
        switched = sites.running(2, [2, 3, 4])["step"]
        sites.running(2, [2, 3, 4], switched + STEPS_TO_OPTIMUM)
        self.stop([2, 3, 4])
        self.assertGreater(self.saved_step([2]), switched + STEPS_TO_OPTIMUM - EVERY)
        sites.expect_pooled_optimum([2, 3, 4])

    def test_a_minority_cannot_remove_the_others_unless_min_nodes_allows_it(self):
        sites = self.study(5, TRAINING)
        sites.running(0, range(5), 3 * EVERY)
        self.kill(range(5))
        for i in (2, 3, 4):
            sites.lines[i] = f"starling-site-1 {i} removed\n"
        sites.send_lines([0, 1])
        self.start([0, 1])
        until(lambda: "could still run" in self.nodes[0].errors(), 60, "the reason")
        self.kill([0, 1])
        self.start([0, 1], "--set", "shared.membership.min_nodes=2")
        sites.running(0, [0, 1])
        self.assertGreaterEqual(self.stop([0, 1]), 2 * EVERY)

    def test_restarts_before_and_after_a_growth_need_no_repair(self):
        sites = self.study(4, TRAINING, first=3)
        reached = sites.running(0, range(3), 3 * EVERY)["step"]
        sites.keygen(3, "--listen", self.addresses[3])
        sites.send_lines([1, 2])
        self.kill([1, 2])
        self.start([1, 2])
        until(lambda: "is older than that of node" in self.nodes[0].errors(), 60, "a warning")
        self.reload([0])
        sites.running(0, range(3))
        self.kill(range(3))
        sites.send_lines([3])
        self.start(range(4))
        sites.running(3, range(4), sites.running(3, range(4))["step"] + STEPS_TO_OPTIMUM)
        self.assertGreaterEqual(self.stop([3, 0, 1, 2]), reached - EVERY)
        sites.expect_pooled_optimum()

    def test_a_new_site_with_a_key_hears_that_it_is_being_admitted(self):
        sites = self.study(4, TRAINING, first=3)
        for i in range(3):
            sites.running(i, range(3))
        sites.keygen(3)
        sites.send_lines([3])
        self.start([3])
        sites.logged(3, "add it there and send SIGHUP")
        self.reload([0])
        sites.logged(3, "node 0 has read a new address book, and waits")
        self.reload([1, 2])
        sites.running(3, range(4))
        self.stop(range(4))

    def test_sites_outlast_a_reboot_of_the_one_that_listens(self):
        sites = self.study(3, TRAINING, listens=0)
        reached = sites.running(1, range(3), EVERY)["step"]
        until(lambda: sites.status(1)["checkpoint_step"], 60, "a checkpoint in the status")
        self.assertEqual([link["peer"] for link in sites.status(1)["links"]], [0])
        self.nodes[0].signal(signal.SIGTERM)
        sites.finish([self.nodes[0]])
        until(lambda: "(at most 30 days)" in self.nodes[1].errors(), 60, "the warning")
        self.start([0])
        sites.running(0, range(3))
        self.assertGreaterEqual(self.stop(range(3)), reached)

    def test_nodes_without_a_common_step_write_checkpoints_too(self):
        sites = self.study(3, ENDLESS + 'synchrony.mode = "async"')
        reached = sites.running(0, range(3), 10 * EVERY)["step"]
        self.kill(range(3))
        self.start(range(3))
        sites.running(0, range(3))
        self.assertGreaterEqual(self.stop(range(3)), reached - EVERY)

    def test_masked_sums_wait_for_a_lost_site_and_warn_if_they_go_on(self):
        for returns in (True, False):
            sites = self.study(3, 'membership.on_death = "drop"')
            self.kill(range(3))
            self.start([0, 1], "--set", f"local.hold_limit={600 if returns else 1}")
            self.start([2], "--kill-at", "2")
            until(lambda: "next sum would reveal" in self.nodes[0].errors(), 60, "the wait")
            if returns:
                self.start([2])
            sites.finish([self.nodes[0], self.nodes[1]])
            views = [view["members"] for view in sites.summary(0)["views"]]
            self.assertEqual(views[-1], [0, 1, 2] if returns else [0, 1])
            self.assertEqual([0, 1] in views, not returns)
            warning = re.search("goes on without node 2; .* reveal", self.nodes[0].errors())
            self.assertEqual(bool(warning), not returns)

    def test_a_stop_writes_a_checkpoint(self):
        for settings in (CRAWLING, ENDLESS + 'synchrony.mode = "async"'):
            sites = self.study(3, settings.replace(f"every = {EVERY}", "every = 100000000"))
            sites.running(0, range(3), 200)
            self.stop(range(3))
            stopped = sites.summary(0)["steps"]
            self.start(range(3))
            until(lambda: sites.result(0, "log.1.txt").exists(), 60, "the second start")
            sites.running(0, range(3))
            self.assertGreaterEqual(self.stop(range(3)), stopped)

    def test_a_removed_site_is_told_and_a_restored_book_does_not_revive_it(self):
        sites = self.study(3, TRAINING)
        sites.running(0, range(3), 2 * EVERY)
        self.nodes[1].signal(signal.SIGSTOP)
        shutil.copytree(sites.folder(1), sites.root / "backup")
        self.nodes[1].signal(signal.SIGCONT)
        sites.lines[2] = "starling-site-1 2 removed\n"
        self.reload([0, 1])
        until(lambda: "has removed node 2; stop it" in self.nodes[2].errors(), 60, "the notice")
        removed_at = self.saved_step([2])
        self.kill([1])
        shutil.rmtree(sites.folder(1))
        (sites.root / "backup").rename(sites.folder(1))
        self.start([1])
        sites.logged(1, "this node pauses: ")
        sites.logged(2, "stands still")
        self.assertEqual(self.saved_step([2]), removed_at)
        self.reload([1])
        sites.running(1, [0, 1], removed_at + EVERY)

    def test_the_others_name_a_site_whose_disk_hangs(self):
        sites = self.study(3, TRAINING)
        sites.running(0, range(3), 2 * EVERY)
        self.nodes[2].signal(signal.SIGSTOP)
        last = self.saved_step([2])
        for step in range(last + 1, last + 4 * EVERY):  # a FIFO stands for a dead file server
            with contextlib.suppress(FileExistsError):
                os.mkfifo(sites.result(
                    2, f"checkpoints/step-{step}.safetensors.{self.nodes[2].pid}.tmp"))
        self.nodes[2].signal(signal.SIGCONT)
        for i in (0, 1):
            until(lambda i=i: re.search(r"has waited 1\d s for .*node 2", self.nodes[i].errors()),
                  60, "the warning")

    def test_a_full_pipe_blocks_neither_the_run_nor_the_end_of_a_node(self):
        sites = self.study(3, TRAINING)
        self.kill([0])
        unread, pipe = os.pipe2(os.O_NONBLOCK)
        for descriptor in (unread, pipe):
            self.addCleanup(os.close, descriptor)
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(pipe, b"x")
        fcntl.fcntl(pipe, fcntl.F_SETFL, 0)
        command = ["env", "-C", sites.folder(0), programs() / "starling", "node", "--config",
                   "run.toml", "--sites", "sites.txt", "--progress", "json"]
        blocked = Process(command, sites.processes, None, stdout=pipe, stderr=pipe)
        sites.running(1, range(3), 10 * EVERY)
        self.kill([1, 2])
        sites.logged(0, "at most 30 days")
        self.start([1, 2])
        sites.running(1, range(3), sites.running(1, range(3))["step"] + 100)
        self.assertEqual(run("starling", "stop", sites.folder(1) / "runs/study").returncode, 0)
        self.assertEqual(until(lambda: blocked.poll() is not None and [blocked.poll()], 60,
                               "the end of the blocked node"), [130])
        sites.finish([self.nodes[1], self.nodes[2]])  # their reports still write into the folder


if __name__ == "__main__":
    unittest.main()
