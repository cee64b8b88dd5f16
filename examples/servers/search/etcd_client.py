#!/usr/bin/python3 -S
"""Keeps registers or a set in etcd, or watches one key, through its JSON gateway."""

import base64
import json
from http.client import HTTPConnection
from typing import Any

from atropos_client import report_leader, serve

Message = dict[str, Any]

WATCHED_KEY = -1
ALL_KEYS = {"key": "AA==", "range_end": "AA=="}


def encode(value: int) -> str:
    return base64.b64encode(str(value).encode()).decode()


def decode(pair: Message) -> int:
    return int(base64.b64decode(pair["value"]))


class Client:
    def __init__(self, host: str) -> None:
        self.host = host
        self.connection = HTTPConnection(host, 2379, timeout=1.5)
        self.term = 0
        self.read(WATCHED_KEY)

    def post(self, path: str, body: Message) -> Message:
        self.connection.request("POST", f"/v3/{path}", json.dumps(body).encode())
        response = self.connection.getresponse()
        reply: Message = json.load(response)
        if response.status != 200:
            raise OSError(reply)
        return reply

    def read(self, key: int | None = None) -> int | list[int] | None:
        if key is None:
            return [decode(pair) for pair in self.post("kv/range", ALL_KEYS).get("kvs", [])]

        reply = self.post("kv/range", {"key": encode(key)})
        self.follow_term(int(reply["header"]["raft_term"]))
        return decode(reply["kvs"][0]) if "kvs" in reply else None

    def write(self, key: int, value: int) -> int:
        reply = self.post("kv/put", {"key": encode(key), "value": encode(value)})
        return int(reply["header"]["revision"])

    def cas(self, key: int, old: int, new: int) -> bool:
        condition = {"key": encode(key), "target": "VALUE", "value": encode(old)}
        change = {"requestPut": {"key": encode(key), "value": encode(new)}}
        return "succeeded" in self.post("kv/txn", {"compare": [condition], "success": [change]})

    def add(self, element: int) -> None:
        self.write(element, element)

    def put(self, value: int) -> int:
        return self.write(WATCHED_KEY, value)

    def watch(self, after: int) -> list[list[int]]:
        """A linearizable read says whether a change is due, so a slow watch does not look empty."""
        pairs = self.post("kv/range", {"key": encode(WATCHED_KEY)}).get("kvs", [])
        if not pairs or int(pairs[0]["mod_revision"]) <= after:
            return []

        stream = HTTPConnection(self.host, 2379, timeout=1.5)
        request = {"create_request": {"key": encode(WATCHED_KEY), "start_revision": after + 1}}
        stream.request("POST", "/v3/watch", json.dumps(request).encode())

        with stream.getresponse() as response:
            for line in response:
                if events := json.loads(line)["result"].get("events"):
                    stream.close()
                    return [[int(one["kv"]["mod_revision"]), decode(one["kv"])] for one in events]
        raise OSError("the watch has ended")

    def follow_term(self, term: int) -> None:
        if term == self.term:
            return

        self.term = term
        status = self.post("maintenance/status", {})
        for member in self.post("cluster/member/list", {})["members"]:
            if member["ID"] == status.get("leader") and "name" in member:
                report_leader(member["name"], int(status["raftTerm"]))


serve(Client)
