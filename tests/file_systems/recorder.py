"""Serves an image as the only file of a FUSE file system, and logs its writes and flushes.

A loop device on that file turns each flush of the disk's cache into an `fsync`.
"""

import os
import stat
import struct
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import fusepy

BLOCK_BYTES = 4096
# The offset and the size of a write, which its bytes follow. A flush has no bytes.
HEADER = struct.Struct("<QQ")
# Long enough for a commit of the journal to begin while a write is on its way.
SECONDS_OF_STALL = 0.015


@dataclass(frozen=True)
class Event:
    """The write of one block, or a flush if it has no bytes."""

    # Where the event ends in the log.
    position: int
    offset: int
    data: bytes


class Recorder(fusepy.Operations):  # type: ignore[misc]
    use_ns = True

    def __init__(self, image: Path, log: Path, stall: Path) -> None:
        self.image = os.open(image, os.O_RDWR)
        self.log = os.open(log, os.O_WRONLY | os.O_APPEND)
        self.stall = stall

    def getattr(self, path: str, _handle: int | None = None) -> dict[str, Any]:
        if path == "/":
            return {"st_mode": stat.S_IFDIR | 0o700, "st_nlink": 2}

        size = os.fstat(self.image).st_size
        return {"st_mode": stat.S_IFREG | 0o600, "st_nlink": 1, "st_size": size}

    def read(self, _path: str, size: int, offset: int, _handle: int) -> bytes:
        return os.pread(self.image, size, offset)

    def write(self, _path: str, data: bytes, offset: int, _handle: int) -> int:
        with suppress(FileNotFoundError):
            self.stall.unlink()
            time.sleep(SECONDS_OF_STALL)

        os.write(self.log, HEADER.pack(offset, len(data)) + data)
        return os.pwrite(self.image, data, offset)

    def fsync(self, _path: str, _has_only_data: int, _handle: int) -> None:
        os.write(self.log, HEADER.pack(0, 0))


def serve(image: Path, log: Path, stall: Path, folder: Path) -> None:
    """Returns when `folder` is unmounted. A write that finds the file `stall` removes it, and waits."""
    recorder = Recorder(image, log, stall)

    # An unmount can abort the connection. libfuse has printed any other cause.
    with suppress(RuntimeError):
        fusepy.FUSE(
            recorder, str(folder), foreground=True, nothreads=True, direct_io=True, big_writes=True
        )


def read_events(log: bytes) -> Iterator[Event]:
    """A disk writes only a block atomically, so a larger write is several events."""
    position = 0

    while position < len(log):
        offset, size = HEADER.unpack_from(log, position)
        start = position + HEADER.size
        position = start + size

        if size == 0:
            yield Event(position, 0, b"")
        for skipped in range(0, size, BLOCK_BYTES):
            data = log[start + skipped : min(start + skipped + BLOCK_BYTES, position)]
            yield Event(position, offset + skipped, data)
