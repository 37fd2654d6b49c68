#!/usr/bin/env python3
"""A skip is counted and explained: tests/runner under the real ctest, which is the argument."""

import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
RUNNER = ROOT / "tests/runner"
CTEST = sys.argv.pop(1)
SCRIPT = f"""
import sys, unittest
sys.path.insert(0, "{RUNNER}")
from cases import label

class Cases(unittest.TestCase):
    def test_passes(self): pass

    @label("package")
    def test_lacks_a_package(self): self.skipTest("there is no dot (Debian: graphviz)")

    @label("package")
    def test_passes_beside_a_skip(self): print("much output\\n" * 1000)

    @label("device")
    def test_lacks_a_device(self): self.skipTest("there is no GPU")

@label("broken")
class Broken(unittest.TestCase):
    def test_fails(self): self.fail()
    def test_skips(self): self.skipTest("hides nothing")

unittest.main()
"""
PARTS = "--parts=package,device,broken"


class Silence(unittest.TestCase):
    def test_only_tests_of_timing_keep_the_default_limit(self):
        script = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "script.py"
        script.write_text("import os; print(os.getenv('STARLING_LOCAL_SILENCE_LIMIT'))", "utf-8")
        for options, limit in (([], "86400\n"), (["--timing"], "None\n")):
            command = [sys.executable, RUNNER / "cases.py", *options, script]
            self.assertEqual(subprocess.check_output(command, env={}, text=True), limit)


class Interpreter(unittest.TestCase):
    def test_another_python_runs_the_script_and_comes_first_on_the_path(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (python := folder / "python3").symlink_to(os.path.realpath(sys.executable))
        (script := folder / "script.py").write_text(
            "import shutil, sys; print(sys.executable, shutil.which('python3'))", "utf-8")
        done = subprocess.run([sys.executable, RUNNER / "cases.py", script], capture_output=True,
                              env={"STARLING_TEST_PYTHON": str(python)}, text=True, check=True)
        self.assertEqual(done.stdout, f"{python} {python}\n")


class Report(unittest.TestCase):
    def report(self, tests, **variables):
        """The exit code and the closing lines, for the arguments of cases.py by name."""
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "script.py").write_text(SCRIPT, "utf-8")
        (folder / "CTestTestfile.cmake").write_text("".join(
            f"add_test({name} {sys.executable} {RUNNER}/cases.py {words})\n"
            f"set_tests_properties({name} PROPERTIES SKIP_RETURN_CODE 77)\n"
            for name, words in tests.items()), "utf-8")
        options = dict(cwd=folder, env=os.environ | {"CI": ""} | variables, text=True,
                       capture_output=True, check=False)
        subprocess.run([CTEST, "--output-junit", "results.xml"], **options)
        done = subprocess.run([sys.executable, RUNNER / "report.py", "results.xml"], **options)
        return done.returncode, done.stdout

    def parts(self, *labels):
        return {"main": f"{PARTS} script.py",
                **{label: f"{PARTS} --part {label} script.py" for label in labels}}

    def test_a_script_with_a_skipped_case_is_skipped_and_its_reason_is_printed(self):
        code, text = self.report(self.parts("package", "device"))
        self.assertEqual((code, text.splitlines()[-1]), (0, "1 passed, 0 failed, 2 skipped"))
        self.assertIn("there is no dot (Debian: graphviz)\n    package\n", text)

    def test_in_ci_only_a_missing_package_is_a_failure(self):
        code, text = self.report(self.parts("package", "device"), CI="true")
        self.assertEqual((code, text.splitlines()[-1]), (1, "1 passed, 1 failed, 1 skipped"))
        self.assertIn("package (CI needs its package)", text)

    def test_a_skip_does_not_hide_a_failure(self):
        code, text = self.report(self.parts("broken"))
        self.assertEqual((code, text.splitlines()[-1]), (1, "1 passed, 1 failed, 0 skipped"))

    def test_the_closing_lines_name_the_case_that_failed(self):
        self.assertRegex(self.report(self.parts("broken"))[1],
                         r"broken printed:\n  FAIL: test_(.|\n)*AssertionError")

    def test_a_label_without_a_test_and_a_test_without_cases_fail(self):
        code, text = self.report({"forgotten": "--parts=package script.py",
                                  "empty": f"{PARTS},slow --part slow script.py"})
        self.assertEqual((code, text.splitlines()[-1]), (1, "0 passed, 2 failed, 0 skipped"))

    def test_without_pytorch_its_tests_are_skipped(self):
        scripts = {name: ROOT / f"tests/processes/{name}_test.py"
                   for name in ("attach", "frameworks", "torch_networks")}
        code, text = self.report(scripts, STARLING_TEST_TORCH_PYTHON="false")
        self.assertEqual((code, text.splitlines()[-1]), (0, "0 passed, 0 failed, 3 skipped"))
        self.assertIn("has no torch (conda-forge: pytorch-cpu)", text)


if __name__ == "__main__":
    unittest.main()
