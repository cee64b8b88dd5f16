"""Simulates alarms, and the signals that a program sends to itself.

A handler runs in the main thread, and interrupts its wait. Real signals never reach a handler.
"""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]
import _thread
import os
from os import getpid as real_getpid
from os import kill as real_kill

from . import host, imports, link, pipes, scheduler

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, NoReturn

_set_real_handler = _signal.signal
_handlers: dict[int, Any] = {_signal.SIGINT: _signal.default_int_handler}
_wakeup_fd = -1


class Alarm:
    """The timer ITIMER_REAL. A hidden thread waits for it."""

    def __init__(self) -> None:
        self.deadline_ns: int | None = None
        self.interval = 0.0
        self.thread: scheduler.Thread | None = None

    def get(self) -> tuple[float, float]:
        if self.deadline_ns is None:
            return 0.0, 0.0

        return max(self.deadline_ns - scheduler.now_ns, 1000) / 1e9, self.interval

    def set(self, seconds: float, interval: float) -> tuple[float, float]:
        previous = self.get()
        self.deadline_ns = scheduler.deadline_after(seconds or None)
        self.interval = interval

        self.thread = self.thread or scheduler.spawn(self._run)
        scheduler.wake(self.thread)
        return previous

    def _run(self) -> None:
        while True:
            deadline_ns = self.deadline_ns
            if scheduler.wait([], deadline_ns) or deadline_ns != self.deadline_ns:
                continue

            self.deadline_ns = scheduler.deadline_after(self.interval or None)
            raise_signal(_signal.SIGALRM)


_alarm = Alarm()


def install() -> None:
    # KeyboardInterrupt would hit the scheduler at a random point.
    _set_real_handler(_signal.SIGINT, _signal.SIG_DFL)

    imports.replace(
        _signal,
        signal=set_handler,
        getsignal=get_handler,
        set_wakeup_fd=set_wakeup_fd,
        raise_signal=raise_signal,
        pthread_kill=lambda ident, number: raise_signal(number),
        alarm=alarm,
        setitimer=setitimer,
        getitimer=getitimer,
        pause=pause,
        sigwait=_refuse_waiting,
        sigwaitinfo=_refuse_waiting,
        sigtimedwait=_refuse_waiting,
    )
    imports.replace(os, kill=kill)
    imports.replace(_thread, interrupt_main=lambda signum=_signal.SIGINT: raise_signal(signum))


def get_handler(number: int) -> Any:
    return _handlers.get(number, _signal.SIG_DFL)


def set_handler(number: int, handler: Any) -> Any:
    if scheduler.current is not scheduler.main:
        raise ValueError("signal only works in main thread of the main interpreter")

    previous = get_handler(number)
    _handlers[number] = handler
    return previous


def set_wakeup_fd(fd: int, *, warn_on_full_buffer: bool = True) -> int:
    global _wakeup_fd
    previous = _wakeup_fd
    _wakeup_fd = fd

    return previous


def alarm(seconds: int) -> int:
    remaining, _ = _alarm.set(seconds, 0.0)
    return max(round(remaining), 1) if remaining else 0


def setitimer(which: int, seconds: float, interval: float = 0.0) -> tuple[float, float]:
    _check_timer(which)
    return _alarm.set(seconds, interval)


def getitimer(which: int) -> tuple[float, float]:
    _check_timer(which)
    return _alarm.get()


def pause() -> None:
    scheduler.wait([], None)


def kill(pid: int, number: int) -> None:
    if pid != host.pid:
        host.refuse_process()
    if number != 0:
        raise_signal(number)


def raise_signal(number: int) -> None:
    handler = get_handler(number)
    if handler == _signal.SIG_DFL:
        if number == _signal.SIGKILL:
            link.emit(b"kills\n")
        link.flush()
        real_kill(real_getpid(), number)
    if not callable(handler):
        return

    if _wakeup_fd != -1:
        pipes.write(_wakeup_fd, bytes([number]))

    if scheduler.current is scheduler.main:
        handler(number, None)
    else:
        scheduler.interrupt_main(lambda: handler(number, None))


def _check_timer(which: int) -> None:
    if which != _signal.ITIMER_REAL:
        host.refuse("a timer of CPU time", "code takes no simulated time; use ITIMER_REAL")


def _refuse_waiting(*arguments: object) -> NoReturn:
    host.refuse("sigwait", "only handlers receive simulated signals; use signal.signal")
