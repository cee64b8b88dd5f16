#!/usr/bin/env python3
"""Serves Maelstrom's lin-kv with PySyncObj, as published.

Every request goes through the Raft log, because the library serves local reads from a state that
can be stale. One thread alternates between stdin and the library's tick, as the library's own
thread does with its sockets.
"""

# PySyncObj has no type annotations.
# mypy: allow-subclassing-any, allow-untyped-decorators
# mypy: disable-error-code="import-not-found,import-untyped"

from __future__ import annotations

import argparse
import json
import os
import select
import sys
from typing import Any

import atropos
from disk import Folder
from pysyncobj import _RAFT_STATE, FAIL_REASON, SyncObj, SyncObjConf, replicated
from pysyncobj.node import Node
from transport import Body, MaelstromTransport

# Maelstrom's error codes. All but INDEFINITE promise that the request never takes effect.
TEMPORARILY_UNAVAILABLE = 11
INDEFINITE = 13
KEY_DOES_NOT_EXIST = 20
PRECONDITION_FAILED = 22

# The command entered no log, or another entry was committed at its index. LEADER_CHANGED is not
# among these: a follower reports it for a forwarded command that the old leader may have appended.
DEFINITE_FAILURES = {
    FAIL_REASON.QUEUE_FULL,
    FAIL_REASON.MISSING_LEADER,
    FAIL_REASON.DISCARDED,
    FAIL_REASON.NOT_LEADER,
    FAIL_REASON.REQUEST_DENIED,
}


class Store(SyncObj):
    """The replicated state machine."""

    def __init__(
        self, node_id: str, peers: list[str], conf: SyncObjConf, transport: MaelstromTransport
    ) -> None:
        super().__init__(node_id, peers, conf, nodeClass=Node, transport=transport)

        # Snapshots contain the attributes that are set after the library's constructor.
        self.values: dict[Any, Any] = {}

    @replicated
    def execute(self, request: Body) -> Body:
        key = request["key"]

        if request["type"] == "write":
            self.values[key] = request["value"]
            return {"type": "write_ok"}

        if key not in self.values:
            return {"type": "error", "code": KEY_DOES_NOT_EXIST}

        if request["type"] == "read":
            return {"type": "read_ok", "value": self.values[key]}

        if self.values[key] != request["from"]:
            return {"type": "error", "code": PRECONDITION_FAILED}

        self.values[key] = request["to"]
        return {"type": "cas_ok"}


class Server:
    def __init__(self, init: Body, options: argparse.Namespace) -> None:
        self.node_id: str = init["body"]["node_id"]
        self.peers = [peer for peer in init["body"]["node_ids"] if peer != self.node_id]
        self.outbox: list[Body] = []
        self.folder = Folder() if options.journal else None

        self.conf = SyncObjConf(
            autoTick=False,
            # The default is 5 s, but TCP also retransmits an attempt to connect.
            connectionRetryTime=0.5,
            logCompactionMinEntries=options.compact_after,
            onStateChanged=self.on_state_changed,
            useFork=False,
        )
        if self.folder is not None:
            self.conf.journalFile = str(self.folder.path / "journal")
            self.conf.fullDumpFile = str(self.folder.path / "dump")

        self.transport = MaelstromTransport(self.node_id, self.peers, self.conf, self.send)
        self.store = Store(self.node_id, self.peers, self.conf, self.transport)

        self.reply(init, {"type": "init_ok"})

    def on_message(self, message: Body) -> None:
        if message["src"] in self.peers:
            self.transport.receive(message["src"], message["body"])
        else:
            self.on_request(message)

    def on_request(self, request: Body) -> None:
        def on_result(result: Body, reason: int) -> None:
            if reason == FAIL_REASON.SUCCESS:
                self.reply(request, result)
                return

            code = TEMPORARILY_UNAVAILABLE if reason in DEFINITE_FAILURES else INDEFINITE
            self.reply(request, {"type": "error", "code": code, "text": f"FAIL_REASON {reason}"})

        self.store.execute(request["body"], callback=on_result)

    def on_state_changed(self, old_state: int, new_state: int) -> None:
        if new_state == _RAFT_STATE.LEADER:
            atropos.leader(self.store.raftCurrentTerm)
        elif old_state == _RAFT_STATE.LEADER:
            atropos.follower()

    def tick(self) -> None:
        self.store.doTick()
        self.transport.connect_to_peers()

        # A message must not outlive the writes that came before it.
        if self.folder is not None:
            self.folder.save()

        for message in self.outbox:
            print(json.dumps(message), flush=True)
        self.outbox.clear()

    def reply(self, request: Body, body: Body) -> None:
        self.send(request["src"], {**body, "in_reply_to": request["body"]["msg_id"]})

    def send(self, destination: str, body: Body) -> None:
        self.outbox.append({"src": self.node_id, "dest": destination, "body": body})


class Inbox:
    """Reads stdin without Python's buffer, in which `select` would not see a message."""

    def __init__(self) -> None:
        self.partial_line = b""

    def receive(self, timeout_seconds: float | None) -> list[Body]:
        readable, _, _ = select.select([sys.stdin], [], [], timeout_seconds)
        if not readable:
            return []

        data = os.read(sys.stdin.fileno(), 1 << 16)
        if not data:
            sys.exit()

        lines = (self.partial_line + data).split(b"\n")
        self.partial_line = lines.pop()

        return [json.loads(line) for line in lines]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--journal",
        action="store_true",
        help="Keep the library's journal and snapshot on the simulated disk",
    )
    parser.add_argument(
        "--compact-after",
        type=int,
        default=SyncObjConf().logCompactionMinEntries,
        metavar="N",
        help="Take a snapshot when the log has more than N entries [default: %(default)s]",
    )

    return parser.parse_args()


def main() -> None:
    options = parse_options()
    inbox = Inbox()

    messages: list[Body] = []
    while not messages:
        messages = inbox.receive(None)
    server = Server(messages.pop(0), options)

    while True:
        for message in messages:
            server.on_message(message)

        server.tick()
        messages = inbox.receive(server.conf.autoTickPeriod)


if __name__ == "__main__":
    main()
