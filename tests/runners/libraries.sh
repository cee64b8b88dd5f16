#!/usr/bin/env bash
# Checks the verdicts of the examples pysyncobj and durable-set on a few seeds.
# Usage: tests/runners/libraries.sh ATROPOS
set -euo pipefail

atropos=$(realpath "${1:?usage: libraries.sh ATROPOS}")
examples=$(realpath "$(dirname "$0")/../../examples/programs")

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export TMPDIR=$work

python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check \
    --requirement "$examples/pysyncobj/requirements.txt"

# Usage: expect FAILED_CHECKS SCENARIO SEEDS [OPTION...]
# FAILED_CHECKS names the checks that are not valid in some seed. If it is empty, all are valid.
expect() {
    local expected=$1
    local scenario=$2
    local seeds=$3
    shift 3

    local status=0
    "$atropos" sweep "$examples/$scenario" --seeds "$seeds" --json \
        --set "program.interpreter=\"$work/venv/bin/python\"" \
        --out "$work/results" "$@" \
        >"$work/runs.jsonl" 2>"$work/report.txt" || status=$?

    local expected_status=0
    if [[ -n $expected ]]; then
        expected_status=1
    fi

    local found
    found=$(list_failed_checks <"$work/runs.jsonl")
    if [[ $status != "$expected_status" || $found != "$expected" ]]; then
        cat "$work/report.txt" >&2
        echo "$scenario: expected exit code $expected_status and failed checks [$expected]," \
            "found $status and [$found]" >&2
        exit 1
    fi

    echo "$scenario, seeds $seeds: failed checks [$found], as expected"
}

list_failed_checks() {
    python3 -c '
import json
import sys

failed = set()
for line in sys.stdin:
    for check in json.loads(line).get("checks", []):
        if check["verdict"] != "valid":
            failed.add(check["name"])

print(*sorted(failed))
'
}

expect "" pysyncobj/random-faults.toml 0..2
expect "" pysyncobj/leader-faults.toml 0..2
expect "" pysyncobj/crashes.toml 0..2
expect linearizability pysyncobj/snapshots.toml 0..6

expect "" durable-set/crashes.toml 0..3
expect workload durable-set/crashes.toml 0..2 --set 'program.arguments=["--ack-early"]'
