#!/usr/bin/python3
"""Keeps a set in a stream of JetStream. Each element is a subject of the stream."""

import asyncio
from typing import Any

import nats
from atropos_client import Refused, report_leader, serve

wait = asyncio.new_event_loop().run_until_complete


async def give_up(error: Exception) -> None:
    raise error


class Client:
    has_stream = False

    def __init__(self, host: str) -> None:
        options: Any = {"allow_reconnect": False, "connect_timeout": 1, "error_cb": give_up}
        self.jetstream = wait(nats.connect(host, **options)).jetstream(timeout=1.5)

        if not Client.has_stream:
            wait(self.jetstream.add_stream(name="set", subjects=["set.*"], num_replicas=3))
            Client.has_stream = True

    def add(self, element: int) -> None:
        wait(self.jetstream.publish(f"set.{element}"))

    def read(self) -> list[int]:
        stream: Any = wait(self.jetstream.stream_info("set", subjects_filter="set.*"))
        if not stream.cluster.leader:
            raise Refused("the stream has no leader")

        report_leader(stream.cluster.leader)
        return [int(name.removeprefix("set.")) for name in stream.state.subjects or {}]


serve(Client)
