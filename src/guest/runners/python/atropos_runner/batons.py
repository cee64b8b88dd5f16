"""The signal with which one real thread lets another one continue."""

from __future__ import annotations

import os
from _thread import allocate_lock as allocate_real_lock
from functools import partial
from itertools import count

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

# Descriptors are scarce, and a program can have thousands of threads.
MAX_EVENTFDS = 32

_batons = count()


class Baton:
    """`take` blocks the real thread until another one has called `give`."""

    give: Callable[[], object]
    take: Callable[[], object]

    def __init__(self) -> None:
        # An eventfd halves the cost of a switch. A write to it releases the GIL, but a lock wakes
        # the other thread while the GIL is still taken, so that it must sleep and wake again.
        if hasattr(os, "eventfd") and next(_batons) < MAX_EVENTFDS:
            fd = os.eventfd(0)
            self.give = partial(os.eventfd_write, fd, 1)
            self.take = partial(os.eventfd_read, fd)
        else:
            lock = allocate_real_lock()
            lock.acquire()
            self.give = lock.release
            self.take = lock.acquire
