#!/usr/bin/env python3
"""`srun -n 8` starts a cluster: a Slurm with this host only, which the test starts and ends."""

import os
import shutil
import socket
import subprocess
import unittest

from harness import (
    ROOT, Process, TcpAddresses, end, heart, programs, scratch, skip, until
)
from meet_test import STEPS, Meeting

NODES = 8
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


if __name__ == "__main__":
    unittest.main()
