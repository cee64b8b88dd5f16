#!/usr/bin/env python3
"""Correct: two commands lock the bytes 0 and 1 in opposite orders, and the later one gets EDEADLK."""

import errno
import fcntl
import os
import sys
import time

own = int(sys.argv[1])
file = os.open("locks", os.O_RDWR | os.O_CREAT)
fcntl.lockf(file, fcntl.LOCK_EX, 1, own)
time.sleep(0.1 + 0.1 * own)

try:
    fcntl.lockf(file, fcntl.LOCK_EX, 1, 1 - own)
    print(own, "has both locks")
except OSError as error:
    print(own, "gets", errno.errorcode[error.errno or 0])
