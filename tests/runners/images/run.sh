#!/usr/bin/env bash
# Runs servers from the images that build.sh has written into FOLDER.
#
# Usage: tests/runners/images/run.sh ATROPOS FOLDER SEEDS [PART...]. The parts are redis, musl, postgres, etcd and outbox.
set -euo pipefail

[ $# -ge 3 ] || { echo "usage: $0 ATROPOS FOLDER SEEDS [PART...]" >&2; exit 2; }
atropos=$(realpath "$1")
images=$(realpath "$2")
seeds=$3
shift 3

here=$(realpath "$(dirname "$0")")
examples=$here/../../../examples/servers
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export XDG_CACHE_HOME=$work/cache

cp "$here"/*.toml "$examples"/search/{atropos,redis,postgresql,etcd}_client.py .
ln -s "$images/images.tar" .

# sweep SEEDS SCENARIO FLAGS... prints the verdict, the digest and the kind of failure of each seed.
sweep() {
    "$atropos" run "${@:2}" --seeds "0..$1" --json --quiet --set servers.verify_determinism=false 2>errors |
        /usr/bin/python3 -c '
import json, sys
for run in filter(lambda line: "digest" in line, map(json.loads, sys.stdin)):
    print(run["verdict"], run["digest"], run["program"]["failure_kind"])' || true
}

# test_image NAME SCENARIO ARCHIVE UNSAFE-OPTIONS FLAGS... runs the layout, the archive, and the unsafe options.
test_image() {
    local name=$1 scenario=$2 archive=$3 options=$4
    shift 4

    sweep "$seeds" "$scenario" "$@" >first
    sweep "$seeds" "$scenario" --set "servers.image=$images/$archive" >second
    echo "$name: $(grep -c ^valid first) of $seeds seeds are valid; $(grep -cFxf first second) have the same digest from the other format"
    [ "$(wc -l <first)" -eq "$seeds" ] || { cat errors >&2; exit 1; }
    cmp first second

    sweep 5 "$scenario" "$@" --set "servers.variables.options=$options" >unsafe
    echo "$name with \`$options\`: $(grep -c ^invalid unsafe) of 5 seeds fail, $(grep -c workload/lost unsafe) by a lost write"
    grep -q ^invalid unsafe
}

# The client of the search would wait for the sync, and so lose nothing.
test_redis() {
    cp "$examples/redis/client.py" redis_client.py
    test_image "Redis on Debian" redis.toml redis.tar "--appendfsync everysec"
}

test_musl() {
    cp "$examples/redis/client.py" redis_client.py
    test_image "Redis on musl" redis.toml redis-musl.tar "--appendfsync everysec" --set servers.image=images.tar:redis:7-alpine
}

test_postgres() {
    test_image PostgreSQL postgres.toml postgres.tar "-c synchronous_commit=off"
}

test_etcd() {
    test_image etcd etcd.toml etcd.tar --unsafe-no-fsync
}

test_outbox() {
    cp "$examples"/outbox/* .
    "$atropos" new servers --compose compose.yaml

    "$atropos" sweep servers.toml --for 10m --max-failures 1 --quiet | tee found || true
    grep -q " workload: " found
}

[ $# -gt 0 ] || set -- redis musl postgres etcd outbox
for part in "$@"; do
    "test_$part"
done
