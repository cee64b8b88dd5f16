"""Replaces `selectors.DefaultSelector`, and with it the wait of asyncio's event loop.

The selectors of the standard library would work too, but they round timeouts up to milliseconds.
"""

from __future__ import annotations

from select import POLLHUP, POLLIN, POLLOUT
from selectors import EVENT_READ, EVENT_WRITE, SelectorKey, _BaseSelectorImpl

from . import readiness

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


class Selector(_BaseSelectorImpl):
    _fd_to_key: dict[int, SelectorKey]

    def __init__(self) -> None:
        super().__init__()
        self._interests: dict[int, int] = {}

    def register(self, fileobj: Any, events: int, data: Any = None) -> SelectorKey:
        key = super().register(fileobj, events, data)
        reads = POLLIN if events & EVENT_READ else 0
        writes = POLLOUT if events & EVENT_WRITE else 0
        self._interests[key.fd] = reads | writes

        return key

    def unregister(self, fileobj: Any) -> SelectorKey:
        key = super().unregister(fileobj)
        del self._interests[key.fd]

        return key

    def select(self, timeout: float | None = None) -> list[tuple[SelectorKey, int]]:
        return self._to_keys(readiness.wait(self._interests, timeout))

    def _to_keys(self, descriptors: list[tuple[int, int]]) -> list[tuple[SelectorKey, int]]:
        ready = []
        for fd, events in descriptors:
            key = self._fd_to_key[fd]
            reads = EVENT_READ if events & (POLLIN | POLLHUP) else 0
            writes = EVENT_WRITE if events & POLLOUT else 0
            ready.append((key, (reads | writes) & key.events))

        return ready


def patch_selectors(selectors: Any) -> None:
    selectors.DefaultSelector = Selector
