#!/usr/bin/env python3
"""Correct: after `fork`, both processes have the same epoll set (epoll(7))."""

import os
import select
import socket

listener = socket.create_server(("127.0.0.1", 0))
client = socket.create_connection(listener.getsockname())
events = select.epoll()

# A child that leaves the set alone does not matter.
if os.fork() == 0:
    os._exit(0)
os.wait()
events.register(client, select.EPOLLOUT)
assert len(events.poll(1)) == 1
print("one process has used the set", flush=True)

if os.fork() == 0:
    events.unregister(client)
    os._exit(0)
os.wait()
assert events.poll(0) == []
