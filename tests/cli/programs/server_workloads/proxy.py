#!/usr/bin/env python3
"""With a role as its argument, a server. Without one, its client."""

import json
import os
import signal
import socket
import sys


def ask(host, request):
    with socket.create_connection((host, 7000), timeout=0.5) as peer:
        peer.sendall(json.dumps(request).encode() + b"\n")
        answer = json.loads(peer.makefile().readline())
    if answer == "refused":
        raise Refused("read only")
    return answer


def execute(data, kind, key=None, *values):
    if kind == "all":
        return list(data)
    if kind == "read":
        return data.get(key)
    if kind == "cas" and data.get(key) != values[0]:
        return False
    data[key] = values[-1]
    return True


def run_server(role):
    has_restarted = os.path.exists("started")
    is_broken = role == "standby" or (role in ("breaks", "rejects") and has_restarted)
    only_reads = role == "replica" or (role in ("freezes", "refuses") and has_restarted)
    os.makedirs("started", exist_ok=True)
    os.sync()

    data = {}
    for record in sorted(os.listdir("started"), key=lambda name: json.loads(name)[0]):
        execute(data, *json.loads(record)[1])

    if role == "hides" and has_restarted:
        signal.pause()

    listener = socket.create_server(("", 7000))
    while True:
        with listener.accept()[0] as peer:
            line = peer.makefile().readline()
            if line == "{}\n":
                is_ready = not (role == "rejects" and has_restarted)
                peer.sendall(json.dumps(is_ready).encode() + b"\n")
                continue
            if not line or is_broken:
                continue

            request = json.loads(line)
            is_write = request[0] in ("write", "cas")
            if is_write and only_reads:
                peer.sendall(b'"refused"\n' if role == "refuses" else b"")
                continue
            if is_write and role == "store":
                os.mkdir("started/" + json.dumps([len(os.listdir("started")), request]))
                os.sync()

            answer = execute(data, *request) if role == "store" else ask("n0", request)
            peer.sendall(json.dumps(answer).encode() + b"\n")


class Client:
    def __init__(self, host):
        self.host = host
        for one in (host, "n0"):
            if not ask(one, {}):
                raise ConnectionError("not ready")

    def add(self, element):
        ask(self.host, ["write", element, 1])

    def read(self, key=None):
        return ask(self.host, ["all"] if key is None else ["read", key])

    def write(self, key, value):
        ask(self.host, ["write", key, value])

    def cas(self, key, old, new):
        return ask(self.host, ["cas", key, old, new])


if sys.argv[1:]:
    run_server(sys.argv[1])
else:
    from atropos_client import Refused, serve

    serve(Client)
