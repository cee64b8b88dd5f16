"""Adapts asyncio. Its clock and its selector are already simulated."""

from __future__ import annotations

from .threads import hash_by_first_use

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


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
