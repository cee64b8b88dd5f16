"""Simulates `socket.socketpair`, with which event loops wake themselves. Refuses other sockets."""

from __future__ import annotations

import _socket
import errno
import os
import socket

from . import host, imports, pipes, scheduler

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, NoReturn

_initialize = socket.socket.__init__


class PairedSocket(socket.socket):
    """One end of two simulated pipes."""

    def __init__(self, real: _socket.socket, source: pipes.Pipe, sink: pipes.Pipe) -> None:
        _initialize(self, real.family, real.type, real.proto, real.detach())
        pipes.sources[self.fileno()] = source
        pipes.sinks[self.fileno()] = sink

    def send(self, data: Any, flags: int = 0) -> int:
        return pipes.write(self.fileno(), data)

    def sendall(self, data: Any, flags: int = 0) -> None:
        self.send(data)

    def sendmsg(self, buffers: Any, *options: Any) -> int:
        return pipes.writev(self.fileno(), buffers)

    def recv(self, size: int, flags: int = 0) -> bytes:
        source = pipes.sources.get(self.fileno())
        if source is None:
            raise OSError(errno.EBADF, os.strerror(errno.EBADF))

        timeout = self.gettimeout()
        if not timeout:
            return pipes.read(self.fileno(), size)

        deadline_ns = scheduler.deadline_after(timeout)
        while not source.data and not source.is_closed:
            if not scheduler.wait(source.readers, deadline_ns) and not source.data:
                raise socket.timeout("timed out")  # noqa: UP041 (another type in Python 3.9)

        return source.take(size)

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        data = self.recv(nbytes or len(buffer))
        buffer[: len(data)] = data

        return len(data)

    def shutdown(self, how: int) -> None:
        if how != socket.SHUT_RD:
            pipes.sinks[self.fileno()].close()

    def _real_close(self) -> None:
        pipes.forget(self.fileno())
        _socket.socket.close(self)

    def __del__(self) -> None:
        self._real_close()


def socketpair(*options: int) -> tuple[PairedSocket, PairedSocket]:
    left, right = _socket.socketpair(*options)
    leftward = pipes.Pipe()
    rightward = pipes.Pipe()

    return PairedSocket(left, leftward, rightward), PairedSocket(right, rightward, leftward)


def refuse_network(*arguments: object, **options: object) -> NoReturn:
    host.refuse("a real network", "nodes talk only through messages on stdin and stdout")


def patch_socket(module: Any) -> None:
    module.socket.__init__ = refuse_network
    imports.replace(
        module,
        socketpair=socketpair,
        gethostname=lambda: host.NAME,
        getfqdn=lambda name="": name or host.NAME,
        gethostbyname=_resolve,
        gethostbyname_ex=refuse_network,
        gethostbyaddr=refuse_network,
        getaddrinfo=refuse_network,
        getnameinfo=refuse_network,
    )


def _resolve(name: str) -> str:
    if name not in (host.NAME, "localhost", "127.0.0.1"):
        refuse_network()

    return "127.0.0.1"
