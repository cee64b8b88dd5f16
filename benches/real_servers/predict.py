"""Runs atropos, and derives latencies and outages from `ops.csv` as `measure` does."""

import csv
import math
import os
import statistics
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from errors import BenchmarkError
from layout import Layout
from scenarios import (
    STARTED_SECONDS,
    describe_series,
    describe_server_series,
    describe_server_trial,
    describe_trial,
)
from workload import Series, find_outage

# A run with only writes has the verdict `unknown`.
EXIT_CODES_OF_RESULT = (0, 3)

# A write that was under way at the signal can still be acknowledged within this time.
IN_FLIGHT_SECONDS = 1


class Predictor:
    def __init__(self, binary: str, seeds: int, folder: Path, runs_servers: bool) -> None:
        self.runs_servers = runs_servers
        self.binary = binary
        self.seeds = seeds
        self.folder = folder

    def predict_latencies(self, system: str, layout: Layout, series: Series) -> dict[int, float]:
        """Returns the median at each member, in ms."""
        text = describe_series(system, layout, series)
        if self.runs_servers:
            text = describe_server_series(layout, series)

        scenario = self.save(system, layout, series.name, text)
        latencies_ms: dict[int, list[float]] = {member: [] for member in series.members}

        for operation in self.run(scenario, seed=0):
            if int(operation["invoke_ns"]) / 1e9 > STARTED_SECONDS:
                client = int(operation["process"]) % len(series.members)
                latencies_ms[series.members[client]].append(float(operation["latency_ms"]))

        if not all(latencies_ms.values()):
            raise BenchmarkError(f"a client of {scenario.name} has completed no operation")

        return {member: statistics.median(values) for member, values in latencies_ms.items()}

    def predict_outages(self, system: str, layout: Layout, signal_name: str) -> list[float]:
        """Returns the outage of each seed in ms, which is infinite without a recovery."""
        text = describe_trial(system, layout, signal_name)
        if self.runs_servers:
            text = describe_server_trial(layout, signal_name)

        scenario = self.save(system, layout, signal_name, text)

        def predict(seed: int) -> float:
            acknowledged_at = [int(one["return_ns"]) / 1e9 for one in self.run(scenario, seed)]
            if max(acknowledged_at, default=0) < STARTED_SECONDS + IN_FLIGHT_SECONDS:
                return math.inf

            return 1000 * find_outage(acknowledged_at, STARTED_SECONDS)

        with ThreadPoolExecutor(os.cpu_count()) as pool:
            return list(pool.map(predict, range(self.seeds)))

    def save(self, system: str, layout: Layout, experiment: str, text: str) -> Path:
        name = f"{system} {layout} {experiment}".lower().replace(" ", "-").replace("/", "-")
        print(f"predicting {name}", file=sys.stderr)

        scenario = self.folder / f"{name}.toml"
        scenario.write_text(text)
        return scenario

    def run(self, scenario: Path, seed: int) -> list[dict[str, str]]:
        """Returns the acknowledged operations."""
        with tempfile.TemporaryDirectory(prefix="real-servers-") as out:
            command = [self.binary, "run", str(scenario), "--seed", str(seed), "--out", out]
            result = subprocess.run(command, capture_output=True, text=True, check=False)

            tables = list(Path(out).rglob("ops.csv"))
            if result.returncode not in EXIT_CODES_OF_RESULT or not tables:
                output = result.stdout + result.stderr
                raise BenchmarkError(f"seed {seed} of {scenario.name} has failed:\n{output}")

            with tables[0].open() as table:
                return [row for row in csv.DictReader(table) if row["outcome"] == "ok"]
