"""A cluster of etcd with its default timers, and a client of its JSON gateway."""

import asyncio
import base64
import json
import random
import re
import shutil
from typing import Any

from cluster import Cluster, take_ports
from errors import BenchmarkError
from layout import MEMBERS, Layout
from proxy import HOST, Route
from workload import FIRST_LEADER, LONG_DEADLINE_SECONDS

TICK_SECONDS = 0.1

KEY = base64.b64encode(b"key").decode()
REQUESTS = {
    "write": ("kv/put", {"key": KEY, "value": KEY}),
    "read": ("kv/range", {"key": KEY}),
}


def find_etcd() -> str:
    path = shutil.which("etcd")
    if path is None:
        raise BenchmarkError("`etcd` is not on the PATH: install the package etcd-server")

    return path


class EtcdCluster(Cluster):
    system = "etcd"

    async def start(self) -> None:
        peer_ports, proxy_ports = take_ports(), take_ports()
        peers = ",".join(f"{member}={url(proxy_ports[member])}" for member in MEMBERS)

        for member in MEMBERS:
            route = PeerRoute(self.layout, member, peer_ports[member], proxy_ports)
            await self.proxy.listen(proxy_ports[member], route)

        # Members that start together tick together, which makes split votes more likely.
        for member in random.sample(MEMBERS, len(MEMBERS)):
            await asyncio.sleep(random.uniform(0, TICK_SECONDS))

            command = [find_etcd(), "--name", str(member), "--initial-cluster", peers]
            command += ["--data-dir", str(self.folder / str(member))]
            command += ["--listen-peer-urls", url(peer_ports[member])]
            command += ["--initial-advertise-peer-urls", url(proxy_ports[member])]
            command += ["--listen-client-urls", url(self.client_ports[member])]
            command += ["--advertise-client-urls", url(self.client_ports[member])]
            self.spawn(member, command)

        await self.wait_until("leader in the right place", self.place_leader)

    async def place_leader(self) -> bool:
        """Returns whether all members follow the first leader. If not, asks for a handover."""
        statuses = [await self.ask(member, "maintenance/status", {}) for member in MEMBERS]
        if not all(statuses):
            return False

        self.version = statuses[0]["version"]
        wanted = statuses[FIRST_LEADER[self.system]]["header"]["member_id"]

        for member, status in enumerate(statuses):
            if status.get("leader") == status["header"]["member_id"] != wanted:
                await self.ask(member, "maintenance/transfer-leadership", {"targetID": wanted})

        return all(status.get("leader") == wanted for status in statuses)

    async def connect(self, member: int, retries: bool) -> "EtcdClient":
        deadline_seconds = self.layout.retry_ms() / 1000 if retries else LONG_DEADLINE_SECONDS
        return EtcdClient(self.client_ports[member], deadline_seconds)

    async def is_leader(self, member: int) -> bool:
        status = await self.ask(member, "maintenance/status", {})
        return bool(status) and status.get("leader") == status["header"]["member_id"]

    async def warm_up(self) -> None:
        for member in MEMBERS:
            await self.ask(member, *REQUESTS["write"])

    async def ask(self, member: int, path: str, request: dict[str, str]) -> dict[str, Any]:
        """Returns an empty response after an error."""
        client = await self.connect(member, retries=False)
        try:
            return await client.post(path, request)
        except TimeoutError:
            return {}
        finally:
            client.close()


class PeerRoute(Route):
    """All peers reach a member through one URL, so only a header names the source.

    Health probes lack this header. They get the longest delay of the target.
    """

    def __init__(self, layout: Layout, target: int, port: int, proxy_ports: list[int]) -> None:
        self.delays_ms = {
            url(proxy_ports[source]).encode(): layout.delay_ms(source, target)
            for source in MEMBERS
            if source != target
        }
        super().__init__(port, max(self.delays_ms.values()))

    def find_delay_ms(self, data: bytes) -> float | None:
        header = re.search(rb"\r\nX-Peerurls: (\S+)", data)
        return self.delays_ms[header[1]] if header else None


class EtcdClient:
    """Stays with one member. After its deadline, it repeats the request on a new connection."""

    def __init__(self, port: int, deadline_seconds: float) -> None:
        self.port = port
        self.deadline_seconds = deadline_seconds
        self.streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def call(self, operation: str) -> bool:
        while True:
            try:
                return bool(await self.post(*REQUESTS[operation]))
            except TimeoutError:
                self.close()

    async def post(self, path: str, request: dict[str, str]) -> dict[str, Any]:
        """Returns an empty response after an error, and raises TimeoutError at the deadline."""
        body = json.dumps(request)
        head = f"POST /v3/{path} HTTP/1.1\r\nHost: {HOST}\r\nContent-Length: {len(body)}\r\n\r\n"

        async with asyncio.timeout(self.deadline_seconds):
            try:
                self.streams = self.streams or await asyncio.open_connection(HOST, self.port)
                reader, writer = self.streams
                writer.write((head + body).encode())

                headers = await reader.readuntil(b"\r\n\r\n")
                length = re.search(rb"\r\nContent-Length: (\d+)", headers)
                if headers.startswith(b"HTTP/1.1 200") and length:
                    return dict(json.loads(await reader.readexactly(int(length[1]))))
            except (OSError, asyncio.IncompleteReadError):
                pass

        self.close()
        return {}

    def close(self) -> None:
        if self.streams:
            self.streams[1].close()
            self.streams = None


def url(port: int) -> str:
    return f"http://{HOST}:{port}"
