#!/usr/bin/python3
"""Adds elements to a set in Redis. The optional arguments are `--sentinel` and `--wait`."""

import json
import sys
import time
from typing import Any

import redis
from redis.sentinel import Sentinel

init = json.loads(input())
sentinel = Sentinel([(init["host"], 26379)], socket_timeout=1)
if "--sentinel" in sys.argv:
    server = sentinel.master_for("main", socket_timeout=1)
else:
    server = redis.Redis(init["host"], socket_timeout=1)


def say(**message: Any) -> None:
    print(json.dumps(message), flush=True)


def execute(request: dict[str, Any]) -> dict[str, Any]:
    if request["type"] == "read":
        return {"type": "read_ok", "value": sorted(map(int, server.smembers("set")))}

    # One connection carries both commands, because WAIT is about the writes of its connection.
    commands = server.pipeline(transaction=False).sadd("set", request["element"])
    if "--wait" in sys.argv:
        commands.wait(1, 500)
    if commands.execute()[1:] == [0]:
        return {"type": "error", "code": 13, "text": "no replica has the write"}
    return {"type": "add_ok"}


def is_ready() -> bool:
    """A Sentinel can fail over once it knows the replicas and the other Sentinels."""
    try:
        if "--sentinel" not in sys.argv:
            return bool(server.ping())
        main = sentinel.sentinels[0].sentinel_master("main")
        return bool(min(main["num-slaves"], main["num-other-sentinels"]) == len(init["hosts"]) - 1)
    except redis.RedisError:
        return False


while not is_ready():
    time.sleep(0.2)
say(type="init_ok")

for line in sys.stdin:
    try:
        say(**execute(json.loads(line)))
        if "--sentinel" in sys.argv:
            say(type="leader", host=server.connection_pool.master_address[0])
    except redis.RedisError as error:
        # The code 13 leaves open whether the operation has taken effect.
        say(type="error", code=13, text=str(error))
