"""The node processes of a run: what they report, and how they end."""

import json
import os
import re
import secrets
import selectors
import signal
import time

from launcher.processes import PIPE, Process, end

EXIT_CODES = {
    1: "failed",
    2: "usage or configuration error",
    3: "target not reached or not confirmed",
    4: "lost the cluster, or the rows of a node",
}


class Node(Process):
    """One starling-node.

    kill_at       the step at which it was asked to kill itself, or None
    progress      the newest report that it printed (--progress json)
    step_changed  when its step last changed, on the monotonic clock
    last_message  its last line on stderr
    evaluates     it has its result, and computes its sums for the summary
    """

    def __init__(self, node: int, command: list[str], kill_at: int | None, environment: dict):
        self.id, self.kill_at = node, kill_at
        self.progress: dict = {}
        self.last_message = ""
        self.ended_by_us = self.evaluates = False
        super().__init__(command, stdout=PIPE, stderr=PIPE, env=environment)
        self.step_changed = self.began
        self.unread = {self.popen.stdout: b"", self.popen.stderr: b""}  # unfinished lines

    @property
    def killed_as_asked(self) -> bool:
        return self.kill_at is not None and self.poll() == 128 + signal.SIGKILL

    @property
    def finished(self) -> bool:
        """The process has ended, and we have read its output or waited for it for a second."""
        return self.poll() is not None and (not self.unread or time.monotonic() > self.ended + 1)


class Nodes:
    """All nodes of the run, in the order of their ids."""

    def __init__(self, show, environment: dict[str, str] | None = None):
        self.all: list[Node] = []
        self.started = False  # whether a node has reported a step
        # Other users of this machine can reach the ports, but they do not know this secret.
        self._environment = {"STARLING_SECRET": secrets.token_hex(), **os.environ}
        self._environment |= environment or {}
        self._show = show  # show(node id, line) for each line on stderr
        self._selector = selectors.DefaultSelector()

    def start(self, node: int, command: list[str], kill_at: int | None) -> None:
        """Starts a node, or starts it again."""
        new = Node(node, command, kill_at, self._environment)
        self.all = sorted([old for old in self.all if old.id != node] + [new], key=lambda n: n.id)
        for pipe in new.unread:
            os.set_blocking(pipe.fileno(), False)
            self._selector.register(pipe, selectors.EVENT_READ, new)

    def running(self) -> list[Node]:
        return [node for node in self.all if node.poll() is None]

    def listen(self, seconds: float) -> None:
        """Reads what the nodes print, for at most this time."""
        if any(not node.unread and node.poll() is None for node in self.all):
            seconds = min(seconds, 0.002)  # its output has ended, so it is about to end, too
        if not self._selector.get_map():
            time.sleep(min(seconds, 0.05))
        for key, _ in self._selector.select(seconds) if self._selector.get_map() else ():
            self._read(key.fileobj, key.data)

    def _read(self, pipe, node: Node) -> None:
        try:
            data = os.read(pipe.fileno(), 1 << 16)
        except BlockingIOError:
            return
        *lines, rest = (node.unread[pipe] + data).split(b"\n")
        node.unread[pipe] = rest
        if not data:  # the end of the output
            lines = [rest]
            del node.unread[pipe]
            self._selector.unregister(pipe)
            pipe.close()
        for line in lines:
            text = line.decode("utf-8", "replace").strip()
            if text and pipe is node.popen.stdout:
                self._take_report(node, text)
            elif text:
                node.last_message = re.sub(r"^(starling-node|node \d+): ", "", text)
                self._show(node.id, node.last_message)

    def _take_report(self, node: Node, line: str) -> None:
        try:
            report = json.loads(line)
        except ValueError:
            return
        if not isinstance(report, dict):
            return
        if report.get("evaluates"):
            node.evaluates = True
            return
        if any(report.get(key) != node.progress.get(key)
               for key in ("step", "check_sums", "choice_sums")):
            node.step_changed = time.monotonic()
        self.started = self.started or bool(report.get("step"))
        node.progress = report

    def signal(self, number: int) -> None:
        for node in self.all:
            node.signal(number)

    def end(self, number: int) -> None:
        """Ends the run with a signal. The exit codes that follow are ours, not the nodes'."""
        for node in self.running():
            node.ended_by_us = True
            node.signal(number)

    def close(self) -> None:
        """Leaves no process and no pipe behind."""
        end(self.all, seconds=0)
        for key in list(self._selector.get_map().values()):
            key.fileobj.close()
        self._selector.close()


def worst_code(nodes: list[Node]) -> int:
    """The largest exit code of the nodes that ended by themselves.

    A node that was killed as asked counts as a success. So does a node that we ended: another node
    failed before it, and that one counts. So does one that left a run which others have finished.
    """
    own = [node for node in nodes if not node.killed_as_asked and not node.ended_by_us]
    codes = {node.poll() or 0 for node in own}
    return max(codes - ({128 + signal.SIGTERM} if 0 in codes else set()), default=0)


def fate(node: Node, reason: str = "") -> str:
    """How a node ended, or "" for a plain success. `reason` says why we ended nodes."""
    code = node.poll()
    if node.killed_as_asked:
        return f"killed at step {node.kill_at}, as asked"
    if node.ended_by_us:
        return reason or "ended by this script"
    if code == 0 and node.kill_at is not None:
        return f"not killed at step {node.kill_at}: the run ended before that step"
    if code == 0:
        return ""
    if code > 128:
        return f"exit {code} (signal {code - 128})"
    is_reason = node.last_message and not node.last_message.endswith("[new_levels]")
    message = f": {node.last_message}" if is_reason else ""
    return f"exit {code} ({EXIT_CODES.get(code, 'unknown exit code')}){message}"


def names(ids) -> str:
    """{0, 1, 2, 5} -> 'nodes 0-2, 5'."""
    ranges: list[list[int]] = []
    for i in sorted(ids):
        if ranges and ranges[-1][1] == i - 1:
            ranges[-1][1] = i
        else:
            ranges.append([i, i])
    text = ", ".join(str(a) if a == b else f"{a}-{b}" for a, b in ranges)
    return f"node{'s' if len(ids) > 1 else ''} {text}"


def fates(nodes: list[Node], reason: str = "") -> list[str]:
    """One line for each way to end other than success: 'nodes 0-4: exit 4 (lost the cluster)'."""
    groups: dict[str, list[int]] = {}
    for node in nodes:
        if text := fate(node, reason):
            groups.setdefault(text, []).append(node.id)
    return [f"{names(ids)}: {text}" for text, ids in groups.items()]
