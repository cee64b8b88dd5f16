#!/usr/bin/env bash
# Runs the examples with real servers, and checks what each must and must not lose.
#
# Usage: tests/runners/servers.sh ATROPOS [SEEDS] [PART...]. The parts are sqlite, redis, sentinel,
# openraft, zookeeper, etcd, postgresql, nats, search and sdks. The first two run SEEDS seeds of each variant, by default 50;
# the others fewer.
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

# repeat NAME SCENARIO SEEDS FLAGS... demands the digests of the last sweep, with the files in another folder.
repeat() {
    local folder
    folder=$(dirname "$2")
    grep -o '"digest":"[0-9a-f]*"' runs >first

    rm -rf copy
    cp -R "$examples/$folder" copy
    examples=$work sweep "copy/$(basename "$2")" "${@:3}"
    grep -o '"digest":"[0-9a-f]*"' runs | cmp first -
    echo "$1 has equal digests: $(wc -l <first) of $3 seeds"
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

    # A power cut during a sync can leave zeros at the end of the log, with which Redis does not start.
    sweep redis/single.toml "$seeds"
    expect some "Redis with always is valid" "$valid"
    expect all "Redis with always loses nothing" "$valid\|\"failure_kind\":\"program/exit\""

    sweep redis/single.toml "$seeds" --set "$everysec"
    expect some "Redis with everysec loses writes when the host dies" "$lost"

    sweep redis/single.toml "$seeds" --set "$everysec" --set faults.0.kind=kill --set disk.sync=0s
    expect all "Redis with everysec is valid when it is killed" "$valid"
}

test_sentinel() {
    has redis-sentinel redis "redis-sentinel python3-redis" || return 0

    sweep redis/sentinel.toml $((seeds / 5))
    expect some "Redis with Sentinel loses writes" "$lost"
    repeat "Redis with Sentinel" redis/sentinel.toml $((seeds / 5))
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

test_etcd() {
    has etcd json etcd-server || return 0

    for cpus in 2 8; do
        sweep etcd/cluster.toml $((seeds * 3 / 10)) --set servers.cpus=$cpus
        expect all "etcd with $cpus processors is linearizable" "$valid"
        repeat "etcd with $cpus processors" etcd/cluster.toml $((seeds * 3 / 10)) --set servers.cpus=$cpus
    done

    # About one seed in three has a stale read.
    sweep etcd/cluster.toml $((seeds > 20 ? seeds / 2 : 10)) --set 'servers.client_arguments=["--serializable"]'
    expect some "etcd with serializable reads is not" '"failure_kind":"linearizability'
}

# isolate LEVEL_OF_POSTGRESQL LEVELS_OF_CHECK
isolate() {
    sweep postgresql/replica.toml $((seeds / 5)) --set "servers.client_arguments=[\"$1\"]" --set "check.levels=[$2]"
}

test_postgresql() {
    has pg_isready psycopg2 "postgresql python3-psycopg2" || return 0

    sweep postgresql/power-cuts.toml $((seeds / 5))
    expect all "PostgreSQL loses nothing in power cuts" "$valid"
    repeat PostgreSQL postgresql/power-cuts.toml $((seeds / 5))

    sweep postgresql/power-cuts.toml $((seeds / 5)) --set 'servers.processes=["./start.sh -c fsync=off"]'
    expect some "PostgreSQL with fsync=off loses writes" "$lost"

    isolate SERIALIZABLE '"serializable"'
    expect all "SERIALIZABLE is serializable" "$valid"

    isolate "REPEATABLE READ" '"snapshot-isolation", "serializable"'
    expect all "REPEATABLE READ is snapshot isolation" '"name":"snapshot-isolation","verdict":"valid"'
    expect some "REPEATABLE READ shows write skew" 'G2-item'

    isolate "READ COMMITTED" '"read-committed", "snapshot-isolation"'
    expect all "READ COMMITTED is read committed" '"name":"read-committed","verdict":"valid"'

    # A run names only its first anomaly.
    for history in results/replica/*/history.jsonl; do
        "$atropos" check --model list-append --level snapshot-isolation --json "$history" 2>errors || true
    done >runs
    expect some "READ COMMITTED shows read skew" 'G-single-item'
}

test_nats() {
    PATH=$PATH:/usr/sbin has nats-server venv "nats-server python3-venv" || return 0

    /usr/bin/python3 -m venv --without-pip "$work/venv"
    python3 -m pip install --quiet --disable-pip-version-check --target "$(echo "$work"/venv/lib/*/site-packages)" nats-py
    local interpreter=servers.client_interpreter=\"$work/venv/bin/python\"

    sweep nats/jetstream.toml $((seeds / 10)) --set "$interpreter"
    expect some "NATS JetStream is valid" "$valid"
    repeat "NATS JetStream" nats/jetstream.toml $((seeds / 10)) --set "$interpreter"
}

# Each search must at least get its servers ready, and judge them.
test_search() {
    local name
    for name in redis:redis-server etcd:etcdctl postgresql:pg_isready; do
        has "${name#*:}" "redis, psycopg2" "redis-server etcd-client postgresql python3-redis python3-psycopg2" || return 0

        PATH=$PATH:$(echo /usr/lib/postgresql/*/bin) sweep "search/${name%:*}.toml" $((seeds / 10))
        expect some "The search of ${name%:*} is valid" "$valid"
    done

    has /usr/share/zookeeper/bin/zkServer.sh kazoo "zookeeper python3-kazoo" || return 0
    sweep search/zookeeper.toml $((seeds / 10))
    expect some "The search of zookeeper is valid" "$valid"
}

# plant LANGUAGE KINDS FLAGS... demands that a sweep finds the violation of each kind, and none without one.
plant() {
    local kind code
    for kind in none $2; do
        code=0
        "$atropos" sweep "$sdks/test.toml" --seeds 0..5 --out "$1-$kind" \
            --set "servers.client_arguments=[\"$kind\"]" "${@:3}" >output 2>&1 || code=$?

        echo "$1 with the violation of $kind: the exit code is $code"
        if [ "$kind" = none ]; then
            [ "$code" -eq 0 ]
        else
            [ "$code" -eq 1 ]
            grep -qF "\`$kind\`" output
        fi
    done
}

test_sdks() {
    local sdks=$examples/../../tests/runners/sdks
    local of_runs="always always-or-unreachable unreachable sometimes"

    (
        cd "$sdks"
        cargo fmt --check
        CLIPPY_CONF_DIR=$work cargo clippy --locked --quiet --target-dir "$work/target" -- -D warnings
        cargo build --locked --quiet --target-dir "$work/target"
    )
    plant Rust "$of_runs reachable never-reached" --set "servers.client=\"$work/target/debug/asserts\""

    # Without a catalogue, this SDK does not declare the assertions that it never reaches.
    python3 -m venv "$work/sdk"
    "$work/sdk/bin/pip" install --quiet --disable-pip-version-check antithesis==0.4.0
    plant Python "$of_runs" --set "servers.client_interpreter=\"$work/sdk/bin/python\""
}

[ $# -gt 0 ] || set -- sqlite redis sentinel openraft zookeeper etcd postgresql nats search sdks
for part in "$@"; do
    "test_$part"
done
