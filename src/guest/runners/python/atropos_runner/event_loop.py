"""Adapts asyncio. Its clock and its selector are already simulated."""

from __future__ import annotations

from . import clocks, pipes, readiness, scheduler
from .selector import Selector
from .threads import hash_by_first_use

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


class LoopSelector(Selector):
    """A faster selector for the event loop, which calls it several times for each message.

    Another thread can wake it without the detour through a socket. It can return early.
    """

    is_woken = False
    # The value of `pipes.changes` at which no descriptor was ready.
    _quiet_at = -1

    def register(self, fileobj: Any, events: int, data: Any = None) -> Any:
        self._quiet_at = -1
        return super().register(fileobj, events, data)

    def select(self, timeout: float | None = None) -> Any:
        if self._quiet_at != pipes.changes and (ready := self._find_ready()):
            return ready

        if timeout != 0 and not self.is_woken:
            scheduler.wait(pipes.selecting, scheduler.deadline_after(timeout))
        elif scheduler.runnable:
            scheduler.maybe_switch()

        self.is_woken = False
        return [] if self._quiet_at == pipes.changes else self._find_ready()

    def _find_ready(self) -> Any:
        ready = readiness.find_ready(self._interests)
        if not ready:
            self._quiet_at = pipes.changes
            return ready

        return self._to_keys(ready)


def patch_selector_events(selector_events: Any) -> None:
    loop_type = selector_events.BaseSelectorEventLoop
    initialize = loop_type.__init__
    write_to_socket = loop_type._write_to_self

    def initialize_with_selector(loop: Any, selector: Any = None) -> None:
        initialize(loop, selector or LoopSelector())

    def wake(loop: Any) -> None:
        if type(loop._selector) is LoopSelector:
            loop._selector.is_woken = True
            scheduler.wake_all(pipes.selecting)
        else:
            write_to_socket(loop)

    loop_type.__init__ = initialize_with_selector
    loop_type._write_to_self = wake
    loop_type.time = staticmethod(clocks.monotonic)


def patch_futures(futures: Any) -> None:
    """Gives sets of futures a fixed order. The native type is immutable, so it gets a subclass."""

    class Future(futures.Future):  # type: ignore[misc]
        __slots__ = ()
        __hash__ = hash_by_first_use

    futures.Future = _name_as_original(Future)


def patch_tasks(tasks: Any) -> None:
    class Task(tasks.Task, tasks.futures.Future):  # type: ignore[misc]
        __slots__ = ()
        __hash__ = hash_by_first_use

    tasks.Task = _name_as_original(Task)
    if hasattr(tasks, "eager_task_factory"):
        tasks.eager_task_factory = tasks.create_eager_task_factory(Task)


def _name_as_original(subclass: type) -> type:
    subclass.__module__ = "asyncio"
    subclass.__qualname__ = subclass.__name__

    return subclass
