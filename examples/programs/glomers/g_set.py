#!/usr/bin/env python3
"""A grow-only set: each node sends its set to all peers periodically, and merges by union.

The bug `--keep-larger` keeps the larger of two sets instead, which loses concurrent adds.
"""

import sys

from node import Json, Node

KEEPS_LARGER = "--keep-larger" in sys.argv
GOSSIP_INTERVAL_S = 1.0

node = Node()
elements: set[int] = set()


@node.on("add")
async def on_add(request: Json) -> Json:
    elements.add(request["element"])
    return {}


@node.on("read")
async def on_read(_request: Json) -> Json:
    return {"value": sorted(elements)}


@node.on("merge")
async def on_merge(request: Json) -> Json:
    received = request["elements"]

    if KEEPS_LARGER:
        if len(received) <= len(elements):
            return {}
        elements.clear()

    elements.update(received)
    return {}


def gossip() -> None:
    for peer in node.peers:
        node.send(peer, {"type": "merge", "elements": sorted(elements)})


node.every(GOSSIP_INTERVAL_S, gossip)
node.run()
