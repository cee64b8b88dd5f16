"""One series of latencies, and one trial of an outage, on a running cluster."""

import asyncio
import math
import random
import signal
import time
from collections.abc import AsyncIterator, Callable
from contextlib import ExitStack, asynccontextmanager
from dataclasses import dataclass

from cluster import Client, Cluster
from errors import BenchmarkError
from layout import MEMBERS
from workload import (
    FIRST_LEADER,
    OUTAGE_SECONDS_MAX,
    THINK_MS_MAX,
    THINK_MS_MIN,
    Series,
    find_outage,
)

SAMPLES_OF_CLIENT_MIN = 50
SERIES_SECONDS_MAX = 180

# Clients write for this long before the signal, and after the recovery.
LEAD_IN_SECONDS_MIN = 1.0
LEAD_IN_SECONDS_MAX = 2.0
LEAD_OUT_SECONDS = 0.5


@dataclass(frozen=True)
class Operation:
    invoked_at: float
    acknowledged_at: float


@dataclass(frozen=True)
class Trial:
    # Infinite if the cluster has not recovered.
    outage_ms: float
    next_leader: int | None


async def measure_series(cluster: Cluster, series: Series) -> dict[int, list[float]]:
    """Returns the latencies at each member, in ms."""
    async with run_clients(cluster, series, retries=False) as histories:

        def is_complete() -> bool:
            return all(len(history) >= SAMPLES_OF_CLIENT_MIN for history in histories)

        if not await wait_for(is_complete, SERIES_SECONDS_MAX):
            raise BenchmarkError(f"{cluster.system} does not acknowledge `{series.name}`")

    await check_leader(cluster)

    latencies_ms: dict[int, list[float]] = {member: [] for member in series.members}
    for member, history in zip(series.members, histories, strict=True):
        latencies_ms[member] += [1000 * (one.acknowledged_at - one.invoked_at) for one in history]

    return latencies_ms


async def run_trial(cluster: Cluster, signal_name: str) -> Trial:
    leader = FIRST_LEADER[cluster.system]
    process = cluster.processes[leader]

    async with run_clients(cluster, Series("write", "write"), retries=True) as histories:
        if not await wait_for(lambda: all(histories), OUTAGE_SECONDS_MAX):
            raise BenchmarkError(f"{cluster.system} acknowledges no writes before the signal")

        await check_leader(cluster)
        await asyncio.sleep(random.uniform(LEAD_IN_SECONDS_MIN, LEAD_IN_SECONDS_MAX))

        signal_at = time.monotonic()
        process.send_signal(signal.Signals[f"SIG{signal_name}"])
        if signal_name != "STOP":
            await wait_for(lambda: process.poll() is not None, OUTAGE_SECONDS_MAX)

        # Only a new leader can commit a write that begins after the old one has ceased to run.
        await asyncio.sleep(0.05)
        down_at = time.monotonic()

        def has_recovered() -> bool:
            return any(history[-1].invoked_at > down_at for history in histories)

        if not await wait_for(has_recovered, OUTAGE_SECONDS_MAX):
            return Trial(math.inf, None)

        await asyncio.sleep(LEAD_OUT_SECONDS)

    acknowledged_at = [one.acknowledged_at for history in histories for one in history]
    leaders = [one for one in MEMBERS if one != leader and await cluster.is_leader(one)]
    return Trial(1000 * find_outage(acknowledged_at, signal_at), leaders[0] if leaders else None)


@asynccontextmanager
async def run_clients(
    cluster: Cluster, series: Series, retries: bool
) -> AsyncIterator[list[list[Operation]]]:
    """Runs new clients in the background, and yields the acknowledged operations of each."""
    histories: list[list[Operation]] = [[] for _ in series.members]

    with ExitStack() as cleanup:
        clients = []
        for member in series.members:
            clients.append(await cluster.connect(member, retries))
            cleanup.callback(clients[-1].close)

        async with asyncio.TaskGroup() as group:
            tasks = [
                group.create_task(repeat(client, series.operation, history))
                for client, history in zip(clients, histories, strict=True)
            ]
            yield histories

            for task in tasks:
                task.cancel()


async def repeat(client: Client, operation: str, history: list[Operation]) -> None:
    while True:
        await asyncio.sleep(random.uniform(THINK_MS_MIN, THINK_MS_MAX) / 1000)

        invoked_at = time.monotonic()
        if await client.call(operation):
            history.append(Operation(invoked_at, time.monotonic()))


async def wait_for(condition: Callable[[], bool], timeout_seconds: float) -> bool:
    deadline = time.monotonic() + timeout_seconds
    while not condition() and time.monotonic() < deadline:
        await asyncio.sleep(0.05)

    return condition()


async def check_leader(cluster: Cluster) -> None:
    leader = FIRST_LEADER[cluster.system]
    if not await cluster.is_leader(leader):
        raise BenchmarkError(
            f"{cluster.system} {leader} does not lead, although it got no signal: "
            "repeat the benchmark on idle cores"
        )
