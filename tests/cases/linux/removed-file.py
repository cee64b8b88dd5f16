#!/usr/bin/env python3
"""Correct: a removed file keeps its space until its last descriptor closes (unlink(2))."""

import ctypes
import errno
import os
import time


def count_free() -> int:
    return os.statvfs(".").f_bavail


free = count_free()
file = os.open("log", os.O_WRONLY | os.O_CREAT)
os.write(file, bytes(40_960))
os.unlink("log")
assert count_free() == free - 10

# The removal is durable by now.
time.sleep(1)
os.sync()
try:
    while os.write(file, bytes(40_960)):
        pass
except OSError as error:
    assert error.errno == errno.ENOSPC and count_free() == 0, error

LIBC = ctypes.CDLL(None, use_errno=True)
ZERO = ctypes.c_long(0)
assert LIBC.sync_file_range(file, ZERO, ZERO, 2) == 0

os.close(file)
assert count_free() == free
assert LIBC.sync_file_range(file, ZERO, ZERO, 2) == -1 and ctypes.get_errno() == errno.EBADF
