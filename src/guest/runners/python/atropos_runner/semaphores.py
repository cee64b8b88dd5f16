"""Replaces the native semaphore under the locks, values and thread pools of `multiprocessing`."""

from __future__ import annotations

from . import scheduler

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

RECURSIVE_MUTEX = 0


class SemLock:
    SEM_VALUE_MAX = 2**31 - 1

    def __init__(self, kind: int, value: int, maxvalue: int, name: str, unlink: bool) -> None:
        self.kind = kind
        self.maxvalue = maxvalue
        self.name = None
        self.handle = 0

        self._value = value
        self._depth = 0
        self._owner: scheduler.Thread | None = None
        self._waiters: scheduler.Waiters = []

    def acquire(self, block: bool = True, timeout: float | None = None) -> bool:
        if self.kind == RECURSIVE_MUTEX and self._is_mine():
            self._depth += 1
            return True

        scheduler.count_poll()
        if block and timeout != 0:
            deadline_ns = scheduler.deadline_after(timeout)
            while self._value == 0 and scheduler.wait(self._waiters, deadline_ns):
                pass

        if self._value == 0:
            return False

        self._value -= 1
        self._depth += 1
        self._owner = scheduler.current
        return True

    def release(self) -> None:
        if self.kind == RECURSIVE_MUTEX:
            assert self._is_mine(), "attempt to release recursive lock not owned by thread"
            if self._depth > 1:
                self._depth -= 1
                return
        elif self._value >= self.maxvalue:
            raise ValueError("semaphore or lock released too many times")

        self._value += 1
        self._depth -= 1
        scheduler.wake_one(self._waiters)
        scheduler.maybe_switch()

    __enter__ = acquire

    def __exit__(self, *exception: object) -> None:
        self.release()

    def _count(self) -> int:
        return self._depth

    def _is_mine(self) -> bool:
        return self._depth > 0 and self._owner is scheduler.current

    def _get_value(self) -> int:
        return self._value

    def _is_zero(self) -> bool:
        return self._value == 0


def patch_multiprocessing(module: Any) -> None:
    module.SemLock = SemLock
