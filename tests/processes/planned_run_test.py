#!/usr/bin/env python3
"""graph plan --links --config: one answer for the whole run. The simulator is its oracle."""

import itertools
import json
import random
import re
import shutil
import unittest
import xml.etree.ElementTree as tree

from harness import ROOT, Cluster, heart, run, scratch, toml

MEASURED = ROOT / "tests/releases/links-2/links.csv"  # two labs, each with 20 Mbit/s
FIT = {"shared.objective.kind": "logistic", "shared.objective.l2": 0.01,
       "shared.objective.data": "rows.svm", "shared.objective.features": 3000,
       "shared.stop.steps": 6}
RIVALS = ([], ["mixing.acceleration=relay"], ["topology.kind=exponential"],
          ["topology.kind=complete"])


def drawn_table(draw, nodes):
    """Sites, of which some share a line. A window limits the long links, and one host is weak."""
    site = [draw.randrange(3) for _ in range(nodes)]
    window, weak = draw.choice([0.1, 100]), draw.randrange(2 * nodes)
    rows = []
    for i, j in itertools.combinations(range(nodes), 2):
        delay = 0.2 if site[i] == site[j] else 5 + 10 * (site[i] + site[j])
        rows.append(f"{i},{j},{delay},{min(100, 1e3 * window / delay):.2f}")
    rows += [f"{i},others,,{3 if i == weak else 100}" for i in range(nodes)]
    for members in ([i for i in range(nodes) if site[i] == k] for k in range(3)):
        if len(members) > 1 and draw.random() < 0.6:
            rows.append(f"{' '.join(map(str, members))},others,,{draw.choice([5, 20])}")
    return "from,to,delay_ms,mbit_per_s\n" + "\n".join(rows)


class PlannedRun(unittest.TestCase):
    def setUp(self):
        self.folder = scratch(self) / "project"
        self.folder.mkdir()
        self.config, self.table = self.folder / "run.toml", self.folder / "links.csv"
        self.planned = self.folder / "plan/run.toml"
        shutil.copy(MEASURED, self.table)
        self.configure()

    def configure(self, nodes=8, more="", **keys):
        """The rows use all columns, as a plan assumes."""
        draw, columns = random.Random(1), range(1, (FIT | keys)["shared.objective.features"] + 1)
        (self.folder / "rows.svm").write_text("".join(
            f"{k % 2} " + " ".join(f"{j}:1" for j in sorted({*draw.sample(columns, 9),
                                                             *columns[k::200]})) + "\n"
            for k in range(200)), "utf-8")
        self.config.write_text(toml(FIT | {"shared.topology.nodes": nodes} | keys) + more, "utf-8")

    def plan(self, *words):
        done = run("starling-topology", "plan", "--links", self.table, "--config", self.config,
                   "--output", self.planned.parent, *words)
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)["run"] if "--json" in words else done.stdout

    def step(self, config, *settings):
        """The seconds of a step in the simulator, without those of the start."""
        def seconds(steps):
            done = run("starling-sim", "--config", config, "--executor", "network", "--json",
                       "--links", self.table, "--compute-time", 0,
                       *(f"--set=shared.{one}" for one in (*settings, f"stop.steps={steps}")))
            self.assertEqual(done.returncode, 0, done.stderr)
            return json.loads(done.stdout)["virtual_seconds"]

        return (seconds(8) - seconds(3)) / 5

    def check_answer(self):
        answer = self.plan("--json")
        planned, rivals = self.step(self.planned), [self.step(self.config, *one) for one in RIVALS]
        self.assertLess(planned, 1.15 * min(rivals), (answer, planned, rivals))
        self.assertAlmostEqual(answer["gain"] / (rivals[0] / planned), 1, delta=0.3,
                               msg=(answer, planned, rivals))
        return answer

    def test_no_standard_choice_is_faster_and_the_gain_is_right(self):
        for seed in range(6):
            draw = random.Random(seed)
            nodes = draw.randint(5, 9)
            self.table.write_text(drawn_table(draw, nodes), "utf-8")
            self.configure(nodes, **{"shared.algorithm.kind": "mudag"} if seed % 3 == 2 else {})
            with self.subTest(seed=seed):
                self.check_answer()

    def test_two_labs_add_up_inside_first_and_the_picture_shows_the_ends_of_links(self):
        self.configure(**{"shared.objective.features": 30_000})
        answer = self.check_answer()
        self.assertEqual(answer["route"], "relay")
        crossing = 30_000 * 64 / 20e6
        # Once up and once down. A second crossing in each direction would take four.
        self.assertLess(answer["step_seconds"], 4 * crossing)
        text = self.plan()
        self.assertRegex(text, r"shared line: 0 2 3 6, [\d.]+ Mbit/s out")
        self.assertIn(f"{answer['gain']:.1f} times as fast as yours", text)
        self.assertIn("It stays connected if any one node dies.", text)
        self.assertIn("It falls apart if one of these nodes dies", self.plan("--survive", "0"))
        picture = tree.parse(self.folder / "plan/topology.svg")
        nodes = [[float(circle.get(key)) for key in ("cx", "cy", "r")]
                 for circle in picture.iterfind(".//*[@class='nodes']//{*}circle")]
        self.assertTrue(nodes)
        for path in picture.iterfind(".//*[@class='edges']/{*}path"):
            a, b, c = (complex(*map(float, xy.split())) for xy in
                       re.findall(r"-?[\d.]+ -?[\d.]+", path.get("d")))
            curve = [(1 - t) ** 2 * a + 2 * t * (1 - t) * b + t * t * c
                     for t in (k / 100 for k in range(101))]
            touched = {(x, y) for x, y, r in nodes for at in curve if abs(at - complex(x, y)) < r}
            self.assertEqual(len(touched), 2, path[0].text)

    def test_the_answer_runs_in_a_moved_project_and_cannot_be_improved(self):
        self.configure(**{"shared.topology.kind": "regular", "shared.topology.degree": 3})
        self.plan("--set", "shared.seed=5")
        self.folder = self.folder.rename(self.folder.with_name("moved"))
        self.config, self.table = self.folder / "plan/run.toml", self.folder / "links.csv"
        self.planned = self.folder / "again/run.toml"
        self.assertIn("seed = 5", self.config.read_text("utf-8"))
        self.assertIn("The choice is your configuration", self.plan())
        self.assertEqual(self.step(self.planned), self.step(self.config))

    def test_the_plan_replaces_no_file_that_the_configuration_needs(self):
        before = self.config.read_text("utf-8")
        self.planned = self.folder / "planned.toml"
        self.plan()
        self.assertEqual(self.config.read_text("utf-8"), before)
        self.assertLess(self.step(self.planned), self.step(self.config))

    def test_a_graph_in_the_folder_of_the_plan_stays(self):
        own = self.folder / "plan/run.edges"
        own.parent.mkdir()
        own.write_text(text := "".join(f"{i} {(i + 1) % 8}\n" for i in range(8)), "utf-8")
        self.plan("--set", f"shared.topology.file={own}")
        self.assertEqual(own.with_name("run.edges.1").read_text("utf-8"), text)

    def test_a_mix_of_a_fixed_length_gets_no_slower_steps(self):
        for keys in ({"shared.synchrony.mode": "async"}, {"shared.compression.codec": "bfloat16"},
                     {"shared.algorithm.kind": "exact_diffusion", "shared.mixing.steps": 1}):
            self.configure(**{"shared.algorithm.kind": "gossip", **keys})
            answer = self.plan("--json")
            gain = self.step(self.config) / self.step(self.planned)
            self.assertAlmostEqual(answer["gain"] / gain, 1, delta=0.3, msg=(keys, answer))

    def test_a_file_on_the_command_line_replaces_the_kind_of_the_configuration(self):
        self.configure(**{"shared.topology.kind": "regular", "shared.topology.degree": 3})
        self.plan()
        self.assertGreater(self.step(self.config, f"topology.file={self.folder}/plan/run.edges"), 0)

    def test_it_times_the_route_of_the_configuration(self):
        self.configure(**{"shared.algorithm.kind": "mudag", "shared.mixing.acceleration": "relay"})
        given = self.plan("--json")["given"]
        self.assertEqual((given["algorithm"], given["route"]), ("mudag", "relay"))
        self.assertAlmostEqual(given["step_seconds"] / self.step(self.config), 1, delta=0.3)

    def test_thin_lines_turn_an_automatic_newton_into_lbfgs(self):
        draw = random.Random(1)
        (self.folder / "rows.csv").write_text("".join(
            ",".join(f"{draw.gauss(0, 1):.2f}" for _ in range(250)) + f",{k % 2}\n"
            for k in range(400)), "utf-8")
        keys = {"shared.objective.kind": "logistic", "shared.objective.data": "rows.csv",
                "shared.topology.nodes": 8}
        for l2, cells, algorithm in ((0.1, "1,1", "lbfgs"), (0, "1,1", "newton"),
                                     (0.1, "50,1000", "newton")):
            self.config.write_text(toml(keys | {"shared.objective.l2": l2}), "utf-8")
            self.table.write_text("from,to,delay_ms,mbit_per_s\n" + "".join(
                f"{i},{j},{cells}\n" for i, j in itertools.combinations(range(8), 2)), "utf-8")
            answer = self.plan("--json")
            self.assertEqual((answer["given"]["algorithm"], answer["algorithm"]),
                             ("newton", algorithm))

    def test_the_data_may_be_on_other_hosts(self):
        self.config.write_text(toml({"shared.objective.kind": "logistic"}), "utf-8")
        self.assertIn("leaves out the gradients", self.plan("--parameters", 30_000))
        self.assertNotIn("data", self.planned.read_text("utf-8"))

    def test_real_nodes_run_the_plan_for_the_hosts_that_are_left(self):
        cluster = Cluster(self, heart(8, **{"shared.stop.steps": 5, "local.start_limit": 3,
                                            "shared.membership.on_death": "drop"}), keys=True)
        dead = {"2", "7"}
        self.table.write_text("".join(
            row for row in MEASURED.read_text("utf-8").splitlines(keepends=True)
            if not dead & set(row.split(",")[:2])), "utf-8")
        self.config = cluster.config_file
        text = self.plan("--parameters", 30_000)
        self.assertIn("not in the table: 2 7\n", text)
        self.assertIn("shared line: 0 3 6,", text)
        for name in "run.edges", "topology.edges":
            done = run("starling-topology", "inspect", "--json", self.planned.with_name(name))
            self.assertEqual(json.loads(done.stdout)["nodes"], 8, done.stderr)
        cluster.config_file = self.planned
        left = [0, 1, 3, 4, 5, 6]
        cluster.start(left).wait(60)
        self.assertEqual({cluster.summary(i)["steps"] for i in left}, {5}, cluster.messages())


if __name__ == "__main__":
    unittest.main()
