#!/usr/bin/python3
"""Keeps each element of a set in a znode."""

from typing import Any

from atropos_client import serve
from kazoo.client import KazooClient


class Client:
    def __init__(self, host: str) -> None:
        self.zookeeper: Any = KazooClient(host, connection_retry={"max_tries": 0})
        self.zookeeper.start(timeout=1)

    def add(self, element: int) -> None:
        self.zookeeper.create_async(f"/{element}").get(timeout=1.5)

    def read(self) -> list[int]:
        self.zookeeper.sync_async("/").get(timeout=1.5)
        names = self.zookeeper.get_children_async("/").get(timeout=1.5)
        return [int(name) for name in names if name.isdigit()]


serve(Client)
