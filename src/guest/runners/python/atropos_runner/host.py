"""Hides the real host and process, and refuses what the simulator cannot control."""

from __future__ import annotations

import errno
import os

from . import imports, link

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, NoReturn

NAME = "atropos"
# The default sizes of thread pools follow it.
CPU_COUNT = 8
# Above the largest pid of Linux, so that it names no real process.
MIN_PID = 1 << 22

PROCESS_FUNCTIONS = (
    "execv",
    "execve",
    "fork",
    "forkpty",
    "killpg",
    "posix_spawn",
    "posix_spawnp",
    "system",
)

pid = MIN_PID

_refusals: set[str] = set()


def install() -> None:
    uname = os.uname_result((os.uname().sysname, NAME, *os.uname()[2:]))
    imports.replace(
        os,
        getpid=lambda: pid,
        getppid=lambda: 1,
        uname=lambda: uname,
        cpu_count=lambda: CPU_COUNT,
        process_cpu_count=lambda: CPU_COUNT,
        sched_getaffinity=lambda pid: set(range(CPU_COUNT)),
        # The program cannot fork, and must not notice the fork that starts it.
        register_at_fork=lambda **handlers: None,
    )
    imports.replace(os, **dict.fromkeys(PROCESS_FUNCTIONS, refuse_process))

    imports.after_import("subprocess", _patch_subprocess)
    imports.after_import("multiprocessing.process", _patch_multiprocessing)
    imports.after_import_load("socket", "sockets", "patch_socket")


def start(random_bits: int) -> None:
    """Gives the process a pid of its own, as programs build unique ids from it."""
    global pid
    pid = MIN_PID + random_bits


def refuse(what: str, reason: str) -> NoReturn:
    message = f"atropos cannot simulate {what}: {reason}"

    # The program may catch the error, and try again for ever.
    if message not in _refusals:
        _refusals.add(message)
        link.emit(f"log {message}\n".encode())

    raise OSError(errno.ENOTSUP, message)


def excuse(error: BaseException) -> None:
    """Keeps an uncaught error from counting as a violation if the runner or the machine caused it."""
    if isinstance(error, MemoryError):
        link.refuse("got no more memory from the machine: use fewer threads, or look for a leak")

    # A library can wrap the error in one of its own.
    for cause in (error, error.__cause__):
        if isinstance(cause, OSError) and cause.strerror in _refusals:
            link.refuse(f"has failed, because {cause.strerror}")


def refuse_process(*arguments: object, **options: object) -> NoReturn:
    refuse("other processes", "they run in real time; use threads")


def _patch_subprocess(subprocess: Any) -> None:
    subprocess.Popen._execute_child = refuse_process


def _patch_multiprocessing(process: Any) -> None:
    process.BaseProcess.start = refuse_process
