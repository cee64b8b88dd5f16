"""PySyncObj's `Transport` over Maelstrom messages, with the guarantees of its `TCPTransport`.

The library needs connections: it counts votes without checking the voter, and its snapshot chunks
have no offsets. So each side of a connection receives a prefix of the other side's messages, in
order and once. Nothing is retransmitted: a lost, duplicated or reordered message breaks the
connection.

As in `TCPTransport`, the node with the higher id connects, and a connection that has received
nothing for `connectionTimeout` is closed at its next use.
"""

# PySyncObj has no type annotations.
# mypy: allow-subclassing-any, disable-error-code="import-not-found,import-untyped"

from __future__ import annotations

import base64
import pickle
import secrets
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from pysyncobj import SyncObjConf
from pysyncobj.node import Node
from pysyncobj.transport import Transport

Body = dict[str, Any]


@dataclass
class Connection:
    # Each side chooses one half, so a message never fits a later connection, even after a crash.
    id: str
    last_received_at: float
    sent_count: int = 0
    received_count: int = 0


@dataclass
class Attempt:
    """An attempt to connect that the peer has not accepted yet."""

    half_id: str
    expires_at: float


class MaelstromTransport(Transport):
    def __init__(
        self,
        node_id: str,
        peers: list[str],
        conf: SyncObjConf,
        send_body: Callable[[str, Body], None],
    ) -> None:
        super().__init__(None, Node(node_id), [Node(peer) for peer in peers])

        self.conf = conf
        self.send_body = send_body
        self.lower_peers = [peer for peer in peers if peer < node_id]
        self.connections: dict[str, Connection] = {}
        self.attempts: dict[str, Attempt] = {}

    def send(self, node: Node, message: Body) -> bool:
        """Sends a message of the library. Returns false if there is no connection."""
        self.close_if_silent(node.id)
        connection = self.connections.get(node.id)
        if connection is None:
            return False

        # The receiver uses only the pickle. The type and the numbers make traces readable.
        body = {
            "type": message["type"],
            "numbers": {key: value for key, value in message.items() if isinstance(value, int)},
            "connection": connection.id,
            "sequence": connection.sent_count,
            "pickle": base64.b64encode(pickle.dumps(message, protocol=2)).decode(),
        }
        self.send_body(node.id, body)
        connection.sent_count += 1

        return True

    def connect_to_peers(self) -> None:
        now = time.monotonic()

        for peer in self.lower_peers:
            attempt = self.attempts.get(peer)
            is_connecting = attempt is not None and now < attempt.expires_at
            if peer in self.connections or is_connecting:
                continue

            half_id = secrets.token_hex(4)
            self.attempts[peer] = Attempt(half_id, now + self.conf.connectionRetryTime)
            self.send_body(peer, {"type": "connect", "connection": half_id})

    def receive(self, peer: str, body: Body) -> None:
        self.close_if_silent(peer)

        if body["type"] == "connect":
            self.on_connect(peer, body["connection"])
        elif body["type"] == "accept":
            self.on_accept(peer, body["connection"])
        elif body["type"] == "reset":
            self.on_reset(peer, body["connection"])
        else:
            self.on_data(peer, body)

    def on_connect(self, peer: str, half_id: str) -> None:
        connection_id = half_id + secrets.token_hex(4)

        self.close(peer)
        self.send_body(peer, {"type": "accept", "connection": connection_id})
        self.open(peer, connection_id)

    def on_accept(self, peer: str, connection_id: str) -> None:
        attempt = self.attempts.get(peer)
        if attempt is not None and connection_id.startswith(attempt.half_id):
            del self.attempts[peer]
            self.open(peer, connection_id)

    def on_reset(self, peer: str, connection_id: str) -> None:
        connection = self.connections.get(peer)
        if connection is not None and connection.id == connection_id:
            del self.connections[peer]
            self._onNodeDisconnected(Node(peer))

    def on_data(self, peer: str, body: Body) -> None:
        connection = self.connections.get(peer)
        if connection is None or connection.id != body["connection"]:
            self.send_body(peer, {"type": "reset", "connection": body["connection"]})
            return

        if body["sequence"] != connection.received_count:
            self.close(peer)
            return

        connection.received_count += 1
        connection.last_received_at = time.monotonic()
        self._onMessageReceived(Node(peer), pickle.loads(base64.b64decode(body["pickle"])))

    def open(self, peer: str, connection_id: str) -> None:
        self.connections[peer] = Connection(connection_id, time.monotonic())
        self._onNodeConnected(Node(peer))

    def close_if_silent(self, peer: str) -> None:
        connection = self.connections.get(peer)
        if connection is None:
            return

        if time.monotonic() - connection.last_received_at > self.conf.connectionTimeout:
            self.close(peer)

    def close(self, peer: str) -> None:
        connection = self.connections.pop(peer, None)
        if connection is not None:
            self.send_body(peer, {"type": "reset", "connection": connection.id})
            self._onNodeDisconnected(Node(peer))
