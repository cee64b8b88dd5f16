"""Sessions of ZooKeeper's Java client, which all run in one process of `Clients.java`."""

import asyncio
import itertools
import os
import subprocess
from contextlib import suppress
from pathlib import Path

from errors import BenchmarkError
from java import build_java_command

EXITED = "the process of the ZooKeeper clients has exited"


class ClientProcess:
    def __init__(self) -> None:
        self.process = subprocess.Popen(
            [*build_java_command("off"), str(Path(__file__).with_name("Clients.java"))],
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,
        )
        assert self.process.stdin and self.process.stdout
        self.requests = self.process.stdin
        self.responses = self.process.stdout

        self.ids = itertools.count()
        self.pending: dict[int, asyncio.Future[bool]] = {}
        self.partial_line = b""
        asyncio.get_running_loop().add_reader(self.responses, self.on_readable)

    def create_session(self) -> "Session":
        return Session(self, next(self.ids))

    def send(self, command: str) -> int:
        """Returns the id of the request."""
        request = next(self.ids)
        try:
            self.requests.write(f"{request} {command}\n".encode())
        except BrokenPipeError as error:
            raise BenchmarkError(EXITED) from error

        return request

    async def call(self, command: str) -> bool:
        request = self.send(command)
        self.pending[request] = asyncio.get_running_loop().create_future()
        try:
            return await self.pending[request]
        finally:
            del self.pending[request]

    def on_readable(self) -> None:
        data = os.read(self.responses.fileno(), 65536)
        if not data:
            asyncio.get_running_loop().remove_reader(self.responses)
            for waiting in self.pending.values():
                if not waiting.done():
                    waiting.set_exception(BenchmarkError(EXITED))

        *lines, self.partial_line = (self.partial_line + data).split(b"\n")
        for line in lines:
            request, result = line.split()
            response = self.pending.get(int(request))
            if response and not response.done():
                response.set_result(result == b"ok")

    def close(self) -> None:
        asyncio.get_running_loop().remove_reader(self.responses)
        self.process.kill()
        self.process.wait()
        self.requests.close()
        self.responses.close()


class Session:
    def __init__(self, process: ClientProcess, number: int) -> None:
        self.process = process
        self.number = number

    async def open(self, ports: list[int]) -> bool:
        """Connects to the first port. The client moves to the others in a random order."""
        return await self.call("open " + " ".join(str(port) for port in ports))

    async def call(self, operation: str) -> bool:
        return await self.process.call(f"{self.number} {operation}")

    def close(self) -> None:
        with suppress(BenchmarkError):
            self.process.send(f"{self.number} close")
