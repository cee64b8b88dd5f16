#!/usr/bin/env python3
"""Measures how soon `atropos sweep deep/PROTOCOL` finds each planted bug.

Prints results/reference/deep.csv. Each search has its own seeds, one thread, and a limit of
processor time. A seed counts only if it passes without the bug.
"""

import argparse
import csv
import json
import os
import resource
import statistics
import subprocess
import sys
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

COLUMNS = [
    "bug",
    "searches",
    "found",
    "median_seeds",
    "median_cpu_seconds",
    "most_cpu_seconds",
    "caught_by",
]

# No seed from here on was used to tune the scenarios.
FIRST_SEED = 7_000_000_000
SEEDS_OF_SEARCH = 1_000_000


@dataclass
class Search:
    """A search that has missed its bug has no `check`, and infinite costs."""

    seeds: float
    cpu_seconds: float
    check: str | None


def list_bugs(binary: str) -> list[str]:
    schema = json.loads(subprocess.check_output([binary, "schema"]))
    return list(schema["properties"]["bugs"]["items"]["enum"])


def run_with_limit(command: list[str], cpu_seconds: int) -> tuple[int, float]:
    """Returns the exit code and the processor time."""
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
    resource.prlimit(process.pid, resource.RLIMIT_CPU, (cpu_seconds, cpu_seconds))

    errors = process.stderr.read().decode() if process.stderr else ""
    _, status, usage = os.wait4(process.pid, 0)
    code = os.waitstatus_to_exitcode(status)
    if code == 2:
        sys.exit(errors)

    return code, usage.ru_utime + usage.ru_stime


def search(options: argparse.Namespace, bug: str, first_seed: int) -> Search:
    scenario = options.scenario or f"deep/{bug.split('/')[0]}"
    with tempfile.TemporaryDirectory() as folder:
        common = [scenario, "--quiet", "--out", folder]
        sweep = [options.binary, "sweep", *common, "--threads", "1"]
        sweep += ["--seeds", f"{first_seed}..{first_seed + SEEDS_OF_SEARCH}"]
        sweep += ["--max-failures", "1", "--set", f'bugs=["{bug}"]']
        sweep += ["--guided"] if options.guided else []

        code, cpu_seconds = run_with_limit(sweep, options.limit)
        if code != 1:
            return Search(float("inf"), float("inf"), None)

        with next(Path(folder).rglob("sweep.csv")).open() as table:
            rows = list(csv.DictReader(table))
        index, failure = next(item for item in enumerate(rows) if item[1]["verdict"] == "invalid")

        without_bug = [options.binary, "run", *common, "--seed", failure["seed"]]
        if run_with_limit(without_bug, options.limit)[0] == 1:
            print(f"{scenario} --seed {failure['seed']} fails without a bug", file=sys.stderr)
            return Search(float("inf"), float("inf"), None)

    return Search(index + 1, cpu_seconds, failure["failing_check"])


def measure(options: argparse.Namespace, bug: str) -> list[str]:
    first_seeds = [options.first_seed + nth * SEEDS_OF_SEARCH for nth in range(options.searches)]
    searches = [search(options, bug, seed) for seed in first_seeds]
    checks = Counter(one.check for one in searches if one.check)
    times = [one.cpu_seconds for one in searches]

    def format_cost(cost: float, digits: int) -> str:
        return "missed" if cost == float("inf") else f"{cost:.{digits}f}"

    return [
        bug,
        str(len(searches)),
        str(checks.total()),
        format_cost(statistics.median_high(one.seeds for one in searches), 0),
        format_cost(statistics.median_high(times), 2),
        format_cost(max(times), 2),
        "; ".join(f"{check} {count}" for check, count in sorted(checks.items())),
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build, such as target/release/atropos")
    parser.add_argument("bugs", nargs="*", help="bugs, or prefixes such as raft/ (default: all)")
    parser.add_argument("--scenario", help="default: deep/PROTOCOL")
    parser.add_argument("--guided", action="store_true")
    parser.add_argument("--searches", type=int, default=5)
    parser.add_argument("--limit", type=int, default=60, help="processor seconds of a search")
    parser.add_argument("--first-seed", type=int, default=FIRST_SEED)
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    options = parser.parse_intermixed_args()

    planted = list_bugs(options.binary)
    bugs = []
    for name in options.bugs or [""]:
        is_prefix = name == "" or name.endswith("/")
        bugs += [bug for bug in planted if bug.startswith(name)] if is_prefix else [name]

    table = csv.writer(sys.stdout, lineterminator="\n")
    table.writerow(COLUMNS)
    with ThreadPoolExecutor(options.jobs) as pool:
        for row in pool.map(lambda bug: measure(options, bug), bugs):
            table.writerow(row)
            sys.stdout.flush()


if __name__ == "__main__":
    main()
