"""Judges one run for glomers.sh, and prints its row of the table.

Reads the output of `atropos maelstrom test --json` from stdin. Exits with 1, and gives the reasons
on stderr, if the run does not meet the expectations.
"""

import argparse
import json
import sys
from typing import Any

Json = dict[str, Any]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("challenge")
    parser.add_argument("program")
    parser.add_argument("exit_code", type=int)
    parser.add_argument("--violates", metavar="CHECK", help="expect only this check to fail")
    parser.add_argument(
        "--targets",
        nargs=3,
        type=int,
        metavar=("MESSAGES", "MEDIAN_MS", "MAX_MS"),
        help="expect lower messages per operation and stable latencies",
    )
    return parser.parse_args()


def describe_expectation(arguments: argparse.Namespace) -> str:
    if arguments.violates:
        return f"invalid: {arguments.violates}"
    if arguments.targets:
        return "valid; below {} messages, {} ms, {} ms".format(*arguments.targets)
    return "valid"


def list_failed_checks(run: Json) -> list[str]:
    return [check["name"] for check in run["checks"] if check["verdict"] != "valid"]


def format_row(run: Json, arguments: argparse.Namespace) -> str:
    verdict = run["verdict"]
    if list_failed_checks(run):
        verdict += ": " + ", ".join(list_failed_checks(run))

    messages = run["program"]["messages_per_operation"]["servers"]
    latency = run["program"]["stable_latency_ms"]

    cells = [
        arguments.challenge,
        f"`{arguments.program}`",
        verdict,
        describe_expectation(arguments),
        str(sum(run["operations"].values())),
        f"{messages:.2f}",
        f"{latency['p50']:.0f}, {latency['max']:.0f}" if latency else "",
        f"{run['sim_seconds']:.1f}",
        f"{run['wall_seconds']:.1f}",
    ]
    return "| " + " | ".join(cells) + " |"


def find_wrong_outcome(run: Json, arguments: argparse.Namespace) -> list[str]:
    found = (arguments.exit_code, run["verdict"], list_failed_checks(run))
    expected = (1, "invalid", [arguments.violates]) if arguments.violates else (0, "valid", [])

    if found == expected:
        return []
    return [f"exit code, verdict and failed checks are {found}, expected {expected}"]


def find_missed_targets(run: Json, targets: list[int]) -> list[str]:
    latency = run["program"]["stable_latency_ms"]
    if latency is None:
        return ["the run has no stable latencies"]

    figures = {
        "messages per operation": run["program"]["messages_per_operation"]["servers"],
        "median stable latency in ms": latency["p50"],
        "maximum stable latency in ms": latency["max"],
    }
    return [
        f"{name}: {figure}, expected less than {target}"
        for (name, figure), target in zip(figures.items(), targets)
        if figure >= target
    ]


def main() -> int:
    arguments = parse_arguments()
    output = sys.stdin.read()

    if output:
        run = json.loads(output)
        print(format_row(run, arguments), flush=True)

        problems = find_wrong_outcome(run, arguments)
        if arguments.targets:
            problems += find_missed_targets(run, arguments.targets)
    else:
        problems = [f"atropos printed no result, and exited with {arguments.exit_code}"]

    for problem in problems:
        print(f"{arguments.challenge}, {arguments.program}: {problem}", file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
