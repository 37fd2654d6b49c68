#!/usr/bin/env python3
"""Nodes find each other in a shared folder (--meet), whatever starts them."""

import json
import os
import pathlib
import re
import shutil
import signal
import sys
import tomllib
import unittest

from built_package import FOLDER
from harness import DATA, Cluster, Node, heart, programs, run, skip, toml, until

STEPS = {"shared.stop.steps": 60}
SRUN = "SLURM_PROCID={rank} SLURM_JOB_ID={job} SLURM_STEP_ID=0"
LAUNCHERS = (
    SRUN,
    "SLURM_PROCID={rank} SLURM_JOB_ID=7 SLURM_STEP_ID={job}",
    "RANK={rank} TORCHELASTIC_RUN_ID={job}",
    "RANK={rank} TORCHELASTIC_RUN_ID=none MASTER_PORT=2950{job}",
    "RANK={rank} TORCHELASTIC_RUN_ID=none GROUP_WORLD_SIZE=1 SLURM_JOB_NUM_NODES=1 "
    "SLURM_JOB_ID={job}",
    "OMPI_COMM_WORLD_RANK={rank} PMIX_NAMESPACE={job}",
    "PMIX_RANK={rank} PMIX_NAMESPACE={job}",
    "PMI_RANK={rank} PMI_JOBID=7.{job}",
    "PMI_RANK={rank} SLURM_JOB_ID={job}",
    "JOB_COMPLETION_INDEX={rank} HOSTNAME=sweep-{job}-{rank}",
)
PROGRAM = """
import array, time, starling
x = array.array("d", [0])
keys = {"local.bind": "tcp://127.0.0.1:*", "local.start_limit": 600}
with starling.Node(None, x, meet="meet", set=keys) as node:
    node.mix(x)
    print("begun", flush=True)
    while len(node.members) < 3:
        time.sleep(0.02)
        node.mix(x)
    node.finish(x)
"""


class Meeting(Cluster):
    """A cluster without an address book. Its nodes meet in `folder`/meet."""

    def __init__(self, case: unittest.TestCase, config: dict):
        super().__init__(case, config)
        self.meet = self.folder / "meet"

    def write_config(self, name, addresses, public=None, **changed) -> pathlib.Path:
        path = self.folder / name
        path.write_text(toml({**self.config, **changed}), "utf-8")
        return path

    def launch(self, node, label="", config=None, out=None, options=(), prepare=None) -> Node:
        options = ("--meet", self.meet, *options)
        return super().launch(node, label, config, out, options, prepare)

    def entry(self, node: int) -> dict:
        """What a node has written about itself."""
        return tomllib.loads((self.meet / f"node-{node}.toml").read_text("utf-8"))["node"][0]

    def run_with(self, *launcher) -> None:
        """One command starts all nodes and tells each its id."""
        command = [*launcher, programs() / "starling-node", "--config", self.config_file]
        command += ["--meet", self.meet, "--out", self.out]
        self.nodes = {0: Node(0, command, self.folder / "launcher", self.processes)}
        self.finish()


class Shells(unittest.TestCase):
    def test_nodes_meet_without_an_address_book_and_return_the_bits_of_the_simulator(self):
        cluster = Meeting(self, heart(4, **STEPS)).start().finish()
        cluster.expect_models(cluster.lockstep(0))
        for i in range(4):
            entry = cluster.entry(i)
            self.assertEqual(entry["id"], i)
            self.assertTrue([a for a in entry["listen"] if a.startswith("tcp://127.0.0.1:")])
        self.assertEqual(len({cluster.entry(i)["public_key"] for i in range(4)}), 4)
        self.assertEqual(cluster.meet.stat().st_mode & 0o077, 0)

    def test_the_files_of_an_earlier_run_do_no_harm(self):
        first = Meeting(self, heart(4, **STEPS)).start().finish()
        second = Meeting(self, heart(3, **STEPS))
        second.meet = first.meet
        # One node starts early: it reads the old files of all others first.
        second.start([0]).until_logged("listening on", [0])
        second.start([1, 2]).finish()
        second.expect_models(second.lockstep(0))

    def test_a_node_that_was_killed_returns_with_a_new_address_and_a_new_key(self):
        more = {"shared.membership.on_death": "drop", "local.hold_limit": 60.0}
        cluster = Meeting(self, heart(3, "complete", **more)).start()
        cluster.reach(20)
        before = cluster.entry(1)
        cluster.nodes[1].signal(signal.SIGKILL)
        cluster.wait(20, [cluster.nodes[1]])
        cluster.until_logged("without node 1", [0, 2])
        cluster.restart(1)
        cluster.until_logged("with node 1 again", [0, 2])
        after = cluster.entry(1)
        self.assertNotEqual(before["public_key"], after["public_key"])
        self.assertNotEqual(before["listen"], after["listen"])
        cluster.nodes[0].signal(signal.SIGINT)
        cluster.finish()

    def test_signed_entries_that_are_faster_than_their_key_are_sent_again(self):
        cluster = Meeting(self, heart(3, "path", **STEPS, **{"local.start_limit": 600.0}))
        shared, own = cluster.meet, cluster.folder / "own"  # as on the hosts of `launch`
        cluster.start([1, 2])
        cluster.meet = own
        cluster.start([0]).until_logged("waiting for")

        def deliver(name: str, source: pathlib.Path, target: pathlib.Path) -> None:
            shutil.copy(source / name, target / "new")
            (target / "new").rename(target / name)

        deliver("node-0.toml", own, shared)
        deliver("node-1.toml", shared, own)
        cluster.until_logged("node 0 has connected", [1])
        cluster.until_logged("all nodes are present", [2])
        deliver("node-2.toml", shared, own)
        cluster.finish().expect_models(cluster.lockstep(0))
        self.assertNotRegex(cluster.log(0), "forged|other keys")

    def test_nodes_restart_in_turns_and_accept_what_earlier_keys_have_signed(self):
        cluster = Meeting(self, heart(4, **{"local.hold_limit": 600.0})).start()
        cluster.reach(5)
        for i in (1, 3, 1, 0):
            cluster.nodes[i].signal(signal.SIGKILL)
            cluster.wait(60, [cluster.nodes[i]])
            cluster.restart(i)
            cluster.reach(cluster.nodes[2].step() + 5)
            self.assertNotIn("forged", cluster.log(i))
        cluster.nodes[2].signal(signal.SIGINT)
        cluster.finish()

    def test_a_second_process_with_the_id_of_a_running_node_is_refused_at_once(self):
        cluster = Meeting(self, heart(2, "star")).start()
        cluster.reach(5)
        double = cluster.launch(1, "double", out=cluster.folder / "double")
        self.assertEqual(cluster.wait(20, [double]), {1: 2})
        self.assertIn("node 1 is already running", double.errors())
        cluster.reach(cluster.nodes[0].step() + 5)
        cluster.nodes[0].signal(signal.SIGINT)
        cluster.finish()

    def test_a_folder_that_others_can_write_to_is_refused(self):
        cluster = Meeting(self, heart(2, "star"))
        cluster.meet.mkdir()
        cluster.meet.chmod(0o770)
        cluster.start([0])
        self.assertEqual(cluster.wait(20), {0: 2})
        self.assertIn("chmod go-w", cluster.nodes[0].errors())


class Collect(unittest.TestCase):
    def merge(self, cluster: Meeting) -> dict:
        """Runs each node into a folder of its own, as on two hosts, and merges the folders."""
        folders = [cluster.folder / f"host-{i}" for i in range(cluster.size)]
        cluster.nodes = {i: cluster.launch(i, out=folders[i]) for i in range(cluster.size)}
        cluster.finish()
        words = (*folders, "--out", cluster.out, "--bin", programs(), "--json")
        done = run("tools/collect", *words)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertTrue((cluster.out / "report.html").is_file())
        return json.loads(done.stdout)

    def test_collect_merges_the_run_folders_of_two_hosts(self):
        cluster = Meeting(self, heart(2, "star", **STEPS))
        merged = self.merge(cluster)
        expected = json.loads((cluster.lockstep_folder(0) / "summary.json").read_text("utf-8"))
        for key in ("objective", "consensus_error", "steps", "accuracy"):
            self.assertEqual(merged[key], expected[key], key)

    def test_collect_needs_no_rows_if_they_stay_on_their_hosts(self):
        target = {"shared.stop.gradient_norm": 1e-9, "shared.stop.steps": 5000}
        cluster = Meeting(self, heart(2, "star", **target))
        lines = (DATA / "heart_scale.libsvm").read_text("utf-8").splitlines(keepends=True)
        del cluster.config["shared.objective.data"], cluster.config["shared.objective.partition"]
        cluster.config["local.data"] = str(cluster.folder / "{id}.libsvm")
        for i in range(2):
            (cluster.folder / f"{i}.libsvm").write_text("".join(lines[i::2]), "utf-8")
        cluster.write_config("config.toml", [])
        here = self.merge(cluster)
        for i in range(2):  # from now on the rows are somewhere else
            (cluster.folder / f"{i}.libsvm").unlink()
        done = run("tools/collect", cluster.out, "--bin", programs(), "--json")
        self.assertEqual(done.returncode, 0, done.stderr)
        away = json.loads(done.stdout)
        self.assertAlmostEqual(away["objective"], here["objective"], delta=1e-9)
        self.assertAlmostEqual(away["consensus_error"], here["consensus_error"], delta=1e-12)
        self.assertEqual(away["status"], "converged")


class Launchers(unittest.TestCase):
    def test_mpirun_tells_each_node_its_id(self):
        if not shutil.which("mpirun"):
            skip("there is no mpirun here (Debian: openmpi-bin)")
        cluster = Meeting(self, heart(4, **STEPS))
        # In a job of Slurm, its variables count hosts.
        cluster.run_with("env", "SLURM_PROCID=0", "SLURM_NTASKS=1", "mpirun", "-np", "4",
                         "--oversubscribe", *(["--allow-run-as-root"] if os.geteuid() == 0 else []))
        cluster.expect_models(cluster.lockstep(0))
        self.assertTrue(re.search("node 3, from OMPI_COMM_WORLD_RANK", cluster.log(3)))

    def test_a_shell_loop_sets_the_id_and_the_number_of_nodes(self):
        config = heart(3, **STEPS)
        cluster = Meeting(self, config)
        size = config.pop("shared.topology.nodes")
        cluster.write_config("config.toml", [])
        loop = f"for i in 0 1 2; do STARLING_ID=$i STARLING_SIZE={size} \"$@\" & done; wait"
        cluster.run_with("sh", "-c", loop, "sh")
        cluster.write_config("config.toml", [], **{"shared.topology.nodes": size})
        cluster.expect_models(cluster.lockstep(0))


class TwoJobs(unittest.TestCase):
    """Jobs of a launcher share a meeting folder by mistake, or on purpose."""

    def begin(self, nodes: int = 2, **keys) -> Meeting:
        keys |= {"local.bind": "tcp://127.0.0.1:*", "local.start_limit": 600.0}
        self.cluster = Meeting(self, heart(nodes, "complete", **keys))
        return self.cluster

    def task(self, job: int, rank: int, variables: str = SRUN, *options) -> Node:
        cluster = self.cluster
        command = ["env", *variables.format(job=job, rank=rank).split(),
                   programs() / "starling-node", "--config", cluster.config_file, "--progress=json",
                   "--meet", cluster.meet, "--out", cluster.folder / f"job-{job}", *options]
        return Node(rank, command, cluster.folder / f"task-{job}-{rank}", cluster.processes)

    def expect_refusal(self, task: Node, why: str) -> None:
        self.assertEqual(self.cluster.wait(60, [task]), {task.id: 2})
        self.assertIn(why, task.errors())

    def test_the_first_job_keeps_the_folder_and_the_next_one_gets_it_afterwards(self):
        for variables in LAUNCHERS:
            with self.subTest(variables):
                cluster = self.begin(**STEPS)
                first = self.task(1, 0, variables)
                until((cluster.meet / "node-0.toml").exists, 60, "the first task")
                self.expect_refusal(self.task(2, 1, variables), "another job is starting")
                cluster.nodes = {0: first, 1: self.task(1, 1, variables)}
                cluster.finish()
                cluster.nodes = {i: self.task(2, i, variables) for i in (0, 1)}
                cluster.finish()
                self.assertNotIn("another job", cluster.nodes[0].errors())

    def test_of_jobs_that_come_at_once_only_one_stays(self):
        cluster = self.begin(6)
        tasks = [self.task(i, i) for i in range(6)]
        until(lambda: [task.poll() for task in tasks].count(2) == 5, 60, "five refusals")
        until(lambda: len(list(cluster.meet.glob("node-*.toml"))) == 1, 60, "one file")

    def test_a_job_that_was_killed_before_its_start_is_not_in_the_way(self):
        cluster = self.begin(**STEPS)
        first = self.task(1, 0)
        until((cluster.meet / "node-0.toml").exists, 60, "the first task")
        first.signal(signal.SIGKILL)
        cluster.nodes = {i: self.task(2, i) for i in (0, 1)}
        cluster.finish()

    def test_other_jobs_replace_lost_tasks_of_a_run_but_no_living_one(self):
        for security in ({}, {"shared.security": "none"}):
            cluster = self.begin(3, **security, **{"local.hold_limit": 600.0})
            cluster.nodes = {i: self.task(1, i) for i in range(3)}
            cluster.reach(5)
            self.expect_refusal(self.task(2, 1), "node 1 is already running")
            for i in (1, 2):
                cluster.nodes[i].signal(signal.SIGKILL)
            cluster.nodes |= {i: self.task(2 + i, i) for i in (1, 2)}
            cluster.reach(cluster.nodes[0].step() + 5)
            self.assertIn("shares its run with tasks of another job", cluster.nodes[1].errors())
            cluster.nodes[0].signal(signal.SIGINT)
            cluster.finish(code=130)

    def test_programs_of_a_larger_job_join_a_run_but_not_its_start(self):
        cluster = self.begin()

        def program(job: int, rank: int, tasks: int) -> Node:
            command = ["env", "-C", cluster.folder, f"PYTHONPATH={FOLDER}", f"SLURM_NTASKS={tasks}",
                       *SRUN.format(job=job, rank=rank).split(), sys.executable, "-c", PROGRAM]
            return Node(rank, command, cluster.folder / f"task-{job}-{rank}", cluster.processes)

        first = program(1, 0, 2)
        until((cluster.meet / "node-0.toml").exists, 60, "the first task", cluster.messages)
        early = program(2, 2, 3)
        self.assertEqual(cluster.wait(60, [early]), {2: 1})
        self.assertRegex(early.errors(), "Refused: .* another job is starting")
        cluster.nodes = {0: first, 1: program(1, 1, 2)}
        until(first.stdout.read_text, 60, "the start", cluster.messages)
        cluster.nodes[2] = program(3, 2, 3)
        cluster.finish()
        self.assertIn("tasks of another job", cluster.messages())

    def test_one_run_may_span_jobs_if_the_user_gives_the_ids(self):
        cluster = self.begin(**STEPS)
        cluster.nodes = {i: self.task(i, i, SRUN, "--id", i) for i in (0, 1)}
        cluster.finish()
        torchrun = ("RANK={rank} TORCHELASTIC_RUN_ID=none GROUP_WORLD_SIZE=2 SLURM_JOB_NUM_NODES=1 "
                    "SLURM_JOB_ID={job} MASTER_ADDR=name-{rank}")
        for variables in (SRUN + " STARLING_ID={rank}", torchrun):
            cluster.nodes = {i: self.task(i, i, variables) for i in (0, 1)}
            cluster.finish()


if __name__ == "__main__":
    unittest.main()
