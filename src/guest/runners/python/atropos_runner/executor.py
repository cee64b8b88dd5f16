"""Replaces the default executor of asyncio's event loop, for speed.

Many programs read and write each message through `run_in_executor`. The original passes each call
through two futures and several locks, which one thread at a time does not need.
"""

from __future__ import annotations

import threading
from asyncio import futures
from collections import deque

from . import host, scheduler

TYPE_CHECKING = False
if TYPE_CHECKING:
    from asyncio import AbstractEventLoop, Future
    from collections.abc import Callable
    from typing import Any

    Job = tuple[Future[object], Callable[..., object], tuple[object, ...]]

# As in `ThreadPoolExecutor`.
MAX_WORKERS = min(32, host.CPU_COUNT + 4)


class Executor:
    def __init__(self, loop: AbstractEventLoop) -> None:
        self._loop = loop
        self._jobs: deque[Job] = deque()
        self._workers: list[threading.Thread] = []
        self._idle: scheduler.Waiters = []
        self._is_shut_down = False

        threading._register_atexit(self.shutdown)  # type: ignore[attr-defined]

    def run(self, function: Callable[..., object], arguments: tuple[object, ...]) -> Future[object]:
        if self._is_shut_down:
            raise RuntimeError("cannot schedule new futures after shutdown")

        future = self._loop.create_future()
        self._jobs.append((future, function, arguments))

        if not scheduler.wake_one(self._idle) and len(self._workers) < MAX_WORKERS:
            worker = threading.Thread(target=self._work, name=f"asyncio_{len(self._workers)}")
            self._workers.append(worker)
            worker.start()

        return future

    def shutdown(self, wait: bool = True) -> None:
        self._is_shut_down = True
        scheduler.wake_all(self._idle)

        if wait:
            for worker in self._workers:
                worker.join()

    def _work(self) -> None:
        while self._jobs or not self._is_shut_down:
            if self._jobs:
                self._run_job(*self._jobs.popleft())
            else:
                scheduler.wait(self._idle, None)

    def _run_job(
        self, future: Future[object], function: Callable[..., object], arguments: tuple[object, ...]
    ) -> None:
        if future.cancelled():
            return

        result = None
        failure = None
        try:
            result = function(*arguments)
        except BaseException as error:  # noqa: BLE001
            failure = futures._convert_future_exc(error)  # type: ignore[attr-defined]

        if not self._loop.is_closed():
            self._loop.call_soon_threadsafe(_resolve, future, result, failure)


def patch_base_events(base_events: Any) -> None:
    run_in_other_executor = base_events.BaseEventLoop.run_in_executor

    def run_in_executor(loop: Any, executor: Any, func: Any, *args: object) -> Any:
        if executor is None:
            loop._check_closed()
            loop._check_default_executor()
            if loop._default_executor is None:
                loop._default_executor = Executor(loop)
            if type(loop._default_executor) is Executor:
                return loop._default_executor.run(func, args)

        return run_in_other_executor(loop, executor, func, *args)

    base_events.BaseEventLoop.run_in_executor = run_in_executor


def _resolve(future: Future[object], result: object, failure: BaseException | None) -> None:
    if future.cancelled():
        return

    if failure is None:
        future.set_result(result)
    else:
        future.set_exception(failure)
