#!/usr/bin/python3 -S
"""Keeps each register in a key of etcd, through its JSON gateway.

With `--serializable`, a member answers reads from its own copy.
"""

import base64
import io
import json
import socket
import sys
import time
from typing import Any

Message = dict[str, Any]

init = json.loads(input())
hosts = init["hosts"]
host = init["host"]
stream: io.BufferedRWPair | None = None
seen_term = reported_term = 0


def say(message: Message) -> None:
    print(json.dumps(message), flush=True)


def encode(value: int) -> str:
    return base64.b64encode(str(value).encode()).decode()


def post(path: str, body: Message) -> Message:
    """The gateway needs little of HTTP, and `http.client` would slow each run."""
    assert stream
    text = json.dumps(body)
    head = f"POST /v3/{path} HTTP/1.0\r\nConnection: keep-alive\r\nContent-Length: {len(text)}"
    stream.write(f"{head}\r\n\r\n{text}".encode())
    stream.flush()

    status = stream.readline()
    size = -1
    while line := stream.readline().strip():
        if line.lower().startswith(b"content-length:"):
            size = int(line.split()[1])

    reply: Message = json.loads(stream.read(size))
    if b" 200 " not in status:
        raise OSError(reply)
    return reply


def execute(request: Message) -> Message:
    global seen_term

    key = encode(request["key"])

    if request["type"] == "read":
        reply = post("kv/range", {"key": key, "serializable": "--serializable" in sys.argv})
        value = int(base64.b64decode(reply["kvs"][0]["value"])) if "kvs" in reply else None
        response = {"type": "read_ok", "value": value}
    elif request["type"] == "write":
        reply = post("kv/put", {"key": key, "value": encode(request["value"])})
        response = {"type": "write_ok"}
    else:
        condition = {"key": key, "target": "VALUE", "value": encode(request["from"])}
        change = {"requestPut": {"key": key, "value": encode(request["to"])}}
        reply = post("kv/txn", {"compare": [condition], "success": [change]})
        response = {"type": "cas_ok"} if "succeeded" in reply else {"type": "error", "code": 22}

    seen_term = int(reply["header"]["raft_term"])
    return response


def report_leader() -> None:
    """Lets a fault hit the leader."""
    global reported_term

    status = post("maintenance/status", {})
    for member in post("cluster/member/list", {})["members"]:
        if member["ID"] == status.get("leader") and "name" in member:
            reported_term = int(status["raftTerm"])
            say({"type": "leader", "host": member["name"], "term": reported_term})


def call(request: Message) -> Message:
    """After the error 11, the request has had no effect. After 13, it may have had one."""
    global host, stream

    code = 11
    try:
        stream = stream or socket.create_connection((host, 2379), timeout=1).makefile("rwb")
        if seen_term > reported_term:
            report_leader()

        code = 13
        return execute(request)
    except (OSError, ValueError) as error:
        stream = None
        host = hosts[(hosts.index(host) + 1) % len(hosts)]
        return {"type": "error", "code": code, "text": repr(error)}


while call({"type": "read", "key": -1})["type"] == "error":
    time.sleep(0.1)
say({"type": "init_ok"})

for line in sys.stdin:
    say(call(json.loads(line)))
