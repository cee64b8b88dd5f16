#!/usr/bin/env python3
"""Prints whether a segment of System V has outlasted the previous start, as PostgreSQL must know."""

import ctypes
import time

LIBC = ctypes.CDLL(None)
KEY = 7
IPC_CREAT = 0o1000

print("found" if LIBC.shmget(KEY, 0, 0) >= 0 else "missing", "segment", flush=True)
LIBC.shmat(LIBC.shmget(KEY, 100, IPC_CREAT | 0o600), None, 0)
time.sleep(100)
