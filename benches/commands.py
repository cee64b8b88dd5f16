#!/usr/bin/env python3
"""Times each command of atropos on a usual input, and on ten times that input.

Prints the processor time and the peak memory of each program, and how both grow. Times are medians,
and include all child processes. The peak is that of the largest process.
"""

import argparse
import os
import re
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
GROWTH = 10
# The exit codes of `valid`, `invalid` and `unknown`.
VERDICTS = [0, 1, 3]
# Each command runs in a shell, in which `$n` is the size of its input.
VARIABLES = {"examples": str(ROOT / "examples")}

STALE_READS = "bugs/raft/reads-unconfirmed"
# The check finds the stale read only after the run, so the run has its full length.
FAILURE = (
    "raft/steady --set raft.reads=stale --set 'check.levels=[\"linearizable\"]' "
    "--set duration=${n}s"
)
HISTORY = "$(find results -name history.jsonl)"
SYNCS = "for i in \\$(seq $n); do echo \\$i >\\$i; sync \\$i; done"
STATES = "--set servers.trial_cuts=20"


@dataclass(frozen=True)
class Job:
    name: str
    command: str
    # `None` if the command has no input that can grow.
    size: int | None = None
    unit: str = ""
    # `None` allows each verdict.
    exit_code: int | None = 0
    # Makes the input. Its time and its exit code do not count.
    prepare: str = ""
    write_input: Callable[[Path, int], None] | None = None


@dataclass(frozen=True)
class Cost:
    seconds: float
    megabytes: float


def write_compose(folder: Path, services: int) -> None:
    """Each service waits for the start of three others, and has its own variables."""
    lines = ["services:"]
    for index in range(services):
        earlier = [f"s{one}" for one in range(max(0, index - 3), index)]
        health = f"healthcheck: {{ test: 'ping $V{index}' }}"
        lines.append(f"  s{index}: {{ image: app, {health}, depends_on: {earlier} }}")

    conditions = ", ".join(f"s{one}: {{ condition: service_healthy }}" for one in range(services))
    lines.append(f"  tests: {{ image: app, depends_on: {{ {conditions} }} }}")
    (folder / "compose.yaml").write_text("\n".join(lines))
    (folder / ".env").write_text("".join(f"V{one}=value\n" for one in range(100 * services)))


def write_faults(folder: Path, faults: int) -> None:
    table = "[[faults]]\nkind = 'pause'\ntarget = 0\nat = '{}ms'\nfor = '1ms'\n"
    tables = "".join(table.format(2 * index + 1) for index in range(faults))
    (folder / "faults.toml").write_text(f"protocol = 'raft'\n{tables}")


def write_server(folder: Path, _: int) -> None:
    """The server ends at each start, and a supervisor starts it again."""
    (folder / "client.sh").write_text("#!/bin/sh\nread init; sleep 99999\n")
    (folder / "servers.toml").write_text(
        "protocol = 'servers'\nnodes = 1\nclients.count = 1\n[servers]\nclient = 'client.sh'\n"
        "processes = [\"python3 -c 'import json; exit(1)'\"]\nrestart_after = '1s'\n"
    )


STEADY = "raft/steady --set duration=${n}s"
RECORD = f"atropos run {STEADY}"
BROADCAST = "-w broadcast --bin $examples/programs/broadcast/broadcast.py"
REDIS = "cp -r $examples/servers/search/. ."

JOBS = [
    Job("run", RECORD, 6, "s"),
    Job("run --timeline", f"{RECORD} --timeline", 6, "s"),
    Job("run, failing", f"atropos run {FAILURE}", 6, "s", 1),
    Job("replay", f"atropos replay {STEADY}", 1, "s"),
    Job("sweep", "atropos sweep deep/multi-paxos --seeds 0..$n", 50, "seeds"),
    Job("sweep, failing", f"atropos sweep {STALE_READS} --seeds 0..$n", 5, "seeds", 1),
    Job("sweep of one seed, failing", f"atropos sweep {FAILURE} --seeds 0..1", 6, "s", 1),
    Job("Registry::test", "$test_program raft/steady $n", 2, "seeds"),
    Job("Registry::test, failing", f"$test_program {STALE_READS} $n", 5, "seeds", 101),
    Job(
        "merge",
        "atropos merge results",
        100,
        "seeds",
        prepare="for k in 0 1; do atropos sweep deep/abd --seeds 0..$n --shard $k/2; done",
    ),
    Job("shrink", f"atropos shrink {FAILURE} --seed 0", 6, "s"),
    Job("explore", "atropos explore paxos --requests 1 --timeouts 1 --crashes 1"),
    Job(
        "explore, failing",
        "atropos explore abd --requests 2 --set nodes=3 --set 'bugs=[\"abd/tags-without-writer\"]'",
        exit_code=1,
    ),
    Job("compare", "atropos compare compare/wan3 --seeds 0..$n", 3, "seeds"),
    Job("placement", "atropos placement --servers 100 --keys $n", 20_000, "keys"),
    Job("check", f"atropos check {HISTORY}", 30, "s", prepare=RECORD),
    Job("check --html", f"atropos check {HISTORY} --html", 6, "s", prepare=RECORD),
    Job("check, failing", f"atropos check {HISTORY}", 6, "s", 1, f"atropos run {FAILURE}"),
    Job("export", f"atropos export {HISTORY} --to edn -o keys/", 30, "s", prepare=RECORD),
    Job("maelstrom test", f"atropos maelstrom test {BROADCAST} --time-limit $n", 10, "s"),
    Job("crash-test", f'atropos crash-test --run "{SYNCS}" --check true {STATES}', 200, "files"),
    Job(
        "crash-test, failing",
        f'atropos crash-test --run "{SYNCS}; echo a >last; echo done" '
        "--check '! grep -q done || test -s last'",
        5,
        "files",
        1,
    ),
    Job("sweep of Redis", "atropos sweep redis.toml --seeds 0..$n", 1, "seeds", None, REDIS),
    Job(
        "run of a server that cannot start",
        "atropos run servers.toml --set servers.ready_timeout=${n}s",
        6,
        "s",
        None,
        write_input=write_server,
    ),
    Job(
        "new servers --compose",
        "atropos new servers --compose compose.yaml",
        15,
        "services",
        write_input=write_compose,
    ),
    Job("validate", "atropos validate faults.toml", 100, "faults", write_input=write_faults),
    Job("new", "atropos new raft"),
    Job("list", "atropos list"),
    Job("explain", "atropos explain raft"),
    Job("schema", "atropos schema"),
    Job("completions", "atropos completions bash"),
    Job("man", "atropos man"),
]


def execute(command: str, folder: Path, variables: dict[str, str]) -> tuple[int, Cost]:
    with (folder / "output.txt").open("w") as output:
        shell = subprocess.Popen(
            ["bash", "-c", command], cwd=folder, env=variables, stdout=output, stderr=output
        )
    _, status, usage = os.wait4(shell.pid, 0)
    shell.returncode = os.waitstatus_to_exitcode(status)
    return shell.returncode, Cost(usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024)


def measure(job: Job, size: int, program: Path, options: argparse.Namespace) -> Cost | None:
    """Returns `None` if the command exceeds the limit of processor time."""
    costs = []
    for _ in range(options.rounds):
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            (folder / "atropos").symlink_to(program)
            variables = os.environ | VARIABLES | {"n": str(size)}
            variables["PATH"] = f"{folder}:{os.environ['PATH']}"
            variables["test_program"] = str(options.test_program)

            if job.write_input:
                job.write_input(folder, size)
            execute(job.prepare, folder, variables)

            code, cost = execute(f"ulimit -t {options.limit}; {job.command}", folder, variables)
            if cost.seconds >= options.limit - 1:
                return None
            if code not in (VERDICTS if job.exit_code is None else [job.exit_code]):
                output = (folder / "output.txt").read_text()[-2000:]
                sys.exit(f"`{job.command}` with n={size} has the exit code {code}:\n{output}")
            costs.append(cost)

    seconds = statistics.median(cost.seconds for cost in costs)
    return Cost(seconds, max(cost.megabytes for cost in costs))


def format_cells(job: Job, program: Path, options: argparse.Namespace) -> list[str]:
    sizes = [0] if job.size is None else [job.size, job.size * GROWTH]
    costs = [measure(job, size, program, options) for size in sizes]
    cells = [
        f"{cost.seconds:.2f} s, {cost.megabytes:.0f} MB" if cost else f"over {options.limit} s"
        for cost in costs
    ]

    match costs:
        case [Cost() as usual, Cost() as large]:
            time, memory = large.seconds / usual.seconds, large.megabytes / usual.megabytes
            return [*cells, f"{time:.1f}×, {memory:.1f}×"]
        case _:
            return [*cells, "", ""][:3]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="+", type=Path, help="builds of atropos")
    parser.add_argument("--only", default="", help="a regular expression for the names of rows")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--limit", type=int, default=60, help="processor seconds for a command")
    parser.add_argument(
        "--test-program",
        type=lambda path: Path(path).resolve(),
        help="the program of `cargo bench --bench registry_test --no-run`",
    )
    options = parser.parse_args()

    columns = ["command", "usual input"] + ["usual", "ten times", "growth"] * len(options.programs)
    print(f"| {' | '.join(columns)} |\n{'| --- ' * len(columns)}|")

    for job in JOBS:
        is_possible = options.test_program or "$test_program" not in job.command
        if is_possible and re.search(options.only, job.name):
            cells = [job.name, f"{job.size:,} {job.unit}" if job.size else ""]
            for program in options.programs:
                cells += format_cells(job, program.resolve(), options)
            print(f"| {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
