#!/usr/bin/python3 -S
"""Keeps registers, a set or a map in etcd, or watches one key, through its JSON gateway."""

import base64
import json
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from typing import Any

from atropos_client import pad, report_leader, serve, unpad

Message = dict[str, Any]

WATCHED_KEY = -1
ALL_KEYS = {"key": "AA==", "range_end": "AA=="}

REQUEST_SECONDS = 1.5
# A stream outlasts an outage of its member, but must notice a host that has lost its power.
STREAM_SECONDS = 10


def encode(value: int | str) -> str:
    return base64.b64encode(str(value).encode()).decode()


def decode(pair: Message) -> Any:
    return unpad(base64.b64decode(pair.get("value", "")))


class Client:
    def __init__(self, host: str) -> None:
        self.host = host
        self.connection = HTTPConnection(host, 2379, timeout=REQUEST_SECONDS)
        self.term = 0
        self.read(WATCHED_KEY)

    def post(self, path: str, body: Message) -> Message:
        self.connection.request("POST", f"/v3/{path}", json.dumps(body).encode())
        response = self.connection.getresponse()
        reply: Message = json.load(response)
        if response.status != 200:
            raise OSError(reply)
        return reply

    def read(self, key: int | None = None) -> Any:
        if key is None:
            return list(self.scan().values())

        reply = self.post("kv/range", {"key": encode(key)})
        self.follow_term(int(reply["header"]["raft_term"]))
        return decode(reply["kvs"][0]) if "kvs" in reply else None

    def scan(self) -> dict[bytes, Any]:
        pairs = self.post("kv/range", ALL_KEYS).get("kvs", [])
        return {base64.b64decode(pair["key"]): decode(pair) for pair in pairs}

    def write(self, key: int, value: int) -> int:
        reply = self.post("kv/put", {"key": encode(key), "value": encode(pad(value))})
        return int(reply["header"]["revision"])

    def delete(self, key: int) -> None:
        self.post("kv/deleterange", {"key": encode(key)})

    def cas(self, key: int, old: int, new: int) -> bool:
        condition = {"key": encode(key), "target": "VALUE", "value": encode(pad(old))}
        change = {"requestPut": {"key": encode(key), "value": encode(pad(new))}}
        return "succeeded" in self.post("kv/txn", {"compare": [condition], "success": [change]})

    def add(self, element: int) -> None:
        self.write(element, element)

    def put(self, value: int) -> int:
        return self.write(WATCHED_KEY, value)

    def watch(self, after: int) -> list[list[Any]]:
        """A linearizable read says whether a change is due, so a slow watch does not look empty."""
        pairs = self.post("kv/range", {"key": encode(WATCHED_KEY)}).get("kvs", [])
        if not pairs or int(pairs[0]["mod_revision"]) <= after:
            return []
        return next(self.watch_batches(after, REQUEST_SECONDS))

    def stream(self, after: int) -> Iterator[list[Any]]:
        for events in self.watch_batches(after, STREAM_SECONDS):
            yield from events

    def watch_batches(self, after: int, timeout: float) -> Iterator[list[list[Any]]]:
        # The gateway refuses a batch of more than 4 MiB, unless it comes in fragments.
        watch = {"key": encode(WATCHED_KEY), "start_revision": after + 1, "fragment": True}
        request = {"create_request": watch}

        with closing(HTTPConnection(self.host, 2379, timeout=timeout)) as connection:
            connection.request("POST", "/v3/watch", json.dumps(request).encode())
            for line in connection.getresponse():
                if events := json.loads(line)["result"].get("events"):
                    yield [[int(one["kv"]["mod_revision"]), decode(one["kv"])] for one in events]
        raise OSError("the watch has ended")

    def follow_term(self, term: int) -> None:
        if term == self.term:
            return

        self.term = term
        status = self.post("maintenance/status", {})
        for member in self.post("cluster/member/list", {})["members"]:
            if member["ID"] == status.get("leader") and "name" in member:
                report_leader(member["name"], int(status["raftTerm"]))


serve(Client, supports=["value_bytes", "requests_in_flight", "open_streams"])
