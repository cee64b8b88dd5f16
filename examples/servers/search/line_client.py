#!/usr/bin/python3 -S
"""Keeps a set or a map in a library. `line_server.py` has the protocol."""

import socket
from typing import Any

from atropos_client import pad, report_leader, serve, unpad


class Client:
    def __init__(self, host: str) -> None:
        self.stream = socket.create_connection((host, 7000), 2).makefile("rw")

    def ask(self, request: str) -> list[str]:
        print(request, file=self.stream, flush=True)
        line = self.stream.readline()
        if not line.endswith("\n") or not line.startswith("ok"):
            raise OSError(line or "the connection has ended")

        words = line.split()[1:]
        if words and words[0].startswith("leader="):
            report_leader(words.pop(0).removeprefix("leader="))
        return words

    def write(self, key: int, value: int) -> None:
        self.ask(f"put {key} {pad(value)}")

    def delete(self, key: int) -> None:
        self.ask(f"delete {key}")

    def scan(self) -> dict[str, Any]:
        pairs = (word.split("=", 1) for word in self.ask("scan"))
        return {key: unpad(text) for key, text in pairs}

    def add(self, element: int) -> None:
        self.write(element, element)

    def read(self) -> list[Any]:
        return list(self.scan().values())


serve(Client, supports=["value_bytes", "requests_in_flight"])
