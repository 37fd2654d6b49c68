#!/usr/bin/env python3
"""local.device = "cuda" uses a GPU or fails with the reason, but never falls back to the CPU.

On a machine without a GPU, the tests use the module that tests/cuda builds for the CPU. The copied
programs load it like the real one.
"""

import json
import pathlib
import re
import shutil
import subprocess
import unittest
from unittest import mock

from harness import ROOT, Cluster, heart, programs, run, scratch, skip, toml

MODULE = "libstarling_cuda.so"
OTHER_VERSION = """
#include "cuda/starling_cuda.h"
static const starling_cuda_module module = {.abi = 99, .kinds = ""};
const starling_cuda_module* starling_cuda(void) { return &module; }
"""


THREE_DEVICES = """
#include <stdio.h>
#include "cuda/starling_cuda.h"
static uint32_t devices(char* why, size_t size) { return 3; }
static starling_objective* create(const starling_objective_request* r, char* error, size_t size) {
  snprintf(error, size, "%s", r->local);
  return NULL;
}
static starling_objective_vtable table = {STARLING_OBJECTIVE_ABI, sizeof table, "", create};
static const starling_objective_vtable* objective(const char* kind) {
  table.destroy = (void*)create, table.dimension = (void*)create, table.gradient = (void*)create;
  table.constants = (void*)create, table.error = (void*)create;
  return &table;
}
static const starling_cuda_module module = {STARLING_OBJECTIVE_ABI, "", objective, devices};
const starling_cuda_module* starling_cuda(void) { return &module; }
uint32_t starling_cuda_float32_gain(uint32_t device) { return 2; }
"""


class Device(unittest.TestCase):
    def setUp(self):
        self.bin = scratch(self) / "bin"
        self.bin.mkdir()
        for name in ("starling-node", "starling-sim"):
            shutil.copy2(programs() / name, self.bin / name)

    def add_fake_module(self, place: pathlib.Path) -> pathlib.Path:
        built = programs().parent / "on_host" / MODULE
        self.assertTrue(built.is_file(), f"{built} is missing; the build of the tests makes it")
        place.mkdir(exist_ok=True)
        shutil.copy2(built, place / MODULE)
        return place / MODULE

    def compile_module(self, source: str) -> None:
        (self.bin / "m.c").write_text(source, "utf-8")
        subprocess.run(
            ["cc", "-shared", "-fPIC", f"-I{ROOT}", "-o", self.bin / MODULE, self.bin / "m.c"],
            check=True,
            timeout=60,
        )

    def config(self, **more) -> dict:
        steps = {"shared.stop.steps": 30, "local.device": "cuda"}
        return {**heart(4), **steps, **more}

    def refused(self, pattern: str, **more) -> None:
        config = Cluster(self, self.config(**more)).config_file
        for program, *options in (("starling-node", "--id", 0), ("starling-sim",)):
            out = scratch(self)
            done = run(self.bin / program, "--config", config, "--out", out / "run", *options)
            self.assertEqual(done.returncode, 2, done.stderr)
            self.assertEqual(done.stderr.count("\n"), 1, done.stderr)
            self.assertRegex(done.stderr, pattern)
            self.assertEqual(list(out.rglob("model.safetensors")), [])

    def test_without_a_module_the_error_says_where_the_program_looked(self):
        places = rf"{self.bin}/{MODULE}, {self.bin.parent}/lib/{MODULE}"
        self.refused(rf'local.device = "cuda": {MODULE} is missing; searched {places}')
        self.assertIn("CUDA      no\n", self.version())

    def test_a_file_that_is_not_a_module_is_refused_with_the_loaders_reason(self):
        (self.bin / MODULE).write_text("no library", "utf-8")
        self.refused(rf"{self.bin}/{MODULE}: (invalid ELF header|file too short)")
        self.compile_module(OTHER_VERSION)
        self.refused("was built for version 99")

    def test_the_nodes_of_each_host_take_its_devices_in_turn(self):
        """The module has three devices. Its error names the one that it was given."""
        self.compile_module(THREE_DEVICES)
        more = {"shared.topology.nodes": 7, "shared.security": "none", "local.device": "cuda:auto"}
        cluster = Cluster(self, self.config(**more))
        hosts = ["a", "b", "a", "b", "a", "a", "c"]
        book = cluster.write_config("book.toml", [f"tcp://{host}.invalid:{7000 + i}"
                                                  for i, host in enumerate(hosts)])
        plain = cluster.folder / "plain.toml"
        plain.write_text(toml(cluster.config), "utf-8")

        def device_of(node: int, *words) -> int:
            done = run(self.bin / "starling-node", "--id", node, "--out", scratch(self), *words)
            return int(re.search(r'"device":"cuda:(\d)"', done.stderr)[1])

        self.assertEqual([device_of(i, "--config", book) for i in range(7)], [0, 0, 1, 1, 2, 0, 0])
        meeting = ("--config", plain, "--meet", scratch(self))
        self.assertEqual(device_of(4, *meeting), 1)
        with mock.patch.dict("os.environ", {"SLURM_LOCALID": "2"}):
            self.assertEqual(device_of(4, *meeting), 2)

    def test_the_error_for_an_unknown_device_or_objective_lists_the_available_ones(self):
        module = self.add_fake_module(self.bin)
        self.assertIn(f"CUDA      {module}\n", self.version())
        self.refused("cuda:1.*this host has only cuda:0", **{"local.device": "cuda:1"})
        self.refused("rocm.*expected cpu, cuda or cuda:N", **{"local.device": "rocm"})
        kind = {"shared.objective.kind": "vectors", "shared.algorithm.kind": "average"}
        unsupported = self.config(**kind, **{"shared.objective.random": 5})
        for key in ("data", "l2", "partition"):
            unsupported.pop(f"shared.objective.{key}")
        with mock.patch.object(self, "config", lambda **_: unsupported):
            self.refused("vectors.*has no GPU version; these have one: least_squares logistic")

    def test_the_module_reports_a_missing_driver_or_device(self):
        module = programs() / MODULE
        if not module.is_file():
            skip(f"there is no {MODULE}: this build had no nvcc")
        (self.bin / MODULE).symlink_to(module)
        self.refused(
            "cuda:4095.*(no NVIDIA driver|knows no device|no such device)",
            **{"local.device": "cuda:4095"},
        )

    def test_the_error_for_too_little_memory_has_the_number_of_bytes(self):
        self.add_fake_module(self.bin)
        network = {"shared.objective.kind": "mlp", "shared.objective.hidden": "500000"}
        network["shared.algorithm.step_size"] = 0.1
        self.refused(r"cuda:0 is out of memory: \d+ bytes requested, \d+ of \d+ free", **network)

    def test_a_device_with_slow_float64_says_once_what_float32_gains(self):
        self.add_fake_module(self.bin.parent / "lib")
        own = {"local.data": self.config()["shared.objective.data"],
               "shared.objective.accept": "same_rows"}
        for gain, more, times in ((64, {}, 1), (64, own, 1), (2, {}, 0), (0, {}, 0),
                                  (64, {"shared.precision": "float32"}, 0),
                                  (64, {"shared.precision": "float64"}, 0)):
            config = self.config(**more)
            if more is own:
                del config["shared.objective.data"], config["shared.objective.partition"]
            variables = {"STARLING_BIN": str(self.bin), "STARLING_TEST_FLOAT32_GAIN": str(gain)}
            with self.subTest(gain=gain, more=more), mock.patch.dict("os.environ", variables):
                cluster = Cluster(self, config).start().finish(60)
                log = (cluster.out / "node-1/log.txt").read_text("utf-8")
                self.assertEqual(log.count("[slow_float64]"), times, log)
                self.assertEqual(log.count("cuda:0 computes 64 times faster in float32"), times)

    # First each gradient on the device, then several local steps at once.
    def test_a_cluster_on_devices_gives_the_same_models_as_on_cpus_up_to_rounding(self):
        self.add_fake_module(self.bin.parent / "lib")
        local = {
            "shared.algorithm.kind": "exact_diffusion",
            "shared.algorithm.local_steps": 5,
            "shared.algorithm.batch": 16,
            "shared.optimizer.kind": "momentum",
        }
        for more in ({}, local):
            with mock.patch.dict("os.environ", {"STARLING_BIN": str(self.bin)}):
                on_devices = Cluster(self, self.config(**more)).start().finish(60)
                on_cpus = Cluster(self, self.config(**more, **{"local.device": "cpu"}))
                on_cpus.start().finish(60)
            different = "the device must have rounded differently"
            self.assertNotEqual(on_devices.models(), on_cpus.models(), different)
            for device, cpu in zip(on_devices.models(), on_cpus.models()):
                for mine, theirs in zip(device, cpu):
                    self.assertAlmostEqual(mine, theirs, delta=1e-12)

    def test_a_checkpoint_has_the_state_of_the_optimizer_that_stays_on_the_device(self):
        self.add_fake_module(self.bin.parent / "lib")
        keys = {"shared.algorithm.kind": "dgd_atc", "shared.algorithm.local_steps": 3,
                "shared.algorithm.batch": 16, "shared.optimizer.kind": "adam",
                "shared.membership.checkpoint_every": 10, "shared.membership.resume": "exact"}
        with mock.patch.dict("os.environ", {"STARLING_BIN": str(self.bin)}):
            cluster = Cluster(self, self.config(**keys)).start().finish(60)
            whole = cluster.models()
            for file in cluster.out.glob("node-*/*"):
                if file.is_file():
                    file.unlink()
            cluster.start().finish(60)
        first = (cluster.out / "node-0/metrics.jsonl").read_text("utf-8").splitlines()[0]
        self.assertIn(json.loads(first)["step"], range(10, 25), "it must resume before its end")
        self.assertEqual(cluster.models(), whole)

    def test_pairwise_gossip_takes_its_local_steps_on_the_device(self):
        self.add_fake_module(self.bin.parent / "lib")
        keys = {"shared.synchrony.mode": "pairwise", "shared.algorithm.kind": "dgd_atc",
                "shared.algorithm.local_steps": 5, "shared.algorithm.batch": 16,
                "shared.optimizer.kind": "momentum"}
        found = []
        # Virtual time repeats the transfers. There the five steps of a device take one gradient.
        for device, gradient in (("cuda", "50ms"), ("cpu", "10ms")):
            config = Cluster(self, self.config(**keys, **{"local.device": device}))
            done = run(self.bin / "starling-sim", "--config", config.config_file, "--out",
                       config.out, "--compute-time", gradient)
            self.assertEqual(done.returncode, 0, done.stderr)
            found.append(config.models()[0])
        self.assertNotEqual(*found, "the device must have rounded differently")
        for mine, theirs in zip(*found):
            self.assertAlmostEqual(mine, theirs, delta=1e-12)

    def version(self) -> str:
        return run(self.bin / "starling-node", "--version").stdout


if __name__ == "__main__":
    unittest.main()
