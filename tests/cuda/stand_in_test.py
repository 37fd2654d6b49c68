#!/usr/bin/env python3
"""Runs the real host code and nvcc's PTX of the CUDA module on the stand-in of stand_in/."""

import json
import os
import pathlib
import shutil
import subprocess
import sys
import unittest
from unittest import mock

import steps_on_gpu

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "processes"))

from harness import Cluster, heart, programs, run, scratch  # noqa: E402
from optimum_test import check_optimum, configuration, problem  # noqa: E402

BROKEN_RULE = 70  # the exit code of the stand-in
Counters = dict[str, int]


def module(name: str) -> pathlib.Path:
    return programs().parent / "stand_in" / name / "libstarling_cuda.so"


def twins(name: str, *cases: str) -> subprocess.CompletedProcess[str]:
    """Compares a module with the built-in objectives."""
    return run("twins", "--brief", module(name), *cases, seconds=1200)


def failed_claims(done: subprocess.CompletedProcess[str]) -> list[str]:
    return [line.split("\t")[1] for line in done.stdout.splitlines() if line.startswith("FAILED")]


def launches(counters: Counters) -> Counters:
    return {name: count for name, count in counters.items() if name.startswith("kernel ")}


def idle_kernels(counters: Counters) -> list[str]:
    return [name for name, count in launches(counters).items() if count == 0]


class StandInCase(unittest.TestCase):
    def setUp(self) -> None:
        self.report_folder = scratch(self)
        self.set_environment(STARLING_STAND_IN_REPORTS=str(self.report_folder))

    def set_environment(self, **values: str) -> None:
        self.enterContext(mock.patch.dict(os.environ, values))

    def reports(self) -> list[Counters]:
        """The counters of each process that has used the stand-in."""
        return [json.loads(path.read_text("utf-8")) for path in self.report_folder.iterdir()]


class Kernels(StandInCase):
    def test_all_kernels_run_and_agree_with_the_built_in_objectives(self) -> None:
        done = twins("unchanged")
        self.assertEqual(done.returncode, 0, f"{failed_claims(done)}\n{done.stderr}")
        (counters,) = self.reports()
        self.assertTrue(launches(counters))
        self.assertEqual(idle_kernels(counters), [], "add a case for these to twin_cases.h")
        for name in ("graph launches", "products that allow tf32", "products that allow bf16"):
            self.assertIn(name, counters)
        self.assertEqual(counters["releases"], counters["allocations"])
        claims = sum(line.startswith("ok") for line in done.stdout.splitlines())
        print(f"{claims} claims, {len(launches(counters))} kernels", file=sys.stderr)

    def test_the_report_names_kernels_that_never_ran(self) -> None:
        self.assertEqual(twins("unchanged", "logistic_dense").returncode, 0)
        (counters,) = self.reports()
        self.assertTrue(any("Gelu" in name for name in idle_kernels(counters)))
        self.assertFalse(any("weigh_rows" in name for name in idle_kernels(counters)))

    def test_the_host_sleeps_while_it_waits(self) -> None:
        self.assertEqual(twins("unchanged", "logistic_dense").returncode, 0)
        (counters,) = self.reports()
        self.assertIn("sleeping waits", counters)
        self.assertNotIn("spinning waits", counters)


class PlantedBugs(unittest.TestCase):
    """Each bug of stand_in/plant_bug.py fails a case that the unchanged module passes."""

    def with_bug(self, bug: str, case: str, code: int) -> subprocess.CompletedProcess[str]:
        control = twins("unchanged", case)
        self.assertEqual(control.returncode, 0, control.stdout + control.stderr)
        done = twins(bug, case)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def test_an_upload_that_does_not_wait_for_its_buffer(self) -> None:
        """Later uploads overwrite the indices of sparse rows, so a kernel leaves its arrays."""
        done = self.with_bug("upload_without_wait", "large_copies", BROKEN_RULE)
        self.assertRegex(done.stderr, "not on the device|out of bounds")

    def test_a_wrong_offset_in_a_copy_of_several_pieces(self) -> None:
        self.assertEqual(twins("wrong_piece", "logistic_dense").returncode, 0)
        done = self.with_bug("wrong_piece", "large_copies", 1)
        self.assertIn("large_copies, float64: gradient", failed_claims(done))

    def test_a_download_that_does_not_wait_for_the_device(self) -> None:
        done = self.with_bug("download_without_wait", "logistic_dense", 1)
        self.assertIn("logistic_dense, float64: gradient", failed_claims(done))

    def test_lanes_that_do_not_wait_for_each_other(self) -> None:
        done = self.with_bug("missing_barrier", "logistic_sparse", BROKEN_RULE)
        self.assertRegex(done.stderr, "a race between two threads of .*gather_rows")

    def test_a_wrong_index(self) -> None:
        claims = failed_claims(self.with_bug("wrong_index", "logistic_dense", 1))
        self.assertIn("logistic_dense, float64: Hessian", claims)
        self.assertEqual([claim for claim in claims if "Hessian" not in claim], [])

    def test_an_index_beyond_the_end(self) -> None:
        done = self.with_bug("index_beyond_end", "logistic_dense", BROKEN_RULE)
        self.assertRegex(done.stderr, r"out of bounds: 8 bytes at offset (\d+) of \1\n")


class Staging(StandInCase):
    def example(self, name: str) -> subprocess.CompletedProcess[str]:
        self.set_environment(STARLING_TOKEN=run("starling", "token").stdout.strip())
        script = pathlib.Path(__file__).with_name("example_twins.py")
        return subprocess.run([sys.executable, script, module(name).with_name("descent")],
                              capture_output=True, text=True, timeout=600)

    def test_the_example_has_the_bits_of_its_twin_on_the_cpu(self) -> None:
        done = self.example("staging")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        on_gpu = [counters for counters in self.reports() if not idle_kernels(counters)]
        self.assertEqual([len(launches(counters)) for counters in on_gpu], [2, 2])
        self.assertFalse(any("spinning waits" in counters for counters in on_gpu))

    def test_a_missing_wait_for_the_stream_fails(self) -> None:
        done = self.example("staging_without_wait")
        self.assertEqual(failed_claims(done), ["the example in CUDA C++"], done.stderr)
        self.assertIn("is not finite", done.stdout)  # as new pinned memory is, on the stand-in

    def test_the_calls_for_a_device(self) -> None:
        done = subprocess.run([module("staging").with_name("device_calls")], cwd=scratch(self),
                              capture_output=True, text=True, timeout=600)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)


class ProgramsCase(StandInCase):
    def setUp(self) -> None:
        """The programs load the module from their own folder, so the tests use copies of them."""
        super().setUp()
        folder = scratch(self)
        for file in (programs() / "starling-node", programs() / "starling-sim",
                     module("unchanged")):
            shutil.copy2(file, folder)
        self.set_environment(STARLING_BIN=str(folder))


class LocalSteps(ProgramsCase):
    """Counts the work of the cases that tools/gpu-check times, at a smaller size."""

    BATCH, ROWS, STEPS = 8, 64, 3
    COUNTED = ("launches", "waits", "copied bytes", "visited values")

    def of_run(self, keys: dict[str, object], mixes: int) -> Counters:
        steps_on_gpu.run_starling(programs(), "cuda", keys, mixes)
        (counters,) = self.reports()
        next(self.report_folder.iterdir()).unlink()
        of_losses = sum(n for name, n in launches(counters).items() if "6Values" in name)
        kernels = sum(launches(counters).values())
        return counters | {"launches": kernels + counters.get("products", 0),
                           "waits": counters["sleeping waits"], "sums of losses": of_losses}

    def of_mix(self, name: str, rows: int = ROWS, steps: int = STEPS,
               kind: str = "adam") -> Counters:
        """The counts of the second mix of a run, with its local steps."""
        case = steps_on_gpu.CASES[name]
        keys = case.keys | steps_on_gpu.write_rows(scratch(self), case.sparse, rows,
                                                   500 if case.sparse else 64)
        keys |= {"algorithm.batch": self.BATCH, "algorithm.local_steps": steps,
                 "optimizer.kind": kind}
        if "objective.hidden" in keys:
            keys["objective.hidden"] = "16,16"
        short, long = self.of_run(keys, 1), self.of_run(keys, 2)
        return {key: long[key] - short[key] for key in (*self.COUNTED, "sums of losses")}

    def test_the_work_follows_the_batch_and_stays_on_the_device(self) -> None:
        for name in steps_on_gpu.CASES:
            with self.subTest(name):
                plain = self.of_mix(name)
                print(name, plain, file=sys.stderr)
                self.assertGreater(min(plain.values()), 0)
                self.assertEqual(self.of_mix(name, rows=16 * self.ROWS), plain)
                for kind in ("sgd", "amsgrad"):
                    other = self.of_mix(name, kind=kind)
                    for key in ("launches", "waits", "copied bytes"):
                        self.assertEqual(other[key], plain[key], f"{key} of {kind}")
                longer = self.of_mix(name, steps=2 * self.STEPS)
                for key in ("waits", "sums of losses"):
                    self.assertEqual(longer[key], plain[key], key)
                row_numbers = 8 * self.BATCH * self.STEPS
                self.assertEqual(longer["copied bytes"] - plain["copied bytes"], row_numbers)


class Nodes(ProgramsCase):
    NODES = 4

    def reach_the_optimum(self, algorithm: str, kernel: str) -> None:
        data = problem(self, "heart_scale")
        models = {}
        for device in ("cpu", "cuda"):
            config = configuration(data, "ring", self.NODES, algorithm, **{"local.device": device})
            cluster = Cluster(self, config).start().finish(300)
            found = check_optimum(data, cluster.out, self.NODES, "ring")
            print(f"{algorithm} on {device}: gap {found['gap']:.1e}", file=sys.stderr)
            models[device] = [value for model in cluster.models() for value in model]
        for on_cpu, on_device in zip(models["cpu"], models["cuda"], strict=True):
            self.assertAlmostEqual(on_device, on_cpu, delta=1e-9)
        self.assertEqual(len(self.reports()), self.NODES)
        for counters in self.reports():
            self.assertTrue(any(n for name, n in launches(counters).items() if kernel in name))

    def test_gradients_on_devices_reach_the_optimum_of_the_cpu(self) -> None:
        self.reach_the_optimum("gradient_tracking", "LogisticLoss")

    def test_local_steps_on_devices_reach_the_optimum_of_the_cpu(self) -> None:
        self.reach_the_optimum("exact_diffusion", "SgdUpdate")

    def test_the_cluster_of_gpu_check_has_the_models_of_the_cpu(self) -> None:
        script = pathlib.Path(__file__).with_name("cluster_twins.py")
        done = subprocess.run([sys.executable, script, programs()], capture_output=True, text=True,
                              timeout=1500)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        updating = [counters for counters in self.reports()
                    if any(n for name, n in launches(counters).items() if "Update" in name)]
        self.assertEqual(len(updating), 3)

    def test_hessians_on_devices_reach_the_optimum_of_the_cpu(self) -> None:
        self.reach_the_optimum("newton", "weigh_rows")

    def test_the_error_for_too_little_memory_has_the_number_of_bytes(self) -> None:
        config = heart(self.NODES) | {
            "local.device": "cuda",
            "shared.objective.kind": "mlp",
            "shared.objective.hidden": "4200,4200",  # x and the gradient exceed 256 MiB
            "shared.algorithm.step_size": 0.1,
        }
        cluster = Cluster(self, config).start([0])
        self.assertEqual(cluster.wait(120), {0: 2}, cluster.messages())
        self.assertRegex(
            cluster.nodes[0].errors(), r"out of memory: \d+ bytes requested, \d+ of \d+ free"
        )


if __name__ == "__main__":
    unittest.main()
