#!/usr/bin/python3 -S
"""The client of `etcd.py` for servers inside atropos. Each request of the workload `unique-ids` is one operation.

Usage: etcd_client.py OPERATION DEADLINE_MS MEMBER..., with the member of each client.
"""

import json
import socket
import sys
import time
from typing import Any

KEY = "a2V5"
REQUESTS = {"write": ("kv/put", {"key": KEY, "value": KEY}), "read": ("kv/range", {"key": KEY})}

init = json.loads(input())
hosts = init["hosts"]
streams: dict[str, Any] = {}


def post(host: str, path: str, request: dict[str, str]) -> dict[str, Any]:
    """Returns an empty response after an error, and raises TimeoutError at the deadline."""
    body = json.dumps(request)
    head = f"POST /v3/{path} HTTP/1.0\r\nConnection: keep-alive\r\nContent-Length: {len(body)}"

    try:
        stream = streams.pop(host, None)
        seconds = int(sys.argv[2]) / 1000
        stream = stream or socket.create_connection((host, 2379), seconds).makefile("rwb")
        stream.write(f"{head}\r\n\r\n{body}".encode())
        stream.flush()

        headers = b"".join(iter(lambda: stream.readline().removeprefix(b"\r\n"), b""))
        if b" 200 " in headers and b"Content-Length: " in headers:
            size = int(headers.split(b"Content-Length: ")[1].split()[0])
            response = dict(json.loads(stream.read(size)))
            streams[host] = stream
            return response
    except TimeoutError:
        raise
    except (OSError, ValueError):
        pass
    return {}


def repeat(host: str, path: str, request: dict[str, str]) -> dict[str, Any]:
    while True:
        try:
            return post(host, path, request)
        except TimeoutError:
            pass


def place_leader() -> bool:
    """Returns whether all members follow the first one. If not, one client asks for a handover."""
    statuses = [repeat(host, "maintenance/status", {}) for host in hosts]
    if not all(statuses):
        return False

    wanted = statuses[0]["header"]["member_id"]
    for host, status in zip(hosts, statuses, strict=True):
        if init["client"] == 0 and status.get("leader") == status["header"]["member_id"] != wanted:
            repeat(host, "maintenance/transfer-leadership", {"targetID": wanted})

    return all(status.get("leader") == wanted for status in statuses)


while not place_leader():
    time.sleep(0.3)
print('{"type": "init_ok"}', flush=True)

own = hosts[int(sys.argv[3 + init["client"]])]
for number, _ in enumerate(sys.stdin):
    response = {"type": "generate_ok", "id": [init["client"], number]}
    is_acknowledged = repeat(own, *REQUESTS[sys.argv[1]])
    print(json.dumps(response if is_acknowledged else {"type": "error", "code": 13}), flush=True)
