#!/usr/bin/env python3
"""A quick run of each benchmark. Most benchmarks check their own results, and fail if one is wrong.

Argument: the folder of the built programs.
"""

import argparse
import contextlib
import glob
import gzip
import io
import math
import os
import pathlib
import re
import shutil
import subprocess
import sys
import unittest
from unittest import mock

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "tools"), str(ROOT / "tools/bench"), str(ROOT / "tests/processes")]

import plan_check  # noqa: E402 (after the path)
import plan_costs  # noqa: E402
import training  # noqa: E402
from harness import label, scratch, skip  # noqa: E402
from torch_environment import torch_python  # noqa: E402


def bench(*options, **environment):
    return subprocess.run([PROGRAMS / "starling-bench", *map(str, options)], text=True, timeout=900,
                          capture_output=True, check=False, env=os.environ | environment)


def works(*command):
    return shutil.which(command[0]) and subprocess.run(command, capture_output=True).returncode == 0


def require_network():
    if not (shutil.which("tc") and os.geteuid() == 0
            and works("unshare", "--net", "ip", "tuntap", "add", "mode", "tun")):
        skip("an emulated network needs root, namespaces, TUN devices and tc")


class Runs(unittest.TestCase):
    environment: dict[str, str] = {}

    def output(self, *options):
        done = bench(*options, **self.environment)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def table(self, *options):
        """{column: cell} for each row of the first table."""
        lines = re.search(r"(^\|.*\n)+", self.output(*options), re.MULTILINE)[0].splitlines()
        head, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in lines)
        return [dict(zip(head, row, strict=True)) for row in rows]


class WithoutTorch(Runs):
    def test_each_subcommand_has_a_run(self):
        tests = "".join(file.read_text("utf-8") for file in ROOT.glob("tests/tools/bench_*.py"))
        names = re.findall(r"^  (\S+)", self.output("--help"), re.MULTILINE)
        self.assertIn("headline", names)
        for name in names:
            call = rf'(table\(|output\(|bench\(|"starling-bench", )"{name}"'
            self.assertTrue(re.search(call, tests), f"add a quick run of starling-bench {name}")

    def test_codec(self):
        (row,) = self.table("codec", "--values", 20_000, "--nodes", 2)
        self.assertGreater(float(row["period"]), 0)

    def test_schedules(self):
        self.assertGreater(len(self.table("schedules", "--nodes", 1024)), 3)

    def test_a_mean_on_loopback_sends_what_an_all_reduce_sends(self):
        exact, _ = self.table("mean", "--nodes", 2, "--values", 1e6, "--passes", 1, "--sides",
                              "keys", "pairwise")
        self.assertAlmostEqual(float(exact["sent, models"]), 1, delta=0.05)

    def test_a_mean_over_openmpi(self):
        if not (shutil.which("mpirun") and works("/usr/bin/python3", "-c", "import mpi4py")):
            skip("there is no mpi4py; tools/install-deps --benchmarks installs it")
        self.environment = {"STARLING_BENCH_TORCH_PYTHON": "/usr/bin/python3"}
        self.table("mean", "--nodes", 2, "--values", 1000, "--passes", 1, "--sides", "mpi")

    def test_a_mean_takes_the_time_of_its_lines(self):
        require_network()
        (row,) = self.table("mean", "--nodes", 2, "--values", 4e6, "--passes", 1, "--sides",
                            "plain", "--mbits", 500)
        self.assertGreater(float(row["ms"]), 0.95 * 4e6 * 32 / 500e3)

    def test_nothing_is_faster_than_its_link(self):
        require_network()
        (row,) = self.table("links", "--mbits", 20, "--round-trips", 20, "--seconds", 0.2)
        for side in "raw TCP", "Starling":
            self.assertTrue(0 < float(row[f"{side}, Mbit/s"]) < 30, row)

    def test_design(self):
        require_network()
        rows = self.table("design", "--hosts", 4, "--values", 1000, "--networks", "weak")
        self.assertEqual([float(row["contraction"]) <= 0.05 for row in rows], [True] * 5)

    def test_neighbors(self):
        require_network()
        self.assertRegex(self.output("neighbors", "--hosts", 3, "--nodes", 3, "--calls", 10),
                         r"ring of 3 hosts, 25 ms apart: [\d.]+ hops(.|\n)*of processor time")

    def test_gossip_reaches_its_loss_with_all_troubles(self):
        require_network()
        (row,) = self.table("troubles", "--nodes", 4, "--ways", "pairwise", "--troubles", "all",
                            "--target", 1.5)
        self.assertNotIn("over", row["pairwise"])

    def test_planned(self):
        require_network()
        (row,) = self.table("planned", "--columns", 200, "--networks", "equal")
        self.assertGreater(float(row["planned"]), 0)

    def test_contacts(self):
        require_network()
        (row,) = self.table("contacts", "--apart", 1)
        self.assertLess(abs(float(row["from the optimum"])), 1e-8)

    def test_thin(self):
        require_network()
        one, *several = self.table("thin", "--rows", 2000, "--columns", 20_000)
        self.assertEqual((one["MB of all hosts"], len(several)), ("0", 2))
        for row in several:
            self.assertGreater(int(row["MB of all hosts"]), 0)

    def test_study(self):
        require_network()
        self.assertEqual(len(self.table("study", "--fits", 1, "--rows", 0, "--repeat", 1)), 1)

    def test_fit(self):
        (row,) = self.table("fit", "--rows", "--sparse", ROOT / "data/heart_scale.libsvm",
                            "--solvers", "newton-cg")
        self.assertEqual(row["rows"], "270 x 13, sparse")

    def test_large(self):
        rows = self.table("large", "--quick", "--problems", "dense", "ridge", "lasso", "sparse")
        self.assertEqual(len(rows), 4)
        for row in rows:
            self.assertLessEqual(abs(float(row["gap"])), 1e-6, row)

    def test_choice(self):
        self.assertEqual(len(self.table("choice", "--shapes", 2)), 2)

    def test_cores(self):
        self.assertEqual(len(self.table("cores", "--quick")), 7)

    def test_survival(self):
        if not works("Rscript", "-e", "stopifnot(nzchar(system.file(package = 'survival')))"):
            skip("there is no R with the package survival")
        self.assertEqual(len(self.table("survival", "--rows", 1000)), 1)

    def test_rounds(self):
        self.assertEqual(len(self.table("rounds", "--quick", "--links", "all delay 1ms")), 2)

    def test_waiting(self):
        _, slow = re.findall(r"^\| (?:all|node 3) .*", self.output("waiting", "--quick"), re.M)
        bsp, ssp, _ = map(float, slow.split("|")[2:-1:2])
        self.assertGreater(bsp, 5 * ssp)

    def test_bounds(self):
        self.assertIn("| local steps E |", self.output("bounds", "--quick"))

    def test_slow_node(self):
        self.assertEqual(len(self.table("slow-node", "--pauses", "0 3:1", "--quick")), 2)

    def test_slow_link(self):
        self.table("slow-link", "--pause", 0, "--link", "edge 3-4 delay 1ms", "--quick")

    def test_plan_check_can_measure_a_probe_and_predicts_the_bytes_of_a_small_pair(self):
        probe = plan_costs.run(plan_costs.probe_config(plan_costs.PROBES[0]), PROGRAMS)
        costs = plan_costs.Costs(2, probe.step_seconds, 0, 0, 0)
        pair = [plan_check.Setup(3, "ring", method, dimension=10, kappa=2)
                for method in ("extra", "gradient_tracking")]
        entries = [plan_check.predict(setup, costs, 1e-6, PROGRAMS) for setup in pair]
        measured = plan_check.compare(pair, entries, PROGRAMS, 1)
        rows, _, exact = plan_check.lines_of(1, pair, entries, measured)
        self.assertTrue(exact, rows)

    def test_the_tables_of_times_and_faults_in_a_training_from_made_up_jobs(self):
        def call(_module, _programs, options, _seconds):
            if options["gloo"] and options["signal"]:
                return [{"id": 1, "problem": "reset"}]
            return [{"accuracy": 0.5, "period_seconds": 0.002 if options["gloo"] else 0.003}]

        given = argparse.Namespace(every=[2], hidden=8, passes=1)
        with mock.patch("jobs.call", call), contextlib.redirect_stdout(io.StringIO()) as text:
            for part in training.time, training.faults:
                part(training.Bench(ROOT, PROGRAMS), given)
        self.assertIn(f"| {training.EXACT.title} | 2 | 3 | 1.50 | 1.50 |", text.getvalue())
        self.assertIn("| dies | Gloo, all-reduce | 0 of 1 |  | reset |", text.getvalue())

    def test_ddp_cannot_run_on_distant_hosts(self):
        done = bench("language", "--text", __file__, "--hosts", "calm", "--ways", "ddp")
        self.assertEqual((done.returncode, done.stdout), (2, ""))


@label("pytorch")
class WithTorch(Runs):
    def setUp(self):
        self.environment = {"STARLING_BENCH_TORCH_PYTHON": torch_python(), "HF_HUB_OFFLINE": "1"}
        self.folder = scratch(self)
        self.text = self.folder / "text.txt"
        self.text.write_bytes(b"abcdefgh" * 20_000)

    def test_penalties(self):
        rows = self.table("penalties", "--quick", "--no-peers", "--repeats", 1,
                          "--python", torch_python())
        self.assertEqual([row["problem"] for row in rows], ["dense", "sparse", "lasso"])

    def language(self, *options):
        require_network()
        (row,) = self.table("language", "--text", self.text, "--processes", 2, "--width", 16,
                            "--seeds", 1, *options)
        self.assertLess(float(row["validation loss"]), math.log(8) - 0.2)
        return row

    def test_distant_hosts_make_the_steps_together_and_learn(self):
        svg = self.folder / "loss.svg"
        row = self.language("--hosts", "unequal", "--line", 1, "--ways", "lattice", "--steps", 30,
                            "--svg", svg)
        self.assertGreaterEqual(int(row["batches"]), 60)
        self.assertIn("slow_links=True, pairwise", svg.read_text("utf-8"))

    def test_paces_set_the_number_of_batches(self):
        row = self.language("--paces", 1, 2, "--unlike", "--ways", "pairwise", "--steps", 60)
        self.assertAlmostEqual(int(row["batches"]), 90, delta=15)

    def test_the_headline_starts_the_jobs_of_other_benchmarks(self):
        require_network()
        plain, _, death, sent, _, short, _ = self.table(
            "headline", "--quick", "--text", self.text, "--rows", "chebyshev", "death", "language",
            "mean")
        self.assertEqual(plain["compared with"], "plain gossip")
        self.assertIn("go on when one is killed", death["task"])
        self.assertLess(float(sent["ratio"]), 1)
        self.assertIn("1,000 numbers", short["task"])

    def test_the_headline_does_not_compare_with_the_reference_blas(self):
        folders = glob.glob("/usr/lib/*/blas") + glob.glob("/usr/lib/*/lapack")
        if len(folders) != 2:
            skip("there is no reference BLAS")
        done = bench("headline", "--quick", "--rows", "fit", LD_LIBRARY_PATH=":".join(folders),
                     **self.environment)
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertIn("no tuned BLAS", done.stderr)
        self.assertNotIn("2 sites fit", done.stdout)

    def test_the_rows_of_passes_have_the_loss_and_the_length_of_a_pass(self):
        alone, sliced = self.table("passes", "--data", self.text, "--paces", 1, 2, "--steps", 120,
                                   "--passes", 8, "--seeds", 1)
        self.assertAlmostEqual(float(sliced["validation loss"]), float(alone["validation loss"]),
                               delta=0.2)
        self.assertGreaterEqual(float(sliced["pass"]), 7.5)

    def test_both_means_of_merge_are_the_same_only_for_equal_parts(self):
        rows = self.table("merge", "--model", "lstm", "--data", self.text, "--splits", "halves",
                          "--together", 0, "--apart", 30, "--ratios", 1, 3)
        self.assertEqual([row["steps"] == row["squares"] for row in rows if row["further"] == "0"],
                         [True, False])

    def test_the_row_of_size_has_the_time_the_pass_and_the_memory(self):
        (row,) = self.table("size", "--cases", "loopback", "--steps", 2)
        self.assertTrue(0 < float(row["time"].rstrip("%")) < 100, row)
        self.assertGreater(float(row["pass"]), 1)
        self.assertLess(float(row["copies in `close()`"]), 3.7)

    def test_each_way_of_training_learns_images_that_show_their_class(self):
        classes = list(range(10)) * 200
        images = b"".join(bytes(78 * k) + b"\xff" * 78 + bytes(706 - 78 * k) for k in classes)
        for part in "train", "test":
            for kind, content in (("images-idx3", bytes(16) + images),
                                  ("labels-idx1", bytes(8) + bytes(classes))):
                (self.folder / f"fashion-{part}-{kind}-ubyte.gz").write_bytes(
                    gzip.compress(content, 1))
        rows = self.table("training", "accuracy", "--data", self.folder, "--steps", 20,
                          "--every", 2)
        self.assertEqual(len(rows), 5)
        for row in rows:
            self.assertGreater(float(row["`every=2`"]), 0.3, row)


if __name__ == "__main__":
    PROGRAMS = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
