#!/usr/bin/env python3
"""After a loss, the other nodes reach the optimum of their samples. Lost nodes may join again.

The tests compute the gradient over the members' rows at the mean of their models. f is l2-strongly
convex, so this gradient shows that f is within 1e-9 of its minimum.
"""

import math
import signal
import unittest

import oracles
from harness import Cluster, label
from launcher.arguments import Partition
from optimum_test import Problem, check_optimum, configuration, easy_problem, problem, samples_of

CONTINUE = {"shared.membership.on_death": "drop", "local.hold_limit": 600.0}
JOINED = r"joining with a neighbor's model of step \d+(.|\n)*running: nodes=4"


class Views(unittest.TestCase):
    def cluster(self, kind: str, nodes: int = 8, long=False, **more) -> tuple[Problem, Cluster]:
        """long: for faults that come by a signal, and not at a step."""
        data = problem(self, "heart_scale") if long else easy_problem(self)
        config = configuration(data, kind, nodes, "gradient_tracking", **(CONTINUE | more))
        return data, Cluster(self, config)

    def check_members(self, data: Problem, cluster: Cluster, members: list[int]) -> None:
        """The members must be at the common optimum of their rows."""
        rows, labels, models, weights = [], [], [], []
        for i in members:
            shard = samples_of(cluster.node_folder(i))
            rows += [data.rows[k] for k in shard]
            labels += [data.labels[k] for k in shard]
            weights.append(float(len(shard)))
            models.append(oracles.read_model(cluster.node_folder(i) / "model.safetensors"))
            summary = cluster.summary(i)
            self.assertEqual(summary["status"], "converged", summary["reason"])
            self.assertEqual(summary["views"][-1]["members"], members)
        mean = oracles.mean_of(models, weights)
        gradient = oracles.logistic_gradient(rows, labels, data.l2, mean)
        gap = sum(g * g for g in gradient) / (2 * data.l2)
        error = oracles.disagreement(models, weights)
        self.assertLess(gap, 1e-9)
        self.assertLess(error, 1e-6)
        merged = cluster.summarize()
        self.assertEqual(merged["members"], members)
        value = oracles.logistic(rows, labels, data.l2, mean)
        self.assertTrue(math.isclose(merged["objective"], value, rel_tol=1e-12), merged)
        print(f"{self.id().rsplit('.', 1)[1]}: gap at most {gap:.1e}, consensus error {error:.1e}")

    def kill_and_restart(self, cluster: Cluster) -> None:
        """Node 5 dies at step 60 and starts again. At step 100, the others wait for it."""
        options = {i: ("--await", "5@100") for i in range(8)}
        options[5] += ("--kill-at", "60")
        cluster.start(options=options)
        cluster.wait(60, [cluster.nodes[5]])
        cluster.restart(5)
        cluster.finish(120)

    def expect_success(self, cluster: Cluster, members: list[int], code: int = 0) -> None:
        nodes = [cluster.nodes[i] for i in members]
        self.assertEqual(set(cluster.wait(120, nodes).values()), {code}, cluster.messages())

    def lose(self, kind: str, kills: dict[int, int], nodes: int = 8) -> Cluster:
        data, cluster = self.cluster(kind, nodes)
        cluster.start(options={i: ("--kill-at", str(step)) for i, step in kills.items()})
        members = [i for i in range(nodes) if i not in kills]
        cluster.wait(60, [cluster.nodes[i] for i in kills])
        self.expect_success(cluster, members)
        for i, step in kills.items():
            self.assertEqual(cluster.nodes[i].poll(), 128 + signal.SIGKILL)
            for member in members:
                self.assertLess(step, cluster.summary(member)["steps"])
        self.check_members(data, cluster, members)
        return cluster

    # Without these two nodes the ring has two parts. A repair edge joins them.
    def test_a_ring_continues_without_two_nodes_that_divide_it(self):
        cluster = self.lose("ring", {2: 40, 5: 60})
        self.assertGreaterEqual(len(cluster.summary(0)["views"]), 2)

    def test_a_minority_ends_with_an_unfinished_model_and_names_the_lost_nodes(self):
        endless = {"shared.stop.gradient_norm": 0.0, "shared.stop.steps": 10**9}
        _, cluster = self.cluster("complete", 5, **{"local.hold_limit": 2.0}, **endless)
        cluster.start().reach(20)
        for i in (0, 2, 4):
            cluster.nodes[i].signal(signal.SIGKILL)
        codes = cluster.wait(60)
        self.assertEqual([codes[i] for i in (1, 3)], [4, 4], cluster.messages())
        for i in (1, 3):
            named = r"lost nodes 0, 2, 4 at step \d+: connection closed"
            self.assertRegex(cluster.nodes[i].errors(), named)
            self.assertIn(b'"unfinished":"lost ', cluster.model_bytes(i))

    # --- the other nodes adopt the rows of lost nodes -------------------------------------------

    def check_all_rows(self, data: Problem, cluster: Cluster, members: list[int]) -> None:
        rows = sorted(k for i in members for k in samples_of(cluster.node_folder(i)))
        self.assertEqual(rows, list(range(len(data.rows))), "each row must be on exactly one node")
        self.check_members(data, cluster, members)

    def test_nodes_that_adopt_the_rows_of_lost_nodes_reach_the_optimum_of_all_samples(self):
        more = {"shared.membership.on_death": "adopt"}
        data, cluster = self.cluster("ring", **more)
        cluster.start(options={2: ("--kill-at", "40"), 5: ("--kill-at", "60")})
        cluster.wait(60, [cluster.nodes[i] for i in (2, 5)])
        members = [0, 1, 3, 4, 6, 7]
        self.expect_success(cluster, members)
        self.check_all_rows(data, cluster, members)

    def test_a_node_that_returns_gets_its_own_samples_back(self):
        more = {"shared.membership.on_death": "adopt"}
        data, cluster = self.cluster("ring", **more)
        self.kill_and_restart(cluster)
        check_optimum(data, cluster.out, 8, "ring")

    # --- a node leaves --------------------------------------------------------------------------

    def leave(self, cluster: Cluster, step: int, leavers: list[int]) -> list[int]:
        """Sends SIGTERM to the leavers after this step. Returns the other nodes."""
        cluster.reach(step)
        for i in leavers:
            cluster.nodes[i].signal(signal.SIGTERM)
        self.expect_success(cluster, leavers, 128 + signal.SIGTERM)
        for i in leavers:
            self.assertEqual(cluster.summary(i)["status"], "left")
            self.assertTrue(cluster.model_bytes(i))
        return [i for i in range(cluster.size) if i not in leavers]

    def test_a_node_leaves_at_the_end_of_an_agreement_round_and_the_others_continue(self):
        data, cluster = self.cluster("star", 4, long=True, **{"shared.algorithm.step_size": 0.6})
        others = self.leave(cluster.start(), 20, [0])
        self.expect_success(cluster, others)
        self.check_members(data, cluster, others)
        # Under load, a node may join the others a moment later.
        views = [view for i in others for view in cluster.summary(i)["views"]]
        first = min(view["step"] for view in views if 0 not in view["members"])
        self.assertEqual(first, cluster.summary(0)["steps"])

    def test_a_node_that_left_can_join_again(self):
        endless = {"shared.stop.gradient_norm": 0.0, "shared.stop.steps": 10**9}
        _, cluster = self.cluster("ring", 4, **endless)
        self.leave(cluster.start(), 20, [2])
        cluster.restart(2)
        cluster.until_logged(JOINED, [2])
        cluster.reach(max(node.step() for node in cluster.nodes.values()) + 500)
        cluster.nodes[2].signal(signal.SIGINT)
        cluster.finish(60)
        for i in range(4):
            self.assertEqual(cluster.summary(i)["views"][-1]["members"], list(range(4)))

    def test_if_too_few_nodes_would_stay_all_stop_at_the_same_step(self):
        endless = {"shared.stop.gradient_norm": 0.0, "shared.stop.steps": 10**9}
        _, cluster = self.cluster("ring", **{"shared.membership.min_nodes": 8}, **endless)
        cluster.start().reach(20)
        cluster.nodes[6].signal(signal.SIGTERM)
        cluster.finish(60)
        summaries = [cluster.summary(i) for i in range(8)]
        self.assertEqual({s["status"] for s in summaries}, {"stopped"})
        self.assertEqual(len({s["steps"] for s in summaries}), 1)

    # --- a lost node returns --------------------------------------------------------------------

    def return_after_death(self, kind: str, lost: int) -> None:
        """The others continue without the killed node. It starts again and gets its rows back."""
        endless = {"shared.stop.gradient_norm": 0.0, "shared.stop.steps": 10**9}
        data, cluster = self.cluster(kind, 4, **endless)
        cluster.start(options={lost: ("--kill-at", "60")})
        others = [i for i in range(4) if i != lost]
        cluster.until_logged(rf"without node {lost}\b|3 of 4", others)
        cluster.restart(lost)
        cluster.until_logged(JOINED, [lost])
        # Each edge that returns can change the view again. Send the signal after that.
        cluster.reach(max(node.step() for node in cluster.nodes.values()) + 500)
        cluster.nodes[lost].signal(signal.SIGINT)  # all nodes stop at the same step
        cluster.finish(60)
        steps = {cluster.summary(i)["steps"] for i in range(4)}
        self.assertEqual(len(steps), 1)
        for i in range(4):
            self.assertEqual(cluster.summary(i)["views"][-1]["members"], list(range(4)))
        rows = sorted(k for i in range(4) for k in samples_of(cluster.node_folder(i)))
        self.assertEqual(rows, list(range(len(data.rows))), "each row must be on exactly one node")

    def test_a_killed_hub_can_join_again(self):
        self.return_after_death("star", 0)

    # It did not notice its own loss. When it wakes up, it joins with its own model.
    @label("timing")
    def test_a_node_that_was_stopped_for_too_long_can_join_again(self):
        data, cluster = self.cluster("ring", 4, long=True, **{"shared.algorithm.step_size": 0.6})
        cluster.start()
        cluster.reach(20)
        sleeper = cluster.nodes[3]
        sleeper.signal(signal.SIGSTOP)
        self.addCleanup(sleeper.signal, signal.SIGCONT)
        others = [0, 1, 2]
        cluster.until_logged("without node 3", others)
        sleeper.signal(signal.SIGCONT)
        cluster.finish(120)
        figures = check_optimum(data, cluster.out, 4, "ring")
        print(f"stopped: gap {figures['gap']:.1e}, views {len(cluster.summary(0)['views'])}")

    def test_a_partition_between_two_steps_ends_when_the_running_side_reaches_the_second(self):
        data, cluster = self.cluster("ring", 8)
        side = Partition((frozenset(range(4)), frozenset(range(4, 8))), 40, 120)
        awaits = [word for i in range(4, 8) for word in ("--await", f"{i}@130")]
        cluster.start(options={i: side.options(i) + awaits for i in range(8)}).finish(120)
        views = {i: cluster.summary(i)["views"] for i in range(8)}
        for i in range(8):
            sizes = [len(view["members"]) for view in views[i]]
            self.assertEqual((sizes[0], sizes[-1], 4 in sizes), (8, 8, i < 4), views)
            self.assertGreaterEqual(views[i][-1]["step"], 120, views)
        check_optimum(data, cluster.out, 8, "ring")


if __name__ == "__main__":
    unittest.main()
