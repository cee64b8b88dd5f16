#!/usr/bin/python3
"""The calls of the driver for the workload `lin-kv`. atropos_client.py lists the other workloads."""

from typing import Any

import redis
from atropos_client import serve

CAS = """if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[2])
return 1"""


class Client:
    def __init__(self, host: str) -> None:
        # The driver must not repeat a request, and must give up before `clients.timeout`.
        self.server: Any = redis.Redis(host, socket_timeout=1, retry=None)
        self.server.ping()

    def read(self, key: int) -> int | None:
        value = self.server.get(key)
        return None if value is None else int(value)

    def write(self, key: int, value: int) -> None:
        self.server.set(key, value)

    def cas(self, key: int, old: int, new: int) -> bool:
        return bool(self.server.eval(CAS, 1, key, old, new))


serve(Client)
