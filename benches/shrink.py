#!/usr/bin/env python3
"""Shrinks a failing seed of each of 40 planted bugs, and prints the table results/reference/shrink.csv.

    cargo build --release
    benches/shrink.py target/release > results/reference/shrink.csv

Each shrunk file runs ten times in an empty folder, and must fail with the kind of failure of the original run.
"""

import csv
import json
import pathlib
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile

# The shrinker was not tuned with these seeds.
SEEDS = "4000000000..4000100000"
BUGS = """
    abd/acknowledges-before-sync abd/amnesia abd/reads-without-write-back
    multi-paxos/adopts-first-value multi-paxos/mixes-ballots multi-paxos/reads-unconfirmed
    multi-paxos/repeats-commands multi-paxos/snapshot-drops-accepted multi-paxos/leaves-gaps
    paxos/accepts-below-promise paxos/ignores-failed-sync paxos/promise-not-persisted paxos/reuses-ballots
    primary-secondary/abandons-dropped primary-secondary/acknowledges-before-drop primary-secondary/forgets-epoch
    primary-secondary/ignores-refusal primary-secondary/keeps-divergent-tail primary-secondary/reads-unfenced
    raft/changes-before-noop raft/commits-old-terms raft/counts-old-votes raft/fixed-timeout
    raft/lease-ignores-drift raft/reads-before-noop raft/snapshot-discards-suffix raft/truncates-always
    raft/vote-not-persisted raft/votes-by-length raft/joint-counts-union
    sharded/abandons-move sharded/reads-before-noop
    two-phase-commit/keeps-late-locks two-phase-commit/read-only-votes-early
    zookeeper/counts-truncated-acks zookeeper/replays-without-snapshot zookeeper-failover/compares-unfenced-logs
    arangodb/promotes-stale-follower arangodb/sync-delays-takeover aerospike/skips-unreplicated-record
""".split()
SIZES = ["faults", "operations", "events"]
PINS = ["pinned_deliveries", "pinned_draws"]


def call(command, folder, code):
    """Returns the last JSON object that the command prints."""
    ended = subprocess.run([*map(str, command), "--json"], cwd=folder, capture_output=True, text=True)
    if ended.returncode != code:
        sys.exit(f"{command} exited with {ended.returncode}, not {code}:\n{ended.stderr}")
    return json.loads(ended.stdout.splitlines()[-1])


def find_failure_kind(folder):
    """Returns the kind of the failure that the sweep in the folder found, such as `election-safety/two-leaders`."""
    [sweep] = folder.rglob("sweep.json")
    return json.loads(sweep.read_text())["kinds"][0]["failure_kind"]


def count_cpu_seconds():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(bug, program, folder):
    protocol = bug.split("/")[0]
    scenario = [f"deep/{protocol}", "--set", "swarm.version=1", "--set", f'bugs=["{bug}"]']
    failure = call([program, "sweep", *scenario, "--seeds", SEEDS, "--max-failures", 1, "--threads", 1], folder, 1)
    kind = find_failure_kind(folder)
    before = count_cpu_seconds()
    report = call([program, "shrink", *scenario, "--seed", failure["seed"], "--threads", 1], folder, 0)
    row = {"bug": bug, "seed": failure["seed"], "check": kind.split("/")[0]}
    row |= {f"{run}_{size}": report[run][size] for run in ["original", "shrunk"] for size in SIZES}
    row |= {"explicit_faults": str(report["explicit_faults"]).lower(), "runs": report["runs"]}
    row |= {"wall_seconds": round(report["wall_seconds"], 1), "cpu_seconds": round(count_cpu_seconds() - before, 1)}
    empty = folder / "empty"
    empty.mkdir()
    shutil.copy(folder / report["file"], empty)
    runs = [call([program, "run", "scenario.toml"], empty, 0) for _ in range(10)]
    reproduced = sum((report["kind"], run["verdict"], run["digest"]) == (kind, "invalid", report["digest"]) for run in runs)
    row |= {"reproduced_of_10": reproduced, "failing_of_100_other_seeds": report["ablation"]["failing_seeds"]}
    return row | {pins: report["shrunk"][pins] for pins in PINS} | {"scenario": scenario[0]}


def main():
    rows = []
    for bug in BUGS:
        with tempfile.TemporaryDirectory() as folder:
            rows.append(measure(bug, pathlib.Path(sys.argv[1]).resolve() / "atropos", pathlib.Path(folder)))
        print(f"{len(rows)} of {len(BUGS)}: {bug}", file=sys.stderr)
    writer = csv.DictWriter(sys.stdout, rows[0], lineterminator="\n")
    writer.writeheader()
    writer.writerows(rows)
    numbers = [column for column, value in rows[0].items() if not isinstance(value, str)]
    medians = {column: statistics.median(row[column] for row in rows if row[column] is not None) for column in numbers}
    medians["share_of_events"] = statistics.median(row["shrunk_events"] / row["original_events"] for row in rows)
    print("medians:", ", ".join(f"{name} {value:.4g}" for name, value in medians.items()), file=sys.stderr)
    limits = {"shrunk_faults": 2, "shrunk_operations": 10, "share_of_events": 0.1}
    if any(medians[name] > limit for name, limit in limits.items()):
        sys.exit(f"a median exceeds its limit: {limits}")
    if any(row["shrunk_faults"] > 10 for row in rows):
        sys.exit("a shrunk scenario has more than 10 faults")
    if any(row["reproduced_of_10"] < 10 for row in rows):
        sys.exit("a shrunk scenario does not always reproduce its failure")


if __name__ == "__main__":
    main()
