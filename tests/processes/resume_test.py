#!/usr/bin/env python3
"""A cluster that was killed resumes from its checkpoints and computes the same bytes.

The tests kill all nodes with SIGKILL, start them again, and compare their models with those of an
undisturbed run in lockstep.
"""

import pathlib
import re
import signal
import unittest

from harness import Cluster, heart, label

NODES = 5
EVERY = 20


class Resume(unittest.TestCase):
    def killed_at(self, step: int, **more) -> Cluster:
        """Kills all nodes after this step. Only then does a run without a target get an end."""
        saves = {"shared.membership.checkpoint_every": EVERY, "shared.membership.resume": "exact"}
        cluster = Cluster(self, heart(NODES, **saves, **more)).start()
        cluster.reach(step)
        for node in cluster.nodes.values():
            node.signal(signal.SIGKILL)
        cluster.wait(10)
        if "shared.stop.gradient_norm" not in more:
            saved = int(self.checkpoints(cluster, 0)[-1].stem[5:])
            cluster.config["shared.stop.steps"] = saved + 2 * EVERY
            cluster.write_config("config.toml", cluster.addresses)
        return cluster

    def resume(self, cluster: Cluster) -> int:
        """Starts all nodes again. Returns the step at which they resumed, the same on all."""
        cluster.start().finish(120)
        pattern = r"resuming at step (\d+), exactly"
        found = {re.search(pattern, cluster.log(i)) for i in range(NODES)}
        self.assertNotIn(None, found, cluster.log(0))
        steps = {int(match.group(1)) for match in found}
        self.assertEqual(len(steps), 1)
        return steps.pop()

    def checkpoints(self, cluster: Cluster, node: int) -> list[pathlib.Path]:
        files = (cluster.node_folder(node) / "checkpoints").glob("step-*.safetensors")
        return sorted(files, key=lambda path: int(path.stem[5:]))

    def same_bytes(self, **more) -> None:
        cluster = self.killed_at(3 * EVERY, **more)
        step = self.resume(cluster)
        self.assertGreaterEqual(step, EVERY)
        cluster.expect_models(cluster.lockstep(0))
        print(f"{self.id().rsplit('.', 1)[1]}: resumed at step {step}", flush=True)

    def test_a_killed_cluster_resumes_and_ends_with_the_same_bytes(self):
        self.same_bytes()

    @label("slow")
    def test_a_killed_cluster_with_a_target_ends_with_the_same_bytes(self):
        self.same_bytes(
            **{
                "shared.algorithm.kind": "exact_diffusion",
                "shared.stop.gradient_norm": 1e-4,
                "shared.stop.steps": 100_000,
            }
        )

    def test_a_killed_cluster_with_a_changing_graph_ends_with_the_same_bytes(self):
        self.same_bytes(**{"shared.topology.kind": "base_graph"})

    def test_if_a_checkpoint_is_damaged_all_nodes_resume_from_an_older_one(self):
        cluster = self.killed_at(4 * EVERY)
        newest = [self.checkpoints(cluster, i)[-1] for i in range(NODES)]
        common = min(int(path.stem[5:]) for path in newest)
        damaged = cluster.node_folder(3) / "checkpoints" / f"step-{common}.safetensors"
        content = bytearray(damaged.read_bytes())
        content[-5] ^= 4
        damaged.write_bytes(content)
        self.assertLess(self.resume(cluster), common)
        reason = rf"checkpoint \S*step-{common}\S* refused: the checksum is wrong"
        self.assertRegex(cluster.nodes[3].errors(), reason)
        cluster.expect_models(cluster.lockstep(0))

    def test_without_a_common_checkpoint_exact_fails_and_warm_continues(self):
        cluster = self.killed_at(3 * EVERY)
        for path in self.checkpoints(cluster, 3):
            path.unlink()
        cluster.start()
        self.assertEqual(set(cluster.wait(60).values()), {4}, cluster.messages())
        for node in cluster.nodes.values():
            pattern = r"no checkpoint is common to all nodes: node 0 has \d.*, node 3 has none, "
            self.assertRegex(node.errors(), pattern)
        cluster.config["shared.membership.resume"] = "warm"
        cluster.config_file = cluster.write_config("warm.toml", cluster.addresses)
        cluster.start().finish(120)
        self.assertRegex(cluster.log(0), r"beginning at step \d+ with this node's model of step")

    def test_a_checkpoint_of_another_configuration_is_refused(self):
        cluster = self.killed_at(3 * EVERY)
        cluster.config["shared.objective.l2"] = 2e-3
        cluster.config_file = cluster.write_config("other.toml", cluster.addresses)
        complete = "*/checkpoints/*.safetensors"  # a start removes the unfinished ones
        before = {path: path.read_bytes() for path in cluster.out.glob(complete)}
        self.assertGreaterEqual(len(before), NODES)
        self.assertEqual(set(cluster.start().wait(60).values()), {2}, cluster.messages())
        for node in cluster.nodes.values():
            self.assertRegex(node.errors(), r"shared.objective.l2 was \S+ and is now 0.002")
        after = {path: path.read_bytes() for path in cluster.out.glob(complete)}
        self.assertEqual(after, before)


if __name__ == "__main__":
    unittest.main()
