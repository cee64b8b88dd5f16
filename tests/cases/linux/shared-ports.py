#!/usr/bin/env python3
"""Correct: sockets can share a port, but no two connections their addresses. Exits with 0 on Linux."""

import ctypes
import errno
import socket


def create(kind: int) -> socket.socket:
    one = socket.socket(type=kind)
    one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    return one


listener = socket.create_server(("127.0.0.1", 0))
first, second = create(socket.SOCK_STREAM), create(socket.SOCK_STREAM)
first.bind(("127.0.0.1", 0))
second.bind(first.getsockname())
results = [one.connect_ex(listener.getsockname()) for one in (first, second)]
assert results == [0, errno.EADDRNOTAVAIL], results

# The socket that was bound last gets the datagrams of each sender.
later, earlier = create(socket.SOCK_DGRAM), create(socket.SOCK_DGRAM)
earlier.bind(("127.0.0.1", 0))
later.bind(earlier.getsockname())
later.settimeout(1)
for _ in range(4):
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        sender.sendto(b"a", earlier.getsockname())
    assert later.recv(1) == b"a"

six = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
of_ipv4 = bytes([socket.AF_INET, 0, 0, 0, 127, 0, 0, 1]) + bytes(8)
assert ctypes.CDLL(None).bind(six.fileno(), of_ipv4, len(of_ipv4)) == -1
