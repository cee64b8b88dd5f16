#!/usr/bin/env python3
"""Challenge 5a: keeps the logs in the memory of one node. An offset is an index into a log."""

from collections import defaultdict

from node import Json, Node

node = Node()
logs: defaultdict[str, list[int]] = defaultdict(list)
committed: dict[str, int] = {}


@node.on("send")
async def on_send(request: Json) -> Json:
    log = logs[request["key"]]
    log.append(request["msg"])
    return {"offset": len(log) - 1}


@node.on("poll")
async def on_poll(request: Json) -> Json:
    records = {}
    for key, offset in request["offsets"].items():
        records[key] = list(enumerate(logs[key][offset:], start=offset))

    return {"msgs": records}


@node.on("commit_offsets")
async def on_commit_offsets(request: Json) -> Json:
    for key, offset in request["offsets"].items():
        committed[key] = max(offset, committed.get(key, offset))
    return {}


@node.on("list_committed_offsets")
async def on_list_committed_offsets(request: Json) -> Json:
    return {"offsets": {key: committed[key] for key in request["keys"] if key in committed}}


node.run()
