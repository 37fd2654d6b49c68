#!/usr/bin/env python3
"""tools/gpu-check: its errors, its report, and the whole script.

The whole script takes minutes. Without nvcc that test is skipped and says so.
"""

import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
import unittest.mock

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/runner"))

from cases import label  # noqa: E402 (after the path is set)

CHECK = ROOT / "tools/gpu-check"
MEASURED = (
    "device\tOne GPU\tsm_90\t1024 bytes\tCUDA 13.0\n"
    "device copy\tGB/s\t4000\t1.0000\t500.000\t499.000\t600.000\t20\n"
    "update adam, float32\tGB/s\t3900\t0.9750\t480.000\t479.000\t490.000\t20\n"
)
PARTS = {
    "attach": "not run: no torch\n",
    "slices": "slices\t8 values in bfloat16\t0.100\t0.095\t16.5\nok\tslices\n",
    "steps": "steps\tcnn\t300\t600\nsteps\tmlp\t200\tnull\n",
    "cluster": "FAILED\ta value\tdiffers\n",
}


def run(*arguments, timeout=60):
    return subprocess.run(
        list(map(str, arguments)), input="", capture_output=True, text=True, check=False,
        timeout=timeout
    )


class GpuCheck(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="starling-test-")
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def refused(self, message, *arguments):
        done = run(CHECK, "--out", self.folder, *arguments)
        self.assertEqual(done.returncode, 2, done.stderr)
        self.assertEqual(done.stderr.count("\n"), 1, done.stderr)
        self.assertIn(message, done.stderr)

    def test_the_error_names_what_is_missing(self):
        self.refused("unknown option '--gpu'", "--gpu")
        self.refused("cannot find nvcc at /nowhere/nvcc", "--nvcc", "/nowhere/nvcc")

    def test_the_error_names_a_missing_boost_library(self):
        compiler = self.folder / "compiler"
        compiler.write_text('#!/bin/sh\ncat\ncase "$*" in *-lboost*) exit 1 ;; esac\n', "utf-8")
        compiler.chmod(0o755)
        with unittest.mock.patch.dict("os.environ", CXX=str(compiler)):
            self.refused("libboost_program_options; use --library DIR", "--nvcc", compiler)

    def script(self, name, text):
        path = self.folder / name
        path.write_text(f"#!/bin/sh\n{text}\n", "utf-8")
        path.chmod(0o755)
        return path

    def test_the_error_names_each_missing_header_library(self):
        nvcc = self.script("nvcc", "echo 'Cuda compilation tools, release 12.0, V12.0.76'")
        for library in ("Eigen", "Spectra", "nlohmann", "Random123", "boost"):
            compiler = self.script("compiler", f"! grep -q '<{library}/'")
            with unittest.mock.patch.dict("os.environ", CXX=str(compiler)):
                self.refused(f"cannot find <{library}/", "--nvcc", nvcc)

    def test_an_old_toolkit_is_refused(self):
        nvcc = self.script("nvcc", "echo 'Cuda compilation tools, release 11.8, V11.8.89'")
        self.refused("nvcc 11.8 is older than CUDA 12", "--nvcc", nvcc)

    def architectures(self, where, *gpus, known="75 80 86 87 90"):
        nvcc = self.script("nvcc", f"printf 'sm_%s\\n' {known}")
        self.script("nvidia-smi", f"printf '%s\\n' {' '.join(gpus)}" if gpus else "exit 9")
        with unittest.mock.patch.dict("os.environ", PATH=f"{self.folder}:/usr/bin:/bin"):
            done = run(ROOT / "cuda/architectures.sh", nvcc, where)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.strip(), done.stderr

    def test_only_the_gpus_of_this_host_get_code(self):
        self.assertEqual(self.architectures("here", "8.6", "7.5", "8.6"), ("75;86", ""))
        self.assertEqual(self.architectures("here", "12.0"), ("90", ""))  # newer than nvcc
        chosen, warning = self.architectures("here", "7.0", "8.0")
        self.assertEqual(chosen, "80")
        self.assertIn("cannot compile for the GPU sm_70", warning)

    def test_all_gpus_get_code_for_other_hosts_and_without_a_gpu(self):
        usual = "75-real;80-real;87-real;90"
        self.assertEqual(self.architectures("here"), (usual, ""))
        self.assertEqual(self.architectures("anywhere", "8.6", known="75 90 100 103 120"),
                         (f"{usual};100-real;120-real", ""))

    def test_every_source_that_it_compiles_exists(self):
        patterns = re.findall(r"[\w/*]+\.(?:cc|cu)\b", CHECK.read_text("utf-8"))
        patterns = [pattern for pattern in patterns if "/" in pattern]
        self.assertGreater(len(patterns), 5)
        for pattern in patterns:
            self.assertTrue(list(ROOT.glob(pattern)), pattern)

    def test_the_report_has_all_measurements_in_json_and_in_markdown(self):
        (self.folder / "roofline.tsv").write_text(MEASURED, "utf-8")
        for name, text in PARTS.items():
            (self.folder / f"{name}.tsv").write_text(text, "utf-8")
        values = {"date": "today", "sanitizer": "clean", "checked": 3, "failed": 0}
        values |= {"json": self.folder / "a.json", "markdown": self.folder / "a.md"}
        settings = [word for key, value in values.items() for word in ("-v", f"{key}={value}")]
        script = ROOT / "cuda/report.awk"
        done = run("awk", *settings, "-f", script,
                   *(self.folder / f"{name}.tsv" for name in ("roofline", *PARTS)))
        self.assertEqual(done.returncode, 0, done.stderr)
        report = json.loads((self.folder / "a.json").read_text("utf-8"))
        self.assertEqual((report["device"], report["equal"]), ("One GPU", 3))
        self.assertEqual([line["of_peak"] for line in report["roofline"]], [1, 0.975])
        self.assertEqual(report["roofline"][1]["name"], "update adam, float32")
        table = (self.folder / "a.md").read_text("utf-8")
        self.assertIn("| update adam, float32 | 3900 GB/s | 0.9750 |", table)
        self.assertEqual(report["slices"], [{"model": "8 values in bfloat16", "step_s": 0.1,
                                             "share_of_time": 0.095, "steps_per_pass": 16.5}])
        self.assertIn("| 8 values in bfloat16 | 0.100 s | 9.5 % | 16.5 |", table)
        self.assertEqual(report["steps"][1],
                         {"case": "mlp", "starling_us": 200, "pytorch_us": None})
        self.assertIn("| cnn | 300 | 600 | 0.50 |\n| mlp | 200 | not installed | |\n", table)
        self.assertEqual(report["not_run"], ["attach"])
        self.assertIn("- attach, not run: no torch\n- cluster, FAILED: a value: differs\n", table)

    def test_each_part_gets_the_device_and_runs_after_a_failure(self):
        """The fake compilers write programs that print their arguments."""
        program = self.script("program", 'printf "ok\\t%s\\n" "$*"')
        compiler = self.script("nvcc", f'while [ $# -gt 1 ]; do [ "$1" != -o ] || cp {program} "$2"'
                                       "; shift; done; cat")
        python = self.script("python", f'case $1 in *attach*) exit 3 ;; esac\n{program} "$@"')
        self.script("pkg-config", f"echo {self.folder}")
        for name in ("bin/starling", "lib/libstarling.so.0"):
            (self.folder / name).parent.mkdir()
            shutil.copy(program, self.folder / name)
        out = self.folder / "out"
        with unittest.mock.patch.dict("os.environ", CXX=str(compiler), PYTHON=str(python),
                                      PATH=f"{self.folder}:/usr/bin:/bin"):
            done = run(CHECK, "--out", out, "--device", 5, "--no-sanitizer", timeout=600)
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertIn("6 checks passed, 1 failed", done.stdout)
        self.assertIn("- attach, FAILED: attach ended with code 3", done.stdout)
        for part in ("slices", "cluster", "steps", "roofline"):
            device = r"cuda:5\n$" if part == "steps" else r"\s5\n$"
            self.assertRegex((out / f"{part}.tsv").read_text("utf-8"), device)

    @label("slow")
    def test_the_whole_script_builds_and_reports_or_says_that_there_is_no_gpu(self):
        if not (shutil.which("nvcc") or pathlib.Path("/usr/local/cuda/bin/nvcc").exists()):
            self.skipTest("no nvcc")
        done = run(CHECK, "--out", self.folder, timeout=3000)
        self.assertIn(done.returncode, (0, 77), done.stderr)
        self.assertTrue((self.folder / "libstarling_cuda.so").is_file())
        if done.returncode == 77:
            self.assertIn("SKIPPED: no device", done.stderr)
        else:
            report = json.loads((self.folder / "gpu-check.json").read_text("utf-8"))
            self.assertEqual(report["failed"], 0)
            self.assertGreater(report["equal"], 300)


if __name__ == "__main__":
    unittest.main()
