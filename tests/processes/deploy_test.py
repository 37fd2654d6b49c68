#!/usr/bin/env python3
"""The files of examples/deploy start a cluster as systemd, Kubernetes and Slurm would."""

import fnmatch
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import tomllib
import unittest

from harness import ROOT, Cluster, Node, end, heart, programs, run, scratch, skip, toml, until
from sites import Sites

DEPLOY = ROOT / "examples/deploy"
CONFIG = tomllib.loads((DEPLOY / "run.toml").read_text("utf-8"))
NODES = CONFIG["shared"]["topology"]["nodes"]
# Runs one command per host of run.toml. The hosts are addresses in a network of their own.
HOSTS = """
set -e
ip link set lo up
for i in $(seq 0 $(($1 - 1))); do ip address add 10.213.8.$i/32 dev lo; done
mount --bind hosts /etc/hosts
for i in $(seq 0 $(($1 - 1))); do sh ./command-$i & pids+=" $!"; done
for pid in $pids; do wait $pid; done
"""


def kubernetes_objects(file: str = "kubernetes.yaml") -> list[dict]:
    try:
        import yaml
    except ImportError:
        skip("there is no yaml module here (Debian: python3-yaml)")
    return list(yaml.safe_load_all((DEPLOY / file).read_text("utf-8")))


def container_of(file: str = "kubernetes.yaml") -> dict:
    pods, = (one for one in kubernetes_objects(file) if one["kind"] == "StatefulSet")
    node, = pods["spec"]["template"]["spec"]["containers"]
    return node


def first_step(node_folder) -> int:
    """Where the last process of a node has begun."""
    return json.loads((node_folder / "summary.json").read_text("utf-8"))["views"][0]["step"]


def newest_checkpoint(node_folder) -> int:
    files = node_folder.glob("checkpoints/step-*.safetensors")
    return max((int(file.stem.removeprefix("step-")) for file in files), default=0)


class Hosts(unittest.TestCase):
    """/etc/starling on every host has run.toml and the keys."""

    def setUp(self):
        if os.geteuid() != 0:
            skip("network namespaces need root")
        if not shutil.which("ip"):
            skip("there is no `ip` here (Debian: iproute2)")
        self.folder = scratch(self)
        self.etc = self.folder / "etc"
        done = run("starling", "keygen", "--nodes", NODES, "--output", self.etc)
        self.assertEqual(done.returncode, 0, done.stderr)
        shutil.copy(DEPLOY / "run.toml", self.etc)

    def expect_a_run(self, command_of, results: str) -> None:
        """command_of(i) runs node i. The paths /etc/starling and `results` are in our folder."""
        names = [f"10.213.8.{i} starling-{i}.starling\n" for i in range(NODES)]
        (self.folder / "hosts").write_text("".join(names), "utf-8")
        for i in range(NODES):
            command = command_of(i).replace("/etc/starling", str(self.etc))
            command = command.replace(results, str(self.folder / "results"))
            (self.folder / f"command-{i}").write_text(command, "utf-8")
        done = subprocess.run(
            ["unshare", "--net", "--mount", "bash", "-c", HOSTS, "bash", str(NODES)],
            cwd=self.folder, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        for i in range(NODES):
            summary, = self.folder.glob(f"results/**/node-{i}/summary.json")
            self.assertEqual(json.loads(summary.read_text("utf-8"))["status"], "converged")

    def test_systemd_starts_one_node_on_each_host(self):
        text = (DEPLOY / "starling@.service").read_text("utf-8")
        text = text.replace("/usr/bin", str(programs().absolute()))
        if shutil.which("systemd-analyze"):
            unit = self.folder / "starling@.service"
            unit.write_text(text, "utf-8")
            done = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True,
                                  text=True, timeout=60, check=False)
            self.assertNotIn("starling", done.stderr)
            self.assertEqual(done.returncode, 0, done.stderr)
        variable, = re.findall("^Environment=(.*)$", text, re.MULTILINE)
        command, = re.findall("^ExecStart=(.*)$", text, re.MULTILINE)
        self.expect_a_run(
            lambda i: f"{variable} exec {command}".replace("%i", str(i)), "/var/lib/starling")

    def test_kubernetes_starts_one_node_in_each_pod(self):
        service, pods, _ = kubernetes_objects()
        name, spec = pods["metadata"]["name"], pods["spec"]
        template = spec["template"]
        node, = template["spec"]["containers"]
        # Kubernetes calls pod I of this set NAME-I.SERVICE.
        self.assertEqual(spec["serviceName"], service["metadata"]["name"])
        self.assertEqual(service["spec"]["clusterIP"], "None")
        port, = service["spec"]["ports"]
        self.assertEqual([{"containerPort": port["port"]}], node["ports"])
        address = f"tcp://{name}-{{id}}.{spec['serviceName']}:{port['port']}"
        self.assertEqual(address, CONFIG["nodes"]["listen"])
        self.assertEqual(spec["replicas"], NODES)
        labels = template["metadata"]["labels"]
        self.assertEqual(labels, spec["selector"]["matchLabels"])
        self.assertEqual(labels, service["spec"]["selector"])

        user = template["spec"]["securityContext"]
        self.assertTrue(user["runAsNonRoot"] and user["runAsUser"] > 0)
        self.assertIs(template["spec"]["automountServiceAccountToken"], False)
        volume, = (volume for volume in template["spec"]["volumes"] if "secret" in volume)
        mount, = (mount for mount in node["volumeMounts"] if mount["name"] == volume["name"])
        index, key_file = node["env"]
        self.assertEqual(mount["mountPath"], key_file["value"])
        # The user of the pods may not reach the build folder.
        shutil.copy(programs() / "starling-node", self.folder)
        (self.folder / "results").mkdir()
        for path in (self.folder, self.etc, self.folder / "results", *self.etc.glob("*.toml")):
            path.chmod(0o777)

        def command(i: int) -> str:
            key = self.etc / mount["subPathExpr"].replace(f"$({index['name']})", str(i))
            os.chown(key, 0, user["fsGroup"])
            key.chmod(volume["secret"]["defaultMode"])
            variables = f"{index['name']}={i} {key_file['name']}={key}"
            ids = f"--reuid {user['runAsUser']} --regid {user['fsGroup']}"
            as_user = f"setpriv {ids} --clear-groups"
            words = shlex.join(node["command"] + node["args"])
            words = words.replace("/run/starling", f"/run/starling/{i}")
            return (f"{variables} PATH={self.folder}:$PATH {as_user} {words} &\n"
                    f"until [ -e /run/starling/{i}/ended ]\n"
                    "do kill -0 $! || exit; sleep 0.1; done; kill $!; wait")

        self.expect_a_run(command, "/run/starling")


class Batch:
    """slurm.sbatch with a script in place of srun. slurm_test.py uses the real one."""

    def __init__(self, case: unittest.TestCase, code_of_srun: int = 0):
        self.case, self.folder = case, scratch(case)
        self.tasks, = re.findall(r"--ntasks=(\d+)", (DEPLOY / "slurm.sbatch").read_text("utf-8"))
        srun = self.folder / "srun"
        srun.write_text('#!/bin/sh\nwhile [ "${1#--}" != "$1" ]; do shift; done\n'
                        f'for i in $(seq 0 {int(self.tasks) - 1}); do\n'
                        f'  SLURM_PROCID=$i "$@" &\ndone\nwait\nexit {code_of_srun}\n', "utf-8")
        srun.chmod(0o755)
        self.write_config(20)

    def write_config(self, steps: int) -> None:
        keys = {"shared.stop.steps": steps, "shared.membership.checkpoint_every": 10}
        (self.folder / "run.toml").write_text(toml(heart(int(self.tasks), **keys)))

    def submit(self, job: int, code: int = 0, *words: str, **variables: str) -> str:
        path = f"{self.folder}:{programs().absolute()}:{os.environ['PATH']}"
        variables |= {"PATH": path, "SLURM_JOB_ID": str(job), "SLURM_NTASKS": self.tasks,
                      "STARLING_LOCAL_BIND": "tcp://127.0.0.1:*"}
        done = subprocess.run(
            ["bash", DEPLOY / "slurm.sbatch", "run.toml", *words], cwd=self.folder, text=True,
            capture_output=True, env=os.environ | variables, timeout=120, check=False)
        self.case.assertEqual(done.returncode, code, done.stderr)
        return done.stdout


class Restarts(unittest.TestCase):
    """Two hosts of a run that cannot spare either. Each has a disk, which outlives its commands."""

    def setUp(self):
        keys = {"shared.membership.checkpoint_every": 100}
        self.cluster = Cluster(self, heart(2, "path", **keys))
        self.addCleanup(end, self.cluster.processes, 30)  # SIGKILL would end only the shells
        self.disks = [self.cluster.folder / f"disk-{i}" for i in range(2)]
        self.folders = [disk / f"node-{i}" for i, disk in enumerate(self.disks)]

    def on_host(self, i: int, words: list[str]) -> list[str]:
        places = {"/etc/starling/run.toml": self.cluster.config_file, "%i": i,
                  "/run/starling": self.disks[i], "/var/lib/starling": self.disks[i],
                  "/usr/bin": programs().absolute()}
        for old, new in places.items():
            words = [word.replace(old, str(new)) for word in words]
        return ["env", f"PATH={programs().absolute()}:{os.environ['PATH']}", f"STARLING_ID={i}",
                *words]

    def start(self, words: list[str], ids=(0, 1)) -> list[Node]:
        for i in ids:
            output = self.cluster.folder / f"host-{i}"
            self.cluster.nodes[i] = Node(i, self.on_host(i, words), output, self.cluster.processes)
        return [self.cluster.nodes[i] for i in ids]

    def answers(self, words: list[str]) -> list[bool]:
        return [subprocess.run(self.on_host(i, words), capture_output=True, check=False).returncode
                == 0 for i in (0, 1)]

    def interrupt(self) -> int:
        """One host goes down, and the other stops. Few steps are left behind the returned one."""
        until(lambda: all(map(newest_checkpoint, self.folders)), 60, "checkpoints",
              self.cluster.messages)
        self.cluster.nodes[1].popen.terminate()
        self.cluster.finish(code=143)
        step = newest_checkpoint(self.folders[0])
        self.cluster.write_config("config.toml", self.cluster.addresses,
                                  **{"shared.stop.steps": step + 10})
        os.utime(self.cluster.config_file, (0, 0))
        return step

    def test_pods_are_ready_while_they_train_continue_after_a_drain_and_stay_finished(self):
        node = container_of()
        command, probe = node["command"] + node["args"], node["readinessProbe"]["exec"]["command"]
        self.start(command, [0])
        until((self.folders[0] / "log.txt").exists, 60, "the start", self.cluster.messages)
        self.assertEqual(self.answers(probe), [False, False])
        self.start(command, [1])
        until(lambda: all(self.answers(probe)), 60, "two ready pods", self.cluster.messages)
        step = self.interrupt()
        self.assertEqual(self.answers(probe), [False, False])
        marks = [disk / "ended" for disk in self.disks]
        for _ in ("to the end", "after a power cut at the end"):
            pods = self.start(command)
            until(lambda: all(map(os.path.exists, marks)), 60, "the end", self.cluster.messages)
            self.assertEqual(self.answers(probe), [True, True])
            self.assertEqual([pod.poll() for pod in pods], [None, None])
            self.assertEqual(list(map(first_step, self.folders)), [step, step])
            end(pods, 10)
            for mark in marks:
                mark.unlink()
        self.assertEqual(len(list(self.folders[0].glob("log*.txt"))), 2, "one for each start")

    def test_a_pod_that_has_lost_its_cluster_continues_from_its_checkpoint(self):
        node = container_of()
        pod, = self.start(node["command"] + node["args"], [0])
        other = self.cluster.launch(1, out=self.disks[1])
        until(lambda: all(map(newest_checkpoint, self.folders)), 60, "checkpoints",
              self.cluster.messages)
        other.signal(signal.SIGKILL)
        self.assertEqual(self.cluster.wait(60, [pod]), {0: 4})
        steps = max(map(newest_checkpoint, self.folders)) + 10
        self.cluster.write_config("config.toml", self.cluster.addresses,
                                  **{"shared.stop.steps": steps})
        self.start(node["command"] + node["args"])
        until((self.disks[0] / "ended").exists, 60, "the end", self.cluster.messages)
        self.assertGreater(first_step(self.folders[0]), 0)

    def test_the_service_continues_after_a_reboot_and_stays_finished(self):
        text = (DEPLOY / "starling@.service").read_text("utf-8")
        unit = dict(re.findall(r"^(\w+)=(.*)$", text, re.MULTILINE))
        command, condition = shlex.split(unit["ExecStart"]), shlex.split(unit["ExecCondition"])
        self.start(command)
        step = self.interrupt()
        self.assertEqual(unit["Restart"], "always", "the other host was interrupted, too")
        self.assertEqual(self.answers(condition), [True, True])
        self.start(command)
        self.cluster.finish()
        self.assertEqual(list(map(first_step, self.folders)), [step, step])
        self.assertEqual(self.answers(condition), [False, False])
        # This ends the tries of a host that has missed the end.
        self.assertEqual(unit["StartLimitIntervalSec"], "infinity")

    def test_a_deleted_run_folder_gets_checkpoints_and_the_result_again(self):
        self.cluster.start().reach(1)
        folder = self.cluster.node_folder(0)
        until(lambda: newest_checkpoint(folder), 60, "a checkpoint to lose", self.cluster.messages)
        self.cluster.out.rename(self.cluster.folder / "deleted")  # at once, unlike rmtree()
        until(lambda: newest_checkpoint(folder), 60, "a new checkpoint", self.cluster.messages)
        self.cluster.nodes[0].signal(signal.SIGINT)
        self.cluster.finish()
        self.assertIn("was deleted during the run", self.cluster.nodes[0].errors())
        self.assertTrue((folder / "model.safetensors").is_file())
        step = self.cluster.summary(0)["step"]
        more = ("--set", f"shared.stop.steps={step + 10}")
        self.cluster.start(options={0: more, 1: more}).finish()
        self.assertEqual(first_step(folder), step)


class Others(unittest.TestCase):
    def test_the_units_of_sites_and_hub_run_a_study_once(self):
        units = {name: (DEPLOY / f"starling-{name}.service").read_text("utf-8")
                 for name in ("site", "hub")}

        def words(name: str, key: str) -> list[str]:
            line, = re.findall(f"^{key}=(.*)$", units[name], re.MULTILINE)
            line = line.replace("/usr/bin", str(programs().absolute()))
            return shlex.split(line.replace("/etc/starling", str(sites.folder(0))))

        sites = Sites(self, 2)
        hub = sites.free_addresses(1)[0]
        for i in (0, 1):
            sites.keygen(i, "--hub", hub)
        sites.send_lines([0, 1])
        Node(2, words("hub", "ExecStart"), sites.root / "hub", sites.processes)
        self.assertEqual(subprocess.call(words("site", "ExecCondition"), cwd=sites.folder(0)), 0)
        sites.finish([Node(i, ["env", "-C", sites.folder(i), *words("site", "ExecStart")],
                           sites.folder(i) / "output", sites.processes) for i in (0, 1)])
        self.assertEqual(subprocess.call(words("site", "ExecCondition"), cwd=sites.folder(0)), 1)

    def test_a_pod_pulls_the_image_that_was_pushed(self):
        text = (DEPLOY / "kubernetes.yaml").read_text("utf-8")
        pushed, = re.findall(r"podman push starling (\S+/starling:[\d.]+)\n", text)
        self.assertEqual(re.findall(r"image: (\S+)", text), [pushed])

    def test_a_pod_repeats_its_node_only_before_the_end_and_passes_sigterm_on(self):
        for file, ends in ("kubernetes.yaml", (3,)), ("kubernetes-open.yaml", (0, 3, 130)):
            folder, group = scratch(self), []
            self.addCleanup(end, group, 10)
            program = folder / "starling-node"
            program.write_text('#!/bin/sh\neval "$1"\n', "utf-8")
            program.chmod(0o755)
            words = ["env", "-C", folder, f"PATH={folder}:{os.environ['PATH']}"]
            words += [word.replace("/run/starling", ".") for word in container_of(file)["command"]]
            for code in (0, 1, 2, 3, 4, 130):
                shell = Node(0, [*words, f"exit {code}"], folder / "pod", group)
                if code in ends:
                    until((folder / "ended").exists, 60, f"the end after {code}")
                    self.assertIsNone(shell.poll())
                    (folder / "ended").unlink()
                else:
                    self.assertEqual(shell.popen.wait(), code)
            waits = "trap 'exit 7' TERM; touch ready; for i in $(seq 600); do sleep 0.1; done"
            shell = Node(0, [*words, waits], folder / "pod", group)
            until((folder / "ready").exists, 60, "the start of the node")
            shell.popen.terminate()
            self.assertEqual(shell.popen.wait(), 7)
            self.assertFalse((folder / "ended").exists())

    def test_each_pod_has_a_volume_a_budget_and_time_to_leave(self):
        for file in "kubernetes.yaml", "kubernetes-open.yaml":
            *_, pods, budget = kubernetes_objects(file)
            pod = pods["spec"]["template"]["spec"]
            self.assertNotIn("initContainers", pod)
            self.assertGreaterEqual(pod["terminationGracePeriodSeconds"], 30)
            claim, = pods["spec"]["volumeClaimTemplates"]
            self.assertIn({"name": claim["metadata"]["name"], "mountPath": "/run/starling"},
                          container_of(file)["volumeMounts"])
            self.assertEqual(budget["spec"]["selector"], pods["spec"]["selector"])

    def test_the_slurm_script_starts_one_node_per_task_and_merges_their_results(self):
        self.expect_slurm_results(0)

    def test_the_slurm_script_outlives_a_failed_host(self):
        text = (DEPLOY / "slurm.sbatch").read_text("utf-8")
        self.assertIn("\n#SBATCH --no-kill\n", text)
        self.assertIn("\nsrun --no-kill ", text)
        self.expect_slurm_results(137)

    def expect_slurm_results(self, code_of_srun: int) -> None:
        batch = Batch(self, code_of_srun)
        batch.submit(7, code_of_srun)
        summary = json.loads((batch.folder / "runs/slurm-7/summary.json").read_text("utf-8"))
        self.assertEqual((summary["nodes"], summary["steps"]), (int(batch.tasks), 20))

    def test_the_slurm_script_repeats_no_run_and_keeps_other_settings_apart(self):
        batch = Batch(self)
        runs = batch.folder / "runs"
        self.assertNotIn("has finished", batch.submit(1))
        self.assertIn("has finished", batch.submit(2))
        self.assertEqual((runs / "slurm-1").resolve(), (runs / "slurm-2").resolve())
        self.assertEqual(list(runs.glob("*/node-*/log.1.txt")), [])
        batch.submit(3, STARLING_SHARED_SEED="5")
        batch.submit(4, SLURM_ARRAY_TASK_ID="1")
        batch.write_config(30)
        batch.submit(5)
        self.assertEqual(len({(runs / f"slurm-{job}").resolve() for job in (1, 3, 4, 5)}), 4)
        self.assertNotIn("has finished", batch.submit(6, 0, "runs/slurm-1/"))
        self.assertEqual(first_step(runs / "slurm-6/node-0"), 10, "its last checkpoint")
        self.assertIn("has finished", batch.submit(7, 0, "runs/slurm-1"))

    def test_the_image_takes_the_package_and_starts_a_node(self):
        text = (DEPLOY / "Containerfile").read_text("utf-8")
        pattern, = re.findall(r"^COPY (\S+) /tmp/$", text, re.MULTILINE)
        self.assertTrue(fnmatch.fnmatch("starling_0.2.0_amd64.deb", pattern))
        self.assertFalse(fnmatch.fnmatch("starling-cuda_0.2.0_amd64.deb", pattern))
        self.assertIn(f"/tmp/{pattern}", text.split("apt-get install")[1])
        program, = re.findall(r'^ENTRYPOINT \["(\S+)"\]$', text, re.MULTILINE)
        self.assertTrue((programs() / program).is_file())


if __name__ == "__main__":
    unittest.main()
