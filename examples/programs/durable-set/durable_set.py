#!/usr/bin/env python3
"""A grow-only set for Maelstrom's g-set that survives crashes.

A node makes an element durable before it acknowledges the `add`. It sends its set to the other
nodes twice a second. They keep these elements only in memory, because the first node repeats them.

With `--ack-early`, a node acknowledges before the write is durable, and a crash can lose it.
"""

from __future__ import annotations

import argparse
import json
import sys
import threading
import time
from typing import Any

import atropos

GOSSIP_INTERVAL_SECONDS = 0.5

# Maelstrom's error code for a request that may or may not take effect.
INDEFINITE = 13

Json = dict[str, Any]


class Node:
    def __init__(self, acks_early: bool) -> None:
        self.acks_early = acks_early
        self.node_id = ""
        self.peers: list[str] = []

        # Guards `elements` and stdout.
        self.lock = threading.RLock()

        # A torn record was never durable, so it was never acknowledged. Bit rot is not tolerated.
        self.elements = {record for record in atropos.records() if record is not atropos.DAMAGED}

    def on_message(self, message: Json) -> None:
        body = message["body"]

        if body["type"] == "init":
            self.on_init(message)
        elif body["type"] == "add":
            self.on_add(message)
        elif body["type"] == "read":
            self.reply(message, {"type": "read_ok", "value": self.list_elements()})
        elif body["type"] == "gossip":
            self.insert(body["elements"])

    def on_init(self, request: Json) -> None:
        self.node_id = request["body"]["node_id"]
        self.peers = [peer for peer in request["body"]["node_ids"] if peer != self.node_id]

        self.reply(request, {"type": "init_ok"})
        threading.Thread(target=self.gossip, daemon=True).start()

    def on_add(self, request: Json) -> None:
        element = request["body"]["element"]

        try:
            if self.acks_early:
                atropos.write(element)
            else:
                atropos.persist(element)
        except OSError as error:
            self.reply(request, {"type": "error", "code": INDEFINITE, "text": str(error)})
            return

        self.insert([element])
        self.reply(request, {"type": "add_ok"})
        atropos.moment("acknowledged")

    def gossip(self) -> None:
        while True:
            time.sleep(GOSSIP_INTERVAL_SECONDS)

            for peer in self.peers:
                self.send(peer, {"type": "gossip", "elements": self.list_elements()})

    def insert(self, elements: list[int]) -> None:
        with self.lock:
            self.elements.update(elements)

    def list_elements(self) -> list[int]:
        with self.lock:
            return sorted(self.elements)

    def reply(self, request: Json, body: Json) -> None:
        self.send(request["src"], {**body, "in_reply_to": request["body"]["msg_id"]})

    def send(self, destination: str, body: Json) -> None:
        with self.lock:
            print(json.dumps({"src": self.node_id, "dest": destination, "body": body}), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--ack-early",
        action="store_true",
        help="Acknowledge an element before it is durable (a planted bug)",
    )
    node = Node(parser.parse_args().ack_early)

    for line in sys.stdin:
        node.on_message(json.loads(line))


if __name__ == "__main__":
    main()
