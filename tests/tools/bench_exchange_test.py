#!/usr/bin/env python3
"""The exchange benchmark: its oracle, its check of all averages, and a short run of every peer.

Argument: the folder of the built programs.
"""

import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "tools/bench"), str(ROOT / "tools")]

import exchange  # noqa: E402 (after the path is set)
import exchange_oracle as oracle  # noqa: E402
import exchange_report as report  # noqa: E402
from exchange import PEER_KEYS, peers_in  # noqa: E402
from exchange_peers import Measured, RawTcp, Starling, WrongAverages  # noqa: E402
from launcher.processes import run_together  # noqa: E402
from launcher.project import RunError  # noqa: E402

RING4 = exchange.LAYOUTS[0]


def task_of(values=50, rounds=3, layout=RING4):
    return exchange.make_task(layout, values, rounds, False)


def honest_report(task):
    """What a correct peer prints."""
    first, last = (oracle.expected(task, steps, oracle.peer_input)
                   for steps in (1, task.warm_up + task.rounds))
    times = {"min": 1e-4, "median": 2e-4, "p99": 3e-4}
    return {"nodes": [{"round_seconds": times, "first": first[i], "last": last[i]}
                      for i in range(task.layout.nodes)]}


class Graphs(unittest.TestCase):
    def test_the_layouts_are_the_graphs_of_starling_topology(self):
        program = PROGRAMS / "starling-topology"
        for layout in exchange.LAYOUTS:
            done = subprocess.run([program, "generate", layout.kind, "--nodes", str(layout.nodes)],
                                  capture_output=True, text=True, check=True, timeout=60)
            lines = [line.split() for line in done.stdout.splitlines() if not line.startswith("#")]
            self.assertEqual(sorted((int(a), int(b)) for a, b, *_ in lines), layout.edges())


class Oracle(unittest.TestCase):
    def test_philox_gives_the_known_results_of_random123(self):
        ones = 0xFFFFFFFF
        self.assertEqual(oracle._philox([0] * 4, [0] * 2),
                         [0x6627E8D5, 0xE169C58D, 0xBC57AC4C, 0x9B00DBD8])
        self.assertEqual(oracle._philox([ones] * 4, [ones] * 2),
                         [0x408F276D, 0x41C83B0E, 0xA20BC7C6, 0x6D5451FD])

    def test_a_gossip_step_on_a_ring_of_four_contracts_to_a_third_and_keeps_the_mean(self):
        # W = (I + A) / 3 has the eigenvalues 1, 1/3, 1/3, -1/3: (1, 0, -1, 0) is multiplied by 1/3.
        rows = oracle.power(oracle.mixing_matrix(4, RING4.edges()), 3)
        column = [sum(w * x for w, x in zip(row, (6, 5, 4, 5))) for row in rows]
        for measured, wanted in zip(column, (5 + 1 / 27, 5, 5 - 1 / 27, 5)):
            self.assertAlmostEqual(measured, wanted, places=14)

    def test_a_missing_value_or_nan_is_an_infinite_error(self):
        self.assertEqual(oracle.worst_error([[1.0]], [[1.0, 2.0]]), float("inf"))
        self.assertEqual(oracle.worst_error([[float("nan")]], [[1.0]]), float("inf"))
        self.assertEqual(oracle.worst_error([[1.0], [2.5]], [[1.0], [2.0]]), 0.5)


class Checks(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.folder = pathlib.Path(scratch.name)

    def stand_in(self, script):
        path = self.folder / "starling-bench-raw-tcp"
        path.write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
        path.chmod(0o755)
        return RawTcp(self.folder)

    def run_reporting(self, found, task):
        (self.folder / "report").write_text(json.dumps(found), encoding="utf-8")
        return self.stand_in(f"cat '{self.folder}/report'").run(task, 20)

    def test_correct_averages_are_accepted_and_the_slowest_node_counts(self):
        task = task_of()
        found = honest_report(task)
        found["nodes"][2]["round_seconds"] = {"min": 1e-4, "median": 5e-4, "p99": 6e-4}
        measured = self.run_reporting(found, task)
        self.assertEqual((measured.min, measured.median, measured.p99), (1e-4, 5e-4, 6e-4))
        self.assertLess(measured.error, 1e-12)

    def test_a_peer_with_wrong_or_missing_values_has_no_time(self):
        task = task_of()
        untouched = oracle.expected(task, 0, oracle.peer_input)

        def idle(nodes):
            for node, values in zip(nodes, untouched):
                node["first"] = node["last"] = values

        def only_the_end(nodes):
            nodes[1]["first"] = nodes[1]["last"]

        def swapped(nodes):
            nodes[0]["last"][3], nodes[0]["last"][4] = nodes[0]["last"][4], nodes[0]["last"][3]

        def one_missing(nodes):
            nodes[3]["last"].pop()

        def one_node_missing(nodes):
            nodes.pop()

        for spoil in (idle, only_the_end, swapped, one_missing, one_node_missing):
            found = honest_report(task)
            spoil(found["nodes"])
            with self.subTest(spoil.__name__), self.assertRaises(RunError):
                self.run_reporting(found, task)

    def test_the_message_of_a_failing_peer_is_shown_and_a_hanging_one_is_ended(self):
        with self.assertRaisesRegex(RunError, "exit code 3: no socket today"):
            self.stand_in("echo no socket today >&2; exit 3").run(task_of(), 20)
        pid = self.folder / "pid"
        before = time.monotonic()
        with self.assertRaisesRegex(RunError, "not done after 1 s"):
            run_together([["sh", "-c", f"echo $$ > '{pid}'; exec sleep 600"]], 1)
        self.assertLess(time.monotonic() - before, 30)
        self.assertFalse(pathlib.Path("/proc", pid.read_text(encoding="ascii").strip()).exists())


class Report(unittest.TestCase):
    def results(self, folder="/nowhere"):
        peers = peers_in(pathlib.Path(folder))
        results = report.Results([task_of(1000)], peers, "starling-bench exchange")
        results.absent = dict.fromkeys(PEER_KEYS)
        return results, {peer.key: peer for peer in peers}

    def test_ratios_compare_the_best_passes(self):
        results, peers = self.results()
        for key, medians in (("raw-tcp", (3e-3, 1e-3)), ("openmpi-tcp", (2e-3, 2.5e-3)),
                             ("starling-tcp", (5e-3, 4e-3))):
            for median in medians:
                results.add(results.tasks[0], peers[key], Measured(median, median, median, 0))
        text = report.markdown(results)
        self.assertIn("| Starling, tcp | 4 (0.25; 0.50) |", text)
        self.assertIn("| OpenMPI, isend/irecv over TCP | 2 (0.50; 1.00) |", text)
        self.assertIn("| ring4 d=1000 | Starling, tcp | 2.00 x openmpi-tcp | 2.00 | met |", text)

    def test_another_build_is_compared_pass_by_pass(self):
        results, peers = self.results()
        other = Starling(pathlib.Path("/elsewhere"), "tcp", "payload", before=True)
        results.passes[results.tasks[0].title, other.key] = []
        self.assertNotIn("other build", report.markdown(results))
        for now, then in ((3e-3, 2e-3), (2e-3, 4e-3), (3e-3, 3e-3)):
            results.add(results.tasks[0], peers["starling-tcp"], Measured(now, now, now, 0))
            results.add(results.tasks[0], other, Measured(then, then, then, 0))
        text = report.markdown(results)
        self.assertIn("| ring4 d=1000 | 1.00 | 0.50 1.00 1.50 |", text)

    def test_a_peer_that_failed_in_one_pass_is_marked_with_the_reason(self):
        results, peers = self.results()
        results.add(results.tasks[0], peers["gloo"], Measured(1e-3, 1e-3, 1e-3, 0))
        results.fail(results.tasks[0], peers["gloo"], RunError("not done after 9 s"))
        text = report.markdown(results)
        self.assertIn("| Gloo, torch isend/irecv | 1* (-; -) |", text)
        self.assertIn("- Gloo, torch isend/irecv, ring4 d=1000: failed: not done after 9 s\n", text)

    def test_a_peer_with_wrong_averages_in_one_pass_has_no_time(self):
        results, peers = self.results()
        results.add(results.tasks[0], peers["gloo"], Measured(1, 1, 1, 0))
        results.fail(results.tasks[0], peers["gloo"], WrongAverages("wrong averages: off by 1"))
        text = report.markdown(results)
        self.assertIn("| Gloo, torch isend/irecv | failed |", text)
        self.assertIn("- Gloo, torch isend/irecv, ring4 d=1000: failed: wrong averages: off by 1\n",
                      text)


def running_peers(pid):
    """Only they show that the benchmark has begun: a wrapper of python3 has children, too."""
    found = []
    for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text("ascii").split():
        with contextlib.suppress(OSError):
            if os.readlink(f"/proc/{child}/exe").endswith("starling-bench-raw-tcp"):
                found.append(child)
    return found


class Run(unittest.TestCase):
    def bench(self, *options):
        return subprocess.run([PROGRAMS / "starling-bench", "exchange", *options], text=True,
                              capture_output=True, check=False, timeout=280)

    def test_every_peer_has_a_row_and_every_installed_one_computes_correct_averages(self):
        # 57 values are less than a chunk; 140,001 need several, and the last one is odd.
        done = self.bench("--layouts", "ring4", "--values", "57,140001", "--rounds", "3",
                          "--passes", "1", "--deadline", "200", "--json")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        rows = json.loads(done.stdout)["rows"]
        self.assertEqual({(row["peer"], row["values"]) for row in rows},
                         {(key, values) for key in PEER_KEYS for values in (57, 140_001)})
        built = {"raw-tcp": "starling-bench-raw-tcp", "openmpi-tcp": "starling-bench-mpi"}
        for row in rows:
            with self.subTest(peer=row["peer"], values=row["values"]):
                if row["absent"]:
                    program = built.get(row["peer"], "starling-node")
                    here = row["peer"] != "gloo" and (PROGRAMS / program).is_file()
                    self.assertFalse(here and "built" in row["absent"], row["absent"])
                    continue
                self.assertIsNone(row["failed"])
                times = row["round_seconds"]
                self.assertTrue(0 < times["min"] <= times["median"] <= times["p99"] < 60, times)
                self.assertLess(times["error"], 1e-4)
        self.assertFalse(rows[0]["absent"], "raw TCP is always built")

    def test_eight_nodes_with_degree_five_compute_correct_averages(self):
        done = self.bench("--layouts", "exponential8", "--values", "70001", "--rounds", "2",
                          "--passes", "1", "--only", "raw-tcp,openmpi-tcp")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertRegex(done.stdout, r"\| raw TCP \(own program\) \| [0-9.e-]+ \(1\.00; ")

    def test_without_built_programs_every_row_says_absent(self):
        with tempfile.TemporaryDirectory() as empty:
            done = self.bench("--bin", empty, "--values", "57", "--passes", "1",
                              "--only", "raw-tcp,openmpi-tcp,starling-tcp,starling-ipc")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(done.stdout.count("| absent |"), 4 * len(exchange.LAYOUTS))
        self.assertIn("- Starling, tcp: absent: starling-node is not built", done.stdout)

    def test_a_stopped_benchmark_leaves_no_process_and_no_file(self):
        with tempfile.TemporaryDirectory() as scratch:
            process = subprocess.Popen(
                [PROGRAMS / "starling-bench", "exchange", "--layouts", "ring4", "--values",
                 "57,1e6", "--rounds", "1000000", "--only", "raw-tcp"], text=True,
                stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                env={**os.environ, "TMPDIR": scratch})
            self.addCleanup(process.kill)
            while not (found := running_peers(process.pid)):
                self.assertIsNone(process.poll(), "it ended without starting a peer")
            process.terminate()
            errors = process.communicate(timeout=60)[1]
            self.assertEqual((process.returncode, errors),
                             (143, "starling-bench exchange: stopped\n"))
            self.assertEqual(list(pathlib.Path(scratch).iterdir()), [])
            self.assertFalse(any(pathlib.Path("/proc", child).exists() for child in found))

    def test_a_bad_option_prints_one_line_and_ends_with_code_2(self):
        for options, said in ((("--only", "raw"), "there is no peer 'raw'; choose from raw-tcp"),
                              (("--values", "1e3,many"), "is not a list of lengths"),
                              (("--rounds", "0"), "is not a whole number above 0"),
                              (("--layouts", "cube"), "there is no layout 'cube'; choose")):
            done = self.bench(*options)
            self.assertEqual((done.returncode, done.stderr.count("\n")), (2, 1), done.stderr)
            self.assertIn(said, done.stderr)


if __name__ == "__main__":
    PROGRAMS = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
