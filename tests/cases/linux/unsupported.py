#!/usr/bin/env python3
"""Asks for what Linux has and a simulated host lacks. The log must name each attempt."""

import contextlib
import resource
import socket

IP_RECVTTL = 12

resource.setrlimit(resource.RLIMIT_FSIZE, (1_000, 1_000))
resource.setrlimit(resource.RLIMIT_NOFILE, (20, 20))

udp = socket.socket(type=socket.SOCK_DGRAM)
with contextlib.suppress(OSError):
    udp.setsockopt(socket.IPPROTO_IP, IP_RECVTTL, 1)
with contextlib.suppress(OSError):
    udp.sendto(b"a", socket.MSG_MORE, ("127.0.0.1", 7000))
