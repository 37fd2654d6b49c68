#!/usr/bin/env python3
"""`starling compare` with the real simulator, and its charts.

usage: compare_test.py DIR    DIR contains starling-sim
"""

import csv
import json
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tools"))

from launcher import collectives  # noqa: E402
from launcher.charts import chart, in_bytes, in_seconds, plain, spread  # noqa: E402

PROGRAMS = pathlib.Path(sys.argv.pop(1) if len(sys.argv) > 1 else ROOT / "build/release/bin")
CONFIG = ROOT / "configs/reference_quadratic.toml"


class Compare(unittest.TestCase):
    config = CONFIG

    def setUp(self):
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.out = pathlib.Path(scratch.name, "out")

    def command(self, *options):
        command = [sys.executable, ROOT / "tools/compare", self.config, "--bin", PROGRAMS]
        return [*map(str, command), "--out", str(self.out), *options]

    def compare(self, *options, code=0):
        done = subprocess.run(
            self.command(*options), capture_output=True, text=True, timeout=120, check=False
        )
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def results(self, *options):
        return json.loads(self.compare("--json", *options).stdout)

    def simulated(self, *settings):
        """The summary of one run, straight from the simulator."""
        command = [PROGRAMS / "starling-sim", "--config", CONFIG, "--json"]
        command += [word for setting in settings for word in ("--set", setting)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        return json.loads(done.stdout)

    def test_three_ways_in_virtual_time(self):
        """A step takes the work, and two hops, one hop or none. Only pairwise skips a slow node."""
        options = ("--ways", "exact,step,pairwise", "--graphs", "complete", "--set",
                   "stop.steps=100", "--compute-time", "100ms", "--latency", "25ms")
        for more, steps_s in (((), (0.15, 0.125, 0.1)), (("--slow", "2:5"), (0.55, 0.5, 0.1))):
            for run, step_s in zip(self.results(*options, *more), steps_s, strict=True):
                self.assertEqual((run["status"], run["step"]), ("all steps done", 100))
                self.assertAlmostEqual(run["seconds"] / (100 * step_s), 1, delta=0.1, msg=run)
        with open(self.out / "compare.csv", encoding="utf-8") as file:
            times = [float(row["seconds"]) for row in csv.DictReader(file) if row["way"] == "step"]
        self.assertEqual((times[0], times), (0, sorted(set(times))))
        self.assertIn("virtual time", (self.out / "compare.svg").read_text("utf-8"))
        self.assertIn("none of exact", self.compare("--ways", "fast", code=2).stderr)

    def test_every_combination_has_the_results_of_its_own_run(self):
        found = self.results("--algorithms", "extra,mudag", "--graphs", "ring,torus",
                             "--sweep", "objective.kappa=10,100")
        self.assertEqual(len(found), 8)
        for one in found:
            alone = self.simulated(
                f"shared.algorithm.kind={one['algorithm']}", f"shared.topology.kind={one['graph']}",
                f"shared.objective.kappa={one['kappa']}",
            )
            self.assertEqual(one["status"], "converged")
            for key, same in (("step", "steps"), ("gossip_steps", "gossip_steps"),
                              ("bytes", "bytes_sent"), ("objective", "objective")):
                self.assertEqual(one[key], alone[same], one)
            self.assertLess(one["gap"], 1e-9)

    def test_a_sweep_of_mixing_keeps_one_algorithm_and_names_it(self):
        self.config = self.out.parent / "run.toml"
        self.config.write_text('[shared]\nobjective.kind = "reference_logistic"\n'
                               "topology.nodes = 8\nstop.steps = 20\n", encoding="utf-8")
        for options, algorithms in (
            (("--sweep", "mixing.acceleration=chebyshev,none"), ["gossip_lbfgs"] * 2),
            (("--sweep", "mixing.steps=auto,1", "--set", "mixing.acceleration=none"),
             ["exact_diffusion"] * 2),
            (("--sweep", "compression.codec=none,dither,top_k"), ["gradient_tracking"] * 3),
            (("--sweep", "mixing.acceleration=chebyshev,none", "--algorithms", "auto,extra"),
             ["auto (gossip_lbfgs)"] * 2 + ["extra"] * 2),
            (("--graphs", "ring,star"), ["newton"] * 2),
        ):
            done = self.compare("--json", *options)
            self.assertEqual([run["algorithm"] for run in json.loads(done.stdout)], algorithms)
            self.assertNotIn("warning", done.stderr)
        done = self.compare("--sweep", "optimizer.momentum=0.5", "--graphs", "ring,star")
        self.assertRegex(done.stdout, r"^algorithm +graph.*\nnewton +ring")
        self.assertEqual(done.stderr.count("shared.optimizer.momentum = 0.5: has no effect"), 1)

    def test_the_table_marks_diverged_runs_and_exhausted_budgets(self):
        text = self.compare("--sweep", "algorithm.step_size=0.001,3", "--seeds", "1..2").stdout
        self.assertRegex(text, r"0.001 +out of budget +20,000")
        self.assertRegex(text, r"3 +diverged +-")

    def test_seeds_draw_other_graphs_unless_the_graph_has_its_own_seed(self):
        options = ("--graphs", "random_matching", "--algorithms", "gradient_tracking", "--seeds",
                   "1..3", "--set", "stop.steps=5", "--set", "mixing.steps=1")
        for more, graphs in (((), 3), (("--set", "topology.seed=1"), 1)):
            errors = {run["consensus_error"] for run in self.results(*options, *more)}
            self.assertEqual(len(errors), graphs)

    def test_a_diverged_run_does_not_flatten_the_others_and_a_linear_rate_is_straight(self):
        self.compare("--sweep", "algorithm.step_size=0.5,1,1e9")
        page = (self.out / "compare.html").read_text("utf-8")
        self.assertIsNone(re.search(r">10[⁰¹²³⁴⁵⁶⁷⁸⁹]+<", page))  # no tick of a million or more
        self.assertIn("logarithmic axis", page)
        first = re.search(r'points="(.*?)"', (self.out / "compare.svg").read_text("utf-8"))[1]
        curve = [tuple(map(float, point.split(","))) for point in first.split()]
        (x0, y0), (x1, y1), (x2, y2) = (
            min(curve, key=lambda point: abs(point[0] - at)) for at in (400, 480, 560))
        self.assertAlmostEqual((y1 - y0) / (x1 - x0), (y2 - y1) / (x2 - x1), delta=0.05)

    def test_a_missing_file_is_not_blamed_on_an_option(self):
        self.config = self.out / "absent.toml"
        error = self.compare(code=2).stderr
        self.assertIn("absent.toml", error)
        self.assertNotIn("--config", error)

    def test_the_csv_has_a_line_for_each_point_and_the_page_needs_no_network(self):
        self.compare("--algorithms", "extra,exact_diffusion", "--seeds", "1..3", "--over", "bytes")
        with open(self.out / "compare.csv", encoding="utf-8", newline="") as file:
            lines = list(csv.DictReader(file))
        self.assertEqual({line["seed"] for line in lines}, {"1", "2", "3"})
        self.assertEqual([line["step"] for line in lines[:3]], ["0", "1", "2"])
        page = (self.out / "compare.html").read_text("utf-8")
        outside = r"""(src|href)\s*=\s*(?!["']?data:)|@import|<script|url\("""
        self.assertIsNone(re.search(outside, page))
        self.assertEqual(page.count("save as SVG"), 10)  # two figures over five axes
        self.assertIn('id="over-bytes" checked', page)
        self.assertIn("bytes sent by all nodes", (self.out / "compare.svg").read_text("utf-8"))

    def test_an_unknown_name_is_refused_with_the_allowed_ones(self):
        for options, value, allowed in (
            (["--algorithms", "extra,extr"], "extr", "exact_diffusion"),
            (["--graphs", "all_reduce_rng"], "all_reduce_rng", "all_reduce_ring"),
            (["--sweep", "mixing.step=1,2"], "shared.mixing.step", "acceleration"),
        ):
            error = self.compare(*options, code=2).stderr
            self.assertIn(value, error)
            self.assertIn(allowed, error)
            self.assertFalse(self.out.exists())

    def test_a_combination_that_cannot_run_does_not_stop_the_others(self):
        done = self.compare("--algorithms", "extra,gradient_tracking", "--graphs", "base_graph")
        self.assertRegex(done.stdout, r"extra +base_graph +refused")
        self.assertRegex(done.stdout, r"gradient_tracking +base_graph +converged")
        self.assertIn("extra, base_graph: shared.", done.stderr)

    def test_ctrl_c_ends_all_runs_and_keeps_the_finished_ones(self):
        options = ("--jobs", "1", "--sweep", "stop.steps=10,1000000000", "--set",
                   "shared.algorithm.step_size=1e-9", "--json")
        with subprocess.Popen(self.command(*options), stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, text=True) as process:
            deadline, endless = time.monotonic() + 60, None
            while endless is None and time.monotonic() < deadline:
                children = pathlib.Path(f"/proc/{process.pid}/task/{process.pid}/children")
                for child in children.read_text().split():
                    try:
                        words = pathlib.Path(f"/proc/{child}/cmdline").read_bytes()
                    except (FileNotFoundError, ProcessLookupError):  # the short run has just ended
                        continue
                    if b"--curve" in words and b"steps=1000000000" in words:
                        endless = pathlib.Path(f"/proc/{child}")
                time.sleep(0.01)
            process.send_signal(signal.SIGINT)
            output, errors = process.communicate(timeout=60)
        self.assertEqual(process.returncode, 130)
        self.assertIn("stopped after 1 of 2 runs", errors)
        self.assertEqual([run["step"] for run in json.loads(output)], [10])
        self.assertFalse(endless.exists())

    def test_an_all_reduce_takes_the_steps_of_an_exact_mean_and_its_own_bytes(self):
        kinds = ("complete", *collectives.COLLECTIVES)
        found = {run["graph"]: run for run in self.results(
            "--graphs", ",".join(kinds), "--set", "shared.mixing.steps=1")}
        self.assertEqual(len({run["step"] for run in found.values()}), 1)
        exact = found["complete"]
        for kind, vectors, rounds in (("ring", 14, 14), ("tree", 14, 6), ("butterfly", 24, 3)):
            run = found[f"all_reduce_{kind}"]
            self.assertAlmostEqual(run["bytes"] / exact["bytes"], vectors / 56, places=6)
            self.assertEqual(run["gossip_steps"], rounds * exact["gossip_steps"])


    def test_an_all_reduce_is_exact_if_the_nodes_have_different_numbers_of_rows(self):
        """dgd_atc has a bias with every other mix."""
        self.config = ROOT / "configs/quickstart.toml"
        found = self.results(
            "--graphs", "complete,all_reduce_ring", "--algorithms", "dgd_atc", "--set",
            "objective.l2=0.1", "--set", "objective.partition=sizes:powerlaw", "--set",
            "mixing.acceleration=none", "--set", "mixing.steps=1",
        )
        self.assertEqual([run["status"] for run in found], ["out of budget", "converged"])


class Collectives(unittest.TestCase):
    def test_every_node_ends_with_the_sum_of_all_nodes(self):
        for name, collective in collectives.COLLECTIVES.items():
            for n in range(2, 20):
                values = [[{i} for _ in range(n)] for i in range(n)]
                values.append([set() for _ in range(n)])  # the server
                for messages in collective(n):
                    sent = [(m, [values[m.sender][piece] for piece in m.pieces]) for m in messages]
                    for m, pieces in sent:
                        for piece, nodes in zip(m.pieces, pieces, strict=True):
                            own = values[m.receiver][piece] if m.adds else set()
                            self.assertFalse(own & nodes, f"{name} counts a node twice")
                            values[m.receiver][piece] = own | nodes
                for pieces in values[:n]:
                    self.assertEqual(pieces, [set(range(n))] * n, f"{name} of {n}")

    def test_the_costs_are_those_of_the_literature(self):
        n, log = 16, 4
        expected = {  # rounds, messages, vectors, vectors of the busiest node
            "all_reduce_ring": (2 * (n - 1), 2 * n * (n - 1), 2 * (n - 1), 2 * (n - 1) / n),
            "all_reduce_tree": (2 * log, 2 * (n - 1), 2 * (n - 1), 2 * log),
            "all_reduce_butterfly": (log, n * log, n * log, log),
            "all_reduce_hierarchy": (3, 3 * (n - 4), 3 * (n - 4), 3 * (4 - 1)),
            "parameter_server": (2, 2 * n, 2 * n, 2 * n),
        }
        for name, (rounds, messages, sent, busiest) in expected.items():
            cost = collectives.cost(collectives.COLLECTIVES[name], n)
            self.assertEqual((cost.rounds, cost.messages), (rounds, messages), name)
            self.assertAlmostEqual(cost.sent, sent)
            self.assertAlmostEqual(cost.busiest, busiest)


class Charts(unittest.TestCase):
    def pixels(self, svg):
        points = re.search(r'<polyline[^>]* points="([^"]*)"', svg).group(1)
        return [tuple(map(float, point.split(","))) for point in points.split()]

    def test_values_over_several_decades_get_a_logarithmic_axis(self):
        svg = chart("error", [spread("", [[(k, 10.0**-k) for k in range(6)]])], "steps")
        self.assertIn(">10⁻⁵<", svg)
        heights = [y for _, y in self.pixels(svg)]
        gaps = [b - a for a, b in zip(heights, heights[1:])]
        self.assertTrue(all(abs(gap - gaps[0]) < 0.11 for gap in gaps), gaps)

    def test_a_constant_and_a_single_point_are_drawn_and_no_data_gives_no_chart(self):
        self.assertIn("<polyline", chart("", [spread("a", [[(0, 2.0), (9, 2.0)]])], "steps"))
        self.assertIn("<polyline", chart("", [spread("a", [[(0, 0.0)]])], "steps"))
        self.assertEqual(chart("", [spread("a", [[]])], "steps"), "")

    def test_a_long_series_keeps_its_first_and_last_point(self):
        series = spread("a", [[(k, float(k)) for k in range(100_000)]])
        self.assertLess(len(series.points), 400)
        self.assertEqual((series.points[0], series.points[-1]), ((0, 0.0), (99_999, 99_999.0)))

    def test_the_line_is_the_median_and_the_band_spans_all_runs(self):
        runs = [[(0, 1.0), (10, 10.0**k)] for k in (-2, -4, -9)]
        series = spread("a", [*runs[:2], [(0, 1.0), (5, 10.0**-4.5), (10, 1e-9)]])
        at = {x: value for x, value in series.points}
        self.assertAlmostEqual(at[5], 1e-2)
        self.assertAlmostEqual(at[10], 1e-4)
        self.assertEqual(series.band[-1], (10, 1e-9, 1e-2))

    def test_ticks_are_easy_to_read(self):
        self.assertEqual([plain(v) for v in (0.0, 0.05, 20_000.0, 1e7, 3e-9)],
                         ["0", "0.05", "20,000", "10⁷", "3·10⁻⁹"])
        self.assertEqual((in_bytes(2e6), in_seconds(0.02)), ("2 MB", "20 ms"))


if __name__ == "__main__":
    unittest.main()
