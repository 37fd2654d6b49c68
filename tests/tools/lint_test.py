#!/usr/bin/env python3
"""Planted mistakes fail .ci/run, in a small project with our scripts and rules."""

import contextlib
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
COPIED = (".ci/run", ".clang-tidy", ".flake8", "mypy.ini", "CMakePresets.json", "tools/build",
          "tools/lint", "tools/test", "tests/runner/report.py")
BAD_CPP = "inline double half(int n) { return 1.5 * (n / 2); }\n"
BAD_PYTHON = "import os\n"
PROJECT = {
    "CMakeLists.txt": """
        cmake_minimum_required(VERSION 4.4)
        project(small CXX)
        set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
        set(CMAKE_UNITY_BUILD ON)
        set(CMAKE_CXX_STANDARD 20)
        add_executable(small node/main.cc node/new.cc)
        target_compile_definitions(small PRIVATE CODE=0)
        target_precompile_headers(small PRIVATE <coroutine>)
        enable_testing()
        add_test(NAME small COMMAND small)
        add_test(NAME with_torch COMMAND sh -c [[echo "$STARLING_TEST_PYTHON" | grep /newest/]])
        set_tests_properties(with_torch PROPERTIES LABELS "python;pytorch")
    """,
    "node/main.cc": """
        #include <coroutine>
        #include "old.h"
        struct Task {
          struct promise_type {
            Task get_return_object() { return {}; }
            std::suspend_never initial_suspend() { return {}; }
            std::suspend_never final_suspend() noexcept { return {}; }
            void return_void() {}
            void unhandled_exception() {}
          };
        };
        Task task() { co_return; }
        double ratio(Number a, Number b) { return 1.5 * (a / b); }
        int main() { return CODE; }
    """,
    "node/new.cc": "",
    "node/old.h": f"using Number = double;\nnamespace old {{ {BAD_CPP} }}\n",
    "tools/old.py": BAD_PYTHON + "count: int = 'one'\n",
    "tools/new.py": "import old\n\nprint(old.count)\n",
    "tests/new_test.py": "def needs_no_types(x):\n    return x\n",
    "tests/releases/one/frozen.py": BAD_PYTHON,
    "tools/lint-exempt.txt": "node/old.h\ntools/old.py\ntests/releases/\ntools/lint\n"
                             "tests/runner/\n",
    "tools/install-deps": "#!/bin/sh\n",
}


class SmallProject(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.root = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        copies = {name: (ROOT / name).read_text("utf-8") for name in COPIED}
        for name, text in (PROJECT | copies).items():
            (cls.root / name).parent.mkdir(parents=True, exist_ok=True)
            (cls.root / name).write_text(text, "utf-8")
            (cls.root / name).chmod(0o755)

    def expect(self, code, pattern, *command):
        done = subprocess.run(command, cwd=self.root, text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        self.assertRegex(done.stdout, pattern)
        return done.stdout

    def plant(self, name, text):
        file = self.root / name
        if name in PROJECT:
            self.addCleanup(file.write_text, PROJECT[name], "utf-8")
        else:
            self.addCleanup(file.unlink)
        file.write_text(text, "utf-8")

    def release(self):
        """Commits the project. Returns the command that checks what changes afterwards."""
        self.addCleanup(shutil.rmtree, self.root / ".git")
        git = ("git", "-c", "user.name=test", "-c", "user.email=test@example.org")
        for words in (["init"], ["add", ".", ":!build"], ["commit", "-m", "Release"]):
            self.expect(0, "^", *git, *words)
        self.expect(0, "^", "cmake", "--preset", "release")
        return ("tools/lint", "--since", "HEAD")

    def test_mistakes_in_exempt_files_pass(self):
        self.expect(0, r"(?s)all files are checked.*passed; files: 4\n"
                       r".*small .*Passed.*with_torch .*Passed", ".ci/run")

    def test_each_kind_of_mistake_is_found(self):
        mistakes = {
            "node/new.cc": (f'#include <cstddef>\n#include "new.h"\n{BAD_CPP}', "integer-division"),
            "node/new.h": ("std::size_t size();\n", "std"),  # it needs the earlier include
            "tests/new.h": (BAD_CPP, "integer-division"),  # nobody includes it
            "tests/other_test.py": (BAD_PYTHON, "F401"),
            "tools/script": ("#!/usr/bin/env python3\nn: int = ''\n", "assignment"),
            "tools/other.py": ("def same(x):\n    return x\n", "no-untyped-def"),
        }
        for name, (text, _) in mistakes.items():
            self.plant(name, text)
        printed = self.expect(1, "FAILED", ".ci/run")
        for name, (_, finding) in mistakes.items():
            self.assertRegex(printed, rf"{name}:\d+:.*{finding}")

    def test_a_mistake_in_a_header_fails_also_without_any_other(self):
        self.plant("tests/new.h", BAD_CPP)
        self.expect(0, "^", "cmake", "--preset", "release")
        self.expect(1, "integer-division", "tools/lint", "tests/new.h")

    def test_the_types_of_a_library_that_only_some_machines_have_are_not_read(self):
        installed = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        names = ("numpy", "torch", "mpi4py", "transformers")
        for name in names:
            (installed / name).mkdir()
            (installed / name / "py.typed").touch()
            (installed / name / "__init__.pyi").write_text("count: str\n", "utf-8")
        self.plant("tools/new.py", "".join(f"import {name}\n" for name in names)
                   + "".join(f"of_{name}: int = {name}.count\n" for name in names))
        only_numpy = r"\Atools/new.py:5:.*assignment.*\ntools/lint: FAILED"
        self.expect(1, only_numpy, "env", f"PYTHONPATH={installed}", "tools/lint", "tools/new.py")

    def test_a_source_that_has_passed_is_checked_again_if_its_header_changes(self):
        self.expect(0, "^", "cmake", "--preset", "release")
        self.expect(0, "passed", "tools/lint", "node/main.cc")
        self.plant("node/old.h", "using Number = int;\n")
        self.expect(1, r"main.cc:.*bugprone-integer-division", "tools/lint", "node/main.cc")

    def test_only_what_differs_from_the_release_is_checked_with_what_includes_it(self):
        self.plant("tools/released.py", BAD_PYTHON)
        self.plant("node/inner.h", "using Whole = double;\n")
        self.plant("node/outer.h", '#include "node/inner.h"\n')
        self.plant("node/new.cc", '#include "outer.h"\n'
                                  "double part(Whole a, Whole b) { return 1.5 * (a / b); }\n")
        lint = self.release()
        self.expect(0, "passed; files: 0", *lint)
        self.expect(1, "released.py:.*F401", *lint, "--all")
        (self.root / "node/inner.h").write_text("using Whole = int;\n", "utf-8")
        self.plant("tools/untracked.py", "n: int = ''\n")
        self.expect(1, r"(?s)untracked.py:.*new.cc:.*integer-division.*FAILED; files: 4", *lint)

    def test_a_changed_module_or_stub_rechecks_all_that_import_it(self):
        package = self.root / "python/package"
        (package / "inner").mkdir(parents=True)
        self.addCleanup(shutil.rmtree, self.root / "python")
        for name, text in {"__init__.py": "", "inner/__init__.py": "", "apart.py": "",
                           "low.py": "n = 1\n", "low.pyi": "n: int\n",
                           "inner/middle.py": "from .. import low\n\nn = low.n\n"}.items():
            (package / name).write_text(text, "utf-8")
        self.plant("tools/top.py", "from package.inner.middle import n\n\nm: int = n\n")
        lint = self.release()
        (package / "low.pyi").write_text("n: str\n", "utf-8")
        self.expect(1, r"(?s)top.py:3:.*assignment.*FAILED; files: 2", *lint)
        for name in ("low.py", "low.pyi"):
            (package / name).unlink()
        self.expect(1, r'(?s)middle.py:1:.*low.*FAILED; files: 2', *lint)

    def test_a_changed_exempt_module_rechecks_its_importers(self):
        lint = self.release()
        self.plant("tools/old.py", "")
        self.expect(1, r'(?s)new.py:3:.*"count".*FAILED; files: 1', *lint)

    def test_changed_rules_recheck_all_files_of_their_language(self):
        self.plant("tools/released.py", BAD_PYTHON)
        lint = self.release()
        for name, code, pattern in ((".clang-tidy", 0, "passed; files: 2"),
                                    (".flake8", 1, "(?s)F401.*files: 3"),
                                    ("mypy.ini", 1, "(?s)F401.*files: 3")):
            with self.subTest(name), contextlib.ExitStack() as undo:
                text = (self.root / name).read_text("utf-8")
                undo.callback((self.root / name).write_text, text, "utf-8")
                (self.root / name).write_text(text + "# another rule\n", "utf-8")
                self.expect(code, pattern, *lint)

    def test_with_arguments_exactly_these_files_are_checked(self):
        self.plant("tools/other.py", BAD_PYTHON)
        self.expect(0, "passed; files: 1", "tools/lint", "tools/new.py")
        self.expect(1, "F401", "tools/lint", "tools/old.py")
        self.expect(2, "absent.py", "tools/lint", "absent.py")

    def test_a_missing_tool_is_an_error(self):
        self.expect(2, "no flake8", "env", "PATH=/nowhere", sys.executable, "tools/lint",
                    "tools/new.py")


class Exemptions(unittest.TestCase):
    def test_every_exempt_file_exists(self):
        """Otherwise a new file with the same name would escape the check."""
        text = (ROOT / "tools/lint-exempt.txt").read_text("utf-8")
        files = [name for name in re.sub(r"#.*", "", text).split() if not name.endswith("/")]
        self.assertEqual([name for name in files if not (ROOT / name).is_file()], [])


if __name__ == "__main__":
    unittest.main()
