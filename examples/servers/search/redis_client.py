#!/usr/bin/python3
"""Keeps a set in Redis. An operation succeeds when Redis has promised that its data is durable."""

import time
from typing import Any

import redis
from atropos_client import serve

# With `everysec`, the manual allows the loss of one second, or of two if a sync is slow.
MAX_UNSYNCED_SECONDS = 2


class Client:
    def __init__(self, host: str) -> None:
        self.server: Any = redis.Redis(host, socket_timeout=2, single_connection_client=True)
        self.syncs_always = self.server.config_get("appendfsync")["appendfsync"] == "always"
        self.has_waitaof = self.server.info()["redis_version"] >= "7.2"

    def add(self, element: int) -> None:
        self.server.sadd("set", element)
        self.await_promise()

    def read(self) -> list[int]:
        return sorted(map(int, self.server.smembers("set")))

    def await_promise(self) -> None:
        if self.syncs_always:
            return
        if not self.has_waitaof:
            return self.await_sync()
        if self.server.execute_command("WAITAOF", 1, 0, 1500)[0] != 1:
            raise TimeoutError("the write is not synced")

    def await_sync(self) -> None:
        """Only the time counts in which Redis answers on this connection."""
        for _ in range(MAX_UNSYNCED_SECONDS * 5 + 1):
            time.sleep(0.2)
            self.server.ping()

        while self.server.info("persistence")["aof_pending_bio_fsync"]:
            time.sleep(0.05)


serve(Client)
