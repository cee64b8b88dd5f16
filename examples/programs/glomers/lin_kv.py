#!/usr/bin/env python3
"""Linearizable registers: passes each request to `lin-kv`, and its result or error to the client.

The bug `--seq-kv` uses `seq-kv`, so a read can miss a write that another node has acknowledged.
"""

import sys

from node import Json, Node

SERVICE = "seq-kv" if "--seq-kv" in sys.argv else "lin-kv"

node = Node()


@node.on("read")
async def on_read(request: Json) -> Json:
    reply = await node.call(SERVICE, request)
    return {"value": reply["value"]}


@node.on("write")
@node.on("cas")
async def on_update(request: Json) -> Json:
    await node.call(SERVICE, request)
    return {}


node.run()
