"""Maelstrom's node protocol on asyncio: handlers, requests to other nodes, and periodic tasks.

All code runs in one thread, so a handler is atomic between two `await`s.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import sys
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, NoReturn

Json = dict[str, Any]
# Takes the body of a request, and returns the fields of its `_ok` reply.
Handler = Callable[[Json], Awaitable[Json]]

# Error codes of Maelstrom's protocol.
TIMEOUT = 0
NOT_SUPPORTED = 10
KEY_DOES_NOT_EXIST = 20
PRECONDITION_FAILED = 22
TXN_CONFLICT = 30

REQUEST_TIMEOUT_S = 1.0
MAX_LINE_BYTES = 1 << 26


class RpcError(Exception):
    """An `error` reply. If a handler raises it, the node sends it to the caller."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code


class Node:
    def __init__(self) -> None:
        self.id = ""
        self.ids: list[str] = []
        # All nodes except this one.
        self.peers: list[str] = []

        self._handlers: dict[str, Handler] = {"init": self._on_init}
        self._periodic: list[tuple[float, Callable[[], None]]] = []
        self._msg_ids = itertools.count(1)
        self._replies: dict[int, asyncio.Future[Json]] = {}
        # The event loop keeps only weak references to tasks.
        self._tasks: set[asyncio.Task[Any]] = set()

    def on(self, kind: str) -> Callable[[Handler], Handler]:
        """Registers the decorated function for the requests of the type `kind`."""

        def register(handler: Handler) -> Handler:
            self._handlers[kind] = handler
            return handler

        return register

    def every(self, interval_s: float, action: Callable[[], None]) -> None:
        """Calls `action` periodically, from `init` on."""
        self._periodic.append((interval_s, action))

    def run(self) -> None:
        """Serves requests until stdin ends."""
        asyncio.run(self._read_messages())

    def send(self, dest: str, body: Json) -> None:
        """Sends one message. A request without a `msg_id` gets no reply."""
        print(json.dumps({"src": self.id, "dest": dest, "body": body}), flush=True)

    def deliver(self, dest: str, body: Json) -> None:
        """Repeats a request in the background until it succeeds. Its handler must be idempotent."""
        self._spawn(self._retry(dest, body))

    async def call(self, dest: str, body: Json) -> Json:
        """Sends a request once, and returns the body of the reply. Raises `RpcError`."""
        msg_id = next(self._msg_ids)
        arrival = asyncio.get_running_loop().create_future()
        self._replies[msg_id] = arrival
        self.send(dest, {**body, "msg_id": msg_id})

        await asyncio.wait([arrival], timeout=REQUEST_TIMEOUT_S)
        if not arrival.done():
            del self._replies[msg_id]
            raise RpcError(TIMEOUT, f"{dest} did not reply")

        reply: Json = arrival.result()
        if reply["type"] == "error":
            raise RpcError(reply["code"], reply.get("text", ""))
        return reply

    async def _read_messages(self) -> None:
        reader = asyncio.StreamReader(limit=MAX_LINE_BYTES)
        protocol = asyncio.StreamReaderProtocol(reader)
        await asyncio.get_running_loop().connect_read_pipe(lambda: protocol, sys.stdin)

        async for line in reader:
            message = json.loads(line)
            body = message["body"]

            if "in_reply_to" in body:
                self._on_reply(body)
            else:
                self._spawn(self._on_request(message["src"], body))

    def _on_reply(self, body: Json) -> None:
        # A reply can arrive after its request has timed out.
        arrival = self._replies.pop(body["in_reply_to"], None)
        if arrival is not None:
            arrival.set_result(body)

    async def _on_request(self, src: str, body: Json) -> None:
        kind = body["type"]
        handler = self._handlers.get(kind, self._on_unknown_request)

        try:
            reply = {"type": f"{kind}_ok", **await handler(body)}
        except RpcError as error:
            reply = {"type": "error", "code": error.code, "text": str(error)}

        if "msg_id" in body:
            self.send(src, {**reply, "in_reply_to": body["msg_id"]})

    async def _on_unknown_request(self, body: Json) -> NoReturn:
        raise RpcError(NOT_SUPPORTED, f"unknown type {body['type']}")

    async def _on_init(self, body: Json) -> Json:
        self.id = body["node_id"]
        self.ids = body["node_ids"]
        self.peers = [node for node in self.ids if node != self.id]

        for interval_s, action in self._periodic:
            self._spawn(self._repeat(interval_s, action))
        return {}

    async def _repeat(self, interval_s: float, action: Callable[[], None]) -> NoReturn:
        while True:
            await asyncio.sleep(interval_s)
            action()

    async def _retry(self, dest: str, body: Json) -> None:
        while True:
            try:
                await self.call(dest, body)
                return
            except RpcError as error:
                if error.code != TIMEOUT:
                    raise

    def _spawn(self, work: Coroutine[Any, Any, Any]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
