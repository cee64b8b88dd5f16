#!/usr/bin/env python3
"""Correct: a busy connection works among idle sockets, and one with a high number outlasts `exec`."""

import os
import resource
import select
import socket
import sys

HIGH = 1_500

if sys.argv[1:]:
    inherited = socket.socket(fileno=HIGH)
    assert inherited.recv(9) == b"last"
    assert inherited.recv(9) == b""
    sys.exit()

resource.setrlimit(resource.RLIMIT_NOFILE, (2_048, 2_048))
listener = socket.create_server(("127.0.0.1", 0))
poller = select.epoll()

idle = [socket.socket(type=socket.SOCK_DGRAM) for _ in range(1_200)]
for one in idle:
    poller.register(one, select.EPOLLIN)

client = socket.create_connection(listener.getsockname())
server, _ = listener.accept()
poller.register(server, select.EPOLLIN)

for one in idle[:100]:
    one.close()
    client.send(b"a")
    assert poller.poll() == [(server.fileno(), select.EPOLLIN)]
    assert server.recv(9) == b"a"

client.send(b"last")
os.dup2(server.fileno(), HIGH)
os.execv(sys.executable, [sys.executable, __file__, "again"])
