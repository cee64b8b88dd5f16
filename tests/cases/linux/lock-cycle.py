#!/usr/bin/env python3
"""Correct: of two processes that wait for each other's locks, the later one gets EDEADLK (fcntl(2))."""

import errno
import fcntl
import os
import time

FILE = os.open("locks", os.O_RDWR | os.O_CREAT)


def lock(byte: int) -> None:
    fcntl.lockf(FILE, fcntl.LOCK_EX, 1, byte)


def start_child(own: int, wanted: int) -> int:
    child = os.fork()
    if child == 0:
        lock(own)
        lock(wanted)
        os._exit(0)

    time.sleep(0.1)
    return child


lock(0)
child = start_child(1, 0)
try:
    lock(1)
    raise SystemExit("the lock has two owners")
except OSError as error:
    assert error.errno == errno.EDEADLK, error

# The release ends the wait of the child, even if the child has not run since.
fcntl.lockf(FILE, fcntl.LOCK_UN, 1, 0)
lock(1)
assert os.waitpid(child, 0)[1] == 0
