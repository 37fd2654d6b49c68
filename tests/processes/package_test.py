#!/usr/bin/env python3
"""The packages of tools/package run a cluster on a host without the source code of Starling."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

from harness import ROOT, label, programs, scratch, skip

BUILD = programs().parent
PROGRAM = """
#include <starling/node.h>
#include <starling/starling_objective.h>
int main() { return starling_version() ? 0 : 1; }
"""
PROJECT = """
cmake_minimum_required(VERSION 3.22)
project(robot CXX)
find_package(starling 0.99 QUIET)
if(starling_FOUND)
  message(FATAL_ERROR "a later version was requested")
endif()
find_package(starling 0.1 REQUIRED)
add_executable(robot robot.cc)
target_link_libraries(robot PRIVATE starling::starling)
"""


def output_of(*command, folder=None, **environment) -> str:
    """What a command prints. It sees no other variables than these."""
    environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/nonexistent", **environment}
    done = subprocess.run(list(map(str, command)), cwd=folder, env=environment, text=True,
                          capture_output=True, timeout=600, check=False)
    if done.returncode != 0:
        raise AssertionError(f"{command}: {done.returncode}\n{done.stdout[-2000:]}{done.stderr}")
    return done.stdout


def run_project(starling, kind: str, folder, **environment) -> str:
    """Writes a first project, and returns the output of the command that it recommends."""
    command = output_of(starling, "init", kind, folder=folder, **environment).splitlines()[-1]
    return output_of("sh", "-c", command, folder=folder, **environment)


class Packages(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if not shutil.which("dpkg-shlibdeps"):
            skip("there is no dpkg-shlibdeps here (Debian: dpkg-dev)")
        folder = tempfile.TemporaryDirectory(prefix="starling-packages-")
        cls.addClassCleanup(folder.cleanup)
        packages = pathlib.Path(folder.name)
        output_of(shutil.which("cpack"), "--config", BUILD / "CPackConfig.cmake", "-B", packages)
        cls.deb, = packages.glob("*.deb")
        cls.archive, = packages.glob("*.tar.gz")
        cls.root = packages / "root"
        output_of("dpkg-deb", "-x", cls.deb, cls.root)
        output_of("tar", "xzf", cls.archive, folder=packages)
        cls.unpacked = packages / cls.archive.name.removesuffix(".tar.gz")

    def run_cluster(self, prefix: pathlib.Path) -> None:
        words = ["--config", prefix / "share/starling/configs/quickstart.toml", "--nodes", 3]
        words += ["--set", "shared.objective.l2=1"]
        words += ["--set", "local.web=127.0.0.1:0"]  # the nodes must find their module
        text = output_of(prefix / "bin/starling", "run", *words, "--json", folder=scratch(self))
        self.assertEqual(json.loads(text)["status"], "converged")

    def test_the_package_runs_a_cluster_from_any_folder(self):
        self.run_cluster(self.root / "usr")

    def test_the_demo_and_a_first_study_run_from_both_packages(self):
        for prefix in (self.root / "usr", self.unpacked):
            folder = scratch(self)
            easy = {"STARLING_SHARED_OBJECTIVE_L2": "1"}  # first_projects_test.py makes all steps
            self.assertIn("converged", output_of(prefix / "bin/starling", "demo", folder=folder,
                                                 **easy))
            self.assertIn("smoker[never]", run_project(prefix / "bin/starling", "study", folder))

    def test_the_package_has_the_manual_and_says_where(self):
        places = output_of(self.root / "usr/bin/starling", "help", "manual")
        docs = self.root.resolve() / "usr/share/doc/starling/docs"
        self.assertIn(f" {docs}\n", places)
        for page in (ROOT / "docs").rglob("*.md"):
            self.assertTrue((docs / page.relative_to(ROOT / "docs")).is_file(), page)

    def test_launch_copies_the_installed_program_to_hosts(self):
        folder = scratch(self)
        ssh = folder / "ssh"  # launch_test.py uses the real one
        ssh.write_text(f'#!/bin/sh\nshift\nHOME={folder} exec sh -c "$1"\n', "utf-8")
        ssh.chmod(0o755)
        (folder / "hosts.txt").write_text("a\nb\n", "utf-8")
        (folder / "run.toml").write_text('shared.objective.kind = "reference_quadratic"\n'
                                         'shared.algorithm.kind = "lbfgs"\n'
                                         "shared.stop.steps = 5\n", "utf-8")
        words = ["--hosts", "hosts.txt", "--ssh", ssh, "run.toml", "--json"]
        text = output_of(self.root / "usr/bin/starling", "launch", *words, folder=folder)
        self.assertEqual(json.loads(text)["steps"], 5)

    def test_the_archive_runs_a_cluster_and_has_every_library_but_the_c_library(self):
        self.run_cluster(self.unpacked)
        for program in (*self.unpacked.glob("bin/*"), self.unpacked / "lib/libstarling.so.0",
                        self.unpacked / "lib/libstarling_web.so"):
            for name, path in re.findall(r"(\S+) => (\S+)", output_of("ldd", program)):
                if not re.match(r"lib(c|m|dl|rt|pthread|resolv)\.so", name):
                    self.assertTrue(path.startswith(str(self.unpacked)), f"{program}: {path}")

    def test_the_archive_has_the_licenses_of_loaded_libraries_and_of_headers(self):
        licenses = self.unpacked / "share/doc/starling/licenses"
        for package, word in (("libzmq5", "LGPL"), ("libsodium23", "ISC"),
                              ("libssl3", "Apache"), ("libeigen3-dev", "MPL")):
            file, = licenses.glob(f"{package}*.txt")  # Debian 13 has libssl3t64
            self.assertIn(word, file.read_text("utf-8"))
        self.assertTrue((licenses / "common-licenses/LGPL-3").is_file())

    def test_a_node_needs_python_and_libraries_only(self):
        needs = output_of("dpkg-deb", "-f", self.deb, "Depends")
        names = {need.split()[0] for need in needs.split(", ")}
        others = {name for name in names if not name.startswith(("lib", "zlib"))}
        self.assertEqual(others, {"python3"})
        self.assertIn("libboost-program-options", needs)
        self.assertFalse([name for name in names if name.endswith("-dev")])

    def test_every_subcommand_has_a_manual_page(self):
        if not shutil.which("help2man") or not shutil.which("lowdown"):
            skip("there is no help2man or lowdown here (Debian: help2man lowdown)")
        manual = self.root / "usr/share/man"
        for name in output_of(self.root / "usr/bin/starling", "complete", "").split():
            if name not in ("completion", "help"):
                text = (manual / f"man1/starling-{name}.1").read_text("utf-8")
                self.assertIn(f"starling-{name} - ", text.replace("\\", ""))
        keys = (manual / "man5/starling.toml.5").read_text("utf-8").replace("\\", "")
        self.assertIn("shared.algorithm.kind = auto", keys)

    def test_bash_completes_options_and_keys(self):
        starling = self.root / "usr/bin/starling"
        script = self.root / "usr/share/bash-completion/completions/starling"
        press_tab = ('compopt() { :; }; source "$1"; COMP_WORDS=("${@:2}"); COMP_CWORD=$(($#-2))\n'
                     '_starling "$2"; echo "${COMPREPLY[*]}"')
        for words, expected in (
            (["gra"], "graph"),
            (["graph", "insp"], "inspect"),
            (["graph", "inspect", "--wei"], "--weights"),
            (["run", "--kil"], "--kill"),
            (["node", "--set", "shared.algorithm.k"], "shared.algorithm.kind="),
        ):
            found = output_of("bash", "-c", press_tab, "bash", script, starling, *words)
            self.assertEqual(found.strip(), expected)

    def test_a_program_outside_the_tree_finds_the_library(self):
        folder = scratch(self)
        (folder / "robot.cc").write_text(PROGRAM, "utf-8")
        (folder / "CMakeLists.txt").write_text(PROJECT, "utf-8")
        prefix, cmake = self.root / "usr", shutil.which("cmake")
        output_of(cmake, "-B", "build", f"-DCMAKE_PREFIX_PATH={prefix}", folder=folder)
        output_of(cmake, "--build", "build", folder=folder)
        output_of("build/robot", folder=folder)
        self.assertIn("[libstarling.so.0]", output_of("readelf", "-d", folder / "build/robot"))
        flags = output_of("pkg-config", "--cflags", "--libs", "starling",
                          PKG_CONFIG_PATH=prefix / "lib/pkgconfig")
        output_of("g++", "robot.cc", "-o", "robot", *flags.split(), folder=folder)
        output_of("./robot", folder=folder, LD_LIBRARY_PATH=prefix / "lib")

    def test_python_finds_the_library_in_both_packages(self):
        for prefix in (self.root / "usr", self.unpacked):
            where = prefix / "lib/python3/dist-packages"
            output_of("/usr/bin/python3", "-B", "-c", "import starling", PYTHONPATH=where)
            found = output_of("/usr/bin/python3", "-Bm", "starling", "--prefix", PYTHONPATH=where)
            self.assertEqual(found, f"{prefix.resolve()}\n")
            self.assertTrue((where / "starling/py.typed").is_file())

    def test_the_library_needs_no_libxxhash_which_a_conda_environment_could_replace(self):
        if "libxxhash.a" not in (BUILD / "CMakeCache.txt").read_text("utf-8"):
            skip("this system has no static xxHash")
        needs = output_of("readelf", "-d", self.root / "usr/lib/libstarling.so.0")
        self.assertIn("libzmq", needs)
        self.assertNotIn("libxxhash", needs)

    def test_no_program_needs_a_newer_libgcc_than_that_of_rhel_8(self):
        files = [*self.root.glob("usr/bin/*"), *self.root.glob("usr/lib/*.so")]
        versions = re.findall(r"Name: GCC_(\d+)", output_of("readelf", "--version-info", *files))
        self.assertLessEqual(max(map(int, versions)), 7)

    def test_the_scripts_run_with_the_python_that_is_named(self):
        starling = self.root / "usr/bin/starling"
        words = output_of(starling, "run", "-h", STARLING_PYTHON="/bin/echo").split()
        self.assertEqual(words[0], str(self.root / "usr/share/starling/tools/cluster"))
        self.assertIn("starling-node", output_of(starling, "--version", STARLING_PYTHON="/none"))

    def test_without_the_tools_for_a_wheel_the_script_says_what_to_install(self):
        folder = scratch(self)
        output_of(sys.executable, "-m", "venv", "--without-pip", folder / "bare")
        with self.assertRaisesRegex(AssertionError, "lacks pip scikit-build-core auditwheel"):
            output_of(ROOT / "tools/package", "--wheel", "--build", BUILD, "--out", folder,
                      PYTHON=folder / "bare/bin/python")

    @label("slow")  # needs a Debian mirror
    def test_apt_installs_the_package_in_a_new_system_and_removes_all_of_it(self):
        if not shutil.which("mmdebstrap") or os.geteuid() != 0:
            skip("this needs root and mmdebstrap")
        root = scratch(self) / "root"
        output_of("mmdebstrap", "--variant=apt", "bookworm", root)
        shutil.copy(self.deb, root / "starling.deb")
        shutil.copy("/etc/resolv.conf", root / "etc")

        def inside(command: str) -> str:
            mounted = 'mount --rbind /proc "$0/proc" && exec chroot "$0" sh -c "$1"'
            return output_of("unshare", "--mount", "sh", "-c", mounted, root, command)

        before = inside("find /usr /etc | sort")
        inside("apt-get update && apt-get install -y --no-install-recommends /starling.deb")
        run = "cd /tmp && starling run --config /usr/share/starling/configs/quickstart.toml"
        self.assertIn('"converged"', inside(f"{run} --nodes 3 --json"))
        inside("python3 -c 'import starling'")
        inside("apt-get purge -y --auto-remove starling")
        left = set(inside("find /usr /etc | sort").split("\n")) - set(before.split("\n"))
        self.assertFalse([path for path in left if "starling" in path])


if __name__ == "__main__":
    unittest.main()
