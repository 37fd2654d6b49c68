#!/usr/bin/env python3
"""A user's own objective, built outside the repository, reaches its optimum over processes."""

import pathlib
import shutil
import statistics
import subprocess
import unittest

import oracles
from harness import ROOT, Cluster, heart, programs, run, scratch
from optimum_test import problem, samples_of

EXAMPLE = ROOT / "examples/objective"
DELTA, L2 = 0.5, 0.1

NO_ENTRY = "int nothing;"
OTHER_VERSION = """
#include "starling_objective.h"
static const starling_objective_vtable table = {.abi = 99, .struct_size = sizeof table};
const starling_objective_vtable* starling_objective_plugin(void) { return &table; }
"""
PROJECT = """cmake_minimum_required(VERSION 3.22)
project(own C)
find_package(starling REQUIRED)
add_library(own MODULE own.c)
target_link_libraries(own PRIVATE starling::starling)
"""
# The example, with a header that is newer than the host.
ASKS_ITS_HOST = """
#include "huber.c"
#include <stdio.h>
void starling_objective_host(const starling_host* host) {
  const starling_host* const silent = NULL;
  fprintf(stderr, "penalty %d, future %d, local_steps %d, old host %d\\n",
          STARLING_HOST_HAS(host, starling_data, penalty),
          STARLING_HOST_HAS(host, starling_data, future),
          STARLING_HOST_HAS(host, starling_objective_vtable, local_steps),
          STARLING_HOST_HAS(silent, starling_data, penalty));
}
"""


def huber(rows: list[list[float]], targets: list[float], x: list[float]):
    """f and its gradient. We add the rows in their order, as the plugin does."""
    value, gradient = 0.0, [0.0] * len(x)
    for row, target in zip(rows, targets):
        residual = oracles.dot(row, x) - target
        inside = abs(residual) <= DELTA
        value += residual**2 / 2 if inside else DELTA * (abs(residual) - DELTA / 2)
        slope = residual if inside else DELTA if residual > 0 else -DELTA
        gradient = [g + slope * v for g, v in zip(gradient, row)]
    gradient = [g / len(rows) + L2 * a for g, a in zip(gradient, x)]
    return value / len(rows) + L2 / 2 * sum(a * a for a in x), gradient


class Plugin(unittest.TestCase):
    def built(self) -> pathlib.Path:
        """Builds a copy of the example outside the repository, as a user does."""
        folder = scratch(self)
        shutil.copytree(EXAMPLE, folder / "objective")
        include = f"-DSTARLING_INCLUDE={ROOT / 'consensus/objectives'}"
        source, build = folder / "objective", folder / "build"
        for command in (
            ["cmake", "-S", source, "-B", build, include],
            ["cmake", "--build", build],
        ):
            done = subprocess.run(
                list(map(str, command)), capture_output=True, text=True, timeout=120, check=False
            )
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return build / "libhuber.so"

    def config(self, library: pathlib.Path, **more) -> dict:
        data = problem(self, "heart_scale")
        return {
            **{k: v for k, v in heart(4).items() if k != "shared.objective.l2"},
            "shared.name": "plugin",
            "shared.objective.kind": "plugin",
            "shared.objective.library": str(library),
            "shared.objective.options": f"delta={DELTA} l2={L2}",
            "shared.objective.data": str(data.file),
            "shared.objective.scale": data.scale,
            "shared.algorithm.kind": "gradient_tracking",
            "shared.stop.steps": 100_000,
            "shared.stop.gradient_norm": 1e-7,
            **more,
        }

    def test_a_plugin_can_tell_which_fields_its_host_provides(self):
        folder = scratch(self)
        header = (ROOT / "consensus/objectives/starling_objective.h").read_text("utf-8")
        newer = header.replace("} starling_data;", "double future; } starling_data;")
        (folder / "starling_objective.h").write_text(newer, "utf-8")
        (folder / "asks.c").write_text(ASKS_ITS_HOST, "utf-8")
        shutil.copy(EXAMPLE / "huber.c", folder)
        subprocess.run("cc -shared -fPIC asks.c -o asks.so -lm".split(), cwd=folder, check=True)
        cluster = Cluster(self, self.config(folder / "asks.so", **{"shared.topology.nodes": 1}))
        cluster.start().finish(120)
        self.assertIn("penalty 1, future 0, local_steps 1, old host 0", cluster.nodes[0].errors())

    # f is l2-strongly convex, so it is at most |g|^2 / (2 l2) above its minimum.
    def test_the_example_reaches_its_optimum_over_four_processes(self):
        library = self.built()
        data = problem(self, "heart_scale")
        cluster = Cluster(self, self.config(library)).start().finish(120)
        weights = [float(len(samples_of(cluster.node_folder(i)))) for i in range(4)]
        self.assertEqual(sum(weights), len(data.rows))
        mean = oracles.mean_of(cluster.models(), weights)
        value, gradient = huber(data.rows, data.labels, mean)
        gap = sum(g * g for g in gradient) / (2 * L2)
        self.assertLess(gap, 1e-9)
        self.assertAlmostEqual(cluster.summarize()["objective"], value, delta=1e-12)
        print(f"huber: f = {value:.12f}, gap at most {gap:.1e}")
        cluster.expect_models(cluster.lockstep(0))

    def test_the_model_has_the_scaling_of_its_rows(self):
        config = self.config(self.built(), **{"shared.objective.scale": "standardize"})
        out = Cluster(self, config).lockstep_folder(0)
        tensors = oracles.read_safetensors(out / "node-0/model.safetensors")
        columns = list(zip(*oracles.read_libsvm(pathlib.Path(config["shared.objective.data"]))[0]))
        for name, of in ("mean", statistics.fmean), ("deviation", statistics.pstdev):
            for found, column in zip(tensors[f"training.{name}"][1], columns, strict=True):
                self.assertAlmostEqual(found, of(column), delta=1e-9)

    def test_a_project_finds_the_header_in_the_build_tree(self):
        folder = scratch(self)
        (folder / "CMakeLists.txt").write_text(PROJECT, "utf-8")
        (folder / "own.c").write_text(OTHER_VERSION.replace('e "', 'e "starling/'), "utf-8")
        for words in ("-B", ".", f"-Dstarling_DIR={programs().parent}"), ("--build", "."):
            done = subprocess.run(["cmake", *words], cwd=folder, capture_output=True, text=True)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def refused(self, config: dict, pattern: str) -> None:
        cluster = Cluster(self, config)
        words = ("--config", cluster.config_file, "--id", 0, "--out", cluster.out)
        done = run("starling-node", *words)
        self.assertEqual(done.returncode, 2, done.stderr)
        self.assertEqual(done.stderr.count("\n"), 1, done.stderr)
        self.assertRegex(done.stderr, pattern)

    def compiled(self, text: str) -> pathlib.Path:
        folder = scratch(self)
        (folder / "other.c").write_text(text, "utf-8")
        library = folder / "other.so"
        include = f"-I{ROOT / 'consensus/objectives'}"
        subprocess.run(
            ["cc", "-shared", "-fPIC", include, "-o", str(library), str(folder / "other.c")],
            check=True,
            timeout=60,
        )
        return library

    def test_a_file_that_is_not_an_objective_is_refused_with_the_reason(self):
        key = "shared.objective.library"
        self.refused(self.config(pathlib.Path("/nowhere/lib.so")), rf"{key}.*No such file")
        self.refused(self.config(ROOT / "README.md"), rf"{key}.*invalid ELF header")
        entry = "no function starling_objective_plugin"
        self.refused(self.config(self.compiled(NO_ENTRY)), entry)
        self.refused(self.config(self.compiled(OTHER_VERSION)), "built for version 99")
        config = self.config(self.compiled((EXAMPLE / "huber.c").read_text("utf-8")))
        self.refused(config | {"shared.objective.options": "delta=-1"},
                     "delta and l2 must be above 0")
        del config["shared.objective.library"]
        self.refused(config, "shared.objective.library is missing")


if __name__ == "__main__":
    unittest.main()
