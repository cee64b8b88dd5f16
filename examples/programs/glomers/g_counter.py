#!/usr/bin/env python3
"""Challenge 4: keeps a grow-only counter in one key of `seq-kv`, and adds with compare-and-set.

`seq-kv` may answer a read from an old state, but not from one before the caller's last write. It
applies each change to its latest state. So a node writes a new value to a spare key before it
reads.

The bug `--stale-reads` omits this write, so even a final read can miss acknowledged adds. Whether
it does depends on the seed. The bug `--no-cas` adds with a read and a write, and so loses adds.
"""

import itertools
import sys

from node import Json, Node
from store import Store

READS_STALE = "--stale-reads" in sys.argv
SKIPS_CAS = "--no-cas" in sys.argv
COUNTER = "counter"

node = Node()
store = Store(node, "seq-kv")
barriers = itertools.count()


@node.on("add")
async def on_add(request: Json) -> Json:
    while True:
        count = await store.read(COUNTER, default=0)
        if SKIPS_CAS:
            await store.write(COUNTER, count + request["delta"])
            return {}

        if await store.compare_and_set(COUNTER, count, count + request["delta"]):
            return {}


@node.on("read")
async def on_read(_request: Json) -> Json:
    if not READS_STALE:
        await store.write(f"barrier-{node.id}", next(barriers))

    return {"value": await store.read(COUNTER, default=0)}


node.run()
