"""An ensemble of ZooKeeper with the timers of its sample configuration."""

import asyncio
import re
from itertools import permutations

from cluster import Cluster, take_port, take_ports
from errors import BenchmarkError
from java import build_java_command
from layout import MEMBERS, Layout
from proxy import HOST, Route
from workload import FIRST_LEADER
from zookeeper_clients import ClientProcess, Session

SERVER_CLASS = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
SETTINGS = ["tickTime=2000", "initLimit=10", "syncLimit=5", "admin.enableServer=false"]

WARM_UP_SESSIONS_OF_MEMBER = 20
WARM_UP_SECONDS = 4


class ZooKeeperCluster(Cluster):
    system = "zookeeper"

    def __init__(self, layout: Layout, lateness_ms: list[float], clients: ClientProcess) -> None:
        super().__init__(layout, lateness_ms)
        self.clients = clients

    async def start(self) -> None:
        await self.configure()
        leader = FIRST_LEADER[self.system]

        async def is_leader_running() -> bool:
            return await self.read_status(leader) != ""

        # All logs are empty, so the highest id wins every election in which it takes part.
        self.spawn_server(leader)
        await self.wait_until("running server", is_leader_running)
        for member in MEMBERS:
            if member != leader:
                self.spawn_server(member)

        await self.wait_until("leader with two followers", self.is_serving)

    async def configure(self) -> None:
        """Gives each server its own list of peers, whose addresses are ports of the proxy."""
        quorum_ports, election_ports = take_ports(), take_ports()

        # For each source and target, the quorum port and the election port.
        ports = {pair: (take_port(), take_port()) for pair in permutations(MEMBERS, 2)}
        for (source, target), (quorum_port, election_port) in ports.items():
            delay_ms = self.layout.delay_ms(source, target)
            await self.proxy.listen(quorum_port, QuorumRoute(quorum_ports[target], delay_ms))

            way_back = (election_ports[source], ports[target, source][1])
            route = ElectionRoute(election_ports[target], delay_ms, *way_back)
            await self.proxy.listen(election_port, route)

        for member in MEMBERS:
            folder = self.folder / str(member)
            ports[member, member] = (quorum_ports[member], election_ports[member])

            lines = [*SETTINGS, f"dataDir={folder}", f"clientPortAddress={HOST}"]
            lines.append(f"clientPort={self.client_ports[member]}")
            for peer in MEMBERS:
                quorum_port, election_port = ports[member, peer]
                lines.append(f"server.{peer}={HOST}:{quorum_port}:{election_port}")

            folder.mkdir()
            (folder / "myid").write_text(str(member))
            (folder / "zoo.cfg").write_text("\n".join(lines))

    def spawn_server(self, member: int) -> None:
        settings = self.folder / str(member) / "zoo.cfg"
        self.spawn(member, [*build_java_command("error"), SERVER_CLASS, str(settings)])

    async def is_serving(self) -> bool:
        statuses = [await self.read_status(member) for member in MEMBERS]
        version = re.search(r"version: ([\d.]+)", statuses[0])
        self.version = version[1] if version else ""
        return all("Mode: " in status for status in statuses)

    async def is_leader(self, member: int) -> bool:
        return "Mode: leader" in await self.read_status(member)

    async def read_status(self, member: int) -> str:
        try:
            async with asyncio.timeout(5):
                reader, writer = await asyncio.open_connection(HOST, self.client_ports[member])
                try:
                    writer.write(b"srvr")
                    return (await reader.read()).decode()
                finally:
                    writer.close()
        except OSError:
            return ""

    async def connect(self, member: int, retries: bool) -> Session:
        others = [port for port in self.client_ports if port != self.client_ports[member]]
        session = self.clients.create_session()

        if not await session.open([self.client_ports[member], *(others if retries else [])]):
            raise BenchmarkError(f"zookeeper {member} has not accepted a session")

        return session

    async def warm_up(self) -> None:
        """Lets the JVMs compile the paths of all operations."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + WARM_UP_SECONDS

        async def work(member: int) -> None:
            session = await self.connect(member, retries=False)
            while loop.time() < deadline:
                await session.call("write")
                await session.call("sync-read")
            await session.call("close")

        async with asyncio.TaskGroup() as tasks:
            for member in MEMBERS * WARM_UP_SESSIONS_OF_MEMBER:
                tasks.create_task(work(member))


class QuorumRoute(Route):
    """A follower can connect before the new leader listens.

    `Learner` repeats a refused `connect`, but a reset would send it back to the election. So the
    proxy repeats the attempts in its place.
    """

    connect_attempts = 5
    connect_pause_seconds = 0.1


class ElectionRoute(Route):
    """The greeting names the address at which the target calls back. That must be the proxy."""

    def __init__(self, port: int, delay_ms: float, source_port: int, proxy_port: int) -> None:
        super().__init__(port, delay_ms)
        self.source_address = f"{HOST}:{source_port}".encode()
        self.proxy_address = f"{HOST}:{proxy_port}".encode()

    def rewrite_greeting(self, data: bytes) -> bytes:
        # All ports have five digits, so the length field stays correct.
        assert self.source_address in data, "the call back would bypass the proxy"
        return data.replace(self.source_address, self.proxy_address, 1)
