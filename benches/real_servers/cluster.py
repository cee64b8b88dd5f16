"""Three server processes with their ports, folder and proxy, and what a system must add."""

import asyncio
import socket
import subprocess
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Protocol

from errors import BenchmarkError
from layout import MEMBERS, Layout
from proxy import HOST, Proxy

START_SECONDS_MAX = 90

# Below Linux's ephemeral ports, so no outgoing connection takes a port before its server does.
# No port is used twice, so a client of an earlier cluster cannot reach a later one.
UNUSED_PORTS = iter(range(20000, 32768))


class Client(Protocol):
    async def call(self, operation: str) -> bool:
        """Returns whether the cluster has acknowledged the operation."""

    def close(self) -> None: ...


class Cluster(ABC):
    system: str

    def __init__(self, layout: Layout, lateness_ms: list[float]) -> None:
        self.layout = layout
        self.proxy = Proxy(lateness_ms)
        self.client_ports = take_ports()
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.temporary = tempfile.TemporaryDirectory(prefix="real-servers-")
        self.folder = Path(self.temporary.name)
        self.version = ""

    @abstractmethod
    async def start(self) -> None:
        """Returns when all members serve clients, and the system's first leader leads."""

    @abstractmethod
    async def connect(self, member: int, retries: bool) -> Client:
        """Returns a new client at `member`. With `retries`, the client expects a failover."""

    @abstractmethod
    async def is_leader(self, member: int) -> bool: ...

    @abstractmethod
    async def warm_up(self) -> None:
        """Prepares the servers for a measurement of latencies."""

    def kill(self) -> None:
        for process in self.processes.values():
            process.kill()

    def close(self) -> None:
        """Does not await, so a cancellation cannot interrupt it."""
        self.kill()
        for process in self.processes.values():
            process.wait()

        self.proxy.close()
        self.temporary.cleanup()

    def spawn(self, member: int, command: list[str]) -> None:
        # A separate session keeps Ctrl-C away. The empty environment keeps the default settings.
        with (self.folder / f"{member}.log").open("wb") as log:
            self.processes[member] = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={},
                start_new_session=True,
            )

    async def wait_until(self, goal: str, is_reached: Callable[[], Awaitable[bool]]) -> None:
        deadline = time.monotonic() + START_SECONDS_MAX

        while not await is_reached():
            for member, process in self.processes.items():
                if process.poll() is not None:
                    log = (self.folder / f"{member}.log").read_text(errors="replace")
                    raise BenchmarkError(f"{self.system} {member} has exited:\n{log[-2000:]}")

            if time.monotonic() > deadline:
                raise BenchmarkError(f"{self.system} had no {goal} after {START_SECONDS_MAX} s")

            await asyncio.sleep(0.2)


def take_ports() -> list[int]:
    """Returns a free port for each member."""
    return [take_port() for _ in MEMBERS]


def take_port() -> int:
    for port in UNUSED_PORTS:
        with socket.socket() as probe:
            try:
                probe.bind((HOST, port))
            except OSError:
                continue

        return port

    raise BenchmarkError("no free port is left: use fewer trials")
