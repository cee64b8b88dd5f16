"""The schedule of a measurement: which clusters run at which time.

Starting servers keeps all cores busy, so it never overlaps with a measured interval. Each round
first starts its clusters, and then runs their experiments side by side.
"""

import asyncio
import selectors
import signal
import statistics
import sys
import time
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, closing

from cluster import Cluster
from etcd import EtcdCluster, find_etcd
from experiments import measure_series, run_trial
from java import build_java_command
from layout import NO_DELAY, Layout
from load import Load, LoadMeter
from measurements import Measurement, MeasurementWriter
from workload import FIRST_LEADER, SERIES
from zookeeper import ZooKeeperCluster
from zookeeper_clients import ClientProcess

# Clusters of each system in a round.
TRIALS_OF_ROUND_MAX = 5

# Between the trials of a system, so that its elections seldom compete for a core.
STAGGER_SECONDS = 2.0

# For compilers and disks to finish what the start of the servers has caused.
SETTLE_SECONDS = 1.0


def measure(layout: Layout, systems: list[str], signals: list[str], trials: int) -> None:
    """Prints the CSV. Raises CancelledError after a signal, when all servers have ended."""
    if "etcd" in systems:
        find_etcd()
    if "zookeeper" in systems:
        build_java_command("off")

    async def run() -> None:
        task = asyncio.current_task()
        assert task
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            asyncio.get_running_loop().add_signal_handler(number, task.cancel)

        with closing(Schedule(systems)) as schedule:
            for one in dict.fromkeys([NO_DELAY, layout]):
                await schedule.measure_latencies(one)

            for signal_name in signals:
                for done in range(0, trials, TRIALS_OF_ROUND_MAX):
                    count = min(TRIALS_OF_ROUND_MAX, trials - done)
                    await schedule.measure_outages(layout, signal_name, count)

    # `epoll` rounds each timeout up to a millisecond, which would lengthen every delay.
    def create_loop() -> asyncio.AbstractEventLoop:
        return asyncio.SelectorEventLoop(selectors.SelectSelector())

    with asyncio.Runner(loop_factory=create_loop) as runner:
        runner.run(run())


class Schedule:
    def __init__(self, systems: list[str]) -> None:
        self.systems = systems
        self.started_at = time.monotonic()
        self.output = MeasurementWriter(sys.stdout)
        self.lateness_ms: list[float] = []
        self.zookeeper_clients = ClientProcess() if "zookeeper" in systems else None

    def close(self) -> None:
        if self.zookeeper_clients:
            self.zookeeper_clients.close()

    async def measure_latencies(self, layout: Layout) -> None:
        async with self.start_clusters(layout, 1) as clusters:
            for cluster in clusters:
                await cluster.warm_up()
            await asyncio.sleep(SETTLE_SECONDS)

            async with asyncio.TaskGroup() as tasks:
                for cluster in clusters:
                    tasks.create_task(self.record_latencies(cluster))

    async def measure_outages(self, layout: Layout, signal_name: str, trials: int) -> None:
        async with self.start_clusters(layout, trials) as clusters, asyncio.TaskGroup() as tasks:
            await asyncio.sleep(SETTLE_SECONDS)

            for cluster in clusters:
                tasks.create_task(self.record_trial(cluster, signal_name))
                await asyncio.sleep(STAGGER_SECONDS / len(self.systems))

    @asynccontextmanager
    async def start_clusters(self, layout: Layout, count: int) -> AsyncIterator[list[Cluster]]:
        """Yields `count` clusters of each system. The systems alternate."""
        self.log(f"starting {3 * count * len(self.systems)} servers with delays of {layout} ms")

        with ExitStack() as cleanup:
            clusters = [
                cleanup.enter_context(closing(self.create_cluster(system, layout)))
                for system in self.systems * count
            ]

            # etcd comes last: its short timeouts could expire while the JVMs start.
            for system in sorted(self.systems, reverse=True):
                async with asyncio.TaskGroup() as tasks:
                    for cluster in clusters:
                        if cluster.system == system:
                            tasks.create_task(cluster.start())

            yield clusters

    def create_cluster(self, system: str, layout: Layout) -> Cluster:
        if system == "etcd":
            return EtcdCluster(layout, self.lateness_ms)

        assert self.zookeeper_clients
        return ZooKeeperCluster(layout, self.lateness_ms, self.zookeeper_clients)

    async def record_latencies(self, cluster: Cluster) -> None:
        for series in SERIES[cluster.system]:
            meter = LoadMeter(self.lateness_ms)
            latencies_ms = await measure_series(cluster, series)
            load = meter.read()

            for member, samples_ms in latencies_ms.items():
                self.record(cluster, series.name, member, samples_ms, load)

    async def record_trial(self, cluster: Cluster, signal_name: str) -> None:
        meter = LoadMeter(self.lateness_ms)
        trial = await run_trial(cluster, signal_name)
        load = meter.read()
        cluster.kill()

        leader = FIRST_LEADER[cluster.system]
        self.record(cluster, signal_name, leader, [trial.outage_ms], load, trial.next_leader)

    def record(
        self,
        cluster: Cluster,
        experiment: str,
        member: int,
        samples_ms: list[float],
        load: Load,
        next_leader: int | None = None,
    ) -> None:
        measurement = Measurement(
            system=cluster.system,
            version=cluster.version,
            layout=cluster.layout,
            experiment=experiment,
            member=member,
            samples=len(samples_ms),
            value_ms=statistics.median(samples_ms),
            next_leader="" if next_leader is None else str(next_leader),
            lateness_p50_ms=load.lateness_p50_ms,
            lateness_p99_ms=load.lateness_p99_ms,
            busy_percent=load.busy_percent,
        )
        self.output.write(measurement)
        self.log(
            f"{cluster.system}, {experiment} at {member}: {measurement.value_ms:.1f} ms "
            f"(cores {load.busy_percent:.0f} % busy)"
        )

    def log(self, text: str) -> None:
        print(f"{time.monotonic() - self.started_at:4.0f} s  {text}", file=sys.stderr)
