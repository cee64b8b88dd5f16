#!/usr/bin/env python3
"""One command watches, and another one changes files. Each event must end the wait at once."""

import ctypes
import os
import select
import struct
import sys
import time

CLOSE_WRITE, OPEN = 0x8, 0x20
FOLDERS = [".", "/atropos/tmp", "/dev/shm", "/tmp"]

if sys.argv[1] == "change":
    for folder in FOLDERS:
        time.sleep(0.5)
        os.close(os.open(f"{folder}/at-{time.monotonic()}", os.O_CREAT | os.O_WRONLY))
    os.close(os.open(__file__, os.O_RDONLY))
    time.sleep(100)

libc = ctypes.CDLL(None)
queue = libc.inotify_init()
watches = [libc.inotify_add_watch(queue, folder.encode(), CLOSE_WRITE) for folder in FOLDERS]

# Another run could open this file at any time.
assert libc.inotify_add_watch(queue, __file__.encode(), OPEN) > 0

for watch in watches:
    event = os.read(queue, 4_096)
    assert struct.unpack_from("iI", event) == (watch, CLOSE_WRITE), event
    assert time.monotonic() - float(event[16:].rstrip(b"\0").removeprefix(b"at-")) < 0.1

assert select.select([queue], [], [], 0.5)[0] == []
print("all events were in time")
