#!/usr/bin/env python3
"""Explores five protocols within large bounds, without and with each of their planted bugs.

Prints results/reference/explore.csv. Each counterexample must fail in `atropos run`.
"""

import argparse
import csv
import json
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

COLUMNS = ["protocol", "options", "bug", "verdict", "states", "seconds", "check", "steps"]

FIFO = "--set network.fifo=true"

# Each finishes within a minute on two cores.
LARGEST_BOUNDS = {
    "paxos": [f"--requests 2 --crashes 1 --instant-syncs {FIFO}"],
    "abd": [f"--requests 2 --crashes 1 {FIFO}"],
    "two-phase-commit": [f"--requests 2 --timeouts 1 --crashes 1 --set clients.count=1 {FIFO}"],
    "raft": [f"--requests 1 --timeouts 2 --crashes 1 --instant-syncs {FIFO}"],
    "epaxos": [
        f"--requests 1 --crashes 1 {FIFO}",
        f"--requests 2 --instant-syncs --set clients.cas=0 {FIFO}",
    ],
}

Result = dict[str, Any]


def call(atropos: Path, arguments: list[str], folder: str) -> Result:
    ended = subprocess.run(
        [atropos, *arguments, "--json"], cwd=folder, capture_output=True, text=True, check=False
    )
    if not ended.stdout:
        sys.exit(f"{arguments} has exited with {ended.returncode}:\n{ended.stderr}")

    result: Result = json.loads(ended.stdout)
    return result


def explore(atropos: Path, protocol: str, options: str, bug: str, folder: str) -> Result:
    """Returns a row. `bug` is empty for the correct protocol."""
    planted = ["--set", f"bugs={bug}"] if bug else []
    found = call(atropos, ["explore", protocol, *options.split(), *planted, "--for", "2m"], folder)
    counterexample = found["counterexample"]

    if (
        counterexample
        and call(atropos, ["run", counterexample["file"]], folder)["verdict"] != "invalid"
    ):
        sys.exit(f"the counterexample of {bug} does not fail in a run")

    return {
        "protocol": protocol,
        "options": options,
        "bug": bug,
        "verdict": found["verdict"],
        "states": found["states"],
        "seconds": f"{found['wall_seconds']:.1f}",
        "check": counterexample and counterexample["check"],
        "steps": counterexample and len(counterexample["steps"]),
    }


def may_have_effect(atropos: Path, protocol: str, bug: str, options: str) -> bool:
    """atropos warns of a bug that needs another setting, a command or another fault."""
    arguments = [
        "explore",
        protocol,
        *options.split(),
        "--set",
        f"bugs={bug}",
        "--for",
        "1ms",
        "-q",
    ]

    with tempfile.TemporaryDirectory() as folder:
        ended = subprocess.run([atropos, *arguments], cwd=folder, capture_output=True, check=False)
    return not bug or not ended.stderr


def list_rows(atropos: Path, protocol: str, folder: str) -> Iterator[Result]:
    """A bug gets the next bounds only if the earlier ones have no violation."""
    bugs = [bug["name"] for bug in call(atropos, ["list", "bugs"], folder)["bugs"]]

    for bug in ["", *(bug for bug in bugs if bug.startswith(f"{protocol}/"))]:
        for options in filter(
            partial(may_have_effect, atropos, protocol, bug), LARGEST_BOUNDS[protocol]
        ):
            row = explore(atropos, protocol, options, bug, folder)
            yield row

            if row["verdict"] == "invalid":
                break


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("atropos", type=Path, help="a release build")
    parser.add_argument("--protocol", action="append", choices=list(LARGEST_BOUNDS))
    arguments = parser.parse_args()

    table = csv.DictWriter(sys.stdout, COLUMNS, lineterminator="\n")
    table.writeheader()

    with tempfile.TemporaryDirectory() as folder:
        for protocol in arguments.protocol or LARGEST_BOUNDS:
            for row in list_rows(arguments.atropos.resolve(), protocol, folder):
                table.writerow(row)
                sys.stdout.flush()


if __name__ == "__main__":
    main()
