#!/usr/bin/env python3
"""Compares the speed of sweeps in two builds of atropos, and with one and two threads.

The builds take turns, so that a change of the machine's load affects both. Each figure is the median
of the rounds. The script fails if the builds give a seed different digests.
"""

import argparse
import csv
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

# Each sweep takes about a second.
SEEDS = {
    "hunt/raft": 400,
    "hunt/multi-paxos": 300,
    "hunt/primary-secondary": 500,
    "hunt/sharded": 160,
    "swarm/raft-members": 80,
    "raft/leader-partition": 10,
}


@dataclass
class Sweep:
    cpu_seconds: float
    wall_seconds: float
    digests: list[str]


def count_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run_sweep(binary: Path, scenarios: Path, name: str, threads: int) -> Sweep:
    with tempfile.TemporaryDirectory() as folder:
        # A sweep records its failing seeds beside the scenario file.
        file = shutil.copy(scenarios / f"{name}.toml", folder)
        command = [str(binary.resolve()), "sweep", file, "--seeds", f"0..{SEEDS[name]}"]
        command += ["--threads", str(threads), "--quiet"]

        cpu_before = count_cpu_seconds()
        start = time.perf_counter()
        result = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        wall_seconds = time.perf_counter() - start
        cpu_seconds = count_cpu_seconds() - cpu_before

        table = next(Path(folder).rglob("sweep.csv"), None)
        if table is None:
            sys.exit(f"{binary} has not swept {name}:\n{result.stderr}")

        with table.open(newline="") as rows:
            return Sweep(cpu_seconds, wall_seconds, [row["digest"] for row in csv.DictReader(rows)])


def compare(before: Path, after: Path, scenarios: Path, name: str, rounds: int) -> str:
    rates, gains, gains_of_threads = [], [], []
    for _ in range(rounds):
        old = run_sweep(before, scenarios, name, threads=1)
        new = run_sweep(after, scenarios, name, threads=1)
        parallel = run_sweep(after, scenarios, name, threads=2)
        if not old.digests == new.digests == parallel.digests:
            sys.exit(f"the digests of {name} differ, so the sweeps did different work")

        rates.append(len(new.digests) / new.cpu_seconds)
        gains.append(old.cpu_seconds / new.cpu_seconds)
        gains_of_threads.append(new.wall_seconds / parallel.wall_seconds)

    rate, gain, gain_of_threads = map(statistics.median, [rates, gains, gains_of_threads])
    return f"| `{name}` | {rate:.1f} | {gain:.2f} | {gain_of_threads:.2f} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("before", type=Path, help="the earlier binary")
    parser.add_argument("after", type=Path, help="the later binary")
    parser.add_argument(
        "--scenarios", type=Path, default=Path(__file__).parent.parent / "scenarios"
    )
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()

    if arguments.rounds < 1:
        parser.error("--rounds must be at least 1")
    for file in [
        arguments.before,
        arguments.after,
        *(arguments.scenarios / f"{name}.toml" for name in SEEDS),
    ]:
        if not file.is_file():
            parser.error(f"{file} is not a file")

    print("| scenario | seeds per CPU second | times the earlier build | two threads, times one |")
    print("| --- | --- | --- | --- |")
    for name in SEEDS:
        print(
            compare(arguments.before, arguments.after, arguments.scenarios, name, arguments.rounds),
            flush=True,
        )


if __name__ == "__main__":
    main()
