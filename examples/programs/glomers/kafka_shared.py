#!/usr/bin/env python3
"""Challenges 5b and 5c: keeps each log in one key of `lin-kv`, and appends with compare-and-set.

An offset is an index into a log. To save messages, a send starts from the node's cached copy of the
log, and reads the log only after a conflict. Each request carries a whole log, which suits the
short logs of this workload.

The bug `--no-cas` appends with a read and a write, so concurrent sends get the same offset.
"""

import sys

from node import Json, Node
from store import Store

USES_CAS = "--no-cas" not in sys.argv

node = Node()
store = Store(node, "lin-kv")
# Each cached log is a prefix of the stored log.
cached_logs: dict[str, list[int]] = {}


@node.on("send")
async def on_send(request: Json) -> Json:
    key = request["key"]
    message = request["msg"]

    if not USES_CAS:
        log = await read_log(key)
        await store.write(f"log-{key}", [*log, message])
        return {"offset": len(log)}

    log = cached_logs.get(key, [])
    while not await store.compare_and_set(f"log-{key}", log, [*log, message]):
        log = await read_log(key)

    cached_logs[key] = [*log, message]
    return {"offset": len(log)}


@node.on("poll")
async def on_poll(request: Json) -> Json:
    records = {}
    for key, offset in request["offsets"].items():
        log = await read_log(key)
        records[key] = list(enumerate(log[offset:], start=offset))

    return {"msgs": records}


@node.on("commit_offsets")
async def on_commit_offsets(request: Json) -> Json:
    for key, offset in request["offsets"].items():
        await commit(key, offset)
    return {}


@node.on("list_committed_offsets")
async def on_list_committed_offsets(request: Json) -> Json:
    offsets = {}
    for key in request["keys"]:
        offset = await store.read(f"committed-{key}")
        if offset is not None:
            offsets[key] = offset

    return {"offsets": offsets}


async def read_log(key: str) -> list[int]:
    log: list[int] = await store.read(f"log-{key}", default=[])
    cached_logs[key] = log
    return log


async def commit(key: str, offset: int) -> None:
    """A slow client must not move the committed offset backwards."""
    while True:
        committed = await store.read(f"committed-{key}", default=-1)
        if committed >= offset:
            return

        if await store.compare_and_set(f"committed-{key}", committed, offset):
            return


node.run()
