#!/usr/bin/env python3
"""Correct: pwritev2 has RWF_DSYNC, and any descriptor keeps O_DSYNC. Exits with 0 on Linux."""

import fcntl
import os

os.pwritev(os.open("dsync-log", os.O_CREAT | os.O_WRONLY), [b"entry"], 0, os.RWF_DSYNC)

for path, flags in [("dsync-log", 0), (".", 0), ("new", os.O_CREAT), ("new", os.O_TRUNC)]:
    descriptor = os.open(path, os.O_RDONLY | os.O_DSYNC | flags)
    assert fcntl.fcntl(descriptor, fcntl.F_GETFL) & os.O_SYNC == os.O_DSYNC
