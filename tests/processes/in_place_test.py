#!/usr/bin/env python3
"""Python programs that mix in place (docs/embedding.md), as processes with keys."""

import json
import signal
import subprocess
import unittest

import oracles
from embedding_test import PYTHON, Programs, require
from harness import programs, until

# The oracle needs numpy, too.
COMPARE = """
import json, sys, numpy as np
results = [np.load(f"{sys.argv[1]}/results-{i}.npz") for i in range(4)]
def values(size=100_003, kind=np.float32):
    rows = [np.random.default_rng(i).normal(size=size).astype(np.float32) for i in range(4)]
    return np.array(rows).astype(kind).astype(np.float64)
mean = values().mean(0)
wanted = {"plain": mean, "weighted": np.average(values(), 0, range(4)), "part": mean[7:1007],
          "half": values(999, np.float16).mean(0), "finish": mean, "start mean": mean,
          "start 2": values()[2]}
print(json.dumps({name: [len({result[name].tobytes() for result in results}),
                         abs(results[0][name] - x).max()] for name, x in wanted.items()}))
"""
IN_STEP = {"shared.topology.kind": "base_graph", "shared.mixing.steps": 1}
PAIRWISE = {"shared.synchrony.mode": "pairwise"}


class InPlace(unittest.TestCase):
    def setUp(self):
        require("numpy", "python3-numpy")

    def programs(self, name, **config):
        return Programs(self, name, "in_place_programs.py", **config)

    def test_every_kind_of_mean_has_the_right_value_and_equal_bits(self):
        run = self.programs("means").start()
        for told in run.finish():
            self.assertAlmostEqual(told["sent"], 1.5, delta=0.01)
            self.assertAlmostEqual(told["metric"], (20 + 60 + 120) / 10, delta=1e-12)
            self.assertEqual(told["step"], 3, "means and refused calls are no steps")
            for key, words in (("sizes", "different sizes"), ("no_weight", "weight 0"),
                               ("negative", "weight = -1"), ("outside", "not inside x"),
                               ("parts", "different parts")):
                self.assertIn(words, told[key])
        found = json.loads(subprocess.check_output([PYTHON, "-c", COMPARE, run.folder]))
        for name, (versions, error) in found.items():
            self.assertEqual(versions, 1, name)
            self.assertLessEqual(error, {"half": 2e-3, "start 2": 0}.get(name, 1e-6), name)

    def test_a_mix_and_the_end_need_one_copy_and_chunks(self):
        # The default window follows the delay of a link, which a busy machine makes longer. So
        # program_mixing_test.cc checks that window in virtual time.
        for mixer in ("auto", "chebyshev"):
            keys = {"shared.mixing.acceleration": mixer, "local.link_window": 1 << 20}
            for told in self.programs("memory", **keys).start().finish():
                self.assertLess(told["models"], 1.5, mixer)
                self.assertAlmostEqual(told["x"], 2.5, delta=0.1)

    def test_a_stop_marks_the_models_and_finish_gives_one_model_or_none(self):
        for keys in {}, PAIRWISE, {"shared.mixing.steps": 1}:
            run = self.programs("until_stopped", **keys).start()
            run.until_told(0, "a mix", lambda told: told["step"] > 2)
            subprocess.run([programs() / "starling", "stop", run.folder / "run"], check=True,
                           stdout=subprocess.DEVNULL)
            x, = {told["x"] for told in run.finish()}
            self.assertEqual(x is None, "shared.mixing.steps" in keys, keys)
            for name, ending in ("finished", "all steps done"), ("run", "interrupted"):
                for i in range(4):
                    model = (run.folder / name / f"node-{i}/model.safetensors").read_bytes()
                    header, _ = oracles.split_safetensors(model)
                    self.assertEqual(header["__metadata__"]["ending"], ending, keys)

    def test_programs_that_leave_one_after_the_other_all_finish(self):
        results = self.programs("uneven").start().finish()
        self.assertEqual([(told["x"], told["code"]) for told in results],
                         [(5, 0), (15, 0), (10, 0), (20, 0)])
        self.assertEqual(results[3]["members"], [3])

    def test_a_program_that_has_waited_in_a_mean_does_not_pull_the_others_back(self):
        self.assertEqual(self.programs("epochs").start().finish(), [{"x": 40}] * 4)

    def test_an_error_exit_ends_nobody_else_and_a_normal_exit_ends_the_run(self):
        for status, last in ((1, {"step": 20, "members": [1]}),
                             ("no number", {"step": 20, "members": [1]}),
                             (0, {"step": 3, "members": [0, 1]})):
            run = self.programs("exits", **{"shared.topology.nodes": 2,
                                            "shared.topology.kind": "path"})
            (run.folder / "status").write_text(str(status), "utf-8")
            first = run.start(range(2)).nodes.pop(0)
            self.assertEqual(run.finish(), [last])
            until(lambda first=first: first.poll() is not None, 60, "the end of program 0")
            self.assertEqual(first.poll(), 1 if status else 0)

    def test_mixes_continue_without_a_paused_program_and_keep_its_steps(self):
        for mode, codec in (("auto", "none"), ("async", "none"), ("ssp", "bfloat16")):
            keys = {"shared.synchrony.mode": mode, "shared.compression.codec": codec}
            results = self.programs("pause", **keys).start().finish()
            for told in results:
                self.assertEqual(told, results[0])
            for entry in results[0]["x"]:  # each step counts a quarter, however late it is
                self.assertAlmostEqual(entry, 25 / 4, delta=1e-9 if codec == "none" else 0.1)

    def test_finish_brings_the_last_steps_of_programs_that_wait_for_a_slow_one(self):
        for codec in ("none", "bfloat16"):
            keys = {"shared.synchrony.mode": "async", "shared.compression.codec": codec}
            for told in self.programs("tail", **keys).start().finish():
                for entry in told["x"]:
                    self.assertAlmostEqual(entry, 29 / 4, delta=1e-9 if codec == "none" else 0.1)

    def until_members(self, run, node, members):
        seen = len(run.told(node))
        return until(lambda: [told for told in run.told(node)[seen:]
                              if told.get("members") == members][2:], 90, f"members {members}")[0]

    def stop(self, run):
        (run.folder / "stop").touch()
        self.assertEqual(run.finish(), [{"code": 0}] * len(run.nodes))

    def test_a_fifth_process_joins_and_a_killed_one_returns_to_the_larger_cluster(self):
        for security in ("auto", "none"):
            run = self.programs("endless", **{"shared.security": security})
            self.until_members(run.start(), 0, [0, 1, 2, 3])
            told = self.until_members(run.start([4]), 4, [0, 1, 2, 3, 4])
            self.assertEqual((told["size"], told["x"]), (5, told["step"]))
            self.assertAlmostEqual(told["ids"], 2, delta=1e-12)
            run.nodes[1].signal(signal.SIGKILL)
            self.until_members(run, 0, [0, 2, 3, 4])
            self.until_members(run.start([1], "-again"), 1, [0, 1, 2, 3, 4])
            for i in (4, 1):
                first = run.told(i)[0]
                self.assertGreater(first["start"], 2)
                self.assertEqual(first["start"], first["step"])
                self.assertRegex(first["state"], r"^of node \d$")
            self.assertIsNone(run.told(0)[0]["state"])
            for told in run.told(0)[1:]:  # also right after the cluster has grown
                self.assertAlmostEqual(told["step"], told["x"])
            self.stop(run)
            # The files of the five must not make the next job wait for a fifth process.
            (run.folder / "stop").unlink()
            run.nodes.clear()
            told = self.until_members(run.start(label="-next"), 0, [0, 1, 2, 3])
            self.assertEqual(told["size"], 4)
            self.stop(run)

    def test_a_running_job_switches_its_graph(self):
        run = self.programs("endless", **{"local.switch_file": "switch.toml"}).start()
        self.until_members(run, 0, [0, 1, 2, 3])
        (run.folder / "switch.toml").write_text('[shared.topology]\nkind = "star"\n', "utf-8")
        log = run.folder / "run/node-0/log.txt"
        until(lambda: "switched at step" in log.read_text("utf-8"), 60, "the switch")
        self.until_members(run, 0, [0, 1, 2, 3])
        before, after = run.told(0)[-2:]
        self.assertEqual((after["x"], after["ids"]), (after["step"], 1.5))
        self.assertGreater(after["sent"] - before["sent"], 3 * 8000, "the hub serves three nodes")
        self.stop(run)

    def test_a_job_that_gossips_switches_its_graph(self):
        for keys, kind in ((IN_STEP, "random_matching"), (PAIRWISE, "star"), ({}, "base_graph")):
            run = self.programs("endless", **keys, **{"local.switch_file": "switch.toml"}).start()
            self.until_members(run, 0, [0, 1, 2, 3])
            (run.folder / "switch.toml").write_text(f'shared.topology.kind = "{kind}"\n', "utf-8")
            for i in range(4):
                log = run.folder / f"run/node-{i}/log.txt"
                until(lambda: "switched at step" in log.read_text("utf-8"), 60, "the switch")
            told = self.until_members(run, 0, [0, 1, 2, 3])
            self.assertAlmostEqual(told["x"], told["step"], delta=1 if keys is PAIRWISE else 1e-9)
            self.stop(run)

    def test_a_job_that_gossips_grows_and_survives_a_death(self):
        for keys in (IN_STEP, PAIRWISE):
            run = self.programs("endless", **keys)
            self.until_members(run.start(), 0, [0, 1, 2, 3])
            self.until_members(run.start([4]), 4, [0, 1, 2, 3, 4])
            run.nodes[1].signal(signal.SIGKILL)
            self.until_members(run, 0, [0, 2, 3, 4])
            self.until_members(run.start([1], "-again"), 1, [0, 1, 2, 3, 4])
            for i in (4, 1):
                self.assertGreater(run.told(i)[0]["start"], 2)
                self.assertRegex(run.told(i)[0]["state"], r"^of node \d$")
            self.stop(run)

    def test_gossip_keeps_every_change_with_parts_and_values_of_16_bits(self):
        for keys in (IN_STEP, PAIRWISE):
            run = self.programs("gossip", **keys).start()
            run.finish()
            for i in range(4):
                for told, first, error in zip(run.told(i), run.told(0), (1e-12, 0.1), strict=True):
                    self.assertEqual((told["x"], told["metric"]), (first["x"], 1.5))
                    self.assertLess(max(abs(entry - 20 / 4) for entry in told["x"]), error)
                    if keys is PAIRWISE:
                        self.assertEqual(told["transfers"]["lost"], 0)
                        self.assertGreater(told["transfers"]["completed"], 0)

    def test_a_checkpoint_resumes_its_own_job_and_refuses_another(self):
        for keys, kind in (({}, "float64"), (IN_STEP, "float16"), (PAIRWISE, "float32")):
            run = self.programs("checkpoints", **keys, **{"shared.membership.checkpoint_every": 10})
            (run.folder / "type").write_text(kind, "utf-8")
            run.start().finish()
            for i in range(4):
                first, again, other = run.told(i)
                self.assertEqual((first["start"], first["step"], first["mean"]), (0, 0, 1.5))
                self.assertEqual((again["step"], again["mean"]), (25, 1.5))
                # In pairwise gossip, the speeds decide whose file has the most progress.
                files = [oracles.read_safetensors(run.folder / f"saved-{k}")["model"][1][0]
                         for k in range(4)]
                self.assertIn(again["start"], files if keys is PAIRWISE else [25])
                self.assertRegex(other["refusal"], "checkpoints/step-.*other values of x")

    def test_checkpoints_keep_the_outer_momentum_and_the_error_of_a_codec(self):
        for keys, error in (({"shared.outer.kind": "nesterov"}, 0), (
                {"shared.outer.kind": "adam", "shared.compression.codec": "bfloat16"}, 0),
                ({"shared.compression.codec": "sparse"}, 0.2)):
            run = self.programs("coded_checkpoints", **keys,
                                **{"shared.membership.checkpoint_every": 10})
            run.start().finish()
            whole, _, resumed = run.told(1)
            self.assertEqual((whole["first"], resumed["first"]), (0, 20))
            differences = [abs(a - b) for a, b in zip(whole["x"], resumed["x"])]
            # A coarse codec leaves a part of the change in x, which a restart does not have.
            self.assertLessEqual(sum(differences), error * sum(map(abs, whole["x"])), keys)

    def test_all_calls_work_with_a_robust_rule_and_none_lets_a_lie_into_a_model(self):
        run = self.programs("robust", **{"shared.mixing.aggregator": "coordinate_median",
                                         "shared.topology.kind": "complete"})
        run.start().finish()
        for i in (1, 2, 3):
            for told in run.told(i):
                self.assertEqual((told["first"], told["metric"]), ([2.5] * 6, 1.5))
                self.assertEqual(told["last"], [i] * 6)
                self.assertIn("no rule can check it", told["weight"])

    def test_programs_that_wait_for_a_slow_one_are_told_once_what_to_set(self):
        run = self.programs("advice").start()
        for i, told in enumerate(run.finish()[:3]):
            self.assertRegex(told["advice"], r"% of its time for node 3, .*mode = .pairwise")
            self.assertEqual(run.nodes[i].errors(), f"starling: {told['advice']}\n")


if __name__ == "__main__":
    unittest.main()
