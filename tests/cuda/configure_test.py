#!/usr/bin/env python3
"""cmake/cuda.cmake with a toolkit that is too old. Arguments: cmake and its options."""

import pathlib
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROJECT = f"""
cmake_minimum_required(VERSION 4.4)
project(example NONE)
include("{ROOT}/cmake/cuda.cmake")
"""
OLD_NVCC = "#!/bin/sh\necho 'Cuda compilation tools, release 11.8, V11.8.89'\n"
REASON = "nvcc 11.8 is older than CUDA 12"


class OldToolkit(unittest.TestCase):
    def configure(self, mode: str, variable: str) -> subprocess.CompletedProcess[str]:
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "CMakeLists.txt").write_text(PROJECT, "utf-8")
        nvcc = folder / "nvcc"
        nvcc.write_text(OLD_NVCC, "utf-8")
        nvcc.chmod(0o755)
        command = ["env", "-u", "CUDACXX", CMAKE, "-S", str(folder), "-B", str(folder / "build")]
        command += [*OPTIONS, f"-DSTARLING_CUDA={mode}", f"-D{variable}={nvcc}"]
        return subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)

    def test_auto_leaves_out_the_module_and_says_why(self) -> None:
        for variable in ("STARLING_NVCC", "CMAKE_CUDA_COMPILER"):
            done = self.configure("AUTO", variable)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn(f"CUDA module: not built ({REASON})", done.stdout)

    def test_on_fails_and_says_why(self) -> None:
        done = self.configure("ON", "STARLING_NVCC")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(f"STARLING_CUDA=ON: {REASON}", done.stderr)


if __name__ == "__main__":
    CMAKE, *OPTIONS = sys.argv[1:]
    unittest.main(argv=sys.argv[:1])
