"""Child processes: how every script and every process test starts, watches and ends them.

The kernel ends a child when this program ends, even when this program is killed (Linux).
"""

import contextlib
import ctypes
import errno
import functools
import os
import pathlib
import select
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

from launcher.project import RunError, UsageError

PIPE = subprocess.PIPE
_libc = ctypes.CDLL(None, use_errno=True)
_PR_SET_PDEATHSIG = 1
_SYS_PIDFD_OPEN = 434  # on every architecture but Alpha and MIPS
_POLL_SECONDS = 0.01


class Process:
    """One child process in a process group of its own: Ctrl-C reaches only this program.

    group        a list that the process joins before a signal handler of ours can run
    prepare      runs in the child before its program starts
    last_signal  what the kernel sends to the child when this program ends
    options      passed to subprocess.Popen, e.g. stdout, stderr and env
    """

    def __init__(self, command, group=None, prepare=None, last_signal=signal.SIGKILL, **options):
        parent = os.getpid()
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGINT, signal.SIGTERM))

        def in_child():
            os.setpgid(0, 0)
            _libc.prctl(_PR_SET_PDEATHSIG, last_signal)
            if os.getppid() != parent:  # it ended before the kernel knew about last_signal
                os._exit(1)
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            if prepare:
                prepare()

        options = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL} | options
        try:
            self.popen = subprocess.Popen(
                list(map(str, command)),
                stdin=subprocess.DEVNULL,
                preexec_fn=in_child,
                **options,
            )
            self.pid = self.popen.pid
            self.began = time.monotonic()
            self.ended: float | None = None  # when poll() first saw the end
            if group is not None:
                group.append(self)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def poll(self) -> int | None:
        """The exit code, 128 + n after signal n, None while the process runs."""
        code = self.popen.poll()
        if code is None:
            return None
        if self.ended is None:
            self.ended = time.monotonic()
        return code if code >= 0 else 128 - code

    def signal(self, number: int) -> None:
        """Sends a signal, unless the process has ended."""
        self.popen.send_signal(number)


def _descriptor_of(pid: int) -> int:
    """Becomes readable when the process ends. Some builds of Python lack os.pidfd_open()."""
    descriptor = int(_libc.syscall(_SYS_PIDFD_OPEN, pid, 0))
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor


def _has_descriptors() -> bool:
    """Linux has them since 5.3, but RHEL 8 began with 4.18. Some containers forbid the call."""
    try:
        os.close(_descriptor_of(os.getpid()))
    except OSError as error:
        if error.errno not in (errno.ENOSYS, errno.EPERM):
            raise
        return False
    return True


def _as_they_end_by_polling(running: list[Process], deadline: float) -> Iterator[Process]:
    while running:
        ended = [process for process in running if process.poll() is not None]
        if not ended:
            if time.monotonic() >= deadline:
                raise TimeoutError
            time.sleep(_POLL_SECONDS)
        yield from ended
        running = [process for process in running if process not in ended]


def as_they_end(processes, seconds: float):
    """Yields each process when it has ended. Errors: TimeoutError after this time."""
    deadline = time.monotonic() + seconds
    if not _has_descriptors():
        yield from _as_they_end_by_polling(list(processes), deadline)
        return
    poller, running = select.poll(), {}
    try:
        for process in processes:
            if process.poll() is None:
                descriptor = _descriptor_of(process.pid)
                running[descriptor] = process
                poller.register(descriptor, select.POLLIN)
            else:
                yield process
        while running:
            found = poller.poll(1000 * max(0.0, deadline - time.monotonic()))
            if not found:
                raise TimeoutError
            for descriptor, _ in found:
                poller.unregister(descriptor)
                os.close(descriptor)
                process = running.pop(descriptor)
                process.poll()
                yield process
    finally:
        for descriptor in running:
            os.close(descriptor)


def end(processes, seconds: float = 3.0) -> None:
    """Ends all processes: SIGTERM first, SIGKILL for those that still run after `seconds`."""
    if seconds > 0:
        for process in processes:
            process.signal(signal.SIGTERM)
        with contextlib.suppress(TimeoutError):
            for _ in as_they_end(processes, seconds):
                pass
    for process in processes:
        process.signal(signal.SIGKILL)
    for process in processes:
        process.popen.wait()


def last_line(text: str, otherwise: str = "no message") -> str:
    """The last line with a word in it; OpenMPI ends its errors with a line of dashes."""
    lines = [line.strip() for line in text.splitlines() if line.strip("-* \t")]
    return lines[-1] if lines else otherwise


def output_of(command, accept=(0,), seconds: float | None = None) -> str:
    """Runs one program to its end and returns what it wrote to stdout.

    accept  exit codes that are no errors
    Errors  UsageError after exit code 2, else RunError, with the program's last line on stderr.
    """
    process = Process(command, stdout=PIPE, stderr=PIPE)
    try:
        output, errors = process.popen.communicate(timeout=seconds)
    except subprocess.TimeoutExpired:
        raise RunError(f"{command[0]}: still running after {seconds:g} s") from None
    finally:
        end([process], seconds=0)
    code = process.poll()
    if code in accept:
        for line in errors.decode("utf-8", "replace").splitlines():
            if line.startswith("warning: "):
                print(line, file=sys.stderr)
        return output.decode("utf-8", "replace")
    ending = "no message" if code == 2 else f"{command[0]} ended with exit code {code}"
    line = last_line(errors.decode("utf-8", "replace"), ending)
    line = line.removeprefix(f"{pathlib.Path(command[0]).name}: ")
    raise UsageError(line) if code == 2 else RunError(line)


def run_together(commands, seconds: float, environment=None, cores=None) -> list[str]:
    """Runs all commands at once and returns what each wrote to stdout.

    environment  variables to add
    cores        the core that each command may use
    Errors       RunError with the last line on stderr of a command that fails, or after `seconds`.
    """
    with tempfile.TemporaryDirectory(prefix="starling-") as name:
        files = [pathlib.Path(name, str(i)) for i in range(len(commands))]
        processes: list[Process] = []
        try:
            for i, command in enumerate(commands):
                pin = functools.partial(os.sched_setaffinity, 0, {cores[i]}) if cores else None
                with open(files[i], "wb") as out, open(f"{files[i]}.errors", "wb") as errors:
                    # On SIGTERM, mpirun ends its own children. On SIGKILL it cannot.
                    Process(command, processes, pin, signal.SIGTERM, stdout=out, stderr=errors,
                            env=os.environ | (environment or {}))
            for process in as_they_end(processes, seconds):
                if process.poll() != 0:
                    errors = pathlib.Path(f"{files[processes.index(process)]}.errors")
                    line = last_line(errors.read_text("utf-8", "replace"))
                    raise RunError(f"exit code {process.poll()}: {line}")
        except TimeoutError:
            raise RunError(f"not done after {seconds:.0f} s") from None
        finally:
            end(processes)
        return [file.read_text("utf-8", "replace") for file in files]
