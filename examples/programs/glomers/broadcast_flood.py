#!/usr/bin/env python3
"""Challenges 3a to 3c: forwards each new message to the neighbours until they acknowledge it.

The bug `--no-retries` forwards each message once, so a partition loses it.
"""

import sys

from node import Json, Node

RETRIES = "--no-retries" not in sys.argv

node = Node()
neighbours: list[str] = []
messages: set[int] = set()


@node.on("topology")
async def on_topology(request: Json) -> Json:
    neighbours[:] = request["topology"][node.id]
    return {}


@node.on("broadcast")
async def on_broadcast(request: Json) -> Json:
    message = request["message"]
    if message in messages:
        return {}
    messages.add(message)

    # The request of a client has no `sender`.
    for neighbour in neighbours:
        if neighbour != request.get("sender"):
            forward(neighbour, message)
    return {}


@node.on("read")
async def on_read(_request: Json) -> Json:
    return {"messages": sorted(messages)}


def forward(neighbour: str, message: int) -> None:
    request = {"type": "broadcast", "message": message, "sender": node.id}

    if RETRIES:
        node.deliver(neighbour, request)
    else:
        node.send(neighbour, request)


node.run()
