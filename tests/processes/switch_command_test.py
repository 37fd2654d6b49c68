#!/usr/bin/env python3
"""`starling switch` ends with a switch or with its reason, whatever has happened to the cluster.

The runs have unequal rows and the automatic algorithm, and must end at the oracle's optimum.
"""

import concurrent.futures
import json
import random
import re
import signal
import unittest

import numpy
import oracles
from harness import DATA, Cluster, heart, label, run, scratch, until
from namespaces_test import ADDRESSES, PORT, Hosts
from switching_test import REFUSED, SWITCHED, Switching, request, write_graph

L2 = 0.1
STEPS_TO_OPTIMUM = 200  # of the accelerated algorithms, from any x
RUN = {"shared.objective.l2": L2, "shared.objective.intercept": False,
       "shared.objective.partition": "sizes:powerlaw", "shared.algorithm.kind": "auto",
       "shared.topology.weights": "fdla", "shared.membership.on_death": "drop",
       "local.hold_limit": 600}


def switch(cluster: Cluster, *words, code: int = 0):
    """The report of the command, or else its messages."""
    done = run("starling", "switch", cluster.out, *words, *([] if code else ["--json"]))
    cluster.case.assertEqual(done.returncode, code, f"{words}\n{done.stderr}\n{cluster.log(0)}")
    return done.stderr if code else json.loads(done.stdout)


def gap_of(kind: str, nodes: int) -> float:
    """With Metropolis weights."""
    matrix = oracles.mixing_matrix(oracles.neighbors_of(kind, nodes), [1.0] * nodes)
    return 1 - numpy.sort(numpy.abs(numpy.linalg.eigvalsh(matrix)))[-2]


def last_gap(cluster: Cluster, node: int) -> float:
    return 1 - max(map(abs, cluster.summary(node)["mixing"]["interval"]))


def until_members(cluster: Cluster, count: int) -> None:
    """Until so many nodes run, each with all of them in its view."""
    def run_together():
        nodes = json.loads(run("starling", "status", cluster.out, "--json").stdout)["nodes"]
        return count == sum(n["phase"] == "running" and len(n["members"]) == count for n in nodes)

    until(run_together, 60, f"a view of {count} nodes", lambda: cluster.log(0)[-2000:])


def kill(cluster: Cluster, node: int) -> None:
    cluster.nodes[node].signal(signal.SIGKILL)
    cluster.wait(60, [cluster.nodes[node]])


def expect_optimum(models) -> None:
    optimum = oracles.logistic_minimizer(*oracles.read_libsvm(DATA / "heart_scale.libsvm"), L2)
    for model in models:
        numpy.testing.assert_allclose(model, optimum, atol=1e-6)


def end_at_the_optimum(cluster: Cluster) -> None:
    cluster.reach(max(node.step() for node in cluster.nodes.values()) + STEPS_TO_OPTIMUM)
    cluster.nodes[0].signal(signal.SIGINT)
    expect_optimum(cluster.finish().models())


class Command(unittest.TestCase):
    def start(self, nodes: int = 5, **more) -> Switching:
        cluster = Switching(self, heart(nodes, **{**RUN, **more})).start()
        cluster.reach(1)
        return cluster

    def test_it_prints_the_step_the_gap_and_the_gossip_steps_and_keeps_the_settings(self):
        cluster = self.start(**{"shared.topology.weights": "metropolis",
                                "shared.mixing.acceleration": "none"})
        lines = run("starling", "switch", cluster.out, "star").stdout.splitlines()
        step = int(lines[0].split()[3])
        gap = gap_of("star", 5)
        steps = int(numpy.ceil(numpy.log(0.05) / numpy.log(1 - gap)))  # of plain gossip
        self.assertEqual(lines, [f"switched at step {step} to kind = star, weights = metropolis",
                                 "nodes         5", f"spectral gap  {gap:.6g}",
                                 f"gossip steps  {steps} per mix", "algorithm     gossip_lbfgs"])
        cluster.until_all_logged(f"{SWITCHED} {step} ")

    def test_chebyshev_gossip_on_unequal_rows_switches_to_a_schedule_and_back(self):
        cluster = self.start(**{"shared.mixing.acceleration": "chebyshev",
                                "shared.stop.check_every": 1000})  # which gossip_lbfgs lacks
        first = switch(cluster, "ring")
        there, back = switch(cluster, "base_graph"), switch(cluster, "ring")
        self.assertEqual([(made["algorithm"], made["restarts"]) for made in (first, there, back)],
                         [("mudag", False), ("acc_gt", True), ("mudag", True)])
        self.assertEqual(back["mixing_steps"], first["mixing_steps"])
        cluster.until_connected_as("ring")
        switch(cluster, "random_matching")
        end_at_the_optimum(cluster)

    def test_it_waits_for_a_node_that_has_not_written_its_settings_yet(self):
        cluster = self.start(2)
        files = [cluster.out / f"node-{i}/config.toml" for i in range(2)]
        for file in files:
            file.rename(file.with_suffix(".aside"))
        self.assertIn("still starting", switch(cluster, "path", "--timeout", 1, code=1))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            made = pool.submit(switch, cluster, "path")
            for file in files:
                file.with_suffix(".aside").rename(file)
            self.assertEqual(made.result()["state"], "made")

    def test_the_simulator_makes_such_a_switch_too(self):
        cluster = Cluster(self, heart(5, **RUN, **{"shared.stop.steps": STEPS_TO_OPTIMUM}))
        file = cluster.folder / "switch.toml"
        file.write_text(request(kind="base_graph", from_step=10), "utf-8")
        cluster.out = cluster.lockstep_folder(0, "--set", f"local.switch_file={file}")
        self.assertEqual(len(cluster.summary(0)["switches"]), 1)
        expect_optimum(cluster.models())

    def test_the_report_lists_the_switches(self):
        cluster = self.start(4, **{"shared.topology.weights": "metropolis"})
        step = switch(cluster, "star")["step"]
        cluster.nodes[0].signal(signal.SIGINT)
        cluster.finish()
        run("starling", "collect", cluster.out)
        page = re.sub("<[^>]*>", " ", (cluster.out / "report.html").read_text("utf-8"))
        self.assertRegex(page, rf"kind = star, weights = metropolis +{step:,} +0\.25 ")

    def test_the_weights_of_a_file_travel_with_the_request_and_survive_a_loss(self):
        cluster = self.start()
        file = scratch(self) / "mine.edges"
        write_graph(file, "path", 5, 0.25)
        gap = 0.25 * (2 - 2 * numpy.cos(numpy.pi / 5))
        self.assertAlmostEqual(switch(cluster, file)["spectral_gap"], gap)
        file.unlink()
        kill(cluster, 2)
        until_members(cluster, 4)
        self.assertIn('the members use "metropolis"', cluster.log(0))
        cluster.restart(2)
        until_members(cluster, 5)
        cluster.until_logged("the cluster uses file = mine.edges", [2])
        end_at_the_optimum(cluster)
        self.assertAlmostEqual(last_gap(cluster, 2), gap)

    def test_the_others_switch_without_a_dead_node_which_follows_when_it_returns(self):
        cluster = self.start()
        kill(cluster, 3)
        until_members(cluster, 4)
        made = switch(cluster, "star", "--weights", "metropolis")
        self.assertEqual(made["members"], 4)
        self.assertAlmostEqual(made["spectral_gap"], gap_of("star", 4))
        cluster.restart(3)
        until_members(cluster, 5)
        end_at_the_optimum(cluster)
        self.assertAlmostEqual(last_gap(cluster, 3), gap_of("star", 5))

    def test_the_command_and_the_status_name_the_node_for_which_a_switch_waits(self):
        cluster = self.start(**{"shared.membership.on_death": "wait"})
        kill(cluster, 2)
        cluster.until_logged("waiting for node 2", [0, 1, 3, 4])
        waits = "a switch waits for node 2"
        until(lambda: waits in switch(cluster, "star", "--timeout", 2, code=1), 60, waits)
        until(lambda: run("starling", "status", cluster.out).stdout.count(waits) == 4, 60, waits)
        cluster.restart(2)
        cluster.until_all_logged(SWITCHED)
        cluster.until_connected_as("star")

    def test_neither_an_old_request_nor_a_refused_one_comes_back(self):
        cluster = self.start(**{"shared.algorithm.kind": "mudag"})
        cluster.ask(1, request(kind="star"))
        cluster.until_all_logged(SWITCHED)
        switch(cluster, "complete")
        cluster.ask(4, request(kind="base_graph"))
        cluster.until_all_logged(REFUSED)
        for node in 1, 4:
            kill(cluster, node)
            cluster.restart(node, options=("--set", f"local.switch_file={cluster.file(node)}"))
            until_members(cluster, 5)
        cluster.until_logged("local.switch_file may be older", [1])
        switch(cluster, "path")
        made = [line.split(" to ")[1] for line in cluster.log(0).splitlines() if SWITCHED in line]
        self.assertEqual(made, ["kind = star, weights = auto", "kind = complete, weights = fdla",
                                "kind = path, weights = fdla"])
        self.assertEqual(cluster.log(0).count(REFUSED), 1)

    def test_each_of_several_commands_at_once_gets_its_answer(self):
        cluster = self.start()
        kinds = ("star", "path", "complete", "ring")
        with concurrent.futures.ThreadPoolExecutor(len(kinds)) as pool:
            answers = pool.map(lambda kind: run("starling", "switch", cluster.out, kind, "--json"),
                               kinds)
        states = [json.loads(answer.stdout)["state"] for answer in answers]
        self.assertIn("made", states)
        self.assertLessEqual(set(states), {"made", "replaced"})

    def test_each_refusal_has_its_reason_and_the_run_goes_on(self):
        cluster = self.start(**{"shared.algorithm.kind": "mudag"})
        apart = scratch(self) / "apart.edges"
        apart.write_text("0 1\n1 2\n3 4\n", "ascii")
        for code, reason, *words in (
                (1, '"mudag".*use "gradient_tracking"', "base_graph"),
                (1, "cannot change the number of nodes, 5", "ring", "--nodes", 6),
                (1, "disconnected", apart),
                (1, "fastest.*fdla", "ring", "--weights", "fastest"),
                (2, "torsu.*torus", "torsu"),
                (2, "powers of two", "hypercube_exchange")):
            self.assertRegex(switch(cluster, *words, code=code), reason)
        self.assertFalse(switch(cluster, "complete")["restarts"])
        cluster.nodes[0].signal(signal.SIGINT)
        self.assertIn("no node of this folder runs", switch(cluster.finish(), "ring", code=1))


class FiveHosts(Hosts):
    COUNT = 5
    GRAPHS = ("ring", "star", "path", "complete", "tree", "exponential", "base_graph",
              "one_peer_exponential", "random_matching", "ou_equidyn", "erdos_renyi", "file")

    def words_for(self, kind: str, draw: random.Random) -> list:
        if kind == "erdos_renyi":
            return [kind, "--probability", 0.7, "--seed", draw.randrange(1000)]
        if kind != "file":
            return [kind]
        file, order = scratch(self) / "own.edges", draw.sample(range(self.COUNT), self.COUNT)
        file.write_text("".join(f"{u} {v} {draw.uniform(0.2, 0.4)}\n"
                                for u, v in zip(order, order[1:])), "ascii")
        return [file]

    def test_five_switches_with_keys_between_kills_and_returns(self):
        self.switch_often(5)

    @label("slow")
    def test_twenty_switches_with_keys_between_kills_and_returns(self):
        self.switch_often(20)

    def switch_often(self, times: int) -> None:
        draw = random.Random(1)
        cluster = Cluster(self, heart(self.COUNT, **RUN), keys=True)
        addresses = [f"tcp://{address}:{PORT}" for address in ADDRESSES[:self.COUNT]]
        cluster.config_file = cluster.write_config("config.toml", addresses)
        self.start(cluster).reach(1)
        dead = None
        for kind in draw.sample(2 * self.GRAPHS, times):
            if dead is None and draw.random() < 0.5:
                kill(cluster, dead := draw.randrange(self.COUNT))
            elif dead is not None:
                cluster.restart(dead, prepare=self.enter(dead))
                dead = None
            self.assertEqual(switch(cluster, *self.words_for(kind, draw))["state"], "made")
        if dead is not None:
            cluster.restart(dead, prepare=self.enter(dead))
        until_members(cluster, self.COUNT)
        end_at_the_optimum(cluster)


if __name__ == "__main__":
    unittest.main()
