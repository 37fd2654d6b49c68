#!/usr/bin/env python3
"""A running cluster changes its graph and its weights and still reaches the exact optimum.

A request for a switch is a file that one node reads. The tests see a switch in the logs, and the
open connections in the tables of the kernel.
"""

import os
import pathlib
import random
import re
import signal
import unittest

import oracles
from contraction_test import write_npy
from harness import Cluster, heart, label, scratch, until
from optimum_test import check_optimum, configuration, problem

STEP_SIZE = 0.6  # needs 2207 steps, so that every switch comes before the end
PREPARING, SWITCHED, REFUSED = "preparing to switch", "switched at step", "switch refused"


def request(mixing=None, **topology) -> str:
    lines = ["[shared.topology]"] + [f"{key} = {value!r}" for key, value in topology.items()]
    lines += ["[shared.mixing]"] + [f"{key} = {value!r}" for key, value in (mixing or {}).items()]
    return "\n".join(lines).replace("'", '"') + "\n"


def edges_of(kind: str, nodes: int) -> set[tuple[int, int]]:
    around = oracles.neighbors_of(kind, nodes)
    return {(i, j) for i in range(nodes) for j in around[i] if i < j}


def write_graph(path: pathlib.Path, kind: str, nodes: int, weight: float) -> str:
    lines = ["# starling topology 1", f"# nodes {nodes}", "# directed false"]
    lines += [f"{i} {j} {weight!r}" for i, j in sorted(edges_of(kind, nodes))]
    path.write_text("\n".join(lines) + "\n", "ascii")
    return str(path)


class Switching(Cluster):
    """A cluster in which each node has its own switch file. No such file exists at first."""

    def start(self, **more) -> "Switching":
        files = {i: ("--set", f"local.switch_file={self.file(i)}") for i in range(self.size)}
        return super().start(options=files, **more)

    def file(self, node: int) -> pathlib.Path:
        return self.folder / f"switch-{node}.toml"

    def ask(self, node: int, text: str) -> None:
        whole = self.folder / f"whole-{node}.toml"
        whole.write_text(text, "utf-8")
        os.replace(whole, self.file(node))  # atomic: no node reads half a file

    def until_all_logged(self, text: str, times: int = 1, nodes=None, seconds: float = 60) -> None:
        """Waits until this text is so often in the log of each node. All of them must run."""
        awaited = range(self.size) if nodes is None else nodes

        def logged():
            for i in awaited:
                if self.nodes[i].poll() is not None:
                    raise AssertionError(f"node {i} ended early\n{self.messages()}\n{self.log(i)}")
            return all(self.log(i).count(text) >= times for i in awaited)

        until(logged, seconds, f'"{text}" {times} times in the logs of {list(awaited)}')

    def make_progress(self, seconds: float = 60) -> None:
        """Waits until every node is beyond the last step of any node."""
        self.reach(max(node.step() for node in self.nodes.values()) + 5, seconds)

    def open_edges(self) -> set[tuple[int, int]]:
        """(i, j), i < j, if one has a connection to the other; also (j, i) if both have one."""
        ports = {self.port(j): j for j in range(self.size)}
        target = {}  # socket -> node at the other end
        for line in pathlib.Path("/proc/net/tcp").read_text("ascii").splitlines()[1:]:
            fields = line.split()
            remote = int(fields[2].rsplit(":", 1)[1], 16)
            if fields[3] == "01" and remote in ports:
                target[f"socket:[{fields[9]}]"] = ports[remote]
        found = set()
        for i, node in self.nodes.items():
            for name in os.listdir(f"/proc/{node.pid}/fd"):
                try:
                    what = os.readlink(f"/proc/{node.pid}/fd/{name}")
                except FileNotFoundError:
                    continue  # it was closed in the meantime
                if what in target:
                    found.add((i, target[what]))
        return {(i, j) if i < j or (j, i) in found else (j, i) for i, j in found}

    def until_connected_as(self, kind: str) -> None:
        wanted = edges_of(kind, self.size)
        try:
            until(lambda: self.open_edges() == wanted, 20, f"exactly the connections of a {kind}")
        except AssertionError as error:
            raise AssertionError(f"{error}, not {sorted(self.open_edges())}") from None

    def expect_switches(self, wanted: list[str]) -> list[int]:
        """All nodes must report these switches at the same steps. Returns the steps."""
        made = [self.summary(i)["switches"] for i in range(self.size)]
        self.case.assertTrue(all(switches == made[0] for switches in made), made)
        self.case.assertEqual([switch["to"] for switch in made[0]], wanted)
        steps = [switch["step"] for switch in made[0]]
        self.case.assertEqual(steps, sorted(set(steps)))
        return steps


class Optimum(unittest.TestCase):
    def through(self, nodes: int, start: str, requests, **more) -> None:
        data = problem(self, "heart_scale")
        config = configuration(data, start, nodes, "gradient_tracking", **more)
        config["shared.algorithm.step_size"] = STEP_SIZE
        cluster = Switching(self, config).start()
        for n, topology in enumerate(requests, 1):
            cluster.ask(n % nodes, request(**topology))
            cluster.until_all_logged(SWITCHED, n)
            cluster.until_connected_as(topology["kind"])
        cluster.finish(300)
        figures = check_optimum(data, cluster.out, nodes, "ring")
        steps = cluster.expect_switches(
            [f"kind = {t['kind']}, weights = {t['weights']}" for t in requests]
        )
        contraction = cluster.summarize()["contraction"]
        self.assertLessEqual(contraction["measured"], contraction["predicted"] * (1 + 1e-6))
        print(
            f"n={nodes}: switched at {steps}, done at {cluster.summary(0)['steps']}: gap "
            f"{figures['gap']:.1e}, consensus error {figures['consensus_error']:.1e}, "
            f"{contraction}",
            flush=True,
        )

    @label("slow")
    def test_from_a_ring_to_a_torus_and_then_to_the_fastest_weights(self):
        metropolis = {"shared.topology.weights": "metropolis"}
        torus = {"kind": "torus", "weights": "metropolis"}
        self.through(9, "ring", [torus, {"kind": "torus", "weights": "fdla"}], **metropolis)

    @label("slow")
    def test_to_a_torus_and_back_with_shards_of_unequal_size(self):
        requests = [{"kind": "torus", "weights": "fdla"}, {"kind": "ring", "weights": "fdla"}]
        self.through(8, "ring", requests)

    @label("slow")
    def test_to_a_schedule_and_back(self):
        schedule = {"kind": "base_graph", "weights": "auto"}
        data = problem(self, "heart_scale")
        config = configuration(data, "ring", 9, "gradient_tracking")
        config["shared.algorithm.step_size"] = STEP_SIZE
        cluster = Switching(self, config).start()
        for n, topology in enumerate((schedule, {"kind": "ring", "weights": "fdla"}), 1):
            cluster.ask(4, request(**topology))
            cluster.until_all_logged(SWITCHED, n)
        cluster.finish(300)
        check_optimum(data, cluster.out, 9, "path")
        cluster.expect_switches(
            ["kind = base_graph, weights = auto", "kind = ring, weights = fdla"]
        )


SLOW = 5e-4  # the weight of every edge; so small that the run lasts long enough
PLAIN = {"acceleration": "none", "steps": 1}


class Average(unittest.TestCase):
    """On 3 x 3 the Laplacian of the torus has the eigenvalues 0, 3 and 6."""

    def average(self, requests):
        """(merged summary, largest error of the mean, largest error of a model)."""
        chance = random.Random(9)
        inputs = [[chance.uniform(-1, 1) for _ in range(20)] for _ in range(9)]
        folder = scratch(self)
        write_npy(folder / "inputs.npy", inputs)
        config = {
            "shared.name": "average",
            "shared.objective.kind": "vectors",
            "shared.objective.data": str(folder / "inputs.npy"),
            "shared.objective.partition": "contiguous",
            "shared.topology.file": write_graph(folder / "ring.edges", "ring", 9, SLOW),
            "shared.topology.nodes": 9,
            "shared.topology.weights": "file",
            "shared.mixing.acceleration": "none",
            "shared.mixing.steps": 1,
            "shared.algorithm.kind": "average",
            "shared.stop.steps": 1_000_000_000,
        }
        cluster = Switching(self, config).start()
        for n, topology in enumerate(requests, 1):
            cluster.ask(0, request(PLAIN, **topology))
            cluster.until_all_logged(SWITCHED, n)
        cluster.make_progress()
        cluster.reach(max(node.step() for node in cluster.nodes.values()) + 60)
        cluster.nodes[8].signal(signal.SIGINT)
        cluster.finish(60)
        mean, models = oracles.mean_of(inputs, [1.0] * 9), cluster.models()
        drift = max(abs(a - b) for a, b in zip(oracles.mean_of(models, [1.0] * 9), mean))
        error = max(abs(a - b) for x in models for a, b in zip(x, mean))
        self.assertEqual(len(cluster.summary(0)["switches"]), len(requests))
        return cluster.summarize(), drift, error

    def requests(self):
        torus = write_graph(scratch(self) / "torus.edges", "torus", 9, SLOW)
        return [{"file": torus, "weights": "file"}, {"kind": "torus", "weights": "fdla"}]

    def test_one_switch_keeps_the_mean_and_contracts_as_the_torus_promises(self):
        summary, drift, error = self.average(self.requests()[:1])
        contraction = summary["contraction"]
        print(f"slow torus: {contraction}, mean moved by {drift:.1e}", flush=True)
        self.assertLess(drift, 1e-12)
        self.assertGreater(error, 1e-6, "the run must stop before the average is exact")
        self.assertAlmostEqual(contraction["predicted"], 1 - 3 * SLOW, delta=1e-12)
        self.assertLessEqual(contraction["measured"], contraction["predicted"] + 1e-10)
        self.assertGreaterEqual(contraction["measured"], 1 - 6 * SLOW - 1e-10)

    def test_two_switches_keep_the_mean_and_contract_as_the_fastest_weights_promise(self):
        summary, drift, error = self.average(self.requests())
        contraction = summary["contraction"]
        print(f"fdla torus: {contraction}, drift {drift:.1e}, error {error:.1e}", flush=True)
        self.assertLess(drift, 1e-12)
        self.assertLess(error, 1e-12)
        # The best weight is 2 / (3 + 6): every mode shrinks by exactly 1/3.
        self.assertAlmostEqual(contraction["predicted"], 1 / 3, delta=1e-7)
        self.assertAlmostEqual(contraction["measured"], 1 / 3, delta=1e-6)


class Lost(unittest.TestCase):
    def lose(self, cluster: Switching, lost: int) -> None:
        """Kills a node. All others must name only this node and end with code 4."""
        cluster.nodes[lost].signal(signal.SIGKILL)
        others = [node for node in cluster.nodes.values() if node.id != lost]
        codes = cluster.wait(60, others)
        self.assertEqual(set(codes.values()), {4}, f"{codes}\n{cluster.messages()}")
        for node in others:
            pattern = rf"lost node {lost} at step \d+: connection closed$"
            self.assertRegex(node.errors().strip(), re.compile(pattern, re.MULTILINE))

    def switched(self, start: str, *kinds: str) -> Switching:
        cluster = Switching(self, heart(9, start)).start()
        for n, kind in enumerate(kinds, 1):
            cluster.ask(0, request(kind=kind))
            cluster.until_all_logged(SWITCHED, n)
        return cluster

    def test_a_node_is_killed_right_after_the_switch(self):
        self.lose(self.switched("ring", "torus"), 4)

    def test_a_node_is_killed_after_the_cluster_returned_to_an_earlier_graph(self):
        cluster = self.switched("ring", "torus", "star", "ring")
        cluster.until_connected_as("ring")
        self.lose(cluster, 7)

    def test_a_node_is_killed_while_all_wait_for_the_step_of_the_switch(self):
        cluster = Switching(self, heart(9, "ring")).start()
        cluster.ask(0, request(kind="torus", from_step=1_000_000_000))
        cluster.until_all_logged(PREPARING)
        both = edges_of("ring", 9) | edges_of("torus", 9)
        until(lambda: cluster.open_edges() == both, 20, "the connections of both graphs")
        self.lose(cluster, 4)
        self.assertEqual(cluster.log(0).count(SWITCHED), 0)

    def test_a_node_is_killed_after_one_node_has_refused_a_request(self):
        cluster = start_with_file_missing(self, missing_on=3)
        cluster.until_all_logged(REFUSED)
        self.lose(cluster, 6)


def start_with_file_missing(case: unittest.TestCase, missing_on: int, other=False) -> Switching:
    """A ring of 9 with a request for a graph file that one node lacks, or has another one of."""
    cluster = Switching(case, heart(9, "ring"))
    folders = {i: scratch(case) for i in range(9)}
    for i, folder in folders.items():
        if i != missing_on or other:
            write_graph(folder / "wanted.edges", "torus", 9, 0.1 if i == missing_on else 0.2)
    cluster.start(prepare={i: lambda f=f: os.chdir(f) for i, f in folders.items()})
    cluster.ask(0, request(file="wanted.edges", weights="file"))
    return cluster


class Refused(unittest.TestCase):
    def expect_a_later_switch(self, cluster: Switching, asked: int) -> None:
        """The run must continue with the old graph and carry out a later request."""
        cluster.make_progress()
        for i in range(9):
            self.assertEqual(cluster.log(i).count(SWITCHED), 0)
        self.assertTrue(cluster.open_edges() >= edges_of("ring", 9))
        cluster.ask(asked, request(kind="star", weights="metropolis"))
        cluster.until_all_logged(SWITCHED)
        cluster.until_connected_as("star")
        cluster.nodes[2].signal(signal.SIGINT)
        cluster.finish(30)
        cluster.expect_switches(["kind = star, weights = metropolis"])

    def test_each_mistake_in_a_request_is_refused_with_its_reason(self):
        cluster = Switching(self, heart(9, "ring")).start()
        for n, (text, reason) in enumerate((
            (request(kind="torsu"), "torsu.*torus"),
            ("[shared.algorithm]\nstep_size = 0.1\n",
             r"shared\.algorithm\.step_size.*shared\.topology and shared\.mixing"),
            (request(kind="ring", nodes=8), r"shared\.topology\.nodes"),
            ("[shared.topology\n", "switch file:1: .*expected"),
        ), 1):
            cluster.ask(5, text)
            cluster.until_all_logged(REFUSED, n, nodes=[5])
            self.assertRegex(cluster.log(5).split(REFUSED)[n], "^.*" + reason)
        for i in range(9):
            self.assertEqual(cluster.log(i).count(PREPARING), 0)
        self.expect_a_later_switch(cluster, 5)

    def test_a_graph_file_that_one_node_does_not_have_is_refused(self):
        cluster = start_with_file_missing(self, missing_on=3)
        cluster.until_all_logged(REFUSED)
        for i in range(9):
            teller = "" if i == 3 else ".*node 3 says"
            self.assertRegex(cluster.log(i), REFUSED + teller + r".*wanted\.edges")
        self.expect_a_later_switch(cluster, 0)

    def test_copies_of_a_graph_file_with_other_weights_are_refused(self):
        cluster = start_with_file_missing(self, missing_on=3, other=True)
        cluster.until_all_logged("has another copy of a graph file")
        self.expect_a_later_switch(cluster, 0)


class Requests(unittest.TestCase):
    def test_sigint_right_after_a_switch_stops_all_nodes_at_the_same_step(self):
        cluster = Switching(self, heart(9, "ring")).start()
        cluster.ask(0, request(kind="torus"))
        cluster.until_all_logged(SWITCHED, nodes=[6])
        cluster.nodes[6].signal(signal.SIGINT)
        cluster.finish(30)
        summaries = [cluster.summary(i) for i in range(9)]
        self.assertEqual({s["status"] for s in summaries}, {"stopped"})
        self.assertEqual(len({s["steps"] for s in summaries}), 1)
        cluster.expect_switches(["kind = torus, weights = auto"])

    def test_a_file_that_all_nodes_read_is_one_request(self):
        cluster = Switching(self, heart(9, "ring"))
        cluster.file = lambda node: cluster.folder / "switch.toml"
        cluster.start()
        for n, kind in enumerate(("torus", "star", "torus"), 1):
            cluster.ask(0, request(kind=kind))
            cluster.until_all_logged(SWITCHED, n)
        cluster.make_progress()
        cluster.nodes[0].signal(signal.SIGINT)
        cluster.finish(30)
        cluster.expect_switches(
            [f"kind = {k}, weights = auto" for k in ("torus", "star", "torus")]
        )

    def test_the_last_of_several_quick_requests_wins(self):
        """A request is newer than those that its reader knows, so each waits for the one before."""
        cluster = Switching(self, heart(9, "ring")).start()
        asked = [(kind, "metropolis") for kind in ("torus", "star", "path", "complete", "ring")]
        for n, (kind, weights) in enumerate(asked + [("star", "auto"), ("torus", "auto")]):
            reader, next_reader = (5 * n) % 9, (5 * n + 5) % 9
            cluster.ask(reader, request(kind=kind, weights=weights))
            text = f"{PREPARING} to kind = {kind}, weights = {weights}"
            cluster.until_all_logged(text, nodes=[reader, next_reader])
        cluster.until_connected_as("torus")
        cluster.make_progress()
        cluster.nodes[0].signal(signal.SIGINT)
        cluster.finish(30)
        made = [cluster.summary(i)["switches"] for i in range(9)]
        self.assertTrue(all(switches == made[0] for switches in made), made)
        self.assertEqual(made[0][-1]["to"], "kind = torus, weights = auto")


if __name__ == "__main__":
    unittest.main()
