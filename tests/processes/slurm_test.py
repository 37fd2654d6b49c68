#!/usr/bin/env python3
"""The recipes for Slurm, on a real one. The test starts and ends it, in a network of its own."""

import ctypes
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import unittest

from deploy_test import first_step, newest_checkpoint
from harness import (
    ROOT, Node, Process, TcpAddresses, end, heart, programs, run, scratch, skip, until
)
from meet_test import STEPS, Meeting

NODES = 8
CLONE_NEWNET = 0x40000000
CONFIG = """
ClusterName=starling
SlurmctldHost={host}(127.0.0.1)
SlurmUser=root
SlurmdUser=root
SlurmctldPort={ports[0]}
SlurmdPort={ports[1]}
AuthType=auth/munge
AuthInfo=socket={folder}/munge.socket
CredType=cred/munge
StateSaveLocation={folder}
SlurmdSpoolDir={folder}
SlurmctldPidFile={folder}/slurmctld.pid
SlurmdPidFile={folder}/slurmd.pid
ProctrackType=proctrack/pgid
TaskPlugin=task/none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SwitchType=switch/none
MpiDefault=none
SlurmdParameters=config_overrides
NodeName={host} NodeAddr=127.0.0.1 CPUs={nodes}
PartitionName=all Nodes={host} Default=YES
"""


class Slurm(unittest.TestCase):
    def setUp(self):
        missing = [name for name in ("slurmctld", "slurmd", "munged", "srun")
                   if not shutil.which(name, path=f"{os.environ['PATH']}:/usr/sbin")]
        if missing:
            skip(f"there is no {missing[0]} here (Debian: slurmctld slurmd slurm-client munge)")
        if os.geteuid() != 0:
            skip("slurmd needs root")
        self.enter_own_network()
        self.folder = scratch(self)
        self.folder.chmod(0o755)
        held = TcpAddresses(2)
        ports = [address.rsplit(":", 1)[1] for address in held.addresses]
        held.release()
        self.addCleanup(held.close)
        key = self.folder / "munge.key"
        key.write_bytes(os.urandom(1024))
        key.chmod(0o400)
        config = self.folder / "slurm.conf"
        host = socket.gethostname().split(".")[0]
        config.write_text(
            CONFIG.format(host=host, ports=ports, folder=self.folder, nodes=NODES), "utf-8")
        os.environ["SLURM_CONF"] = str(config)
        self.addCleanup(os.environ.pop, "SLURM_CONF")
        self.daemons: list[Process] = []
        self.addCleanup(lambda: end(self.daemons, seconds=10))
        files = {name: f"{self.folder}/munge.{name}" for name in ("socket", "pid", "log", "seed")}
        self.daemon("munged", "--foreground", "--force", "--key-file", key, "--socket",
                    files["socket"], "--pid-file", files["pid"], "--log-file", files["log"],
                    "--seed-file", files["seed"])
        until((self.folder / "munge.socket").exists, 20, "the socket of munged")
        self.daemon("slurmctld", "-D")
        self.daemon("slurmd", "-D")
        until(self.is_idle, 60, f"an idle node of Slurm\n{self.messages()}")
        self.addCleanup(self.end_jobs)

    def enter_own_network(self) -> None:
        """The daemons listen on all addresses. They also need one besides loopback."""
        if not shutil.which("ip"):
            skip("there is no `ip` here (Debian: iproute2)")
        libc, before = ctypes.CDLL(None), os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        self.addCleanup(os.close, before)
        if libc.unshare(CLONE_NEWNET) != 0:
            skip("network namespaces are not allowed here")
        self.addCleanup(libc.setns, before, CLONE_NEWNET)
        for command in ("link set lo up", "address add 10.213.9.1/32 dev lo"):
            subprocess.run(["ip", *command.split()], check=True)

    @staticmethod
    def slurm(*command, **options) -> str:
        path = f"{programs().absolute()}:{os.environ['PATH']}"
        return subprocess.run(command, env={**os.environ, "PATH": path}, stdout=subprocess.PIPE,
                              text=True, timeout=120, check=True, **options).stdout.strip()

    def end_jobs(self) -> None:
        self.slurm("scancel", "--partition=all")  # of the Slurm of this test
        until(lambda: not self.slurm("squeue", "-h"), 60, "the end of all jobs", self.messages)

    def daemon(self, *command) -> None:
        with open(self.folder / f"{command[0]}.out", "wb") as output:
            Process(command, self.daemons, stdout=output, stderr=output)

    def messages(self) -> str:
        return "\n".join(p.read_text("utf-8", "replace")[-600:] for p in self.folder.glob("*.out"))

    @staticmethod
    def is_idle() -> bool:
        done = subprocess.run(["sinfo", "-h", "-o", "%T"], capture_output=True, check=False)
        return done.stdout.strip() == b"idle"

    def test_srun_tells_each_node_its_id(self):
        cluster = Meeting(self, heart(NODES, **STEPS))
        cluster.run_with("srun", "-n", str(NODES))
        cluster.expect_models(cluster.lockstep(0))
        self.assertIn("node 7, from SLURM_PROCID", cluster.log(7))

    def test_the_example_of_a_batch_script_runs_a_cluster(self):
        cluster = Meeting(self, heart(4, **STEPS))
        path = f"{programs().absolute()}:{os.environ['PATH']}"
        done = subprocess.run(
            ["sbatch", "--wait", ROOT / "examples/deploy/slurm.sbatch", cluster.config_file],
            cwd=cluster.folder, env={**os.environ, "PATH": path}, capture_output=True, text=True,
            timeout=120, check=False)
        output = "".join(p.read_text("utf-8") for p in cluster.folder.glob("slurm-*.out"))
        self.assertEqual(done.returncode, 0, done.stderr + output)
        self.assertIn("report: runs/slurm-", output)

    def test_the_batch_script_outlives_a_kill_and_a_scancel_and_stays_finished(self):
        keys = {"shared.membership.on_death": "drop", "shared.membership.checkpoint_every": 100,
                "local.hold_limit": 600.0}
        cluster = Meeting(self, heart(4, "complete", **keys))

        def submit(*words) -> tuple[str, pathlib.Path]:
            job = self.slurm("sbatch", "--parsable", ROOT / "examples/deploy/slurm.sbatch",
                             cluster.config_file, *words, cwd=cluster.folder)
            return job, cluster.folder / f"runs/slurm-{job}"

        def said() -> str:
            return "".join(p.read_text("utf-8") for p in sorted(cluster.folder.glob("slurm-*.out")))

        def until_members(folder: pathlib.Path, count: int) -> None:
            def has_them():
                shown = run("starling", "status", folder, "--id", 0, "--json").stdout or "{}"
                return any(node["phase"] == "running" and len(node["members"]) == count
                           for node in json.loads(shown).get("nodes", ()))
            until(has_them, 60, f"a run of {count} nodes", said)
            before = newest_checkpoint(folder / "node-0")
            until(lambda: newest_checkpoint(folder / "node-0") > before, 60, "a checkpoint", said)

        def until_all_jobs_end() -> None:
            until(lambda: not self.slurm("squeue", "-h"), 60, "the end of the job", said)

        job, folder = submit()
        until_members(folder, 4)
        self.assertIn("4 of 4 nodes", self.slurm("starling", "status", cwd=cluster.folder))
        tasks = map(str.split, self.slurm("scontrol", "listpids", f"{job}.0").splitlines())
        os.kill(next(int(task[0]) for task in tasks if task[-1] == "3"), signal.SIGKILL)
        until_members(folder, 3)
        submit()  # only its task 3 finds a free place
        until_members(folder, 4)
        reached = newest_checkpoint(folder / "node-0")
        self.end_jobs()

        _, again = submit()
        until_members(again, 4)
        self.end_jobs()
        self.assertEqual(again.resolve(), folder.resolve())
        self.assertRegex((again / "node-0/log.txt").read_text("utf-8"), "resum|continu")
        steps = max(newest_checkpoint(folder / f"node-{i}") for i in range(4)) + 200
        self.assertGreater(steps - 200, reached)

        cluster.write_config("config.toml", [], **{"shared.stop.steps": steps})
        submit(folder)
        until_all_jobs_end()
        self.assertGreater(first_step(folder / "node-0"), reached)
        self.assertEqual(json.loads((folder / "summary.json").read_text("utf-8"))["steps"], steps)
        log = (folder / "node-0/log.txt").read_bytes()
        submit(folder)
        until_all_jobs_end()
        self.assertIn("this run has finished", said())
        self.assertEqual((folder / "node-0/log.txt").read_bytes(), log)

    def test_two_jobs_with_one_meeting_folder_do_not_become_one_run(self):
        cluster = Meeting(self, heart(2, "path", **STEPS, **{"local.start_limit": 600.0}))

        def srun(name: str, late_task: int) -> Node:
            script = (f'[ $SLURM_PROCID != {late_task} ] || until [ -e "$0" ]; do sleep 0.1; done; '
                      'exec "$@"')
            command = ["srun", "-n", 2, "sh", "-c", script, cluster.folder / f"go-{name}",
                       programs().absolute() / "starling-node", "--config", cluster.config_file,
                       "--meet", cluster.meet, "--out", cluster.folder / name]
            return Node(0, command, cluster.folder / f"srun-{name}", cluster.processes)

        cluster.nodes = {0: srun("run", 1)}
        until((cluster.meet / "node-0.toml").exists, 60, "the first task", cluster.messages)
        other = srun("other", 0)
        until(lambda: "another job is starting" in other.errors(), 60, "a refusal", other.errors)
        (cluster.folder / "go-run").touch()
        cluster.finish().expect_models(cluster.lockstep(0))


if __name__ == "__main__":
    unittest.main()
