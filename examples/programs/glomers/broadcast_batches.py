#!/usr/bin/env python3
"""Challenges 3d and 3e: sends batches of messages through a star, with the first node as its hub.

A message takes at most two hops, and waits for at most one interval before each. A longer
`--interval` thus trades latency for fewer messages. While a partition separates a node from the
hub, the node exchanges no messages; retries deliver them afterwards.
"""

import argparse
from collections import defaultdict

from node import Json, Node

parser = argparse.ArgumentParser()
parser.add_argument("--interval", type=float, default=0.1, help="seconds between two batches")
INTERVAL_S: float = parser.parse_args().interval

node = Node()
messages: set[int] = set()
# The next batch for each neighbour.
batches: defaultdict[str, list[int]] = defaultdict(list)


@node.on("topology")
async def on_topology(_request: Json) -> Json:
    # The suggested grid of 25 nodes has paths of 8 hops, which miss the latency target of 3d.
    return {}


@node.on("broadcast")
async def on_broadcast(request: Json) -> Json:
    accept(request["message"], sender=node.id)
    return {}


@node.on("batch")
async def on_batch(request: Json) -> Json:
    for message in request["messages"]:
        accept(message, request["sender"])
    return {}


@node.on("read")
async def on_read(_request: Json) -> Json:
    return {"messages": sorted(messages)}


def accept(message: int, sender: str) -> None:
    if message in messages:
        return
    messages.add(message)

    hub = node.ids[0]
    neighbours = node.peers if node.id == hub else [hub]
    for neighbour in neighbours:
        if neighbour != sender:
            batches[neighbour].append(message)


def send_batches() -> None:
    for neighbour, batch in batches.items():
        node.deliver(neighbour, {"type": "batch", "messages": batch, "sender": node.id})

    batches.clear()


node.every(INTERVAL_S, send_batches)
node.run()
