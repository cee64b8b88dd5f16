#!/usr/bin/python3
"""Keeps each register in a znode, with the driver Kazoo."""

import json
import sys
from typing import Any

from kazoo import exceptions
from kazoo.client import KazooClient
from kazoo.retry import KazooRetry


def say(**message: Any) -> None:
    print(json.dumps(message), flush=True)


def execute(request: dict[str, Any]) -> dict[str, Any]:
    path = f"/{request['key']}"

    if request["type"] == "write":
        value = str(request["value"]).encode()
        try:
            zookeeper.set(path, value)
        except exceptions.NoNodeError:
            zookeeper.create(path, value)
        return {"type": "write_ok"}

    zookeeper.sync(path)
    value, status = zookeeper.get(path)
    if request["type"] == "read":
        return {"type": "read_ok", "value": int(value)}

    if int(value) != request["from"]:
        return {"type": "error", "code": 22}
    zookeeper.set(path, str(request["to"]).encode(), status.version)
    return {"type": "cas_ok"}


# The client prefers its own host.
init = json.loads(input())
hosts = ",".join(dict.fromkeys([init["host"], *init["hosts"]]))
retry = KazooRetry(max_tries=-1, max_delay=0.2)
zookeeper = KazooClient(hosts, randomize_hosts=False, connection_retry=retry)
zookeeper.start(timeout=3600)
say(type="init_ok")

for line in sys.stdin:
    try:
        say(**execute(json.loads(line)))
    except exceptions.NoNodeError:
        say(type="error", code=20)
    except (exceptions.BadVersionError, exceptions.NodeExistsError):
        say(type="error", code=11, text="another client was faster")
    except exceptions.KazooException as error:
        say(type="error", code=13, text=repr(error))
