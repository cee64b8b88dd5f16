#!/usr/bin/env python3
"""A counter with increments and decrements, which converges by gossip.

Each node has one sum for its increments and one for its decrements. Both only grow, so the larger
of two copies is the newer one.

The bug `--one-sum` adds negative deltas to the increments, so an old copy can replace a newer one.
"""

import sys
from collections import defaultdict

from node import Json, Node

HAS_ONE_SUM = "--one-sum" in sys.argv
GOSSIP_INTERVAL_S = 1.0

node = Node()
# The sums of each node.
increments: defaultdict[str, int] = defaultdict(int)
decrements: defaultdict[str, int] = defaultdict(int)


@node.on("add")
async def on_add(request: Json) -> Json:
    delta = request["delta"]

    if delta >= 0 or HAS_ONE_SUM:
        increments[node.id] += delta
    else:
        decrements[node.id] -= delta
    return {}


@node.on("read")
async def on_read(_request: Json) -> Json:
    return {"value": sum(increments.values()) - sum(decrements.values())}


@node.on("merge")
async def on_merge(request: Json) -> Json:
    merge(increments, request["increments"])
    merge(decrements, request["decrements"])
    return {}


def merge(sums: defaultdict[str, int], received: dict[str, int]) -> None:
    for owner, value in received.items():
        sums[owner] = max(sums[owner], value)


def gossip() -> None:
    for peer in node.peers:
        node.send(peer, {"type": "merge", "increments": increments, "decrements": decrements})


node.every(GOSSIP_INTERVAL_S, gossip)
node.run()
