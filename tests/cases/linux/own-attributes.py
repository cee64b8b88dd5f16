#!/usr/bin/env python3
"""Correct: a socket has its own mode, and a thread its own name and processors.

Exits with 0 on Linux with two processors."""

import ctypes
import os
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PR_SET_NAME = 15

local = socket.socket(socket.AF_UNIX)
for descriptor in (local.fileno(), os.pipe()[0]):
    os.fchmod(descriptor, 0o600)
    os.fchown(descriptor, -1, os.getgid())
    assert os.fstat(descriptor).st_mode & 0o777 == 0o600

processors = os.sched_getaffinity(0)
assert len(processors) > 1
one = {max(processors)}

with ThreadPoolExecutor(1) as worker:
    worker.submit(os.sched_setaffinity, 0, one).result()
    worker.submit(ctypes.CDLL(None).prctl, PR_SET_NAME, b"worker").result()
    thread = worker.submit(threading.get_native_id).result()

    assert [os.sched_getaffinity(0), os.sched_getaffinity(thread)] == [processors, one]
    assert Path(f"/proc/self/task/{thread}/comm").read_text() == "worker\n"
    assert worker.submit(Path("/proc/thread-self/comm").read_text).result() == "worker\n"
    assert Path("/proc/self/comm").read_text() != "worker\n"

    def start_child() -> int:
        child = os.fork()
        if child == 0:
            os._exit(os.sched_getaffinity(0) != one)
        return os.waitpid(child, 0)[1]

    assert worker.submit(start_child).result() == 0
