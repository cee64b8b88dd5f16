#!/usr/bin/python3
"""Keeps a set in a stream of JetStream with three replicas, with the driver nats-py.

Each element is a subject of the stream.
"""

import asyncio
import json
import sys
from typing import Any

import nats

ERRORS = (nats.errors.Error, OSError, asyncio.TimeoutError)


def say(**message: Any) -> None:
    print(json.dumps(message), flush=True)


async def log(error: Exception) -> None:
    print(repr(error), file=sys.stderr)


async def execute(jetstream: Any, request: dict[str, Any]) -> dict[str, Any]:
    if request["type"] == "add":
        await jetstream.publish(f"set.{request['element']}")
        return {"type": "add_ok"}

    stream = await jetstream.stream_info("set", subjects_filter="set.*")
    if not stream.cluster.leader:
        return {"type": "error", "code": 11, "text": "the stream has no leader"}

    subjects = stream.state.subjects or {}
    return {"type": "read_ok", "value": [int(name.removeprefix("set.")) for name in subjects]}


async def main() -> None:
    # While it waits for a request, the driver must go on answering the server.
    requests = asyncio.StreamReader()
    protocol = asyncio.StreamReaderProtocol(requests)
    await asyncio.get_running_loop().connect_read_pipe(lambda: protocol, sys.stdin)

    init = json.loads(await requests.readline())
    connection = await nats.connect(
        [f"nats://{host}" for host in dict.fromkeys([init["host"], *init["hosts"]])],
        dont_randomize=True,
        max_reconnect_attempts=-1,
        reconnect_time_wait=0.2,
        error_cb=log,
    )
    jetstream = connection.jetstream(timeout=1)

    while True:
        try:
            await jetstream.add_stream(name="set", subjects=["set.*"], num_replicas=3)
            break
        except ERRORS:
            await asyncio.sleep(0.2)
    say(type="init_ok")

    while line := await requests.readline():
        try:
            say(**await execute(jetstream, json.loads(line)))
        except ERRORS as error:
            say(type="error", code=13, text=repr(error))


asyncio.run(main())
