#!/usr/bin/env python3
"""Each way of docs/install.md gives a Starling that works after source and build folder are gone.

This compiles a copy of the project for the .deb, the wheel and pip; ccache shortens that.
STARLING_TEST_WHEEL_PYTHON names a Python with the tools for wheels. Otherwise it is the one of
tools/install-deps --slow-tests.
"""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

from harness import CACHE, ROOT, scratch, skip
from package_test import output_of, run_project
from torch_environment import torch_python

sys.path.insert(0, str(ROOT / "tests/tools"))

from tidy_rules import project_files  # noqa: E402 (after the path is set)

NODE = """
import array, sys, starling
x = array.array("d", [0, 0])
keys = {"shared.topology.kind": "complete", "shared.topology.nodes": 2, "local.web": "127.0.0.1:0"}
with starling.Node(None, x, id=int(sys.argv[1]), meet="meet", set=keys) as node:
    x[node.id] = 4
    node.mix(x)
print(x.tolist())
"""
TWO_NODES = '"$0" node.py 0 >first & "$0" node.py 1 && wait $! && cat first'
MEANS = "[2.0, 2.0]\n" * 2
QUICKSTART = "share/starling/configs/quickstart.toml"


class Installations(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.python = os.environ.get("STARLING_TEST_WHEEL_PYTHON") or str(CACHE / "wheel/bin/python")
        if not shutil.which(cls.python):
            skip(f"there is no {cls.python} (conda-forge: scikit-build-core auditwheel)")
        if not (CACHE / "manylinux/packages").is_file():
            skip("there is no compiler for the wheel (conda-forge: sysroot_linux-64)")
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory())).resolve()
        source, cls.packages = cls.folder / "source", cls.folder / "packages"
        for name in project_files(ROOT):
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, source / name)
        for words in (["init"], ["add", "--force", "."], ["commit", "-m", "Copy"],
                      ["clone", "--bare", ".", "../starling.git"]):
            output_of("git", "-c", "user.name=test", "-c", "user.email=test@example.org", *words,
                      folder=source)
        done = cls.build(source / "tools/package", "--out", cls.packages, PYTHON=cls.python)
        if done.returncode != 0:
            raise AssertionError(done.stderr[-4000:])
        cls.has_cuda = (source / "build/release/bin/libstarling_cuda.so").exists()
        shutil.rmtree(source)
        cls.wheel, = cls.packages.glob("starling_gossip-*-py3-none-manylinux*.whl")
        cls.deb, = cls.packages.glob("starling_*.deb")

    @classmethod
    def build(cls, *command, **more: str) -> subprocess.CompletedProcess[str]:
        """For ccache, each build has the compiler and the relative paths of the release preset."""
        environment = {"CXX": "c++", **os.environ, "CCACHE_BASEDIR": str(cls.folder),
                       "TMPDIR": str(cls.folder), **more}
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)

    def pip_install(self, what: object, *options: str, **more: str):
        """Returns a new virtual environment, and the result of pip in it."""
        venv = scratch(self) / "venv"
        output_of(self.python, "-m", "venv", "--system-site-packages", "--without-pip", venv)
        return venv, self.build(venv / "bin/python", "-m", "pip", "install", "--no-index",
                                "--no-build-isolation", "--no-cache-dir", *options, str(what),
                                **more)

    def check_runs(self, starling, python, **environment) -> None:
        """The problem of the quickstart, and a program of two nodes."""
        folder = scratch(self)
        prefix = output_of(python, "-m", "starling", "--prefix", **environment).strip()
        text = output_of(starling, "run", "--config", f"{prefix}/{QUICKSTART}", "--json",
                         folder=folder, **environment)
        self.check_quickstart(text)
        self.assertIn("converged", output_of(starling, "demo", folder=folder, **environment))
        self.assertIn("spectral gap", run_project(starling, "gossip", folder, **environment))
        self.assertIn("smoker[never]", run_project(starling, "study", folder, **environment))
        places = output_of(starling, "help", "manual", **environment)
        self.assertIn(f"{prefix}/share/doc/starling/docs\n", places)
        (folder / "node.py").write_text(NODE, "utf-8")
        self.assertEqual(output_of("sh", "-c", TWO_NODES, python, folder=folder, **environment),
                         MEANS)

    def check_quickstart(self, text: str) -> None:
        summary = json.loads(text)
        self.assertEqual((summary["status"], summary["nodes"]), ("converged", 8))
        self.assertAlmostEqual(summary["objective"], 0.0598279372711, delta=1e-11)

    def check_environment(self, venv: pathlib.Path) -> None:
        starling, python = venv / "bin/starling", venv / "bin/python"
        other = scratch(self)
        (other / "python3").symlink_to("/bin/false")
        path = f"{other}:/usr/bin:/bin"
        self.check_runs(starling, python, PATH=path)
        self.check_runs(starling, python, LD_LIBRARY_PATH=python.resolve().parents[1] / "lib")
        names = set(output_of(starling, "complete", "").split()) - {"completion", "help"}
        self.assertIn("launch", names)
        for name in names:
            self.assertIn("usage:", output_of(starling, name, "--help", PATH=path), name)
        version = self.wheel.name.split("-")[1]
        self.assertEqual(output_of(venv / "bin/starling-node", "--version").split()[1], version)
        self.assertEqual(output_of(python, "-c", "import starling; print(starling.__version__)"),
                         f"{version}\n")
        self.check_python_projects(venv)

    def check_python_projects(self, venv: pathlib.Path) -> None:
        """They need NumPy and PyTorch, so another Python imports the installed package."""
        folder = scratch(self)
        packages, = venv.glob("lib/python3*/site-packages")
        for kind, script, expected in (("experiment", "experiment.py", r"\de-\d"),
                                       ("pytorch", "train.py", r"accuracy 9\d")):
            output_of(venv / "bin/starling", "init", kind, folder=folder)
            self.assertRegex(output_of(torch_python(), script, folder=folder / kind,
                                       PYTHONPATH=packages), expected)

    def check_cuda(self, starling: pathlib.Path) -> None:
        """Only the module itself can say that a driver or a device is missing."""
        folder = scratch(self)
        with self.assertRaisesRegex(AssertionError,
                                    "no NVIDIA driver|knows no device|no such device"):
            output_of(starling, "sim", "--config", ROOT / "configs/quickstart.toml",
                      "--set", "local.device=cuda:4095", folder=folder)

    def test_pip_installs_from_a_git_url(self):
        tools = f"{pathlib.Path(self.python).parent}:{os.environ['PATH']}"  # as after activation
        venv, done = self.pip_install(f"git+file://{self.folder}/starling.git",
                                      "--config-settings=build-dir=build/release", PATH=tools)
        self.assertEqual(done.returncode, 0, done.stderr[-4000:])
        self.assertEqual(list(self.folder.glob("pip-*")), [])  # the clone and its build folder
        self.check_environment(venv)
        if self.has_cuda:
            self.check_cuda(venv / "bin/starling")

    def test_pip_installs_the_sdist(self):
        tools = f"{pathlib.Path(self.python).parent}:{os.environ['PATH']}"
        venv, done = self.pip_install(*self.packages.glob("starling_gossip-*.tar.gz"),
                                      "--config-settings=build-dir=build/release", PATH=tools)
        self.assertEqual(done.returncode, 0, done.stderr[-4000:])
        self.check_environment(venv)

    def test_pip_names_a_missing_debian_package(self):
        _, done = self.pip_install(ROOT, CMAKE_ARGS="-DCMAKE_DISABLE_FIND_PACKAGE_spdlog=ON")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("apt-get install libspdlog-dev\n", done.stderr)

    def test_the_wheel_needs_no_later_glibc_than_that_of_rhel_8(self):
        report = output_of(self.python, "-m", "auditwheel", "show", self.wheel)
        needed = re.search(r'platform\s+tag:\s+"manylinux_2_(\d+)_', report)
        self.assertLessEqual(int(needed[1]), 28, report)
        self.assertIn("manylinux_2_28_", self.wheel.name)

    def test_the_wheel_needs_only_libraries_that_a_slim_image_of_python_has(self):
        folder = scratch(self)
        shutil.unpack_archive(self.wheel, folder, "zip")
        files = [*folder.glob("starling/bin/*"), *folder.rglob("*.so*")]
        needed = set(re.findall(r"Shared library: \[(.*)\]", output_of("readelf", "-d", *files)))
        self.assertIn("libc.so.6", needed)
        for name in needed - {file.name for file in files}:
            self.assertRegex(name, r"^(ld-linux.*|lib(c|m|dl|rt|pthread|z|gcc_s|stdc\+\+))\.so")

    def test_the_wheel_runs_launches_and_takes_the_cuda_archive(self):
        venv, done = self.pip_install(self.wheel)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.check_environment(venv)
        prefix = output_of(venv / "bin/python", "-m", "starling", "--prefix").strip()
        self.assertTrue(pathlib.Path(prefix, "py.typed").is_file())
        for library in ("zeromq", "openssl"):
            self.assertTrue(pathlib.Path(prefix, "share/doc/starling/licenses", library).is_dir())
        self.assertTrue(pathlib.Path(prefix, "share/doc/starling/html/index.html").is_file())

        folder = scratch(self)
        ssh = folder / "ssh"  # launch_test.py uses the real one
        ssh.write_text(f'#!/bin/sh\nshift\nHOME={folder} exec sh -c "$1"\n', "utf-8")
        ssh.chmod(0o755)
        (folder / "hosts.txt").write_text("a\nb\n", "utf-8")
        words = ["--hosts", "hosts.txt", "--ssh", ssh, f"{prefix}/{QUICKSTART}", "--json",
                 "--set", "shared.topology.nodes=2"]
        text = output_of(venv / "bin/starling", "launch", *words, folder=folder)
        self.assertEqual(json.loads(text)["status"], "converged")

        self.assertIn("CUDA      no\n", output_of(venv / "bin/starling", "--version"))
        if self.has_cuda:
            output_of("tar", "xzf", *self.packages.glob("starling-cuda-*.tar.gz"), "-C", prefix)
            self.check_cuda(venv / "bin/starling")

    def test_the_extra_cuda_brings_a_module_that_loads_with_the_cublas_of_pypi(self):
        venv = scratch(self) / "venv"
        output_of(self.python, "-m", "venv", venv)
        output_of(venv / "bin/pip", "install", "--find-links", self.packages, f"{self.wheel}[cuda]")
        self.check_cuda(venv / "bin/starling")
        module, = venv.glob("lib/python3*/site-packages/starling/lib/libstarling_cuda.so")
        self.assertRegex(output_of("ldd", module), rf"libcublas\S* => {venv}/")
        self.assertNotIn("expat", output_of("ldd", module))

    def test_the_deb_runs_and_finds_the_module_of_the_cuda_deb(self):
        root = scratch(self)
        output_of("dpkg-deb", "-x", self.deb, root)
        self.check_runs(root / "usr/bin/starling", "/usr/bin/python3",
                        PYTHONPATH=root / "usr/lib/python3/dist-packages")
        if self.has_cuda:
            output_of("dpkg-deb", "-x", *self.packages.glob("starling-cuda_*.deb"), root)
            self.check_cuda(root / "usr/bin/starling")

    def test_a_new_system_with_only_python_runs_the_wheel_and_then_the_deb(self):
        if not shutil.which("mmdebstrap") or os.geteuid() != 0:
            skip("this needs root and mmdebstrap")
        root = scratch(self) / "root"
        output_of("mmdebstrap", "--variant=apt", "--include=python3-venv", "bookworm", root)
        shutil.copytree(self.packages, root / "packages")
        shutil.copy("/etc/resolv.conf", root / "etc")
        (root / "node.py").write_text(NODE, "utf-8")

        def inside(command: str, *arguments: str) -> str:
            mounted = 'mount --rbind /proc "$0/proc" && exec chroot "$0" sh -c "$@"'
            return output_of("unshare", "--mount", "sh", "-c", mounted, root, command, *arguments)

        def check(folder: str) -> None:
            config = f"$({folder}/python3 -m starling --prefix)/{QUICKSTART}"
            self.check_quickstart(inside(f"{folder}/starling run --config {config} --json"))
            self.assertEqual(inside(TWO_NODES, f"{folder}/python3"), MEANS)
            inside("rm -r runs meet")

        self.assertEqual([*root.glob("usr/bin/cc"), *root.glob("usr/lib/*/libzmq*")], [])
        inside("python3 -m venv /venv && /venv/bin/pip install --no-index "
               "/packages/starling_gossip-*.whl")
        check("/venv/bin")
        inside("apt-get update && apt-get install -y --no-install-recommends /packages/*.deb")
        check("/usr/bin")
        if self.has_cuda:
            self.assertIn("/usr/lib/libstarling_cuda.so", inside("starling --version"))


if __name__ == "__main__":
    unittest.main()
