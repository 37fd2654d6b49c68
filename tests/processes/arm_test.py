#!/usr/bin/env python3
"""The wheel for 64-bit Arm works under an emulator, alone and with nodes of this machine."""

import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest
import zipfile

from harness import CACHE, ROOT, patience, programs, run, scratch, skip

OPTIMUM = 0.0598279372711  # of configs/quickstart.toml, by data/optima.json
AARCH64 = 183  # in the header of an ELF file


class Wheel(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if not (shutil.which("qemu-aarch64") and (CACHE / "aarch64").is_dir()):
            skip("there is no emulator or no library for Arm; see tools/install-deps --aarch64")
        folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        made = subprocess.run([ROOT / "tools/package", "--aarch64", "--out", folder],
                              capture_output=True, text=True, check=False)
        assert made.returncode == 0, made.stderr[-4000:]
        wheel, = folder.glob("starling_gossip-*manylinux_2_35_aarch64.whl")  # Ubuntu 22.04
        with zipfile.ZipFile(wheel) as archive:
            archive.extractall(folder)
        cls.bin = folder / "starling/bin"
        for program in list(cls.bin.iterdir()):  # the kernel knows no emulator
            assert program.read_bytes()[18] == AARCH64, program
            hidden = program.rename(cls.bin / f".{program.name}")
            program.write_text(f'#!/bin/sh\nexec qemu-aarch64 -L "{CACHE}/aarch64" -0 "$0" '
                               f'"{hidden}" "$@"\n', "utf-8")
            for file in program, hidden:
                file.chmod(0o755)

    def start(self, folder, *command):
        process = subprocess.Popen(
            list(map(str, command)), cwd=folder, text=True, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, env=os.environ | {"STARLING_PYTHON": sys.executable})
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def output_of(self, process):
        text = process.communicate(timeout=patience(300))[0]
        self.assertEqual(process.returncode, 0, text)
        return text

    def test_the_demo_reaches_the_optimum(self):
        text = self.output_of(self.start(scratch(self), self.bin / "starling", "demo"))
        self.assertRegex(text, rf"converged(.|\n)*f\(mean\) +{OPTIMUM}\n")
        self.assertNotIn("not measured", text)

    def test_one_arm_node_fits_a_model_with_others_by_exact_sums_and_by_gossip(self):
        for kind in "auto", "gossip":
            folder = scratch(self)
            nodes = [self.start(
                folder, (programs().absolute() if id else self.bin) / "starling", "node",
                "--config", ROOT / "configs/quickstart.toml", "--meet", "meet", "--out", "run",
                "--id", id,
                "--set", "shared.topology.nodes=5", "--set", f"shared.algorithm.kind={kind}",
                "--set", "local.bind=tcp://127.0.0.1:*", "--set", "local.start_limit=180")
                for id in range(5)]
            for node in nodes:
                self.output_of(node)
            done = run("starling", "collect", folder / "run", "--json")
            self.assertEqual(done.returncode, 0, done.stderr)
            summary = json.loads(done.stdout)
            self.assertEqual((summary["status"], len(summary["members"])), ("converged", 5))
            self.assertAlmostEqual(summary["objective_worst"], OPTIMUM, delta=1e-10)


if __name__ == "__main__":
    unittest.main()
