"""Replaces `select.select`, `select.poll` and `select.epoll`."""

from __future__ import annotations

import errno
import os
import stat
from select import POLLHUP, POLLIN, POLLNVAL, POLLOUT, POLLPRI

from . import host, imports, pipes, scheduler

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import Any

EPOLLONESHOT = 1 << 30


def patch_select(module: Any) -> None:
    imports.replace(module, select=select_files, poll=Poll, epoll=Epoll)

    # Portable code looks for these, and does without them.
    for name in ("kqueue", "devpoll"):
        vars(module).pop(name, None)


def wait(interests: dict[int, int], timeout: float | None) -> list[tuple[int, int]]:
    """Returns the ready descriptors with their events, as `poll` does. `timeout` is in seconds."""
    if timeout is not None and timeout <= 0:
        scheduler.count_poll(1 if pipes.stdin.data else scheduler.EMPTY_READ_POLLS)
        scheduler.maybe_switch()
        return find_ready(interests)

    scheduler.count_poll()
    deadline_ns = scheduler.deadline_after(timeout)
    is_in_time = True
    while not (ready := find_ready(interests)) and is_in_time:
        is_in_time = scheduler.wait(pipes.selecting, deadline_ns)

    return ready


def select_files(
    readers: Iterable[Any],
    writers: Iterable[Any],
    others: Iterable[Any],
    timeout: float | None = None,
) -> tuple[list[Any], list[Any], list[Any]]:
    if timeout is not None and timeout < 0:
        raise ValueError("timeout must be non-negative")

    readers = list(readers)
    writers = list(writers)
    interests = dict.fromkeys(map(_to_fd, readers), POLLIN)
    for fd in map(_to_fd, writers):
        interests[fd] = interests.get(fd, 0) | POLLOUT

    events = dict(wait(interests, timeout))
    if not events:
        return [], [], []
    if POLLNVAL in events.values():
        raise OSError(errno.EBADF, os.strerror(errno.EBADF))

    readable = [file for file in readers if events.get(_to_fd(file), 0) & (POLLIN | POLLHUP)]
    writable = [file for file in writers if events.get(_to_fd(file), 0) & POLLOUT]
    return readable, writable, []


class Poll:
    def __init__(self) -> None:
        self._interests: dict[int, int] = {}

    def register(self, fd: Any, eventmask: int = POLLIN | POLLPRI | POLLOUT) -> None:
        self._interests[_to_fd(fd)] = eventmask

    def modify(self, fd: Any, eventmask: int) -> None:
        if _to_fd(fd) not in self._interests:
            raise OSError(errno.ENOENT, os.strerror(errno.ENOENT))

        self.register(fd, eventmask)

    def unregister(self, fd: Any) -> None:
        del self._interests[_to_fd(fd)]

    def poll(self, timeout: float | None = None) -> list[tuple[int, int]]:
        return wait(self._interests, None if timeout is None or timeout < 0 else timeout / 1000)


class Epoll(Poll):
    """Has the event bits of `poll`, but takes seconds. It treats EPOLLET as level-triggered."""

    def __init__(self, sizehint: int = -1, flags: int = 0) -> None:
        super().__init__()
        self.closed = False

    def poll(self, timeout: float | None = None, maxevents: int = -1) -> list[tuple[int, int]]:
        ready = wait(self._interests, None if timeout is None or timeout < 0 else timeout)
        if maxevents > 0:
            del ready[maxevents:]

        for fd, _ in ready:
            if self._interests[fd] & EPOLLONESHOT:
                self._interests[fd] = 0

        return ready

    def close(self) -> None:
        self.closed = True

    def __enter__(self) -> Any:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


def _to_fd(file: Any) -> int:
    return file if isinstance(file, int) else int(file.fileno())


def find_ready(interests: dict[int, int]) -> list[tuple[int, int]]:
    ready = []
    for fd, wanted in interests.items():
        events = wanted & POLLOUT if fd in pipes.sinks else 0

        source = pipes.sources.get(fd)
        if source is not None:
            if source.data:
                events |= wanted & POLLIN
            if source.is_closed and wanted:
                events |= POLLHUP
        elif fd not in pipes.sinks:
            events = _poll_real(fd, wanted)

        if events:
            ready.append((fd, events))

    return ready


def _poll_real(fd: int, wanted: int) -> int:
    try:
        mode = os.fstat(fd).st_mode
    except OSError:
        return POLLNVAL

    if not stat.S_ISREG(mode):
        host.refuse("waiting for a real file descriptor", "its events come in real time")

    return wanted & (POLLIN | POLLOUT)
