#!/usr/bin/env python3
"""With a role as its argument, a server. Without one, its client."""

import json
import os
import socket
import sys


def ask(host, request):
    with socket.create_connection((host, 7000), timeout=0.5) as peer:
        peer.sendall(json.dumps(request).encode() + b"\n")
        return json.loads(peer.makefile().readline())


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
    is_broken = role == "standby" or (role == "breaks" and os.path.exists("started"))
    os.makedirs("started", exist_ok=True)
    os.sync()

    data = {}
    listener = socket.create_server(("", 7000))
    while True:
        with listener.accept()[0] as peer:
            line = peer.makefile().readline()
            if line and not is_broken:
                request = json.loads(line)
                answer = execute(data, *request) if role == "store" else ask("n0", request)
                peer.sendall(json.dumps(answer).encode() + b"\n")


class Client:
    def __init__(self, host):
        self.host = host
        for one in (host, "n0"):
            socket.create_connection((one, 7000), timeout=0.5).close()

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
    from atropos_client import serve

    serve(Client)
