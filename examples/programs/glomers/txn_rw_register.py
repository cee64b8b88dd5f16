#!/usr/bin/env python3
"""Challenges 6a to 6c: totally available transactions at the level read committed.

A node runs each transaction atomically on its own replica, and replicates the writes later. All
writes of a transaction have one version, from a Lamport clock, and the highest version of a key
wins. So all keys order transactions in the same way (no G0), and a transaction has a higher version
than the writes that it reads (no G1c). No transaction aborts (no G1a), and only its last write of
each key leaves the node (no G1b).

The bug `--all-writes` also replicates a write that the same transaction overwrites. Both have the
same version, so the peers keep the first one, and clients read this intermediate value.
"""

from __future__ import annotations

import sys
from typing import NamedTuple

from node import Json, Node

REPLICATES_ALL_WRITES = "--all-writes" in sys.argv
REPLICATION_INTERVAL_S = 0.01


class Write(NamedTuple):
    key: int
    value: int
    time: int
    origin: str

    def version(self) -> tuple[int, str]:
        return (self.time, self.origin)


class Replica:
    def __init__(self) -> None:
        # At least the time of each write that this replica has seen.
        self.clock = 0
        self.latest: dict[int, Write] = {}

    def read(self, key: int) -> int | None:
        write = self.latest.get(key)
        return None if write is None else write.value

    def merge(self, write: Write) -> None:
        self.clock = max(self.clock, write.time)

        current = self.latest.get(write.key)
        if current is None or write.version() > current.version():
            self.latest[write.key] = write


node = Node()
replica = Replica()
unsent: list[Write] = []


@node.on("txn")
async def on_txn(request: Json) -> Json:
    replica.clock += 1
    writes: list[Write] = []
    results = []

    for function, key, value in request["txn"]:
        if function == "r":
            results.append([function, key, replica.read(key)])
        else:
            write = Write(key, value, replica.clock, node.id)
            replica.latest[key] = write
            writes.append(write)
            results.append([function, key, value])

    for write in writes:
        if write is replica.latest[write.key] or REPLICATES_ALL_WRITES:
            unsent.append(write)

    return {"txn": results}


@node.on("replicate")
async def on_replicate(request: Json) -> Json:
    for fields in request["writes"]:
        replica.merge(Write(*fields))
    return {}


def replicate() -> None:
    if not unsent:
        return

    for peer in node.peers:
        node.deliver(peer, {"type": "replicate", "writes": list(unsent)})
    unsent.clear()


node.every(REPLICATION_INTERVAL_S, replicate)
node.run()
