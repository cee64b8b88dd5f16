"""A TCP proxy that delays handshakes, data, closes and resets.

With a one-way delay d, a connection that the source opens at time 0 behaves as follows:

    d    the proxy connects to the target, as the SYN would
    2d   the source gets a reset, if the target has refused
    3d   the target gets the first data

The kernel completes the handshake of the source at once, so a refusal arrives as a reset and not
as a failed `connect`. The proxy loses nothing, and does not limit the bandwidth.
"""

import asyncio
import socket
import struct
import time
from contextlib import suppress
from enum import Enum

HOST = "127.0.0.1"


class Route:
    """The way from one port of the proxy to a server. Subclasses know the server's protocol."""

    # For a source that repeats a failed `connect`, but gives up after a reset.
    connect_attempts = 1
    connect_pause_seconds = 0.0

    def __init__(self, target_port: int, delay_ms: float) -> None:
        self.target_port = target_port
        self.delay_ms = delay_ms

    def find_delay_ms(self, data: bytes) -> float | None:
        """Returns the delay of the connection, if these bytes from the source determine it."""
        return None

    def rewrite_greeting(self, data: bytes) -> bytes:
        """Returns what the target gets instead of the first bytes from the source."""
        return data


class End(Enum):
    CLOSE = "close"
    RESET = "reset"


class Proxy:
    """The ports of one cluster."""

    def __init__(self, lateness_ms: list[float]) -> None:
        self.lateness_ms = lateness_ms
        self.listeners: list[asyncio.Server] = []
        self.connections: set[asyncio.Task[None]] = set()

    async def listen(self, port: int, route: Route) -> None:
        def on_accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            task = asyncio.create_task(Connection(route, self.lateness_ms).run(reader, writer))
            self.connections.add(task)
            task.add_done_callback(self.connections.discard)

        self.listeners.append(await asyncio.start_server(on_accept, HOST, port))

    def close(self) -> None:
        for listener in self.listeners:
            listener.close()

        for connection in self.connections:
            connection.cancel()


# The segments of one direction, each with the time at which it was sent.
InFlight = asyncio.Queue[tuple[float, bytes | End]]


class Connection:
    def __init__(self, route: Route, lateness_ms: list[float]) -> None:
        self.route = route
        self.lateness_ms = lateness_ms
        self.delay_seconds = route.delay_ms / 1000
        self.accepted_at = time.monotonic()
        # The time at which the handshake would have ended at the source.
        self.established_at = self.accepted_at

    async def run(self, from_source: asyncio.StreamReader, to_source: asyncio.StreamWriter) -> None:
        try:
            # Both servers speak first on the connections that they open.
            greeting = await self.read(from_source)
            if not isinstance(greeting, bytes):
                return

            forward, backward = InFlight(), InFlight()
            forward.put_nowait((time.monotonic(), self.route.rewrite_greeting(greeting)))

            target = await self.connect()
            if target is None:
                reset(to_source)
                return

            from_target, to_target = target
            try:
                async with asyncio.TaskGroup() as tasks:
                    tasks.create_task(self.receive(from_source, forward))
                    tasks.create_task(self.deliver(forward, to_target))
                    tasks.create_task(self.receive(from_target, backward))
                    tasks.create_task(self.deliver(backward, to_source))
            finally:
                to_target.close()
        finally:
            to_source.close()

    async def read(self, reader: asyncio.StreamReader) -> bytes | End:
        try:
            data = await reader.read(65536)
        except OSError:
            return End.RESET

        delay_ms = self.route.find_delay_ms(data)
        if delay_ms is not None:
            self.delay_seconds = delay_ms / 1000

        return data or End.CLOSE

    async def connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
        """Returns None when the last refusal has reached the source."""
        attempt_at = self.accepted_at

        for _ in range(self.route.connect_attempts):
            await sleep_until(attempt_at + self.delay_seconds)
            self.established_at = attempt_at + 2 * self.delay_seconds
            with suppress(OSError):
                return await asyncio.open_connection(HOST, self.route.target_port)

            attempt_at = self.established_at + self.route.connect_pause_seconds

        await sleep_until(self.established_at)
        return None

    async def receive(self, reader: asyncio.StreamReader, in_flight: InFlight) -> None:
        while True:
            segment = await self.read(reader)
            in_flight.put_nowait((time.monotonic(), segment))
            if isinstance(segment, End):
                return

    async def deliver(self, in_flight: InFlight, writer: asyncio.StreamWriter) -> None:
        while True:
            sent_at, segment = await in_flight.get()
            due_at = max(sent_at, self.established_at) + self.delay_seconds
            await sleep_until(due_at)
            self.lateness_ms.append(1000 * (time.monotonic() - due_at))

            if segment is End.RESET:
                reset(writer)
                return

            if segment is End.CLOSE:
                with suppress(OSError):
                    writer.write_eof()
                return

            if not writer.is_closing():
                writer.write(segment)


async def sleep_until(deadline: float) -> None:
    await asyncio.sleep(deadline - time.monotonic())


def reset(writer: asyncio.StreamWriter) -> None:
    if writer.is_closing():
        return

    # A linger time of zero turns the close into a reset.
    linger = struct.pack("ii", 1, 0)
    writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
    writer.transport.abort()
