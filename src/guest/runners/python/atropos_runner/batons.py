"""The signal with which one real thread lets another one continue."""

from __future__ import annotations

import os
from _thread import allocate_lock as allocate_real_lock
from functools import partial
from itertools import count
from os import close as real_close
from os import dup2 as real_dup2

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
    fd: int | None = None

    def __init__(self) -> None:
        # An eventfd halves the cost of a switch. A write to it releases the GIL, but a lock wakes
        # the other thread while the GIL is still taken, so that it must sleep and wake again.
        if hasattr(os, "eventfd") and next(_batons) < MAX_EVENTFDS:
            self.fd = os.eventfd(0)
            self.give = partial(os.eventfd_write, self.fd, 1)
            self.take = partial(os.eventfd_read, self.fd)
        else:
            lock = allocate_real_lock()
            lock.acquire()
            self.give = lock.release
            self.take = lock.acquire

    def renew(self) -> None:
        """Separates the baton from that of the process from which this one was forked."""
        if self.fd is not None:
            fresh = os.eventfd(0)
            real_dup2(fresh, self.fd, inheritable=False)
            real_close(fresh)
