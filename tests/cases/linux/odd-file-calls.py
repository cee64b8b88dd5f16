#!/usr/bin/env python3
"""Correct: `msync` and `open` check their arguments, and reserved blocks count. Exits with 0 on ext4."""

import ctypes
import errno
import mmap
import os

MS_ASYNC, MS_SYNC, FALLOC_FL_KEEP_SIZE = 1, 4, 1
libc = ctypes.CDLL(None, use_errno=True)


def find_error(address, flags):
    failed = libc.msync(ctypes.c_void_p(address), ctypes.c_size_t(4096), flags)
    return ctypes.get_errno() if failed else 0


memory = mmap.mmap(-1, 4096)
start = ctypes.addressof(ctypes.c_char.from_buffer(memory))
assert find_error(start, MS_SYNC) == 0
assert find_error(start, MS_SYNC | MS_ASYNC) == errno.EINVAL
assert find_error(start, 64) == errno.EINVAL
assert find_error(start + 1, MS_SYNC) == errno.EINVAL
assert find_error(4096, MS_SYNC) == errno.ENOMEM

assert libc.open(b".", os.O_DIRECT) == -1
assert ctypes.get_errno() == errno.EINVAL

file = os.open("reserved", os.O_RDWR | os.O_CREAT)
os.write(file, b"a")
mapping = mmap.mmap(file, 1)
assert libc.fallocate(file, FALLOC_FL_KEEP_SIZE, ctypes.c_long(0), ctypes.c_long(1 << 20)) == 0
assert (os.fstat(file).st_size, os.fstat(file).st_blocks) == (1, 2048)
