"""newton and lbfgs in real processes: keys, deaths, returns and checkpoints."""

import unittest

from harness import DATA, Cluster, programs, run

OPTIMUM = 0.059827937271089  # by Newton's method in NumPy
METHODS = {"auto": "newton", "lbfgs": "lbfgs"}


class Sums(unittest.TestCase):
    def cluster(self, method, keys=True, **more):
        config = {
            "shared.objective.data": str(DATA / "breast_cancer.libsvm.gz"),
            "shared.objective.scale": "standardize",
            "shared.objective.l2": 1e-3,
            "shared.topology.nodes": 4,
            "shared.algorithm.kind": method,
        }
        return Cluster(self, {**config, **more}, keys=keys)

    def expect_optimum(self, cluster, method):
        for i in range(cluster.size):
            summary = cluster.summary(i)
            self.assertEqual(summary["status"], "converged")
            self.assertEqual(summary["algorithm"], METHODS[method])
            self.assertAlmostEqual(summary["objective"], OPTIMUM, delta=1e-12)
        self.assertEqual(cluster.models(), cluster.models()[:1] * cluster.size)

    def test_keys_mask_the_sums_and_change_no_byte(self):
        for method, keys, graph in (("auto", True, "ring"), ("lbfgs", True, "base_graph"),
                                    ("auto", False, "directed_ring")):
            cluster = self.cluster(method, keys, **{"shared.topology.kind": graph}).start().finish()
            self.expect_optimum(cluster, method)
            self.assertEqual(cluster.summary(0)["mixing"]["sums"]["masked"], keys)
            cluster.expect_models(cluster.lockstep(0))

    def test_a_killed_node_returns(self):
        for method in METHODS:
            cluster = self.cluster(method)
            options = {i: ("--await", "2@5") for i in range(4)}
            options[2] += ("--kill-at", "2")
            cluster.start(options=options).wait(60, [cluster.nodes[2]])
            cluster.until_logged("without node 2", [0])
            cluster.restart(2)
            self.expect_optimum(cluster.finish(), method)
            sizes = [len(view["members"]) for view in cluster.summary(0)["views"]]
            self.assertEqual((sizes[0], min(sizes), sizes[-1]), (4, 3, 4))

    def test_checkpoints_resume_to_the_same_bytes(self):
        exact = {"shared.membership.checkpoint_every": 2, "shared.membership.resume": "exact"}
        for method in METHODS:
            cluster = self.cluster(method, **exact)
            cluster.start(options={i: ("--set", "shared.stop.steps=5") for i in range(4)}).finish()
            self.expect_optimum(cluster.start().finish(), method)
            self.assertEqual(cluster.summary(0)["views"][0]["step"], 4)
            cluster.expect_models(cluster.lockstep(0))

    def test_a_refused_run_leaves_the_earlier_one_as_it_was(self):
        keys = {"shared.membership.checkpoint_every": 1, "shared.stop.steps": 3}
        cluster = self.cluster("auto", False, **keys)
        words = ["--bin", programs(), "--config", cluster.config_file, "--out", cluster.out]

        def files():
            return {path: path.read_bytes() for path in cluster.out.rglob("*") if path.is_file()}

        self.assertEqual(run("tools/cluster", *words).returncode, 0)
        before, model = files(), cluster.out / "node-0/model.safetensors"
        self.assertLess({model, cluster.out / "node-0/checkpoints/step-2.safetensors"}, set(before))
        for key, value in (("shared.objective.l2", 0.02), ("shared.objective.start", model)):
            done = run("tools/cluster", *words, "--set", f"{key}={value}")
            self.assertEqual(done.returncode, 2, done.stderr)
            self.assertIn(key, done.stderr)
            self.assertTrue(files() == before, key)


if __name__ == "__main__":
    unittest.main()
