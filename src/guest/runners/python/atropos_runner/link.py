"""The pipes to the simulator, and the lines of the lock-step protocol on them."""

from __future__ import annotations

import os
from os import _exit as real_exit
from os import write as real_write

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import BinaryIO, NoReturn

# The simulator can stop a flood only if it sees the lines.
MAX_BUFFERED_BYTES = 64 * 1024
# A longer line is a flood for the simulator, so the runner need not wait for its end.
MAX_LINE_BYTES = 65 * 1024 * 1024

# The records that survived on the disk. A damaged record is None.
records: list[bytes | None] = []

# The ids of the objects that keep output from stdout, such as a buffer or an open line.
unflushed: set[int] = set()
_was_unflushed = False

events: BinaryIO
output_fd = -1

_output = bytearray()


def connect(stdin: BinaryIO) -> None:
    """Takes over stdout."""
    global events, output_fd
    events = stdin
    output_fd = os.dup(1)


def read_start() -> list[bytes]:
    """Reads the records. Returns the words of the `start` event."""
    while True:
        line = _read_line()
        if line.startswith(b"record "):
            records.append(line[len(b"record ") : -1])
        elif line == b"damaged\n":
            records.append(None)
        else:
            return line.split()


def emit(lines: bytes) -> None:
    """Adds complete lines to the answer of this turn."""
    _output.extend(lines)
    if len(_output) >= MAX_BUFFERED_BYTES:
        flush()


def end_turn(deadline_ns: int | None) -> list[bytes]:
    """Returns the next event: its name, MONO, WALL, and its argument if it has one."""
    global _was_unflushed
    if _was_unflushed != bool(unflushed):
        _was_unflushed = not _was_unflushed
        _output.extend(b"unflushed\n" if _was_unflushed else b"flushed\n")

    _output.extend(b"idle\n" if deadline_ns is None else b"idle %d\n" % deadline_ns)
    flush()

    return _read_line().split(b" ", 3)


def flush() -> None:
    if not _output.isascii():
        # The protocol is UTF-8, whatever bytes the program has written.
        _output[:] = _output.decode(errors="replace").encode()

    try:
        while _output:
            del _output[: real_write(output_fd, _output)]
    except BrokenPipeError:
        real_exit(0)


def refuse(reason: str) -> None:
    """Ends the run with a usage error. `reason` follows the name of the node."""
    emit(f"refused {reason}\n".encode())
    flush()


def exit_process(code: int) -> NoReturn:
    flush()
    real_exit(code)


def _read_line() -> bytes:
    line = events.readline()
    if not line:
        real_exit(0)

    return line
