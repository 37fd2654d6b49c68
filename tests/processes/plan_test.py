#!/usr/bin/env python3
"""starling-topology plan predicts the exact number of bytes that processes send."""

import json
import unittest

from harness import Cluster, run, scratch


def plan(nodes: int, dimension: int, **options) -> dict:
    """The report of plan. The name of an option has _ instead of -."""
    words = ["plan", "--json"]
    given = {"latency": "50us", "bandwidth": "10Gbit", "compute_time": "1ms", "kappa": 10}
    given |= {"nodes": nodes, "parameters": dimension} | options
    for name, value in given.items():
        words += ["--" + name.replace("_", "-"), value]
    done = run("starling-topology", *words)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


class Bytes(unittest.TestCase):
    def predicted(self, mixing: tuple[str, int], **options) -> dict:
        """The only entry with this mixer and K. K = 0 stands for auto."""
        found = [
            entry
            for entry in plan(**options)["ranking"]
            if entry["mixer"] == mixing[0]
            and (entry["mixing_steps"] == mixing[1] or entry["mixing_steps_auto"] and not mixing[1])
        ]
        self.assertEqual(len(found), 1, found)
        return found[0]

    def config(self, entry: dict, nodes: int, dimension: int, **more) -> dict:
        kind, _, degree = entry["topology"].partition(":")
        config = {
            "shared.name": "plan",
            "shared.objective.kind": "reference_quadratic",
            "shared.objective.dimension": dimension,
            "shared.objective.kappa": 10,
            "shared.topology.kind": kind,
            "shared.topology.nodes": nodes,
            "shared.topology.weights": entry["weights"],
            "shared.mixing.acceleration": entry["mixer"],
            "shared.mixing.steps": entry["mixing_steps"],
            "shared.algorithm.kind": entry["algorithm"],
            **more,
        }
        return config | ({"shared.topology.degree": int(degree)} if degree else {})

    def sent(self, config: dict) -> tuple[int, int]:
        """(bytes that all nodes sent, steps)."""
        cluster = Cluster(self, config).start().finish(120)
        nodes = [cluster.summary(i) for i in range(cluster.size)]
        return sum(node["bytes_sent"] for node in nodes), nodes[0]["steps"]

    def check_target(self, config: dict, entry: dict) -> None:
        """A run to a target sends the predicted bytes, for its steps and for its checks."""
        more = {"shared.stop.gradient_norm": 1e-6, "shared.stop.steps": 100_000}
        cluster = Cluster(self, config | more).start().finish(120)
        nodes = [cluster.summary(i) for i in range(cluster.size)]
        # All nodes know the vote after one more agreement round.
        made = nodes[0]["steps"] + entry["lap_steps"]
        self.assertEqual(sum(n["bytes_sent"] for n in nodes), made * entry["bytes_per_step"])
        # A run that misses its target ends without the sums that confirm an optimum.
        cluster = Cluster(self, config | more | {"shared.stop.steps": made // 2}).start()
        self.assertEqual(set(cluster.wait(120).values()), {3})
        nodes = [cluster.summary(i) for i in range(cluster.size)]
        checks = nodes[0]["monitor_gossip_steps"] // entry["mixing_steps"]
        self.assertLess(0, checks)
        self.assertEqual(
            sum(n["monitor_bytes_sent"] for n in nodes), checks * entry["bytes_per_look"]
        )

    def check_steps(self, mixing, nodes, dimension, steps, topology, algorithm, **more) -> None:
        options = {key.rpartition(".")[2]: value for key, value in more.items()}
        entry = self.predicted(
            mixing,
            nodes=nodes,
            dimension=dimension,
            steps=steps,
            topologies=topology,
            algorithms=algorithm,
            weights="metropolis",
            **options,
        )
        config = self.config(entry, nodes, dimension, **{"shared.stop.steps": steps}, **more)
        self.assertEqual(self.sent(config), (entry["bytes"], steps), (entry, config))

    def test_a_ring_with_whole_vectors(self):
        self.check_steps(("none", 1), 5, 1000, 37, "ring", "exact_diffusion")

    def test_a_star_with_two_vectors_per_step_and_several_gossip_steps(self):
        self.check_steps(("chebyshev", 0), 5, 100, 13, "star", "gradient_tracking")

    def check_schedule(self, topology: str, nodes: int, steps: int, **more) -> None:
        options = {key.rpartition(".")[2]: value for key, value in more.items()}
        entry = self.predicted(
            ("none", 0),
            nodes=nodes,
            dimension=300,
            steps=steps,
            topologies=topology,
            algorithms="gradient_tracking",
            **options,
        )
        config = self.config(entry, nodes, 300, **{"shared.stop.steps": steps}, **more)
        self.assertEqual(self.sent(config), (entry["bytes"], steps), (entry, config))

    def test_schedules_use_only_the_edges_of_each_round(self):
        self.check_schedule("base_graph:1", 7, 19)
        self.check_schedule("base_graph:2", 5, 19, **{"shared.precision": "float32"})
        self.check_schedule("one_peer_exponential", 8, 19, **{"shared.chunk": 512})

    def test_a_schedule_with_a_target(self):
        entry = self.predicted(
            ("none", 0),
            nodes=6,
            dimension=50,
            topologies="base_graph:1",
            algorithms="gradient_tracking",
        )
        self.assertEqual(entry["lap_steps"], 1)
        self.check_target(self.config(entry, 6, 50), entry)

    def test_the_schedule_that_plan_writes_can_run(self):
        folder = scratch(self) / "plan"
        plan(5, 20, output=folder, accuracy=1e-3, topologies="base_graph:1")
        self.assertIn("# round 1", (folder / "topology.edges").read_text("utf-8"))
        done = run("starling-sim", "--config", folder / "config.toml", "--json")
        self.assertEqual(done.returncode, 0, done.stderr)
        summary = json.loads(done.stdout)
        self.assertEqual(summary["status"], "converged")
        self.assertEqual(summary["schedule"]["exact_after"], summary["mixing_steps"])

    def test_float32_vectors_in_chunks(self):
        more = {"shared.precision": "float32", "shared.chunk": 1024}
        self.check_steps(("chebyshev", 0), 4, 5001, 11, "ring", "mudag", **more)

    def test_a_ring_with_a_target(self):
        # On a ring of 6, an agreement round has three steps, and its check needs two mixes.
        entry = self.predicted(
            ("none", 1),
            nodes=6,
            dimension=50,
            topologies="ring",
            algorithms="extra",
            weights="metropolis",
        )
        self.assertEqual(entry["lap_steps"], 3)
        self.check_target(self.config(entry, 6, 50), entry)

    def test_the_configuration_that_plan_writes_can_run(self):
        folder = scratch(self) / "plan"
        report = plan(4, 20, output=folder, accuracy=1e-3)
        config = folder / "config.toml"
        self.assertIn(report["ranking"][0]["algorithm"], config.read_text("utf-8"))
        done = run("starling-sim", "--config", config, "--json")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(json.loads(done.stdout)["status"], "converged")


class Predictions(unittest.TestCase):
    def test_slower_links_slower_gradients_and_harder_problems_take_longer(self):
        def best(**options) -> float:
            return plan(**({"nodes": 8, "dimension": 10_000} | options))["ranking"][0]["seconds"]

        base = best()
        self.assertGreater(best(latency="10ms"), base)
        self.assertGreater(best(bandwidth="100Mbit"), base)
        self.assertGreater(best(compute_time="20ms"), base)
        self.assertGreater(best(kappa=1000), base)
        self.assertGreater(best(accuracy=1e-9), base)

    def test_a_wrong_call_prints_one_line_and_ends_with_code_2(self):
        for option, part in (
            (("--bandwidth", "10G"), "--bandwidth = '10G'; allowed: bytes per second"),
            (("--latency", "fast"), "--latency = 'fast'; allowed: a time"),
            (("--algorithms", "mudak"), "did you mean 'mudag'?"),
            (("--topologies", "rong"), "did you mean 'ring'?"),
            (("--kappa", "0.5"), "--kappa = '0.5'"),
            (("--degree", "3"), "option --degree"),
        ):
            given = {"--nodes": "4", "--parameters": "10", "--bandwidth": "1e9", "--latency": "1ms"}
            given |= {"--compute-time": "1ms", "--kappa": "10", option[0]: option[1]}
            words = (word for pair in given.items() for word in pair)
            done = run("starling-topology", "plan", *words)
            self.assertEqual((done.returncode, done.stdout), (2, ""), option)
            self.assertIn(part, done.stderr)
            self.assertEqual(done.stderr.count("\n"), 1, done.stderr)


if __name__ == "__main__":
    unittest.main()
