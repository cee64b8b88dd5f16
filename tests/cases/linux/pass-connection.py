#!/usr/bin/env python3
"""Correct: a master passes a connection to its worker, and closes its own copy. Exits with 0 on Linux."""

import os
import socket
import time

master, worker = socket.socketpair()
if os.fork() == 0:
    time.sleep(0.01)
    os.write(socket.recv_fds(worker, 1, 1)[1][0], b"hello")
    os._exit(0)
listener = socket.create_server(("127.0.0.1", 0))
client = socket.create_connection(listener.getsockname())
connection = listener.accept()[0]
socket.send_fds(master, [b"x"], [connection.fileno()])
connection.close()
os.wait()
assert client.recv(9) == b"hello"


def pass_new_connection() -> socket.socket:
    """Returns the other end of a connection that only a message holds."""
    peer = socket.create_connection(listener.getsockname(), timeout=1)
    with listener.accept()[0] as own:
        socket.send_fds(master, [b"x"], [own.fileno()])
    return peer


# The connection ends if its message is read without room for descriptors, or is never read.
client = pass_new_connection()
worker.recv(1)
assert client.recv(9) == b""

client = pass_new_connection()
worker.close()
assert client.recv(9) == b""
