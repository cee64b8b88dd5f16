"""What a program can do under atropos besides messages: use a disk, and report its state.

The runner provides this module. Values are anything that `json.dumps` accepts.
"""

from __future__ import annotations

import errno
import json
from collections import deque
from collections.abc import Callable
from typing import Any, Final

from atropos_runner import link, scheduler

__all__ = [
    "DAMAGED",
    "follower",
    "leader",
    "moment",
    "observe",
    "persist",
    "persist_async",
    "records",
    "write",
]


class _Damaged:
    def __repr__(self) -> str:
        return "atropos.DAMAGED"


DAMAGED: Final = _Damaged()
"""Stands in `records()` for a record that the disk has damaged."""

# One callback for each write without a result, oldest first. Its argument is true for "durable".
_open_writes: deque[Callable[[bool], None]] = deque()


def records() -> list[Any]:
    """Returns the values that were on the disk when this process started, oldest first."""
    return [DAMAGED if text is None else json.loads(text) for text in link.records]


def persist(value: object) -> None:
    """Appends a record, and blocks this thread until it is durable. Raises OSError if it fails."""
    results: list[bool] = []
    waiters: scheduler.Waiters = []

    def on_result(is_durable: bool) -> None:
        results.append(is_durable)
        scheduler.wake_all(waiters)

    _append(value, on_result)
    while not results:
        scheduler.wait(waiters, None)

    _check(results[0])


async def persist_async(value: object) -> None:
    """Like `persist`, but other tasks run meanwhile. Cancelling does not undo the write."""
    import asyncio

    loop = asyncio.get_running_loop()
    result: asyncio.Future[bool] = loop.create_future()

    def resolve(is_durable: bool) -> None:
        if not result.cancelled():
            result.set_result(is_durable)

    def on_result(is_durable: bool) -> None:
        if not loop.is_closed():
            loop.call_soon_threadsafe(resolve, is_durable)

    _append(value, on_result)
    _check(await result)


def write(value: object) -> None:
    """Appends a record without waiting. A crash can lose it, and a failure is not reported."""
    _append(value, lambda is_durable: None)


def leader(term: int) -> None:
    """Reports that this node leads in `term`, for faults that aim at the leader."""
    if not isinstance(term, int) or not 0 <= term < 2**64:
        raise ValueError(f"a term is an integer from 0 to 2**64 - 1, not {term!r}")

    link.emit(b"leader %d\n" % term)


def follower() -> None:
    """Reports that this node does not lead."""
    link.emit(b"follower\n")


def observe(value: object) -> None:
    """Shows a value in traces and timelines: a string of one line as it is, all else as JSON."""
    text = value if isinstance(value, str) and value.isprintable() else _encode(value)
    link.emit(f"observe {text}\n".encode())


def moment(name: str, peer: str | None = None) -> None:
    """Reports a critical moment, at which a scenario can inject faults. `peer` names a node."""
    words = [name] if peer is None else [name, peer]
    for word in words:
        if not isinstance(word, str) or word.split() != [word]:
            raise ValueError(f"the name and the peer of a moment are single words, not {word!r}")

    link.emit(f"moment {' '.join(words)}\n".encode())


def _encode(value: object) -> str:
    return json.dumps(value, separators=(",", ":"))


def _append(value: object, on_result: Callable[[bool], None]) -> None:
    link.emit(f"write {_encode(value)}\n".encode())
    _open_writes.append(on_result)


def _check(is_durable: bool) -> None:
    if not is_durable:
        raise OSError(errno.EIO, "the write to the simulated disk failed")


scheduler.handlers[b"durable"] = lambda _: _open_writes.popleft()(True)
scheduler.handlers[b"failed"] = lambda _: _open_writes.popleft()(False)
