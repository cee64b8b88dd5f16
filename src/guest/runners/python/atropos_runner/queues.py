"""Replaces `queue.SimpleQueue`, which waits in native code. The other queues use `threading`."""

from __future__ import annotations

from collections import deque
from queue import Empty
from types import GenericAlias

from . import scheduler

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


class SimpleQueue:
    def __init__(self) -> None:
        self._items: deque[object] = deque()
        self._waiters: scheduler.Waiters = []

    def __class_getitem__(cls, item: Any) -> GenericAlias:
        return GenericAlias(cls, item)

    def put(self, item: object, block: bool = True, timeout: float | None = None) -> None:
        self._items.append(item)
        scheduler.wake_one(self._waiters)

    def get(self, block: bool = True, timeout: float | None = None) -> object:
        if block and timeout is not None and timeout < 0:
            raise ValueError("'timeout' must be a non-negative number")

        scheduler.count_poll()
        if block and timeout != 0:
            deadline_ns = scheduler.deadline_after(timeout)
            while not self._items and scheduler.wait(self._waiters, deadline_ns):
                pass

        if not self._items:
            raise Empty

        return self._items.popleft()

    def put_nowait(self, item: object) -> None:
        self.put(item)

    def get_nowait(self) -> object:
        return self.get(block=False)

    def empty(self) -> bool:
        return self.qsize() == 0

    def qsize(self) -> int:
        scheduler.count_poll()
        return len(self._items)


def patch_queue(queue: Any) -> None:
    queue.SimpleQueue = SimpleQueue
