"""What the user sees during a run: one live line per node, a progress bar, and messages."""

import contextlib
import os
import select
import shutil
import sys
import time
from typing import Any

from launcher.nodes import Node, names

TOGETHER = 1.0  # seconds in which nodes with the same message share one line
WAITING = 1.0  # seconds without a step before the display names the neighbor that a node waits for


def number(value, digits: int = 3) -> str:
    """A number of a report, or a dash for a value that is not known."""
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        return "-"
    return f"{value:.{digits}g}"


def _newest(nodes: list[Node]) -> dict[str, Any]:
    reports = [node.progress for node in nodes]
    return max(reports, key=lambda report: report.get("step", 0), default={})


class _Rate:
    """Bytes per second of one node, from two reports that lie at least half a second apart."""

    def __init__(self):
        self._last = None
        self.value = None

    def take(self, report: dict) -> None:
        now, sent = report.get("elapsed"), report.get("bytes_sent")
        if not isinstance(now, (int, float)) or not isinstance(sent, (int, float)):
            return
        if self._last is None:
            self._last = (now, sent)
        elif now - self._last[0] >= 0.5:
            self.value = (sent - self._last[1]) / (now - self._last[0])
            self._last = (now, sent)


def drop_dead_output() -> None:
    """Sends stdout and stderr to /dev/null if their terminal or pipe has closed."""
    poller = select.poll()
    for descriptor in (1, 2):
        poller.register(descriptor, 0)  # only errors and hangups
    with open(os.devnull, "wb") as nowhere:
        for descriptor, _ in poller.poll(0):
            os.dup2(nowhere.fileno(), descriptor)


class Display:
    """Live on a terminal; elsewhere one line every ten seconds, and none with `quiet`.

    Everything goes to stderr, because the result goes to stdout.
    """

    def __init__(self, steps: int | None, stream=None, quiet: bool = False):
        self._stream = stream or sys.stderr
        self._steps = steps if isinstance(steps, int) else None  # "auto": to the optimum
        self._live = self._stream.isatty() and os.environ.get("TERM", "") != "dumb"
        self._quiet = quiet
        self._rates: dict[int, _Rate] = {}
        self._lines_up = 0
        self._began = self._shown_at = time.monotonic()
        self._notes: list[str] = []  # lines to print next
        self._said: set[tuple[int, str]] = set()  # messages of nodes, printed or not
        self._waiting: dict[str, tuple[float, set[int]]] = {}  # message -> when to print, nodes

    def say(self, node: int, message: str) -> None:
        """Prints a message of a node once. Nodes with the same message share one line."""
        if (node, message) not in self._said:
            self._said.add((node, message))
            nodes = self._waiting.get(message, (0.0, set()))[1]
            self._waiting[message] = time.monotonic() + TOGETHER, nodes | {node}

    def withdraw(self, node: int, message: str) -> bool:
        """Takes back a message of the node. Returns False if it was printed already."""
        when, nodes = self._waiting.pop(message, (0.0, set()))
        if nodes - {node}:
            self._waiting[message] = when, nodes - {node}
        return node in nodes

    def note(self, line: str) -> None:
        """Prints a line of our own. A signal handler may call this: `show` does the printing."""
        self._notes.append(line)

    def show(self, nodes: list[Node]) -> None:
        now = time.monotonic()
        due = now >= self._shown_at + (0.2 if self._live else 10.0)
        lines = self._take_lines(now)
        if not lines and not due:
            return
        self._erase()
        if self._live:
            lines += self._node_lines(nodes, now)
        elif due and not self._quiet:
            lines.append(f"{now - self._began:.0f} s: {self._overview(nodes)}")
        if self._live or due:
            self._shown_at = now
        self._print(lines)

    def finish(self) -> None:
        """Prints all messages and removes the live lines."""
        self._erase()
        self._print(self._take_lines(float("inf")))
        drop_dead_output()

    def _take_lines(self, now: float) -> list[str]:
        notes, self._notes = self._notes, []
        ready = [message for message, (when, _) in self._waiting.items() if when <= now]
        return notes + [f"{names(self._waiting.pop(message)[1])}: {message}" for message in ready]

    def _print(self, lines: list[str]) -> None:
        self._write("".join(f"{line}\n" for line in lines))

    def _write(self, text: str) -> None:
        # If the terminal has closed, the nodes must still get the time to write their models.
        with contextlib.suppress(OSError):
            self._stream.write(text)
            self._stream.flush()

    def _erase(self) -> None:
        if self._lines_up:
            self._write(f"\x1b[{self._lines_up}F\x1b[J")
            self._lines_up = 0

    def _node_lines(self, nodes: list[Node], now: float) -> list[str]:
        columns, rows = shutil.get_terminal_size()
        room = max(1, rows - 4)
        lines = [self._node_line(node, now) for node in nodes[:room]]
        if len(nodes) > room:
            lines.append(f"... and {len(nodes) - room} more nodes")
        lines.append(self._bar(nodes, columns))
        self._lines_up = len(lines)
        return [line[: columns - 1] for line in lines]

    def _node_line(self, node: Node, now: float) -> str:
        report = node.progress
        rate = self._rates.setdefault(node.id, _Rate())
        rate.take(report)
        megabytes = None if rate.value is None else rate.value / 1e6
        line = (
            f"node {node.id:>3}  step {report.get('step', 0):>8}"
            f"  objective {number(report.get('objective'), 10):>13}"
            f"  consensus error {number(report.get('consensus_error')):>9}"
            f"  {number(megabytes):>6} MB/s"
        )
        code, neighbor = node.poll(), report.get("waiting_for")
        if code is not None:
            return line + ("  done" if code == 0 else f"  exit {code}")
        if neighbor is not None and now >= node.step_changed + WAITING:
            return line + f"  waiting for node {neighbor}"
        age = report.get("gradient_age") or 0
        return line + (f"  gradients {age:.0f} steps old" if age >= 0.5 else "")

    def _step(self, nodes: list[Node]) -> int:
        steps = [node.progress.get("step", 0) for node in nodes if node.poll() in (None, 0)]
        return min(steps, default=0)

    def _overview(self, nodes: list[Node]) -> str:
        newest = _newest(nodes)
        if "penalties" in newest:
            return f"penalties compared: {newest['penalties']}"
        return (
            f"step {self._step(nodes)}, objective {number(newest.get('objective'), 10)},"
            f" gradient bound {number(newest.get('gradient_bound'))},"
            f" consensus error {number(newest.get('consensus_error'))}"
        )

    def _bar(self, nodes: list[Node], columns: int) -> str:
        step, elapsed = self._step(nodes), time.monotonic() - self._began
        if "penalties" in _newest(nodes):
            return f"{self._overview(nodes)}, {elapsed:.0f} s"
        if not self._steps:
            return f"step {step}, {elapsed:.0f} s"
        width = max(10, min(40, columns - 50))
        full = min(width, width * step // self._steps)
        bar = "#" * full + "." * (width - full)
        return f"[{bar}] step {step} of at most {self._steps}, {elapsed:.0f} s"
