"""Runs jobs in child processes, shows what they print, and leaves none behind.

A child is a fork, so its job needs no pickle, and a script needs no `__main__` guard. Only SIGKILL
ends a child, because nothing else stops a long computation in C. Each child leads a process group:
Ctrl-C reaches only the parent, and one signal also ends what the job has started. If the parent is
killed, the kernel ends the children.
"""

import codecs
import contextlib
import ctypes
import io
import logging
import os
import random
import re
import selectors
import signal
import sys
import traceback
import warnings
from collections.abc import Callable
from types import TracebackType
from typing import Any, NoReturn

from ._signals import later_signals

Report = Callable[[bytes], None]  # a job calls it once

_LOOK_EVERY = 0.05  # seconds between two looks for children that have ended
_LENGTH_BYTES = 8  # before a report
_READ_BYTES = 1 << 20
_READS_AT_ONCE = 16  # of one pipe, so that a child that prints without end delays no other
_PR_SET_PDEATHSIG = 1
_THREAD_LIBRARIES = re.compile(r"lib(gomp|iomp|omp|(scipy_)?openblas)")
_THREAD_SETTERS = ("omp_set_num_threads", "openblas_set_num_threads", "openblas_set_num_threads64_",
                   "scipy_openblas_set_num_threads", "scipy_openblas_set_num_threads64_")

_streams_of_parent: list[Any] = []  # freeing one of Jupyter would use the sockets of the kernel


class Child:
    """One child, as its parent sees it.

    end         how it has ended, such as "was killed by SIGSEGV"; None: it runs
    was_killed  by SIGKILL
    """

    def __init__(self, pid: int) -> None:
        self.pid = pid
        self.end: str | None = None
        self.failed = self.was_killed = False
        self._received = bytearray()

    @property
    def report(self) -> memoryview | None:
        """What its job has reported, once all of it has arrived."""
        length = int.from_bytes(self._received[:_LENGTH_BYTES], "little")
        is_whole = len(self._received) >= _LENGTH_BYTES + length
        return memoryview(self._received)[_LENGTH_BYTES:] if is_whole else None

    def receive(self, data: bytes) -> None:
        if data:
            self._received += data

    def look(self) -> None:
        """The process stays a zombie, so that no other one can get the id of its group."""
        try:
            found = os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        except ChildProcessError:  # the program ignores SIGCHLD
            self.end = "has ended"
            return
        if found is None:
            return
        self.failed = found.si_status != 0
        self.end = f"has exited with the status {found.si_status}"
        if found.si_code != os.CLD_EXITED:
            self.was_killed = found.si_status == signal.SIGKILL
            names = {number.value: number.name for number in signal.Signals}
            self.end = f"was killed by {names.get(found.si_status, 'a signal')}"


class _Lines:
    """Passes whole lines on, so that those of several children do not run into each other."""

    def __init__(self, stream: str) -> None:
        self._stream, self._rest = stream, ""
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")

    def receive(self, data: bytes) -> None:
        """No data: the end."""
        text = self._rest + self._decoder.decode(data, final=not data)
        cut = max(text.rfind("\n"), text.rfind("\r")) + 1 if data else len(text)
        self._rest = text[cut:]
        if cut and (stream := getattr(sys, self._stream)) is not None:
            stream.write(text[:cut])


class Children:
    """A context whose end is that of all its children."""

    def __init__(self) -> None:
        self.all: list[Child] = []
        self._pipes = selectors.PollSelector()

    def __enter__(self) -> "Children":
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 trace: TracebackType | None) -> None:
        with later_signals(signal.SIGINT):  # Ctrl-C would leave a child behind
            for child in self.all:
                for kill in (os.kill, os.killpg):  # it may not have made its group yet
                    with contextlib.suppress(ProcessLookupError):
                        kill(child.pid, signal.SIGKILL)
            for child in self.all:
                with contextlib.suppress(ChildProcessError):
                    os.waitpid(child.pid, 0)
            try:
                self._read(0)
                for pipe in self._pipes.get_map().values():
                    pipe.data(b"")
                _flush()
            finally:
                for descriptor in self._pipes.get_map():
                    os.close(descriptor)  # type: ignore[arg-type]

    def start(self, job: Callable[[Report], None]) -> None:
        _flush()  # or each child would write the same text again
        parent, draws = os.getpid(), random.getstate()
        with (later_signals(signal.SIGINT),  # Ctrl-C between a fork and its record loses the child
              contextlib.ExitStack() as ends, contextlib.ExitStack() as undo):
            pipes = []
            for _ in ("stdout", "stderr", "report"):
                pipes.append(os.pipe())
                undo.callback(os.close, pipes[-1][0])
                ends.callback(os.close, pipes[-1][1])
            with warnings.catch_warnings():  # Python 3.12 warns of any fork beside threads
                warnings.simplefilter("ignore", DeprecationWarning)
                pid = os.fork()
            if pid == 0:
                random.setstate(draws)  # Python seeds this module anew in a fork
                unused = [*self._pipes.get_map(), *(reading for reading, _ in pipes)]
                _be_child(job, parent, unused, *(writing for _, writing in pipes))
            self.all.append(child := Child(pid))
            undo.pop_all()
            for (reading, _), sink in zip(pipes, (_Lines("stdout"), _Lines("stderr"), child)):
                os.set_blocking(reading, False)
                self._pipes.register(reading, selectors.EVENT_READ,
                                     sink.receive)  # type: ignore[attr-defined]

    def watch(self) -> None:
        """Waits a moment for news. Afterwards, whatever preceded an end or a report is here."""
        self._read(_LOOK_EVERY)
        for child in self.all:
            if child.end is None:
                child.look()
        self._read(0)

    def _read(self, seconds: float) -> None:
        ready = self._pipes.select(seconds)
        for pipe, _ in ready:
            with contextlib.suppress(BlockingIOError):
                for _ in range(_READS_AT_ONCE):
                    pipe.data(data := os.read(pipe.fd, _READ_BYTES))
                    if not data:
                        self._pipes.unregister(pipe.fd)
                        os.close(pipe.fd)
                        break
        if seconds and not ready:  # in Jupyter, each flush is a message
            _flush()


def _flush() -> None:
    for stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(AttributeError, OSError, ValueError):  # absent or closed
            stream.flush()


# --- in the child


def _be_child(job: Callable[[Report], None], parent: int, unused: list[Any], stdout: int,
              stderr: int, reports: int) -> NoReturn:
    """Never returns to the caller's code, and runs none of its exit handlers."""
    def report(data: bytes) -> None:
        _flush()
        with open(reports, "wb") as pipe:
            pipe.writelines((len(data).to_bytes(_LENGTH_BYTES, "little"), data))

    status = 1
    try:
        os.setpgid(0, 0)
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))
        if os.getppid() == parent:
            signal.set_wakeup_fd(-1)
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGCHLD):
                signal.signal(number, signal.SIG_DFL)
            for descriptor in unused:
                os.close(descriptor)
            _redirect(stdout, stderr)
            _use_one_thread()
            job(report)
            status = 0
    except BaseException:
        traceback.print_exc()
    finally:
        _flush()
        os._exit(status)


def _redirect(stdout: int, stderr: int) -> None:
    inherited = [sys.stdin, sys.stdout, sys.stderr]
    _streams_of_parent.extend(inherited)
    for descriptor, source in enumerate((os.open(os.devnull, os.O_RDONLY), stdout, stderr)):
        os.dup2(source, descriptor)
    sys.stdin = open(0, encoding="utf-8", closefd=False)
    sys.stdout, sys.stderr = (
        io.TextIOWrapper(open(descriptor, "wb", closefd=False), "utf-8", "backslashreplace",
                         line_buffering=True) for descriptor in (1, 2))
    for logger in (logging.root, *logging.root.manager.loggerDict.values()):
        for handler in getattr(logger, "handlers", ()):
            for old, new in zip(inherited[1:], (sys.stdout, sys.stderr)):
                if old is not None and vars(handler).get("stream") is old:
                    handler.stream = new


def _use_one_thread() -> None:
    """The children share the CPUs. And GNU OpenMP would wait forever for the threads of its pool,
    which a fork does not copy."""
    os.environ.setdefault("OMP_NUM_THREADS", "1")
    if "torch" in sys.modules:
        sys.modules["torch"].set_num_threads(1)
    with open("/proc/self/maps", encoding="utf-8", errors="surrogateescape") as maps:
        paths = {line.split(maxsplit=5)[-1].rstrip("\n") for line in maps}
    for path in paths:
        if _THREAD_LIBRARIES.match(os.path.basename(path)):
            with contextlib.suppress(OSError):
                loaded = ctypes.CDLL(path, os.RTLD_NOLOAD)
                for name in _THREAD_SETTERS:
                    if hasattr(loaded, name):
                        getattr(loaded, name)(1)
