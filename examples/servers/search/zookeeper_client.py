#!/usr/bin/python3
"""Keeps each element of a set in a znode."""

from typing import Any

from atropos_client import are_values_padded, pad, serve, unpad
from kazoo.client import KazooClient


class Client:
    def __init__(self, host: str) -> None:
        self.zookeeper: Any = KazooClient(host, connection_retry={"max_tries": 0})
        self.zookeeper.start(timeout=1)

    def add(self, element: int) -> None:
        data = pad(element).encode() if are_values_padded() else b""
        self.zookeeper.create_async(f"/{element}", data).get(timeout=1.5)

    def read(self) -> list[Any]:
        self.zookeeper.sync_async("/").get(timeout=1.5)
        names = self.zookeeper.get_children_async("/").get(timeout=1.5)
        elements = [int(name) for name in names if name.isdigit()]
        if not are_values_padded():
            return elements

        replies = [self.zookeeper.get_async(f"/{element}") for element in elements]
        return [unpad(reply.get(timeout=1.5)[0] or b"") for reply in replies]


serve(Client, supports=["value_bytes", "requests_in_flight"])
