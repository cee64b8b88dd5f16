"""Forks this interpreter for each node, after it has done the work that all nodes have in common.

`src/guest/fork_server.rs` describes the requests. They arrive on a socket in place of stdout.
"""

from __future__ import annotations

import gc
import os
import sys
from os import close as real_close
from os import dup2 as real_dup2
from os import fork as real_fork

from . import link, pipes, scheduler

IS_REQUESTED = os.environ.pop("ATROPOS_FORK_SERVER", None) is not None

MAX_REQUEST_BYTES = 8192
STREAMS = 3
# Python's allocator has a list of free blocks for each multiple of 16 bytes, up to 512. An `object`
# and an `int` take the two smallest sizes, and `bytes` of these lengths the others.
BYTES_LENGTHS = range(8, 480, 16)
# More than the requests ever use at once.
PADDING_BLOCKS = 24

_padding: list[object] = []


def describe_resources() -> tuple[list[str], list[str]]:
    """Returns what a fork would share or lose: the open files and the threads."""
    return os.listdir("/proc/self/fd"), os.listdir("/proc/self/task")


def serve() -> None:
    """Returns in each new node. The server itself runs until the simulator closes the socket."""
    import _socket

    control = _socket.socket(fileno=link.output_fd)
    control.send(b"ready")

    # A collection would write to each page of these objects, and so copy it.
    gc.freeze()

    while True:
        request, extras, _, _ = control.recvmsg(MAX_REQUEST_BYTES, _socket.CMSG_SPACE(4 * STREAMS))
        word, _, argument = request.partition(b" ")

        if word == b"fork":
            streams = memoryview(extras[0][2]).cast("i").tolist()
            pid = real_fork()
            if pid == 0:
                control.detach()
                return _become_node(streams, os.fsdecode(argument))

            os.setpgid(pid, pid)
            for fd in streams:
                real_close(fd)
            control.send(b"%d" % pid)
        elif word == b"status":
            control.send(_find_status(int(argument)))
        elif word == b"reap":
            os.waitpid(int(argument), 0)
            control.send(b"reaped")
        else:
            link.exit_process(0)


def _find_status(pid: int) -> bytes:
    status = os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    if status is None:
        return b"runs"

    return b"%s %d" % (b"exit" if status.si_code == os.CLD_EXITED else b"signal", status.si_status)


def _become_node(streams: list[int], temporary_folder: str) -> None:
    stdin, stdout, stderr = streams
    real_dup2(stdin, link.events.fileno(), inheritable=False)
    real_dup2(stdout, link.output_fd, inheritable=False)
    real_dup2(stderr, 2)
    for fd in streams:
        real_close(fd)

    # These descriptors have a state in the kernel, which all forks would share.
    pipes.hide_real_streams()
    scheduler.main.baton.renew()

    os.environ["TMPDIR"] = temporary_folder
    if "tempfile" in sys.modules:
        vars(sys.modules["tempfile"])["tempdir"] = None

    # Earlier requests have shuffled the first free blocks. The order of a set of objects must not
    # depend on how many nodes the server has started.
    for _ in range(PADDING_BLOCKS):
        _padding.extend((object(), 1000 + len(_padding)))
        _padding.extend(map(bytes, BYTES_LENGTHS))
