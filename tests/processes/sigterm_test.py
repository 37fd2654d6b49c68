#!/usr/bin/env python3
"""After SIGTERM, each way out of a Python program means that its host leaves."""

import itertools
import json
import signal
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

import sigterm_host
from built_package import ENVIRONMENT
from harness import label, patience, run
from open_job_test import Job
from sigterm_host import HANDLERS, LARGE_CHANGE, WAYS_OUT

AT_ONCE = 4
PAIRWISE = {"shared.synchrony.mode": "pairwise"}
COMMON = {"local.start_limit": 180, "local.on_jump": "keep"}  # the last step is a jump
# With fixed ids, or else as an open job.
MIXING = {"exact": (True, {}), "in step": (True, {"shared.mixing.steps": 1}),
          "pairwise": (True, PAIRWISE), "slow programs": (True, {"shared.synchrony.mode": "async"}),
          "open": (False, PAIRWISE), "open, exact": (False, {"shared.synchrony.mode": "bsp"})}
# A handler in the main thread cannot end a loop in another one.
COMBINATIONS = [(way_out, handler, mixing)
                for way_out, handler, mixing in itertools.product(WAYS_OUT, HANDLERS, MIXING)
                if not ("handler exits" in way_out and handler in ("asyncio", "thread"))]
# Each way out once, while the handlers and the ways of mixing take turns.
SAMPLE = [(way_out, HANDLERS[(k + 2) % len(HANDLERS)], list(MIXING)[k * 5 // 2 % len(MIXING)])
          for k, way_out in enumerate(WAYS_OUT)]


class SpotJob(Job):
    """With fixed ids, host 1 has no majority after a death of host 0. So it goes on only if that
    host has really left."""

    def __init__(self, case, mixing, handler, ways_out, call="mix"):
        is_fixed, keys = MIXING[mixing]
        super().__init__(case, keys)
        address = self.address()
        fixed = {"shared.topology.kind": "ring", "shared.topology.nodes": len(ways_out),
                 "local.bind": "tcp://127.0.0.1:*"}
        for me, way_out in enumerate(ways_out):
            place = {"id": me, "meet": "../meet"} if is_fixed \
                else {"join" if me else "listen": address}
            place["set"] = keys | COMMON | (fixed if is_fixed else {})
            self.launch([sys.executable, sigterm_host.__file__, me, handler, way_out, call,
                         json.dumps(place)])
        self.until(lambda: all(len(host.progress().get("members", ())) == len(ways_out)
                               for host in self.hosts), "one job")
        if call == "mix":
            self.until_all_mix(self.hosts)

    def notify(self, host, code):
        self.may_fail.add(host)
        (host.disk / "notice").touch()
        self.expect_exit([host], code)

    def go_on_and_finish(self, hosts):
        for host in hosts:
            lines = host.stdout.read_bytes().count(b"\n") + 5
            self.until(lambda host=host, lines=lines: host.poll() is not None
                       or host.stdout.read_bytes().count(b"\n") > lines, "further steps")
        (self.folder / "finish").touch()
        self.expect_exit(hosts, 0)
        return hosts[0].progress()


class WaysOut(unittest.TestCase):
    def leave(self, way_out, handler, mixing):
        job = SpotJob(self, mixing, handler, (way_out, "with"))
        leaves, stays = job.hosts
        job.notify(leaves, int(way_out.endswith(("exit 1", "exception"))))
        last = job.go_on_and_finish([stays])
        if mixing.startswith("open"):  # a host that had died would be missing
            self.assertEqual(last["last_mean"]["missing"], [])
        self.assertGreater(last["entries"][0], LARGE_CHANGE / 4, "its last step is lost")
        self.assertEqual("not the final one" in leaves.errors(), way_out == "finish")
        self.assertEqual("most recent call first" in leaves.errors(), handler == "before import",
                         "the output of faulthandler")

    def check(self, combinations):
        """A job mostly waits, so a few run at once."""
        for first in range(0, len(combinations), AT_ONCE):
            with ThreadPoolExecutor(AT_ONCE) as pool:
                runs = {one: pool.submit(self.leave, *one)
                        for one in combinations[first:first + AT_ONCE]}
            self.doCleanups()
            for combination, outcome in runs.items():
                with self.subTest(combination):
                    outcome.result()

    def test_a_sample(self):
        self.assertLessEqual(set(SAMPLE), set(COMBINATIONS))
        self.check(SAMPLE)

    @label("slow")
    def test_all_others(self):
        self.check([one for one in COMBINATIONS if one not in SAMPLE])


class Decisions(unittest.TestCase):
    def test_without_a_handler_the_signal_ends_the_process(self):
        job = SpotJob(self, "open", "none", ("with", "with"))
        job.notify(job.hosts[0], 128 + signal.SIGTERM)
        job.go_on_and_finish(job.hosts[1:])

    def test_end_still_ends_the_run(self):
        job = SpotJob(self, "pairwise", "after open", ("end", "with"))
        job.may_fail.update(job.hosts)
        job.notify(job.hosts[0], 0)
        job.expect_exit(job.hosts[1:], 1)
        self.assertIn("starling.Ended", job.hosts[1].errors())

    def test_a_host_that_waits_in_close_leaves(self):
        for mixing in "pairwise", "open":
            job = SpotJob(self, mixing, "after open", ("with", "with"))
            job.may_fail.add(job.hosts[0])
            (job.hosts[0].disk / "close").touch()
            job.expect_exit(job.hosts[:1], 0)
            job.go_on_and_finish(job.hosts[1:])

    def test_a_host_in_finish_shows_that_phase_and_leaves_a_quarter_notice_after_the_signal(self):
        job = SpotJob(self, "pairwise", "after open", ("with", "with"))
        waits, trains = job.hosts
        job.may_fail.add(waits)
        for name in "usual", "finish":
            (waits.disk / name).touch()
        job.until(lambda: "; settling (finish)" in run("starling", "status",
                                                       waits.disk / "run").stdout, "the phase")
        self.assertNotIn("(finish)", run("starling", "status", trains.disk / "run").stdout)
        waits.signal(signal.SIGTERM)
        job.expect_exit([waits], 0)
        self.assertGreaterEqual(waits.progress()["waited"], 30 / 4)
        self.assertIn("not the final one", waits.errors())
        job.go_on_and_finish([trains])

    def test_finish_in_place_of_a_neighbor_call_leaves(self):
        job = SpotJob(self, "exact", "after open", ("finish", "with"), call="neighbors")
        job.notify(job.hosts[0], 0)
        job.go_on_and_finish(job.hosts[1:])

    def test_a_host_that_trains_on_gets_the_last_mean(self):
        for mixing in "exact", "open":
            job = SpotJob(self, mixing, "after open", ("trains on", "with"))
            (job.folder / "patient").touch()
            (job.hosts[0].disk / "notice").touch()
            job.until(lambda job=job: job.hosts[1].progress()["entries"][0] > LARGE_CHANGE / 8,
                      "the step before the signal")
            last = job.go_on_and_finish(job.hosts)
            self.assertEqual(last["entries"], job.hosts[1].progress()["entries"])
            self.assertEqual(len(last["last_mean"]["hosts"]), 2)

    def all_get_the_signal(self, ways_out, mixings):
        for way_out, mixing in itertools.product(ways_out, mixings):
            with self.subTest(way_out=way_out, mixing=mixing):
                job = SpotJob(self, mixing, "before open", [way_out] * 3)
                for name in "patient", "notice":
                    (job.folder / name).touch()
                job.expect_exit(job.hosts, 0)
                for host in job.hosts:
                    self.assertTrue(list(host.disk.glob("run/node-*/model.safetensors")))
                if way_out == "finish":
                    self.assertEqual(len({str(one.progress()["entries"]) for one in job.hosts}), 1)
            self.doCleanups()

    def test_all_hosts_get_the_signal_and_save(self):
        self.all_get_the_signal(("finish", "with"), ("exact", "open"))

    @label("slow")
    def test_all_hosts_get_the_signal_in_each_way_of_mixing(self):
        self.all_get_the_signal(("finish", "with", "return", "handler exits"), MIXING)


class Watching(unittest.TestCase):
    def output(self, program):
        done = subprocess.run([sys.executable, "-c", f"import os, signal, threading\n{program}"],
                              capture_output=True, text=True, env=ENVIRONMENT, timeout=patience(60))
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.split()

    def test_only_a_signal_to_this_process_counts(self):
        self.assertEqual(self.output("""
from signal import signal as install
from starling._signals import has_sigterm
for number in signal.SIGUSR1, signal.SIGTERM:
    install(number, lambda *_: None)
    signal.raise_signal(number)
    print(has_sigterm(), flush=True)
if os.fork() == 0:
    print(has_sigterm())
else:
    os.wait()
"""), ["False", "True", "False"])

    def test_an_import_in_another_thread_is_made_up_for_in_the_main_one(self):
        self.assertEqual(self.output("""
signal.signal(signal.SIGTERM, lambda *_: None)
thread = threading.Thread(target=lambda: print(__import__("starling")._signals.watch_sigterm()))
thread.start()
thread.join()
from starling import _signals
print(_signals.watch_sigterm())
signal.raise_signal(signal.SIGTERM)
print(_signals.has_sigterm())
"""), ["False", "True", "True"])


if __name__ == "__main__":
    unittest.main()
