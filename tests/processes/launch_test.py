#!/usr/bin/env python3
"""starling launch over ssh: an own sshd on a free port of loopback, with own keys."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import unittest

from harness import CACHE, DATA, ROOT, Process, TcpAddresses, end, heart, label, programs, scratch
from harness import skip, toml, until
from launcher.hosts import Host

HOSTS = 2  # 127.0.0.1 and 127.0.0.2 are different hosts for ssh
UNPACKED = CACHE / "openssh-server/usr/sbin"
# Under root, sshd needs a user and a folder of its own. They exist only in its mount namespace.
AS_ROOT = """
grep -q ^sshd: /etc/passwd || {
  { cat /etc/passwd; echo sshd:x:65534:65534::/run/sshd:/bin/false; } >"$0"
  mount --bind "$0" /etc/passwd
}
mount -t tmpfs -o mode=755 none /run && mkdir /run/sshd && exec "$@"
"""


@label("servers")
class Launched(unittest.TestCase):
    def setUp(self):
        sshd = shutil.which("sshd", path=f"{os.environ['PATH']}:/usr/sbin:{UNPACKED}")
        if not sshd or not shutil.which("ssh"):
            skip("there is no sshd here (Debian: openssh-server)")
        self.folder = scratch(self)
        for name in ("host", "user"):
            command = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self.folder / name]
            subprocess.run(command, check=True)
        held = TcpAddresses(1)
        self.port = int(held.addresses[0].rsplit(":", 1)[1])
        held.release()
        self.addCleanup(held.close)
        # Everything that a login writes goes to a home folder of its own.
        self.home = self.folder / "home"
        self.home.mkdir()
        config = self.folder / "sshd_config"
        config.write_text(
            f"Port {self.port}\nListenAddress 127.0.0.1\nListenAddress 127.0.0.2\n"
            f"HostKey {self.folder}/host\n"
            f"AuthorizedKeysFile {self.folder}/user.pub\nPidFile none\nStrictModes no\n"
            f"PasswordAuthentication no\nUsePAM no\nMaxStartups 100\nPermitRootLogin yes\n"
            f"SetEnv HOME={self.home}\n", "utf-8")
        command = [sshd, "-D", "-e", "-f", config]
        if os.geteuid() == 0:
            if subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode:
                skip("this user may not create a mount namespace")
            command = ["unshare", "--mount", "sh", "-ec", AS_ROOT, self.folder / "passwd", *command]
        self.log = self.folder / "sshd.log"
        self.processes: list[Process] = []
        self.addCleanup(self.end_all)
        with open(self.log, "wb") as log:
            Process(command, self.processes, stderr=log)
        until(self.answers, 20, "an answer of sshd")
        self.ssh = (
            f"ssh -F none -p {self.port} -i {self.folder}/user -o BatchMode=yes -o LogLevel=ERROR "
            f"-o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null"
        )
        self.out = self.folder / "run"

    def end_all(self) -> None:
        """The nodes outlive the launcher and ssh, but not the test."""
        end(self.processes)
        for file in self.home.glob("starling-runs/*/node-*/pid"):
            with contextlib.suppress(OSError, ValueError):
                pid = int(file.read_text("utf-8"))
                if pathlib.Path(f"/proc/{pid}/cwd").resolve() == file.parent:
                    os.kill(pid, signal.SIGKILL)

    def answers(self) -> bool:
        try:
            socket.create_connection(("127.0.0.1", self.port), 1).close()
        except OSError:
            return False
        return True

    def start(self, config: dict, settings=lambda i: "", task=None) -> Process:
        config.pop("shared.topology.nodes")  # the number of hosts
        (self.folder / "run.toml").write_text(toml(config), "utf-8")
        lines = [f"127.0.0.{i + 1} {settings(i)}\n" for i in range(HOSTS)]
        (self.folder / "hosts.txt").write_text("# one per line\n" + "".join(lines), "utf-8")
        return self.call("--hosts", self.folder / "hosts.txt", self.folder / "run.toml",
                         *(task or ("--json", "--out", self.out)))

    def call(self, *words) -> Process:
        self.output = self.folder / f"output-{len(self.processes)}"
        with open(self.output, "wb") as output:
            command = [sys.executable, ROOT / "tools/launch", "--bin", programs()]
            return Process([*command, "--ssh", self.ssh, *words], self.processes, stdout=output,
                           stderr=output)

    def finish(self, process: Process, code: int = 0) -> str:
        until(lambda: process.poll() is not None, 200, "the end of launch")
        text = self.output.read_text("utf-8", "replace")
        self.assertEqual(process.poll(), code, f"{text}\n{self.log.read_text('utf-8')}")
        return text

    def test_the_run_continues_without_the_launcher_and_attach_merges_the_results(self):
        process = self.start(heart(HOSTS, **{"local.web": "127.0.0.1:0"}))  # needs its module
        metrics = f"starling-runs/*/node-{HOSTS - 1}/run/node-*/metrics.jsonl"

        def size() -> int:
            return sum(path.stat().st_size for path in self.home.glob(metrics))

        until(lambda: size() > 0, 200, f"a step\n{self.output.read_text('utf-8')}")
        process.signal(signal.SIGKILL)
        process.popen.wait()
        before = size()
        until(lambda: size() > before, 100, "a step without the launcher")
        again = self.call("--json", "--attach", self.out)
        until(lambda: "Ctrl-C stops the run" in self.output.read_text("utf-8"), 100, "attached")
        again.signal(signal.SIGINT)
        self.finish(again)
        summary = json.loads((self.out / "summary.json").read_text("utf-8"))
        self.assertEqual((summary["status"], summary["nodes"]), ("stopped", HOSTS))
        self.assertLess(summary["objective"], 0.6)
        self.assertTrue((self.out / "report.html").is_file())

    def test_measures_the_links(self):
        text = self.finish(self.start(heart(HOSTS), task=("--measure", self.folder / "links.csv")))
        self.assertIn("round 1 of 1, from node 1: delay", text)
        self.assertRegex((self.folder / "links.csv").read_text("utf-8"), r"\n0,1,\d.*\n1,0,\d.*\n$")

    def test_a_host_that_cannot_take_part_is_named_before_anything_starts(self):
        files = [DATA / "heart_scale.libsvm"] * HOSTS
        files[1] = "/none.csv"
        process = self.start(heart(HOSTS), lambda i: f"local.test_data={files[i]}")
        text = self.finish(process, 1)
        self.assertIn("127.0.0.2: ", text)
        self.assertIn("/none.csv", text)
        self.assertNotIn("127.0.0.1: ", text)
        self.assertFalse(self.out.exists())


class LoginShells(unittest.TestCase):
    def test_every_login_shell_runs_the_same_script(self):
        folder = scratch(self) / "it's 100%s! \\\\n \"$HOME\" `x` \u00e4"
        folder.mkdir()
        for shell in ("sh", "bash", "tcsh"):
            with self.subTest(shell):
                if not shutil.which(shell):
                    skip(f"there is no {shell} here (Debian: {shell})")
                host = Host(0, "-c", str(folder), ssh=shell)  # sshd runs SHELL -c COMMAND
                printed = host.run("pwd\n[ ! -f none ] && echo 'a!b'\ncat", b"input")
                self.assertEqual(printed.decode("utf-8"), f"{folder}\na!b\ninput")


if __name__ == "__main__":
    unittest.main()
