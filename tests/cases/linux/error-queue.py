#!/usr/bin/env python3
"""Prints what a socket learns of a closed port. Linux and a host must print the same."""

import errno
import select
import socket
import sys

IP_RECVERR = (socket.IPPROTO_IP, 11)
IPV6_RECVERR = (socket.IPPROTO_IPV6, 25)


def attempt(call, *arguments):
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def poll(udp, milliseconds=0):
    events = select.poll()
    events.register(udp, select.POLLIN)
    return [occurred for _, occurred in events.poll(milliseconds)]


def refuse_datagrams(family, host, option):
    # A socket that is connected to itself keeps its port from other tests, and takes no datagram.
    closed = socket.socket(family, socket.SOCK_DGRAM)
    closed.bind((host, 0))
    address = closed.getsockname()
    closed.connect(address)

    udp = socket.socket(family, socket.SOCK_DGRAM)
    udp.setsockopt(*option, 1)

    def send(data):
        udp.sendto(data, address)
        print("=", poll(udp, 5_000))

    def take_error(size):
        data, control, flags, sender = udp.recvmsg(size, 100, socket.MSG_ERRQUEUE)
        return len(data), data[:5], control, flags, sender == address

    print("=", attempt(take_error, 100))
    send(b"first")
    print("=", attempt(udp.recv, 100), poll(udp))
    send(bytes(2_000))
    print("=", attempt(udp.sendto, b"lost", address))

    print("=", take_error(3), udp.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR))
    print("=", take_error(2_000), poll(udp), attempt(take_error, 100))

    send(b"last")
    udp.setsockopt(*option, 0)
    print("=", attempt(take_error, 100), attempt(udp.recv, 100), poll(udp))


refuse_datagrams(socket.AF_INET, "127.0.0.1", IP_RECVERR)
if "ipv6" in sys.argv:
    refuse_datagrams(socket.AF_INET6, "::1", IPV6_RECVERR)
    refuse_datagrams(socket.AF_INET6, "::ffff:127.0.0.1", IP_RECVERR)

# The queue of errors is not that of the data.
listener = socket.create_server(("127.0.0.1", 0))
client = socket.create_connection(listener.getsockname())
server, _ = listener.accept()
client.send(b"data")
print("=", poll(server, 5_000), attempt(server.recv, 9, socket.MSG_ERRQUEUE), server.recv(9))
