#!/usr/bin/python3
"""Reads one request of the workload `lin-kv` from each line of stdin, and prints its response."""

import json
import sys
import time
from typing import Any

import redis

CAS = """if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[2])
return 1"""


def say(**message: Any) -> None:
    print(json.dumps(message), flush=True)


def execute(request: dict[str, Any]) -> None:
    key = request["key"]

    if request["type"] == "read":
        value = server.get(key)
        say(type="read_ok", value=value and int(value))
    elif request["type"] == "write":
        server.set(key, request["value"])
        say(type="write_ok")
    elif server.eval(CAS, 1, key, request["from"], request["to"]):
        say(type="cas_ok")
    else:
        say(type="error", code=22, text="the key has another value")


# `init` names the hosts. Answer it when the cluster is ready.
init = json.loads(input())
server: Any = redis.Redis(init["host"], socket_timeout=1)
while True:
    try:
        server.ping()
        break
    except redis.RedisError:
        time.sleep(0.1)
say(type="init_ok")

# The driver must not repeat a request. The code 13 says that the outcome is unknown.
for line in sys.stdin:
    try:
        execute(json.loads(line))
    except redis.RedisError as error:
        say(type="error", code=13, text=str(error))
