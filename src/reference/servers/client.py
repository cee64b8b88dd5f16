#!/usr/bin/python3
"""The calls of the driver for the workload `g-set`. atropos_client.py lists the other workloads."""

from typing import Any

import redis
from atropos_client import serve


class Client:
    def __init__(self, host: str) -> None:
        # The driver must not repeat a request, and must give up before `clients.timeout`.
        self.server: Any = redis.Redis(host, socket_timeout=1, retry=None)
        self.server.ping()

    def add(self, element: int) -> None:
        self.server.sadd("set", element)

    def read(self) -> list[int]:
        return [int(element) for element in self.server.smembers("set")]


serve(Client)
