"""Keeps the files that PySyncObj writes on the simulated disk, so that they survive a crash.

The library writes real files in a folder that belongs to this process. `save` copies their changes
into one record, and the next incarnation rebuilds the files from all records.

The library never calls fsync, so it tolerates a killed process, but not a loss of power. This
module models the first: the files survive as they were at one call of `save`. It does not model a
kill between two writes of one tick.
"""

from __future__ import annotations

import base64
import tempfile
from pathlib import Path
from typing import TypedDict

import atropos

BLOCK_BYTES = 256


class Change(TypedDict):
    """The new size of a file, and the offset and Base64 text of each block that differs."""

    size: int
    blocks: list[tuple[int, str]]


class Folder:
    def __init__(self) -> None:
        self.path = Path(tempfile.mkdtemp(prefix="pysyncobj-"))
        self.saved: dict[str, bytes] = {}

        for record in atropos.records():
            for name, change in record.items():
                self.saved[name] = apply_change(self.saved.get(name, b""), change)

        for name, content in self.saved.items():
            (self.path / name).write_bytes(content)

    def save(self) -> None:
        """Blocks until the current content of the files is durable."""
        record: dict[str, Change] = {}

        for file in sorted(self.path.iterdir()):
            # The library renames such a file when it is complete, and never reads it.
            if file.suffix == ".tmp":
                continue

            old = self.saved.get(file.name, b"")
            new = file.read_bytes()
            if new != old:
                record[file.name] = find_change(old, new)
                self.saved[file.name] = new

        if record:
            atropos.persist(record)


def find_change(old: bytes, new: bytes) -> Change:
    blocks = []
    for offset in range(0, len(new), BLOCK_BYTES):
        block = new[offset : offset + BLOCK_BYTES]
        if block != old[offset : offset + BLOCK_BYTES]:
            blocks.append((offset, base64.b64encode(block).decode()))

    return {"size": len(new), "blocks": blocks}


def apply_change(old: bytes, change: Change) -> bytes:
    content = bytearray(old.ljust(change["size"], b"\0"))
    for offset, text in change["blocks"]:
        block = base64.b64decode(text)
        content[offset : offset + len(block)] = block

    return bytes(content[: change["size"]])
