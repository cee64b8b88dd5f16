"""Simulates the descriptors of stdin, stdout, stderr and `os.pipe`, and replaces their functions.

Each simulated descriptor is also open in the kernel. That reserves its number, answers `fstat`,
and keeps the flag O_NONBLOCK. No data passes through it.
"""

from __future__ import annotations

import errno
import os
from os import close as real_close
from os import dup as real_dup
from os import dup2 as real_dup2
from os import open as real_open
from os import pipe as real_pipe
from os import read as real_read
from os import write as real_write

from . import imports, link, scheduler

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import Any

STANDARD_PATHS = {
    "/dev/stdin": 0,
    "/dev/stdout": 1,
    "/dev/stderr": 2,
    **{f"/dev/fd/{fd}": fd for fd in range(3)},
    **{f"/proc/self/fd/{fd}": fd for fd in range(3)},
}

# Separates the messages that reach stdin at once.
SEPARATOR = b"\x1e"

# The threads in `select` and its relatives. Each change of a pipe wakes all of them.
selecting: scheduler.Waiters = []
# Counts the changes that can make a descriptor ready.
changes = 0


class Pipe:
    """Bytes for the program to read. It has no capacity, so a write never blocks."""

    def __init__(self) -> None:
        self.data = bytearray()
        self.is_closed = False
        self.readers: scheduler.Waiters = []

    def write(self, data: bytes) -> None:
        global changes
        changes += 1

        self.data += data
        if self.readers:
            scheduler.wake_all(self.readers)
        if selecting:
            scheduler.wake_all(selecting)

    def close(self) -> None:
        self.is_closed = True
        self.write(b"")

    def wait(self, fd: int) -> bool:
        """Waits for data or for the end. Returns False if `fd` is non-blocking and has neither."""
        while not self.data and not self.is_closed:
            if not os.get_blocking(fd):
                scheduler.count_poll(scheduler.EMPTY_READ_POLLS)
                return bool(self.data)
            scheduler.wait(self.readers, None)

        return True

    def take(self, size: int) -> bytes:
        data = bytes(self.data[:size])
        del self.data[:size]

        return data


class Lines:
    """Turns a stream into lines of the lock-step protocol."""

    def __init__(self, prefix: bytes) -> None:
        self.prefix = prefix
        self.open_line = bytearray()

    def write(self, data: bytes) -> None:
        self.open_line += data
        if b"\n" in data:
            lines = self.open_line.split(b"\n")
            self.open_line = lines.pop()
            for line in lines:
                link.emit(self.prefix + line + b"\n")

            # The last lines before an endless loop or a segmentation fault explain it.
            if self is stderr:
                link.flush()
        elif len(self.open_line) > link.MAX_LINE_BYTES:
            self.close()

        if self is stdout:
            scheduler.is_line_open = bool(self.open_line)
            if self.open_line:
                link.unflushed.add(id(self))
            else:
                link.unflushed.discard(id(self))

            scheduler.active_ns = scheduler.now_ns
            scheduler.count_progress()

    def close(self) -> None:
        if self.open_line:
            self.write(b"\n")


stdin = Pipe()
stdout = Lines(b"send ")
stderr = Lines(b"log ")

sources: dict[int, Pipe] = {0: stdin}
sinks: dict[int, Pipe | Lines] = {1: stdout, 2: stderr}


def hide_real_streams() -> None:
    """Native code must not reach the simulator. It finds an empty stdin and a broken stdout."""
    for fd in (0, 1):
        ends = real_pipe()
        real_dup2(ends[fd], fd)
        for end in ends:
            real_close(end)


def install() -> None:
    hide_real_streams()

    scheduler.handlers[b"message"] = lambda text: stdin.write(text.replace(SEPARATOR, b"\n"))
    imports.replace(
        os,
        read=read,
        write=write,
        writev=writev,
        open=open_path,
        close=close,
        dup=dup,
        dup2=dup2,
        pipe=pipe,
        pipe2=pipe,
    )


def is_simulated(fd: object) -> bool:
    return fd in sources or fd in sinks


def read(fd: int, size: int) -> bytes:
    source = sources.get(fd)
    if source is None:
        return real_read(fd, size)

    if size > 0 and not source.wait(fd):
        raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN))

    if source is stdin:
        scheduler.count_progress()
    return source.take(size)


def write(fd: int, data: Any) -> int:
    sink = sinks.get(fd)
    if sink is None:
        return real_write(fd, data)

    if type(data) is not bytes:
        data = memoryview(data).tobytes()

    sink.write(data)
    return len(data)


def writev(fd: int, buffers: Iterable[bytes]) -> int:
    return write(fd, b"".join(buffers))


def open_path(path: Any, flags: int, mode: int = 0o777, *, dir_fd: int | None = None) -> int:
    fd = STANDARD_PATHS.get(os.fsdecode(path))
    if fd is None:
        return real_open(path, flags, mode, dir_fd=dir_fd)

    if flags & os.O_NONBLOCK:
        os.set_blocking(fd, False)
    return dup(fd)


def close(fd: int) -> None:
    real_close(fd)
    forget(fd)


def forget(fd: int) -> None:
    sources.pop(fd, None)

    sink = sinks.pop(fd, None)
    if sink is not None and sink not in sinks.values():
        sink.close()


def dup(fd: int) -> int:
    return _share(fd, real_dup(fd))


def dup2(fd: int, fd2: int, inheritable: bool = True) -> int:
    real_dup2(fd, fd2, inheritable)
    if fd != fd2:
        forget(fd2)

    return _share(fd, fd2)


def pipe(flags: int = 0) -> tuple[int, int]:
    read_fd, write_fd = real_pipe()
    os.set_blocking(read_fd, not flags & os.O_NONBLOCK)

    sources[read_fd] = Pipe()
    sinks[write_fd] = sources[read_fd]
    return read_fd, write_fd


def _share(fd: int, copy: int) -> int:
    if fd in sources:
        sources[copy] = sources[fd]
    if fd in sinks:
        sinks[copy] = sinks[fd]

    return copy
