#!/usr/bin/env python3
"""`starling-bench hogwild`, `gradient` and `language`: one row per side, after all results agree.
Also the table of `starling-bench headline`, from made-up figures.

Argument: the folder of the built programs.
"""

import glob
import math
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

ROOT = pathlib.Path(__file__).resolve().parents[2]
DATA = ROOT / "data"
sys.path[:0] = [str(ROOT / "tools"), str(ROOT / "tools/bench"), str(ROOT / "tests/processes")]

import headline_table  # noqa: E402 (after the path)
from launcher.project import RunError  # noqa: E402
from torch_environment import torch_python  # noqa: E402
from troubles import Training  # noqa: E402


def bench(*options):
    return subprocess.run([PROGRAMS / "starling-bench", *options], text=True, capture_output=True,
                          check=False, timeout=280)


def rows(text):
    return [[cell.strip() for cell in line.strip("|").split("|")]
            for line in text.splitlines() if line.startswith("|") and "---" not in line]


class Hogwild(unittest.TestCase):
    def test_each_way_to_share_parameters_has_a_row_and_so_has_each_solver_of_liblinear(self):
        done = bench("hogwild", "--data", DATA / "heart_scale.libsvm", "--l2", "1e-3", "--passes",
                     "1", "--epochs", "8", "--threads", "1,3")
        self.assertEqual(done.returncode, 0, done.stderr)
        table = rows(done.stdout)
        for sharing in ("hogwild", "atomic", "striped", "locked"):
            found = [row for row in table if row[0] == sharing]
            self.assertEqual([row[1] for row in found], ["1", "3"])
            for row in found:
                self.assertGreater(float(row[3]), 0)
        if "LIBLINEAR: " in done.stdout:
            print(f"SKIPPED: {done.stdout.splitlines()[-1]}", file=sys.stderr, flush=True)
            return
        solvers = [row for row in table if row[0].startswith("LIBLINEAR")]
        self.assertEqual(len(solvers), 2)
        for row in solvers:  # the smallest tolerance reaches every gap
            self.assertNotIn("-", row[1:])

    def test_a_wrong_call_ends_with_code_2(self):
        for words in ([], ["--data", "/nowhere"], ["--data", __file__, "--threads", "x"]):
            done = bench("hogwild", *words)
            self.assertEqual(done.returncode, 2, words)
            self.assertEqual(done.stdout, "")


class Gradient(unittest.TestCase):
    def test_the_gradients_agree_and_the_table_has_all_times(self):
        if subprocess.run(["python3", "-c", "import numpy, sklearn, torch"], capture_output=True,
                          check=False).returncode:
            print("SKIPPED: no numpy, sklearn or torch for python3", file=sys.stderr, flush=True)
            raise unittest.SkipTest("no numpy, sklearn or torch for python3")
        done = bench("gradient", "--data", DATA, "--only", "digits", "--passes", "1", "--repeats",
                     "1")
        self.assertEqual(done.returncode, 0, done.stderr)
        head, row = rows(done.stdout)
        self.assertEqual(len(row), len(head))
        starling, sklearn, torch, to_sklearn, to_torch = map(float, row[1:6])
        self.assertAlmostEqual(to_sklearn, sklearn / starling, delta=0.02 * to_sklearn)
        self.assertAlmostEqual(to_torch, torch / starling, delta=0.02 * to_torch)


class Language(unittest.TestCase):
    def test_distant_hosts_make_the_steps_together_and_learn(self):
        python = os.environ.get("STARLING_BENCH_TORCH_PYTHON", "/usr/bin/python3")
        probe = ["unshare", "--net", "--map-root-user", "--pid", "--fork", "--mount-proc", python,
                 "-c", "import torch; open('/dev/net/tun', 'r+b', 0)"]
        if subprocess.run(probe, capture_output=True, check=False).returncode:
            print("SKIPPED: no torch, namespaces or TUN device", file=sys.stderr, flush=True)
            raise unittest.SkipTest("no torch, namespaces or TUN device")
        with tempfile.TemporaryDirectory() as folder:
            text, svg = pathlib.Path(folder, "text.txt"), pathlib.Path(folder, "loss.svg")
            text.write_bytes(b"abcdefgh" * 20_000)
            done = bench("language", "--text", text, "--hosts", "unequal", "--line", "1", "--ways",
                         "lattice", "--processes", "2", "--steps", "30", "--width", "16", "--seeds",
                         "1", "--svg", svg)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn("slow_links=True, pairwise", svg.read_text("utf-8"))
        row = dict(zip(*rows(done.stdout), strict=True))
        self.assertGreaterEqual(int(row["batches"]), 60)
        self.assertLess(float(row["validation loss"]), math.log(8) - 0.2)

    def test_ddp_cannot_run_on_distant_hosts(self):
        done = bench("language", "--text", __file__, "--hosts", "calm", "--ways", "ddp")
        self.assertEqual((done.returncode, done.stdout), (2, ""))


class WithTorch(unittest.TestCase):
    def setUp(self):
        python = os.environ.get("STARLING_BENCH_TORCH_PYTHON", "/usr/bin/python3")
        if subprocess.run([python, "-c", "import torch"], capture_output=True,
                          check=False).returncode:
            raise unittest.SkipTest("no torch")

    @unittest.skipIf(os.geteuid() != 0, "the headline needs root")
    def test_the_headline_can_start_the_job_of_another_benchmark(self):
        with tempfile.NamedTemporaryFile() as text:
            text.write(20 * pathlib.Path(__file__).read_bytes())
            text.flush()
            done = bench("headline", "--quick", "--rows", "language", "--text", text.name)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex(done.stdout, r"a small transformer .* its bytes")

    def test_the_headline_does_not_compare_with_the_reference_blas(self):
        folders = glob.glob("/usr/lib/*/blas") + glob.glob("/usr/lib/*/lapack")
        if len(folders) != 2:
            self.skipTest("there is no reference BLAS")
        with mock.patch.dict(os.environ, LD_LIBRARY_PATH=":".join(folders)):
            done = bench("headline", "--quick", "--rows", "fit")
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertIn("no tuned BLAS", done.stderr)
        self.assertNotIn("logistic regression", done.stdout)

    def test_the_row_of_size_has_the_time_the_pass_and_the_memory(self):
        with mock.patch.dict(os.environ, STARLING_BENCH_TORCH_PYTHON=str(torch_python())):
            done = bench("size", "--cases", "loopback", "--steps", "2")
        self.assertEqual(done.returncode, 0, done.stderr)
        row = dict(zip(*rows(done.stdout), strict=True))
        self.assertTrue(0 < float(row["time"].rstrip("%")) < 100, row)
        self.assertGreater(float(row["pass"]), 1)
        self.assertLess(float(row["copies in `close()`"]), 3.7)


def training(seconds, periods=1000, reached=True, failed=False, pause=0.1):
    return Training([(0, 2.3), (seconds, 0.25)], reached, failed, periods, pause)


def verdict(row):
    """Where Starling is better, and where it is worse."""
    return rows(row)[0][2:]


class Headline(unittest.TestCase):
    def test_the_ratio_decides_the_column_and_a_tie_is_no_win(self):
        row = headline_table.times("task", "other", {"a": (1, 4), "b": (6, 2), "c": (2, 2)})
        self.assertEqual(len(rows(row)[0]), len(rows(headline_table.HEAD)[0]))
        self.assertEqual(verdict(row),
                         ["0.25 of its time a", "3.0 times its time b; 1.0 times its time c"])

    def test_bytes_and_loss_can_each_be_on_either_side(self):
        self.assertEqual(verdict(headline_table.slow_links(4, (5, 600), (1.53, 1.5))),
                         ["1/120 of its bytes", "a 2.0 % higher loss"])
        self.assertEqual(verdict(headline_table.slow_links(4, (9, 6), (1.47, 1.5))),
                         ["a 2.0 % lower loss", "1.5 times its bytes"])

    def test_a_lead_that_gossip_also_has_without_troubles_is_no_win(self):
        better, worse = verdict(headline_table.troubles(
            16, (training(10), training(30)), (training(100), training(110)),
            (training(50), training(30))))
        self.assertEqual(better, "in no figure")
        self.assertIn("gossip takes 3.0 times as long (10 s to 30 s), and the all-reduce 1.1 times",
                      worse)

    def test_an_all_reduce_at_its_limit_gives_a_bound_and_its_calm_run_gives_the_steps(self):
        better, worse = verdict(headline_table.troubles(
            16, (training(10), training(15, 1400)), (training(25), training(150, 300, False)),
            (training(50, 6000), training(30, 1500))))
        self.assertIn("the all-reduce over 6.0 times as long (25 s to over 150 s)", better)
        self.assertEqual(worse, "1.4 times its steps for the same loss; "
                                "4.0 times its steps with very different data")

    def test_gossip_at_its_limit_wins_nothing(self):
        late = training(150, 500, reached=False)
        better, worse = verdict(headline_table.troubles(
            16, (training(100), late), (training(10), training(100)), (late, training(30))))
        self.assertEqual(better, "in no figure")
        self.assertIn("over 0.50 of its steps with very different data", worse)

    def test_a_calm_run_at_its_limit_gives_no_row(self):
        done, late = training(10), training(150, reached=False)
        with self.assertRaises(RunError):
            headline_table.troubles(16, (done, done), (late, late), (done, done))

    def test_a_death_is_a_win_only_if_starling_alone_finishes(self):
        failed = training(4, reached=False, failed=True, pause=0.5)
        self.assertEqual(verdict(headline_table.death(8, training(20, pause=3), failed)),
                         ["the others finish; with Gloo, they fail",
                          "they continue after 3.0 s, while Gloo reports its error after 0.5 s"])
        for both in failed, training(20):
            self.assertEqual(verdict(headline_table.death(8, both, both))[0], "in no figure")


if __name__ == "__main__":
    PROGRAMS = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
