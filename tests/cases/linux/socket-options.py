#!/usr/bin/env python3
"""Correct: `SO_RCVLOWAT` delays reads (socket(7)), and `TCP_INFO` has the state (tcp(7))."""

import errno
import select
import socket
import threading
import time

ESTABLISHED, FIN_WAIT2, CLOSE_WAIT, LISTEN = 1, 5, 8, 10


def read_state(one: socket.socket) -> int:
    return one.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 104)[0]


listener = socket.create_server(("127.0.0.1", 0))
sender = socket.create_connection(listener.getsockname())
receiver, _ = listener.accept()
assert [read_state(listener), read_state(sender)] == [LISTEN, ESTABLISHED]

receiver.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, 4)
sender.sendall(b"ab")
assert select.select([receiver], [], [], 0.1)[0] == []
assert receiver.recv(9, socket.MSG_DONTWAIT) == b"ab"

sender.sendall(b"cd")
threading.Timer(0.1, sender.sendall, [b"efgh"]).start()
assert receiver.recv(9) == b"cdefgh"

sender.shutdown(socket.SHUT_WR)
time.sleep(0.1)
assert [read_state(sender), read_state(receiver)] == [FIN_WAIT2, CLOSE_WAIT]

assert sender.getsockopt(socket.IPPROTO_IP, socket.IP_TTL) == 64
for level, name, value, code in [
    (socket.IPPROTO_TCP, 999, 1, errno.ENOPROTOOPT),
    (socket.IPPROTO_IP, socket.IP_TTL, 300, errno.EINVAL),
]:
    try:
        sender.setsockopt(level, name, value)
        raise SystemExit(f"the option {name} is accepted")
    except OSError as error:
        assert error.errno == code, error

# A server of DNS asks at which address a datagram has arrived (ip(7)).
IP_PKTINFO = 8
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
udp.bind(("127.0.0.1", 0))
udp.sendto(b"a", ("127.0.0.1", udp.getsockname()[1]))
assert udp.recvmsg(9, 99)[1] == [(0, IP_PKTINFO, bytes([1, 0, 0, 0, 127, 0, 0, 1, 127, 0, 0, 1]))]
