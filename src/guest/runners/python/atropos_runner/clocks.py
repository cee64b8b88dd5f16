"""Replaces the clocks of `time`, `datetime` and `os`, and `time.sleep`."""

from __future__ import annotations

import gc
import os
import sys
import time

from . import imports, scheduler
from .scheduler import count_poll

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

# No two readings are equal in reality, and programs make ids from them.
READING_NS = 1000

WALL_CLOCK_IDS = {
    getattr(time, "CLOCK_REALTIME", None),
    getattr(time, "CLOCK_TAI", None),
    # Linux's CLOCK_REALTIME_COARSE, for which Python has no name.
    5 if sys.platform == "linux" else None,
}


def install() -> None:
    # Code takes no simulated time, so the clocks of CPU time show the monotonic time too.
    for name in ("monotonic", "perf_counter", "process_time", "thread_time"):
        imports.replace(time, **{name: monotonic, f"{name}_ns": monotonic_ns})

    imports.replace(
        time,
        time=wall,
        time_ns=wall_ns,
        clock_gettime=lambda clock_id: read_clock_ns(clock_id) / 1e9,
        clock_gettime_ns=read_clock_ns,
        sleep=sleep,
        gmtime=_default_to_now(time.gmtime),
        localtime=_default_to_now(time.localtime),
        ctime=_default_to_now(time.ctime),
        asctime=_asctime,
        strftime=_strftime,
    )
    imports.replace(os, times=_times)
    imports.after_import("_datetime", _patch_datetime)


def monotonic_ns() -> int:
    count_poll()
    scheduler.now_ns += READING_NS
    return scheduler.now_ns


def monotonic() -> float:
    count_poll()
    scheduler.now_ns += READING_NS
    return scheduler.now_ns / 1e9


def wall_ns() -> int:
    return monotonic_ns() + scheduler.wall_offset_ns


def wall() -> float:
    count_poll()
    scheduler.now_ns += READING_NS
    return (scheduler.now_ns + scheduler.wall_offset_ns) / 1_000_000_000


def read_clock_ns(clock_id: int) -> int:
    return wall_ns() if clock_id in WALL_CLOCK_IDS else monotonic_ns()


def sleep(seconds: float) -> None:
    if seconds < 0:
        raise ValueError("sleep length must be non-negative")

    deadline_ns = scheduler.deadline_after(seconds)
    if deadline_ns == scheduler.now_ns:
        count_poll()
        scheduler.give_way()
        return

    while scheduler.wait([], deadline_ns):
        pass


def _default_to_now(convert: Callable[[float], object]) -> Callable[..., object]:
    def convert_or_now(seconds: float | None = None) -> object:
        return convert(wall() if seconds is None else seconds)

    return convert_or_now


_real_asctime = time.asctime
_real_strftime = time.strftime


def _asctime(fields: time.struct_time | None = None) -> str:
    return _real_asctime(fields or time.localtime())


def _strftime(pattern: str, fields: time.struct_time | None = None) -> str:
    return _real_strftime(pattern, fields or time.localtime())


def _times() -> os.times_result:
    seconds = monotonic()
    return os.times_result((seconds, 0.0, 0.0, 0.0, seconds))


def _patch_datetime(module: Any) -> None:
    def now(cls: Any, tz: object = None) -> Any:
        # A float of this size is exact to a quarter of a microsecond, and `datetime` rounds it.
        return cls.fromtimestamp(wall_ns() // 1000 / 1e6, tz)

    def utcnow(cls: Any) -> Any:
        return now(cls, module.timezone.utc).replace(tzinfo=None)

    def today(cls: Any) -> Any:
        return cls.fromtimestamp(wall_ns() // 1000 / 1e6)

    # The types are immutable, and subclasses would show in `type`, `repr` and pickles.
    # The garbage collector reveals the dictionary behind the read-only view.
    gc.get_referents(vars(module.date))[0]["today"] = classmethod(today)
    methods = gc.get_referents(vars(module.datetime))[0]
    methods["now"] = classmethod(now)
    methods["utcnow"] = classmethod(utcnow)

    clear_caches = getattr(sys, "_clear_internal_caches", None) or sys._clear_type_cache
    clear_caches()
