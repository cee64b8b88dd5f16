#!/usr/bin/env bash
# Builds the Rust nodes, and checks their verdicts and that their seeds repeat.
#
# Usage: tests/runners/native.sh ATROPOS [SEEDS]. Each seed runs twice: the second time from another
# folder, with another environment, and beside a busy loop on each core. The default is 100 seeds.
set -euo pipefail

[ $# -ge 1 ] || { echo "usage: $0 ATROPOS [SEEDS]" >&2; exit 2; }
atropos=$(realpath "$1")
seeds=${2:-100}
root=$(realpath "$(dirname "$0")/../..")
work=$(mktemp -d)
loops=()
trap 'kill "${loops[@]}" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"

export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$root/target/nodes}
nodes=$CARGO_TARGET_DIR/debug
valid=0
invalid=1

build() (
    cd "$root/$1"
    cargo fmt --check
    # The rules of atropos against clocks and threads do not apply.
    CLIPPY_CONF_DIR=$work cargo clippy --locked --quiet -- -D warnings
    cargo build --locked --quiet
)

# expect CODE TEXT ARGUMENTS... runs atropos, which must exit with CODE and print TEXT.
expect() {
    local expected_code=$1
    local text=$2
    local code=0
    shift 2

    "$atropos" "$@" >output 2>&1 || code=$?
    if [ "$code" -ne "$expected_code" ] || ! grep -qF -- "$text" <(tr -s ' \n' ' ' <output); then
        cat output >&2
        echo "$*: expected the exit code $expected_code and \`$text\`; the code is $code" >&2
        exit 1
    fi
    echo "ok: $*"
}

test_tutorial() {
    local broadcast=(maelstrom test -w broadcast --bin "$nodes/broadcast" --time-limit 20 --rate 10 --nemesis partition)
    expect $valid "valid" "${broadcast[@]}" --seeds 0..10
    expect $invalid "lacks it" "${broadcast[@]}" --seeds 0..10 -- --give-up

    local ids=(maelstrom test -w unique-ids --bin "$nodes/racy-ids" --node-count 1 --rate 1000 --time-limit 1)
    expect $valid "valid" "${ids[@]}" --concurrency 3 --seeds 0..10 -- --fixed
    expect $invalid "duplicate-id" "${ids[@]}" --concurrency 3 --seeds 0..10

    local seed
    seed=$(grep -o 'first at seed 0x[0-9a-f]*' output | grep -o '0x.*')
    expect $valid "a race between the threads" shrink results/maelstrom-unique-ids.toml --seed "$seed"
}

# A crash loses values, so a seed may be invalid.
list_digests() {
    "$atropos" maelstrom test -w broadcast --bin "$1" --node-count 3 --time-limit 3 --rate 20 --latency 5 \
        --nemesis partition,pause,kill --nemesis-interval 1 --set program.recovery=2s \
        --no-check-determinism --seeds "0..$seeds" --json 2>/dev/null | grep -o '"digest":"[0-9a-f]*"' || true
}

test_digests() {
    list_digests "$nodes/$1" >first

    mkdir -p another/folder
    cp "$nodes/$1" another/folder
    for _ in $(seq "$(nproc)"); do
        while :; do :; done &
        loops+=($!)
    done
    (cd another/folder && HOME=/another/home list_digests "$1") >second
    kill "${loops[@]}"
    loops=()

    [ "$(sort -u first | wc -l)" -eq "$seeds" ] || { echo "$1: expected $seeds different digests" >&2; exit 1; }
    cmp first second
    echo "ok: $1 has equal digests in $seeds of $seeds seeds"
}

build examples/programs/broadcast/rust
build examples/programs/racy-ids
build tests/runners/tokio

test_tutorial
test_digests broadcast
test_digests tokio-node
