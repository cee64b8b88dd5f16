#!/usr/bin/env python3
"""Challenge 1: returns the payload of each request.

The bug `--encode-twice` encodes the payload as JSON, although the node encodes the whole reply.
"""

import json
import sys

from node import Json, Node

ENCODES_TWICE = "--encode-twice" in sys.argv

node = Node()


@node.on("echo")
async def on_echo(request: Json) -> Json:
    if ENCODES_TWICE:
        return {"echo": json.dumps(request["echo"])}

    return {"echo": request["echo"]}


node.run()
