#!/usr/bin/env python3
"""tools/install-deps on other machines: with fake versions of dpkg, apt, sudo and id."""

import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]


class InstallDeps(unittest.TestCase):
    def machine(self, missing=(), user=0, sudo=True, micromamba=True, gcc="16", cmake="4.10.1"):
        """Fake programs of such a machine. apt-get and sudo write a journal."""
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        folder = pathlib.Path(scratch.name)
        self.journal = folder / "journal"
        absent = "|".join(missing) or "none-missing"
        programs = {
            "dpkg-query": f'case "$3" in {absent}) exit 1 ;; esac\necho installed',
            "g++": f"echo {gcc}",
            "cmake": f"echo cmake version {cmake}",
            "id": f"echo {user}",
            "apt-get": f'echo "apt-get $*" >>"{self.journal}"\n'
                       '[ "$1" != download ] || touch "$3"_1_all.deb',
            "dpkg-deb": '[ -f "$2" ] && mkdir "$3"',
            "micromamba": f'echo "micromamba $*" >>"{self.journal}"\nmkdir -p "$5"',
            "sudo": f'[ "$1" = -n ] && exit {0 if sudo else 1}\necho sudo >>"{self.journal}"\n"$@"',
            "python3": f'mkdir -p "$3/bin" && cp "{folder}/pip" "$3/bin"',
            "pip": f'echo "pip $*" >>"{self.journal}"',
        }
        if not micromamba:
            del programs["micromamba"]
        for name in "bash cat chmod cp env grep mkdir mv paste rm sort touch".split():
            (folder / name).symlink_to(shutil.which(name))
        for name, text in programs.items():
            (folder / name).write_text(f"#!/bin/sh\n{text}\n", encoding="utf-8")
            (folder / name).chmod(0o755)
        return folder

    def install(self, folder, *options):
        return subprocess.run(
            [ROOT / "tools/install-deps", *options],
            env={**os.environ, "PATH": folder, "XDG_CACHE_HOME": folder},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )

    def journal_lines(self):
        return self.journal.read_text("utf-8").splitlines() if self.journal.exists() else []

    def test_if_nothing_is_missing_it_needs_neither_root_nor_network(self):
        done = self.install(self.machine(user=1000, sudo=False))
        self.assertEqual((done.returncode, self.journal_lines()), (0, []), done.stderr)

    def test_it_installs_only_missing_packages(self):
        done = self.install(self.machine(missing=["libspectra-dev", "cppzmq-dev"]))
        self.assertEqual(done.returncode, 0, done.stderr)
        update, install = self.journal_lines()
        self.assertTrue(update.startswith("apt-get update"))
        self.assertTrue(install.endswith("--no-install-recommends cppzmq-dev libspectra-dev"))

    def test_a_user_with_sudo_becomes_root_only_for_apt(self):
        done = self.install(self.machine(missing=["ccache"], user=1000))
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(
            [line.split()[0] for line in self.journal_lines()], ["sudo", "apt-get"] * 2
        )

    def test_without_root_and_sudo_it_prints_the_command_for_root(self):
        done = self.install(self.machine(missing=["ccache"], user=1000, sudo=False))
        self.assertEqual((done.returncode, self.journal_lines()), (1, []))
        self.assertIn("apt-get install -y --no-install-recommends ccache\n", done.stderr)

    def test_a_dry_run_prints_the_commands_and_runs_none(self):
        done = self.install(self.machine(missing=["clang-22"], user=1000), "--fuzz", "--dry-run")
        self.assertEqual((done.returncode, self.journal_lines()), (0, []))
        self.assertRegex(done.stdout, r"sudo env .*apt-get install .* clang-22\n")

    def test_each_optional_group_has_an_option(self):
        groups = {"--tests": "graphviz", "--packages": "lowdown", "--benchmarks": "openmpi-bin",
                  "--fuzz": "clang-22", "--browser": "chromium", "--servers": "prometheus",
                  "--pytorch": "lightning", "--slow-tests": "python3-torch",
                  "--newest": "statsmodels"}
        absent = list(groups.values())
        self.assertEqual(self.install(self.machine(absent), "--dry-run").stdout, "")
        for option, package in groups.items():
            for options in ((option,), ("--all",)):
                done = self.install(self.machine(absent), *options, "--dry-run")
                self.assertIn(f" {package}", done.stdout)

    def test_the_default_tests_need_no_server_and_no_large_download(self):
        unwanted = ["openssh-server", "prometheus", "chromium", "python3-torch"]
        done = self.install(self.machine(missing=unwanted), "--tests")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex("\n".join(self.journal_lines()),
                         r"^pip install [-a-z ]*clang-format==[\d.]+ clang-tidy==[\d.]+$")

    def test_without_micromamba_pytorch_comes_from_pypi_once(self):
        folder = self.machine(micromamba=False)
        for _ in range(2):
            done = self.install(folder, "--pytorch")
            self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex("\n".join(self.journal_lines()), r"^pip install .* torch==2.*$")

    def test_the_newest_libraries_get_a_new_python_or_a_warning(self):
        done = self.install(self.machine(), "--newest", "--dry-run")
        self.assertRegex(done.stdout, r"create .* python=3\S+ pip\n.*pip install .* torch")
        done = self.install(self.machine(micromamba=False), "--newest")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("only the versions that support your python3", done.stderr)

    def test_servers_are_unpacked_and_environments_are_created_once(self):
        folder = self.machine(missing=["openssh-server", "prometheus"])
        for _ in range(2):
            done = self.install(folder, "--servers", "--pytorch")
            self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual([line.split()[1] for line in self.journal_lines()],
                         ["update", "download", "download", "create"])
        self.assertEqual(sorted(path.name for path in (folder / "starling").iterdir()),
                         ["openssh-server", "prometheus", "pytorch"])

    def test_an_old_compiler_and_cmake_are_replaced_once_and_only_for_starling(self):
        folder = self.machine(gcc="12", cmake="3.25.1", user=1000, sudo=False)
        for _ in range(2):
            done = self.install(folder)
            self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual([line.split()[-1][:5] for line in self.journal_lines()],
                         ["gxx_i", "cmake"])
        self.assertEqual(sorted(path.name for path in (folder / "starling/bin").iterdir()),
                         ["c++", "cc", "cmake", "cpack", "ctest", "g++", "gcc"])

    def test_an_old_compiler_without_micromamba_is_named(self):
        done = self.install(self.machine(gcc="14.2", micromamba=False))
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, r"needs GCC 16 .* no such g\+\+.* micromamba")

    def test_an_unknown_option_is_a_usage_error(self):
        self.assertEqual(self.install(self.machine(), "--dryrun").returncode, 2)


if __name__ == "__main__":
    unittest.main()
