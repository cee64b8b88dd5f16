#!/usr/bin/env bash
# Runs the Gossip Glomers challenges and Maelstrom's other workloads on examples/programs/glomers.
# A right solution must be valid. A wrong one must violate the check of its workload, and no other.
# Prints a Markdown table, and exits with 1 if a row has an unexpected result. Needs Python 3.
#
# Usage: glomers.sh ATROPOS [FLAG...]
# Each FLAG goes to every `atropos maelstrom test`, for example --no-check-determinism.
set -euo pipefail

if (($# == 0)); then
    echo "usage: $0 ATROPOS [FLAG...]" >&2
    exit 2
fi

atropos=$1
shift
common_flags=("$@")

here=$(cd "$(dirname "$0")" && pwd)
programs=$here/../../examples/programs/glomers
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
failures=0

# Sets the command of the following rows: challenge NAME WORKLOAD PROGRAM FLAG...
challenge() {
    name=$1
    workload=$2
    program=$3
    shift 3
    flags=("$@")
}

# Runs the command and prints its row: run_row ARGUMENT EXPECTATION...
# ARGUMENT goes to the program unless it is empty. glomers_row.py describes the expectations.
run_row() {
    local argument=$1
    shift

    local exit_code=0
    "$atropos" maelstrom test -w "$workload" --bin "$programs/$program" "${flags[@]}" \
        ${common_flags[@]+"${common_flags[@]}"} --json --out "$work/results" \
        ${argument:+-- "$argument"} >"$work/run.json" 2>"$work/report.txt" || exit_code=$?

    if ! python3 "$here/glomers_row.py" "$name" "$program${argument:+ $argument}" "$exit_code" \
        "$@" <"$work/run.json"; then
        cat "$work/report.txt" >&2
        failures=$((failures + 1))
    fi
}

expect_valid() {
    run_row ""
}

# expect_violation CHECK ARGUMENT
expect_violation() {
    run_row "$2" --violates "$1"
}

echo "| challenge | program | verdict | expected | operations | messages per operation" \
    "| stable latency in ms: median, maximum | simulated seconds | real seconds |"
echo "|---|---|---|---|--:|--:|--:|--:|--:|"

challenge 1 echo echo.py --node-count 1 --time-limit 10
expect_valid
expect_violation workload --encode-twice

challenge 2 unique-ids unique_ids.py --time-limit 30 --rate 1000 --node-count 3 \
    --availability total --nemesis partition
expect_valid
expect_violation workload --timestamps

challenge 3a broadcast broadcast_flood.py --node-count 1 --time-limit 20 --rate 10
expect_valid

challenge 3b broadcast broadcast_flood.py --node-count 5 --time-limit 20 --rate 10
expect_valid

challenge 3c broadcast broadcast_flood.py --node-count 5 --time-limit 20 --rate 10 \
    --nemesis partition
expect_valid
expect_violation workload --no-retries

challenge 3d broadcast broadcast_batches.py --node-count 25 --time-limit 20 --rate 100 --latency 100
run_row "" --targets 30 400 600

challenge 3e broadcast broadcast_batches.py --node-count 25 --time-limit 20 --rate 100 --latency 100
run_row --interval=0.4 --targets 20 1000 2000

challenge 4 g-counter g_counter.py --node-count 3 --rate 100 --time-limit 20 --nemesis partition
expect_valid
expect_violation workload --no-cas

# A stale final read is a matter of chance, and seed 0 has none.
challenge "4, seed 1" g-counter g_counter.py --node-count 3 --rate 100 --time-limit 20 --nemesis partition --seed 1
expect_valid
expect_violation workload --stale-reads

challenge 5a kafka kafka_single.py --node-count 1 --concurrency 2n --time-limit 20 --rate 1000
expect_valid

challenge "5b, 5c" kafka kafka_shared.py --node-count 2 --concurrency 2n --time-limit 20 --rate 1000
expect_valid
expect_violation workload --no-cas

transaction_flags=(--time-limit 20 --rate 1000 --concurrency 2n --availability total)

challenge 6a txn-rw-register txn_rw_register.py --node-count 1 "${transaction_flags[@]}" \
    --consistency-models read-uncommitted
expect_valid

challenge 6b txn-rw-register txn_rw_register.py --node-count 2 "${transaction_flags[@]}" \
    --consistency-models read-uncommitted --nemesis partition
expect_valid

challenge 6c txn-rw-register txn_rw_register.py --node-count 2 "${transaction_flags[@]}" \
    --consistency-models read-committed --nemesis partition
expect_valid
expect_violation read-committed --all-writes

challenge none g-set g_set.py --node-count 3 --time-limit 20 --rate 100 --nemesis partition
expect_valid
expect_violation workload --keep-larger

challenge none pn-counter pn_counter.py --node-count 3 --time-limit 20 --rate 100 \
    --nemesis partition
expect_valid
expect_violation workload --one-sum

challenge none lin-kv lin_kv.py --node-count 3 --time-limit 20 --rate 100 --concurrency 2n
expect_valid
expect_violation linearizability --seq-kv

challenge none txn-list-append txn_list_append.py --node-count 2 --time-limit 20 --rate 100
expect_valid
expect_violation strict-serializable --cached-root

if ((failures > 0)); then
    echo "rows with an unexpected result: $failures" >&2
    exit 1
fi
