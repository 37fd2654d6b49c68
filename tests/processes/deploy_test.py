#!/usr/bin/env python3
"""The files of examples/deploy start a cluster as systemd, Kubernetes and Slurm would."""

import fnmatch
import json
import os
import re
import shlex
import shutil
import subprocess
import tomllib
import unittest

from harness import ROOT, Node, heart, programs, run, scratch, skip, toml, until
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


def kubernetes_objects() -> list[dict]:
    try:
        import yaml
    except ImportError:
        skip("there is no yaml module here (Debian: python3-yaml)")
    return list(yaml.safe_load_all((DEPLOY / "kubernetes.yaml").read_text("utf-8")))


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
            summary = self.folder / f"results/node-{i}/summary.json"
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
        service, pods = kubernetes_objects()
        name, spec = pods["metadata"]["name"], pods["spec"]
        template = spec["template"]
        node, = template["spec"]["initContainers"]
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
        containers = [node, *template["spec"]["containers"]]
        mount, = (mount for container in containers for mount in container["volumeMounts"]
                  if mount["name"] == volume["name"])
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
            return f"{variables} PATH={self.folder}:$PATH exec {as_user} {words}"

        self.expect_a_run(command, "/run/starling")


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
        self.assertEqual(re.findall(r"image: (\S+)", text), [pushed] * 2)

    def test_a_pod_repeats_its_node_only_after_a_failure_and_passes_sigterm_on(self):
        node, = kubernetes_objects()[1]["spec"]["template"]["spec"]["initContainers"]
        folder = scratch(self)
        program = folder / "starling-node"
        program.write_text('#!/bin/sh\neval "$1"\n', "utf-8")
        program.chmod(0o755)
        place = {"cwd": folder, "env": {"PATH": f"{folder}:{os.environ['PATH']}"}}
        for code, expected in {0: 0, 3: 0, 130: 0, 1: 1, 2: 2, 4: 4}.items():
            self.assertEqual(subprocess.call([*node["command"], f"exit {code}"], **place), expected)
        waits = "trap 'exit 7' TERM; touch ready; for i in $(seq 600); do sleep 0.1; done"
        with subprocess.Popen([*node["command"], waits], **place) as shell:
            until((folder / "ready").exists, 60, "the start of the node")
            shell.terminate()
            self.assertEqual(shell.wait(), 7)

    def test_the_slurm_script_starts_one_node_per_task_and_merges_their_results(self):
        self.expect_slurm_results(0)

    def test_the_slurm_script_outlives_a_failed_host(self):
        text = (DEPLOY / "slurm.sbatch").read_text("utf-8")
        self.assertIn("\n#SBATCH --no-kill\n", text)
        self.assertIn("\nsrun --no-kill ", text)
        self.expect_slurm_results(137)

    def expect_slurm_results(self, code_of_srun: int) -> None:
        folder = scratch(self)
        tasks, = re.findall(r"--ntasks=(\d+)", (DEPLOY / "slurm.sbatch").read_text("utf-8"))
        srun = folder / "srun"  # slurm_test.py uses the real one
        srun.write_text('#!/bin/sh\nwhile [ "${1#--}" != "$1" ]; do shift; done\n'
                        f'for i in $(seq 0 {int(tasks) - 1}); do\n'
                        f'  SLURM_PROCID=$i "$@" &\ndone\nwait\nexit {code_of_srun}\n', "utf-8")
        srun.chmod(0o755)
        (folder / "run.toml").write_text(toml(heart(int(tasks), **{"shared.stop.steps": 20})))
        path = f"{folder}:{programs().absolute()}:{os.environ['PATH']}"
        done = subprocess.run(
            ["bash", DEPLOY / "slurm.sbatch", "run.toml"], cwd=folder, capture_output=True,
            env={**os.environ, "PATH": path, "SLURM_JOB_ID": "7", "SLURM_NTASKS": tasks},
            text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, code_of_srun, done.stderr)
        summary = json.loads((folder / "runs/slurm-7/summary.json").read_text("utf-8"))
        self.assertEqual((summary["nodes"], summary["steps"]), (int(tasks), 20))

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
