#!/usr/bin/env bash
# Counts the instructions of deep searches in two builds of atropos, with all threads and the results.
#
# Usage: benches/sweep_instructions.sh BEFORE AFTER [SCENARIOS] [SEEDS]. Both builds must read the folder
# SCENARIOS, so take that of the earlier one. Needs valgrind.
set -euo pipefail

[ $# -ge 2 ] || { echo "usage: $0 BEFORE AFTER [SCENARIOS] [SEEDS]" >&2; exit 2; }
command -v valgrind >/dev/null || { echo "no valgrind: it counts the instructions" >&2; exit 2; }
before=$(realpath "$1")
after=$(realpath "$2")
scenarios=$(realpath "${3:-$(dirname "$0")/../scenarios}")
seeds=${4:-300}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

count() {
    valgrind --tool=cachegrind --cache-sim=no --cachegrind-out-file=/dev/null --log-file=log \
        "$1" sweep "$2" --seeds "0..$seeds" --threads 1 --quiet --out "$(mktemp -d -p .)" >/dev/null
    sed -n 's/.*I *refs: *//p' log | tr -d ,
}

echo "| scenario | millions of instructions a seed, earlier | later | times fewer |"
echo "| --- | --: | --: | --: |"
for protocol in raft multi-paxos primary-secondary zookeeper two-phase-commit; do
    # A sweep records its failing seeds beside the scenario file.
    cp "$scenarios/deep/$protocol.toml" .
    old=$(count "$before" "$protocol.toml")
    new=$(count "$after" "$protocol.toml")

    awk -v name="deep/$protocol" -v old="$old" -v new="$new" -v millions="${seeds}000000" \
        'BEGIN { printf "| `%s` | %.2f | %.2f | %.2f |\n", name, old / millions, new / millions, old / new }'
done
