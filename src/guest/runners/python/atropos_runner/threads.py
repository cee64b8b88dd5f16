"""Replaces `_thread`, on which `threading` builds its threads, conditions, events and timers."""

from __future__ import annotations

import _thread
import sys
from itertools import count
from types import SimpleNamespace

from . import imports, scheduler
from .scheduler import count_poll, maybe_switch, runnable
from .thread_local import Local

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

_hashes = count(1)
_non_daemons: dict[int, ThreadHandle] = {}


class Lock:
    __slots__ = ("__weakref__", "_atropos_hash", "_is_locked", "_waiters")

    def __init__(self) -> None:
        self._is_locked = False
        self._waiters: scheduler.Waiters = []

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        count_poll()
        if timeout != -1:
            _check_timeout(blocking, timeout)

        if self._is_locked and not (blocking and self._wait(timeout)):
            return False

        self._is_locked = True
        return True

    def release(self) -> None:
        self.__exit__()

    def locked(self) -> bool:
        count_poll()
        return self._is_locked

    __enter__ = acquire

    def __exit__(self, *exception: object) -> None:
        if not self._is_locked:
            raise RuntimeError("release unlocked lock")

        self._is_locked = False
        if self._waiters:
            scheduler.wake_one(self._waiters)
        if runnable:
            maybe_switch()

    def __hash__(self) -> int:
        # At the end of the program, `threading` joins the threads through a set of locks.
        return hash_by_first_use(self)

    def __repr__(self) -> str:
        return f"<{'locked' if self._is_locked else 'unlocked'} _thread.lock object>"

    def _wait(self, timeout: float) -> bool:
        """Returns whether the lock became free in time."""
        if timeout == 0:
            return False

        deadline_ns = None if timeout == -1 else scheduler.deadline_after(timeout)
        while self._is_locked and scheduler.wait(self._waiters, deadline_ns):
            pass

        return not self._is_locked

    def _at_fork_reinit(self) -> None:
        """Standard modules register this method. The runner refuses to fork."""


class QuietLock(Lock):
    """A lock of the interpreter. It never switches, and only a failure counts as a poll.

    So a schedule does not depend on the modules that are already loaded.
    """

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if self._is_locked and not (blocking and self._wait(timeout)):
            count_poll()
            return False

        self._is_locked = True
        return True

    def locked(self) -> bool:
        return self._is_locked

    __enter__ = acquire

    def __exit__(self, *exception: object) -> None:
        self._is_locked = False
        scheduler.wake_one(self._waiters)


class RLock:
    __slots__ = ("__weakref__", "_depth", "_lock", "_owner")

    def __init__(self, lock_type: type[Lock] = Lock) -> None:
        self._lock = lock_type()
        self._owner: scheduler.Thread | None = None
        self._depth = 0

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if self._owner is not scheduler.current:
            if not self._lock.acquire(blocking, timeout):
                return False
            self._owner = scheduler.current

        self._depth += 1
        return True

    def release(self) -> None:
        self.__exit__()

    def locked(self) -> bool:
        return self._lock.locked()

    __enter__ = acquire

    def __exit__(self, *exception: object) -> None:
        if self._owner is not scheduler.current:
            raise RuntimeError("cannot release un-acquired lock")

        self._depth -= 1
        if self._depth == 0:
            self._owner = None
            self._lock.__exit__()

    def __repr__(self) -> str:
        return f"<{'locked' if self._depth else 'unlocked'} _thread.RLock object>"

    # Standard modules call the following methods, above all `threading.Condition`.

    def _is_owned(self) -> bool:
        return self._owner is scheduler.current

    def _recursion_count(self) -> int:
        return self._depth if self._is_owned() else 0

    def _release_save(self) -> int:
        depth = self._depth
        self._depth = 1
        self.__exit__()

        return depth

    def _acquire_restore(self, depth: int) -> None:
        self.acquire()
        self._depth = depth

    def _at_fork_reinit(self) -> None:
        pass


class ThreadHandle:
    """What `threading` joins since Python 3.13."""

    def __init__(self, ident: int = 0) -> None:
        self.ident = ident
        self._is_done = False
        self._waiters: scheduler.Waiters = []

    def is_done(self) -> bool:
        count_poll()
        return self._is_done

    def join(self, timeout: float | None = None) -> None:
        if timeout == 0:
            count_poll()
            return

        deadline_ns = None if timeout == -1 else scheduler.deadline_after(timeout)
        while not self._is_done and scheduler.wait(self._waiters, deadline_ns):
            pass

    def _set_done(self) -> None:
        self._is_done = True
        _non_daemons.pop(self.ident, None)
        scheduler.wake_all(self._waiters)


def install() -> None:
    # trio asserts this.
    RLock.__module__ = "_thread"

    # The import system keeps its own reference to `_thread`.
    import_locks = SimpleNamespace(
        allocate_lock=QuietLock,
        RLock=lambda: RLock(QuietLock),
        get_ident=get_ident,
    )
    imports.replace(sys.modules["_frozen_importlib"], _thread=import_locks)

    imports.replace(
        _thread,
        allocate_lock=Lock,
        allocate=Lock,
        LockType=Lock,
        lock=Lock,
        RLock=RLock,
        _local=Local,
        get_ident=get_ident,
        get_native_id=get_ident,
        start_new_thread=start_new_thread,
        start_new=start_new_thread,
        # Up to Python 3.12.
        _set_sentinel=make_exit_lock,
        # Since Python 3.13.
        start_joinable_thread=start_joinable_thread,
        _ThreadHandle=ThreadHandle,
        _make_thread_handle=ThreadHandle,
        _get_main_thread_ident=lambda: scheduler.main.ident,
        _shutdown=join_non_daemons,
    )

    imports.after_import("functools", lambda module: imports.replace(module, RLock=RLock))
    imports.after_import("threading", _patch_threading)
    imports.after_import("concurrent.futures._base", _patch_futures)
    imports.after_import_load("queue", "queues", "patch_queue")
    imports.after_import_load("_multiprocessing", "semaphores", "patch_multiprocessing")


def get_ident() -> int:
    return scheduler.current.ident


def start_new_thread(
    function: Callable[..., object],
    args: tuple[object, ...],
    kwargs: dict[str, object] | None = None,
) -> int:
    return _start(lambda: function(*args, **(kwargs or {}))).ident


def start_joinable_thread(
    function: Callable[[], object], handle: ThreadHandle | None = None, daemon: bool = True
) -> ThreadHandle:
    thread = _start(function)

    handle = handle or ThreadHandle()
    handle.ident = thread.ident
    thread.tasks.insert(0, handle._set_done)
    if not daemon:
        _non_daemons[thread.ident] = handle

    return handle


def make_exit_lock() -> Lock:
    """Returns a lock that is released when the current thread ends."""
    lock = QuietLock()
    scheduler.current.tasks.append(lock.release)

    return lock


def join_non_daemons() -> None:
    while _non_daemons:
        next(iter(_non_daemons.values())).join()


def hash_by_first_use(instance: Any) -> int:
    """Replaces the hash of an address, which would decide the order of a set."""
    number: int = getattr(instance, "_atropos_hash", 0)
    if number == 0:
        number = next(_hashes)
        instance._atropos_hash = number

    return number


def _check_timeout(blocking: bool, timeout: float) -> None:
    if not blocking:
        raise ValueError("can't specify a timeout for a non-blocking call")
    if timeout < 0:
        raise ValueError("timeout value must be a non-negative number")


def _start(function: Callable[[], object]) -> scheduler.Thread:
    def run() -> None:
        try:
            function()
        except SystemExit:
            pass
        except BaseException as error:  # noqa: BLE001
            print("Exception ignored in a thread:", file=sys.stderr)
            sys.__excepthook__(type(error), error, error.__traceback__)

    return scheduler.spawn(run)


def _patch_threading(threading: Any) -> None:
    # The set of all threads already has the main thread, under the hash of its address.
    threading._dangling.clear()
    threading.Thread.__hash__ = hash_by_first_use
    threading._dangling.add(threading.main_thread())

    def is_set(event: Any) -> Any:
        count_poll()
        return event._flag

    threading.Event.is_set = is_set


def _patch_futures(futures: Any) -> None:
    futures.Future.__hash__ = hash_by_first_use

    # The original takes the locks of the futures in the order of their addresses.
    def keep_order(guard: Any, members: Any) -> None:
        guard.futures = sorted(members, key=hash)

    futures._AcquireFutures.__init__ = keep_order
