"""Waits for the nodes of a run. Every wait has a limit, and the user reads why it ended."""

import signal
import time
from dataclasses import dataclass

from launcher.nodes import Node, Nodes, fate


@dataclass(frozen=True)
class Limits:
    """Seconds."""

    before_start: float = 8.0  # after a failure before the first step: time to end by themselves
    no_progress: float = 10.0  # after a failure during the run: time without a step of any node
    to_stop: float = 60.0  # after Ctrl-C: the nodes agree on a last step and write their results
    to_end: float = 5.0  # between SIGTERM and SIGKILL


class Watch:
    """Runs until the last node has ended.

    The first Ctrl-C (or SIGTERM) asks the nodes to stop at a common step. The second kills them.
    SIGHUP, as from a terminal that closes, only stops them.
    """

    def __init__(self, nodes: Nodes, display, limits: Limits):
        self._nodes, self._display, self._limits = nodes, display, limits
        self.killed_by_user = False
        self.signal = 0  # the first one that has asked for the end
        self.reason = ""  # why we ended nodes
        self._failed_at: float | None = None
        self._stop_until: float | None = None  # the nodes have until then to stop together
        self._kill_at: float | None = None  # SIGTERM was sent; SIGKILL follows at this time

    def __enter__(self):
        signals = (signal.SIGINT, signal.SIGTERM)
        self._previous = {number: signal.signal(number, self._on_signal) for number in signals}
        if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # as after nohup
            self._previous[signal.SIGHUP] = signal.signal(signal.SIGHUP, self._on_hangup)
        return self

    def __exit__(self, *_):
        for number, handler in self._previous.items():
            signal.signal(number, handler)

    def run(self, start_again=lambda node: None) -> None:
        """start_again(id) is called after a node was killed as asked."""
        seen: list[Node] = []
        ends: list[tuple[Node, str]] = []  # nodes that ended, with what to print about it
        while any(node not in seen for node in self._nodes.all):
            self._nodes.listen(0.1)
            for node in [n for n in self._nodes.all if n.finished and n not in seen]:
                seen.append(node)
                ends.append((node, self._end_of(node)))
                if node.killed_as_asked:
                    start_again(node.id)
            # If the run continues, we print this soon. If it ends, equal nodes share one line.
            last_step = max((node.step_changed for node in self._nodes.running()), default=0.0)
            ends = [end for end in ends if not self._print_end(*end, last_step)]
            self._check_limits(time.monotonic())
            self._display.show(self._nodes.all)
        for end in ends:
            self._print_end(*end, float("inf"))
        self._display.finish()

    def _end_of(self, node: Node) -> str:
        """How a node ended, with its last message if the user has not read that yet."""
        text, message = fate(node, self.reason), f": {node.last_message}"
        if text.endswith(message) and not self._display.withdraw(node.id, node.last_message):
            return text.removesuffix(message)
        return text

    def _print_end(self, node: Node, text: str, last_step: float) -> bool:
        """Prints the text if other nodes made steps since. Returns whether they did."""
        if last_step < node.ended + 1:
            return False
        if text:
            self._display.say(node.id, text)
        return True

    def _on_hangup(self, number, frame) -> None:
        self._previous[signal.SIGHUP] = signal.SIG_IGN  # the shell and the kernel each send one
        if self._stop_until is None:
            self._on_signal(number, frame)

    def _on_signal(self, number, frame) -> None:
        if self._stop_until is None:
            self.signal = number
            self._stop_until = time.monotonic() + self._limits.to_stop
            self._display.note("stopping at a common step; press Ctrl-C again to kill the nodes")
            self._nodes.signal(signal.SIGINT)
        else:
            self.killed_by_user = True
            self.reason = "killed by the second Ctrl-C"
            self._nodes.end(signal.SIGKILL)

    def _check_limits(self, now: float) -> None:
        if self._kill_at is not None:
            if now > self._kill_at:
                self._nodes.end(signal.SIGKILL)
        elif all(node.evaluates for node in self._nodes.running()):
            return  # this takes some passes over the rows, and waits for nobody for long
        elif self._stop_until is not None:
            if now > self._stop_until:
                self._end(f"ended: no common last step within {self._limits.to_stop:g} s", now)
        elif any(n.poll() not in (None, 0) and not n.killed_as_asked for n in self._nodes.all):
            self._failed_at = self._failed_at or now
            self._check_failure(now)

    def _check_failure(self, now: float) -> None:
        """After a failure, the other nodes continue or end by themselves. This limits the wait."""
        if not self._nodes.started:
            if now > self._failed_at + self._limits.before_start:
                self._end("ended: another node failed before the first step", now)
            return
        last_step = max([self._failed_at, *(n.step_changed for n in self._nodes.running())])
        if now > last_step + self._limits.no_progress:
            limit = self._limits.no_progress
            self._end(f"ended: no progress for {limit:g} s after another node failed", now)

    def _end(self, reason: str, now: float) -> None:
        self.reason = reason
        self._nodes.end(signal.SIGTERM)
        self._kill_at = now + self._limits.to_end
