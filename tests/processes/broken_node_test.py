#!/usr/bin/env python3
"""The function of some nodes begins to return NaN, in runs on exact sums and with parcels."""

import json
import math
import os
import subprocess
import unittest

from harness import ROOT, Cluster, heart, programs, run, scratch
from oracles import read_model

# f_i(x) = cosh(x - i). On the nodes in the bit mask `nodes`, one part of the evaluations number
# `first` to `last` is NaN, unless the variable REPAIRED is set.
PLUGIN = """
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include "starling_objective.h"
struct starling_objective { double center; int broken, part, first, last, calls; };
static int option(const starling_objective_request* request, const char* name) {
  return atoi(strstr(request->config, name) + strlen(name));
}
static starling_objective* create(const starling_objective_request* r, char* error, size_t size) {
  starling_objective* self = malloc(sizeof *self);
  *self = (starling_objective){r->node, option(r, "nodes=") >> r->node & 1, option(r, "part="),
                               option(r, "first="), option(r, "last="), 0};
  return self;
}
static void destroy(starling_objective* self) { free(self); }
static uint64_t dimension(const starling_objective* self) { return 1; }
static double spoil(const starling_objective* self, int part, double value) {
  const int now = self->calls >= self->first && self->calls <= self->last;
  return self->broken && self->part == part && now && !getenv("REPAIRED") ? NAN : value;
}
static int gradient(starling_objective* self, const void* x, void* slope, double* value) {
  ++self->calls;
  if (isnan(spoil(self, 3, 0))) return 1;
  *value = spoil(self, 0, cosh(*(const double*)x - self->center));
  if (slope) *(double*)slope = spoil(self, 1, sinh(*(const double*)x - self->center));
  return 0;
}
static int hessian(starling_objective* self, const void* x, double* curvature) {
  *curvature = spoil(self, 2, cosh(*(const double*)x - self->center));
  return 0;
}
static int constants(starling_objective* self, double* smoothness, double* convexity) {
  *smoothness = 11;
  *convexity = 1;
  return 0;
}
static const char* error(const starling_objective* self) { return ""; }
static const starling_objective_vtable table = {
    .abi = STARLING_OBJECTIVE_ABI, .struct_size = sizeof table, .name = "cosh", .create = create,
    .destroy = destroy, .dimension = dimension, .gradient = gradient, .constants = constants,
    .error = error, .hessian = hessian};
const starling_objective_vtable* starling_objective_plugin(void) { return &table; }
"""
VALUE, GRADIENT, HESSIAN, ERROR = range(4)
NODES = range(4)
PARCELS = {"shared.synchrony.mode": "async", "shared.stop.steps": 10**7}


def optimum(members) -> float:
    """The zero of the sum of sinh(x - i)."""
    return math.log(sum(math.exp(i) for i in members) / sum(math.exp(-i) for i in members)) / 2


class BrokenNodes(unittest.TestCase):
    def setUp(self):
        self.library = scratch(self) / "cosh.so"
        command = ["cc", "-shared", "-fPIC", "-I", ROOT / "consensus/objectives", "-x", "c", "-",
                   "-o", self.library, "-lm"]
        subprocess.run(command, input=PLUGIN, text=True, check=True)

    def cluster(self, method: str, broken, part: int, first: int, last=10**9, **more) -> Cluster:
        mask = sum(1 << i for i in broken)
        return Cluster(self, {
            "shared.objective.kind": "plugin", "shared.objective.library": str(self.library),
            "shared.objective.options": f"nodes={mask} part={part} first={first} last={last}",
            "shared.topology.nodes": len(NODES), "shared.topology.kind": "complete",
            "shared.algorithm.kind": method, "shared.stop.gradient_norm": 1e-9,
            "shared.membership.on_death": "drop", **more}, keys=True)

    def expect_optimum_without(self, cluster: Cluster, broken, said: str = "") -> None:
        codes = cluster.start().wait(120)
        self.assertEqual(codes, {i: int(i in broken) for i in NODES}, cluster.messages())
        members = [i for i in NODES if i not in broken]
        for i in broken:
            self.assertIn(said, cluster.nodes[i].errors())
        for i in members:
            summary = cluster.summary(i)
            self.assertEqual((summary["status"], summary["missing_nodes"]), ("converged", broken))
            x, = read_model(cluster.node_folder(i) / "model.safetensors")
            self.assertAlmostEqual(x, optimum(members), delta=1e-8)
            if broken:
                self.assertRegex(cluster.log(i), rf"without the data of nodes? {broken[0]}")

    def test_masked_sums_continue_without_a_node_that_breaks_at_the_start_or_later(self):
        for method, part in (("newton", VALUE), ("newton", GRADIENT), ("newton", HESSIAN),
                             ("lbfgs", VALUE), ("lbfgs", GRADIENT)):
            for first in (1, 3):
                with self.subTest(method=method, part=part, first=first):
                    cluster = self.cluster(method, [2], part, first)
                    self.expect_optimum_without(cluster, [2], "not finite on this node")
                    self.assertTrue(cluster.summary(0)["mixing"]["sums"]["masked"])

    def test_by_default_a_broken_node_leaves_no_success(self):
        keys = {"shared.membership.on_death": "auto", "local.hold_limit": 1.0}
        cluster = self.cluster("newton", [2], VALUE, 3, **keys).start()
        self.assertEqual(cluster.wait(120), {0: 4, 1: 4, 2: 1, 3: 4}, cluster.messages())

    def test_sums_continue_without_half_of_the_nodes(self):
        cluster = self.cluster("newton", [1, 3], VALUE, 3)
        self.expect_optimum_without(cluster, [1, 3], "not finite on this node")

    def test_nan_at_trial_points_costs_no_node(self):
        for method in ("newton", "lbfgs"):
            self.expect_optimum_without(self.cluster(method, [2], VALUE, 2, last=4), [])

    def test_sums_fail_everywhere_if_most_nodes_break(self):
        for method in ("newton", "lbfgs"):
            for broken, first, said in ((NODES, 1, "not finite at the start"),
                                        ([0, 1, 3], 3, "diverged: the objective")):
                cluster = self.cluster(method, broken, VALUE, first).start()
                self.assertEqual(cluster.wait(120), dict.fromkeys(NODES, 1), cluster.messages())
                for node in cluster.nodes.values():
                    self.assertIn(said, node.errors())

    def test_a_run_that_waits_takes_the_repaired_node_back(self):
        waits = {"shared.membership.on_death": "wait", "local.hold_limit": 600.0}
        cluster = self.cluster("newton", [2], VALUE, 3, **waits).start()
        self.assertEqual(cluster.wait(120, [cluster.nodes[2]]), {2: 1})
        cluster.until_logged("waiting for node 2", [0, 1, 3])
        cluster.restart(2, prepare=lambda: os.putenv("REPAIRED", "1"))
        for x in cluster.finish().models():
            self.assertAlmostEqual(x[0], optimum(NODES), delta=1e-8)

    def test_the_launcher_summarizes_the_nodes_that_have_converged(self):
        for part, first in (GRADIENT, 3), (ERROR, 3), (ERROR, 1):
            with self.subTest(part=part, first=first):
                cluster = self.cluster("newton", [2], part, first)
                done = run("tools/cluster", "--bin", programs(), "--config", cluster.config_file,
                           "--out", cluster.out, "--json", "--keys")
                self.assertEqual(done.returncode, 1, done.stderr)
                summary = json.loads((cluster.out / "summary.json").read_text("utf-8"))
                self.assertEqual((summary["ending"], summary["missing_nodes"]), ("converged", [2]))
                self.assertIn("node 2: exit 1", (cluster.out / "report.html").read_text("utf-8"))

    def test_a_summary_has_the_figures_of_the_nodes_if_the_plugin_fails_here(self):
        cluster = self.cluster("newton", [], VALUE, 1).start().finish()
        self.library.write_bytes(b"no library")
        done = run("tools/collect", "--bin", programs(), cluster.out, "--json")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex(done.stderr, "cannot evaluate the models .*cosh.so.* own figures")
        summary = json.loads(done.stdout)
        self.assertEqual((summary["ending"], summary["gradient_norm"]), ("converged", None))

    def test_the_simulator_in_lockstep_names_the_node(self):
        cluster = self.cluster("newton", [2], VALUE, 1)
        done = run("starling-sim", "--config", cluster.config_file, "--out", cluster.out)
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertIn("node 2: in step 0, the objective", done.stderr)

    def test_parcels_continue_without_a_node_that_breaks(self):
        for graph, part, first in (("complete", VALUE, 20), ("complete", GRADIENT, 20),
                                   ("ring", GRADIENT, 20), ("ring", VALUE, 1)):
            with self.subTest(graph=graph, part=part, first=first):
                keys = {**PARCELS, "shared.topology.kind": graph}
                cluster = self.cluster("push_diging", [2], part, first, **keys)
                self.expect_optimum_without(cluster, [2], "of this node is no longer finite")

    def test_parcels_fail_everywhere_if_the_step_size_is_too_large(self):
        cluster = Cluster(self, heart(4, **PARCELS, **{
            "shared.algorithm.kind": "push_diging", "shared.algorithm.step_size": 3000.0,
            "shared.membership.on_death": "drop"})).start()
        self.assertEqual(cluster.wait(120), dict.fromkeys(NODES, 1), cluster.messages())
        for i in NODES:
            self.assertIn("diverged", cluster.nodes[i].errors())
            self.assertEqual(len(cluster.summary(i)["views"]), 1)


if __name__ == "__main__":
    unittest.main()
