#!/usr/bin/env bash
# Runs the examples with real servers, and checks what each must and must not lose.
#
# Usage: tests/runners/servers.sh ATROPOS [SEEDS] [PART...]. The parts are sqlite, redis, sentinel,
# openraft and zookeeper. The first two run SEEDS seeds of each variant, by default 50; the others fewer.
set -euo pipefail

[ $# -ge 1 ] || { echo "usage: $0 ATROPOS [SEEDS] [PART...]" >&2; exit 2; }
atropos=$(realpath "$1")
seeds=${2:-50}
shift $(($# > 1 ? 2 : 1))
examples=$(realpath "$(dirname "$0")/../../examples/servers")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# sweep SCENARIO SEEDS FLAGS... leaves one line of JSON for each seed in the file `runs`.
sweep() {
    local scenario=$1
    local count=$2
    local code=0
    shift 2

    "$atropos" run "$examples/$scenario" --seeds "0..$count" --json --set servers.verify_determinism=false "$@" \
        >output 2>errors || code=$?
    grep '"digest"' output >runs || true
    [ "$(wc -l <runs)" -eq "$count" ] || { cat errors >&2; echo "$scenario: the exit code is $code" >&2; exit 1; }
}

# expect all|some NAME PATTERN demands that this many of the runs match.
expect() {
    local all count
    all=$(wc -l <runs)
    count=$(grep -c -- "$3" runs || true)

    echo "$2: $count of $all seeds"
    [ "$count" -gt 0 ] && { [ "$1" = some ] || [ "$count" -eq "$all" ]; }
}

valid='"settings":"[0-9a-f]*","verdict":"valid"'
lost='"failure_kind":"workload/lost"'

has() {
    command -v "$1" >/dev/null && /usr/bin/python3 -c "import $2" 2>/dev/null && return
    echo "skipped: it needs \`apt install $3\`"
    return 1
}

test_sqlite() {
    sweep sqlite/dead-host.toml "$seeds"
    expect all "SQLite with EXTRA is valid" "$valid"

    sweep sqlite/dead-host.toml "$seeds" --set 'servers.processes=["{{ bin }} OFF"]'
    expect some "SQLite with OFF loses commits" "$lost"
}

test_redis() {
    has redis-server redis "redis-server python3-redis" || return 0
    local everysec='servers.processes=["redis-server --protected-mode no --appendonly yes --appendfsync everysec"]'

    sweep redis/single.toml "$seeds"
    expect all "Redis with always is valid" "$valid"

    sweep redis/single.toml "$seeds" --set "$everysec"
    expect some "Redis with everysec loses writes when the host dies" "$lost"

    sweep redis/single.toml "$seeds" --set "$everysec" --set faults.0.kind=kill --set disk.sync=0s
    expect all "Redis with everysec is valid when it is killed" "$valid"
}

test_sentinel() {
    has redis-sentinel redis "redis-sentinel python3-redis" || return 0

    sweep redis/sentinel.toml $((seeds / 5))
    expect some "Redis with Sentinel loses writes" "$lost"
    grep -o '"digest":"[0-9a-f]*"' runs >first

    # The second time, the files are in another folder.
    cp -r "$examples/redis" copy
    examples=$work sweep copy/sentinel.toml $((seeds / 5))
    grep -o '"digest":"[0-9a-f]*"' runs | cmp first -
    echo "Redis with Sentinel has equal digests: $(wc -l <first) of $((seeds / 5)) seeds"
}

test_openraft() {
    (
        cd "$examples/openraft"
        cargo fmt --check
        # The rules of atropos against clocks and threads do not apply.
        CLIPPY_CONF_DIR=$work cargo clippy --locked --quiet --target-dir target -- -D warnings
        cargo build --locked --quiet --release --target-dir target
    )

    sweep openraft/faults.toml $((seeds * 2 / 5))
    expect all "openraft is linearizable" "$valid"

    sweep openraft/faults.toml $((seeds / 5)) --set 'servers.processes=["{{ bin }} --no-sync {{ id }} n0 n1 n2"]'
    expect some "openraft without syncs is not" '"failure_kind":"linearizability'
}

test_zookeeper() {
    has /usr/share/zookeeper/bin/zkServer.sh kazoo "zookeeper python3-kazoo" || return 0

    "$atropos" run "$examples/zookeeper/ensemble.toml" --quiet
    "$atropos" compare "$examples/zookeeper/compare.toml" --seeds 0..2 --quiet
}

[ $# -gt 0 ] || set -- sqlite redis sentinel openraft zookeeper
for part in "$@"; do
    "test_$part"
done
