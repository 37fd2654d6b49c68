"""Hosts that `starling launch` reaches over ssh, and what it runs there."""

import concurrent.futures
import pathlib
import re
import shlex
import subprocess
from dataclasses import dataclass, field

from launcher.processes import last_line
from launcher.project import RunError, UsageError

# Without a terminal, ssh could not ask for a password. It ends when its host is silent for 30 s.
SSH = "ssh -o BatchMode=yes -o ConnectTimeout=10 -o ServerAliveInterval=10"
AT_ONCE = 32  # connections that we open at a time


def for_any_shell(script: str) -> str:
    """A command that runs the script in sh, whatever the login shell is.

    Shells disagree about line breaks, ! and backslashes inside quotes. So such characters travel as
    octal escapes for printf.
    """
    escaped = re.sub(rb"[^\w ./=$&|;<>()\"]", lambda found: b"\\%03o" % found[0][0],
                     script.encode("utf-8", "surrogateescape"))
    return f"""sh -c 'eval "$(printf "$1")"' sh '{escaped.decode("ascii")}'"""


@dataclass(frozen=True)
class Host:
    """One node of the run.

    name      the destination of ssh: a host, USER@HOST, or ssh://USER@HOST:PORT
    folder    where its files are, relative to the home folder there
    settings  KEY=VALUE for this node only
    ssh       the command without the destination
    """

    node: int
    name: str
    folder: str
    settings: list[str] = field(default_factory=list)
    ssh: str = SSH

    def command(self, script: str) -> list[str]:
        """Runs a shell script in the folder of the run."""
        within = f"cd && cd {shlex.quote(self.folder)} || exit 1\n{script}"
        return [*shlex.split(self.ssh), self.name, for_any_shell(within)]

    def run(self, script: str, data: bytes = b"", seconds: float = 600) -> bytes:
        """What the script prints. Errors: RunError with the name of the host and the last line."""
        try:
            done = subprocess.run(
                self.command(script), input=data, capture_output=True, timeout=seconds, check=False
            )
        except subprocess.TimeoutExpired:
            raise RunError(f"{self.name}: no answer within {seconds:g} s") from None
        if done.returncode != 0:
            line = last_line(done.stderr.decode("utf-8", "replace"))
            raise RunError(f"{self.name}: {line.removeprefix('starling-node: ')}")
        return done.stdout


def read_hosts(path: pathlib.Path, folder: str, ssh: str) -> list[Host]:
    """The hosts of a file: one destination per line, with settings of this node behind it."""
    try:
        lines = path.read_text(encoding="utf-8").splitlines()
    except OSError as error:
        raise UsageError(f"--hosts: {error.strerror}: '{path}'") from None
    hosts: list[Host] = []
    for number, line in enumerate(lines, 1):
        try:
            words = shlex.split(line, comments=True)
        except ValueError as error:
            raise UsageError(f"{path}:{number}: {error}") from None
        if not words:
            continue
        for word in words[1:]:
            if not re.fullmatch(r"[A-Za-z_][\w.-]*=.*", word, re.DOTALL):
                raise UsageError(f"{path}:{number}: '{word}' is not section.key=value")
        if words[0].startswith("-"):
            raise UsageError(f"{path}:{number}: '{words[0]}' is not a host")
        node = len(hosts)
        hosts.append(Host(node, words[0], f"{folder}/node-{node}", words[1:], ssh))
    if not hosts:
        raise UsageError(f"--hosts: '{path}' names no host; write one per line")
    keys = {setting.split("=")[0] for host in hosts for setting in host.settings}
    for host in hosts:
        for key in sorted(keys - {setting.split("=")[0] for setting in host.settings}):
            raise UsageError(f"{path}: {host.name} has no {key}, which another host has")
    return hosts


def on_all(hosts: list[Host], action) -> list:
    """The results of action(host), in the order of the hosts. Errors: RunError with one line each.
    """
    with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as pool:
        futures = [pool.submit(action, host) for host in hosts]
        concurrent.futures.wait(futures)
    errors = [str(future.exception()) for future in futures if future.exception()]
    for future in futures:
        if future.exception() and not isinstance(future.exception(), RunError):
            raise future.exception()
    if errors:
        raise RunError("\n".join(dict.fromkeys(errors)))
    return [future.result() for future in futures]
