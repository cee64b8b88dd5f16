#!/usr/bin/python3
"""Keeps a set in a stream of JetStream. Each element is a subject of the stream."""

import asyncio
from typing import Any

import nats
from atropos_client import Refused, are_values_padded, pad, report_leader, serve, unpad


async def give_up(error: Exception) -> None:
    raise error


class Client:
    has_stream = False

    def __init__(self, jetstream: Any) -> None:
        self.jetstream = jetstream

    async def add(self, element: int) -> None:
        await self.jetstream.publish(f"set.{element}", pad(element).encode())

    async def read(self) -> list[Any]:
        stream = await self.jetstream.stream_info("set", subjects_filter="set.*")
        if not stream.cluster.leader:
            raise Refused("the stream has no leader")

        report_leader(stream.cluster.leader)
        subjects = stream.state.subjects or {}
        if not are_values_padded():
            return [int(name.removeprefix("set.")) for name in subjects]

        requests = [self.jetstream.get_last_msg("set", name) for name in subjects]
        return [unpad(message.data or b"") for message in await asyncio.gather(*requests)]


async def connect(host: str) -> Client:
    options: Any = {"allow_reconnect": False, "connect_timeout": 1, "error_cb": give_up}
    jetstream = (await nats.connect(host, **options)).jetstream(timeout=1.5)

    if not Client.has_stream:
        await jetstream.add_stream(name="set", subjects=["set.*"], num_replicas=3)
        Client.has_stream = True
    return Client(jetstream)


serve(connect, supports=["value_bytes", "requests_in_flight"])
