#!/usr/bin/env python3
"""Challenge 2: an ID is the name of the node and a counter, so nodes need no coordination.

The counter is in memory: a node that restarts repeats its IDs.

The bug `--timestamps` uses the time in milliseconds instead of the counter.
"""

import itertools
import sys
import time

from node import Json, Node

USES_TIMESTAMPS = "--timestamps" in sys.argv

node = Node()
counter = itertools.count()


@node.on("generate")
async def on_generate(_request: Json) -> Json:
    if USES_TIMESTAMPS:
        return {"id": f"{node.id}-{time.time_ns() // 1_000_000}"}

    return {"id": f"{node.id}-{next(counter)}"}


node.run()
