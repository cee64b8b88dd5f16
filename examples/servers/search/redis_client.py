#!/usr/bin/python3
"""Keeps a set or a map in Redis. A change succeeds when Redis has promised that it is durable."""

import time
from typing import Any

import redis
from atropos_client import pad, serve, unpad

# With `everysec`, the manual allows the loss of one second, or of two if a sync is slow.
MAX_UNSYNCED_SECONDS = 2


def order_by_digits(member: bytes) -> tuple[int, bytes]:
    return len(member), member


class Client:
    def __init__(self, host: str) -> None:
        self.server: Any = redis.Redis(host, socket_timeout=2, single_connection_client=True)
        self.syncs_always = self.server.config_get("appendfsync")["appendfsync"] == "always"
        self.has_waitaof = self.server.info()["redis_version"] >= "7.2"

    def add(self, element: int) -> None:
        self.server.sadd("set", pad(element))
        self.await_promise()

    def read(self) -> list[Any]:
        return [unpad(one) for one in sorted(self.server.smembers("set"), key=order_by_digits)]

    def write(self, key: int, value: int) -> None:
        self.server.hset("map", key, pad(value))
        self.await_promise()

    def delete(self, key: int) -> None:
        # A promise covers only the writes up to the last one of this connection.
        if not self.server.hdel("map", key):
            self.server.incr("idle-deletes")
        self.await_promise()

    def scan(self) -> dict[bytes, Any]:
        return {key: unpad(value) for key, value in self.server.hgetall("map").items()}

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


serve(Client, supports=["value_bytes", "requests_in_flight"])
