#!/usr/bin/env bash
# Demands the results in examples/crash-tests/README.md, which also names the packages.
#
# Usage: tests/runners/crash_tests.sh ATROPOS [TOOL...]. The tools are sqlite, git, leveldb, rocksdb and lmdb.
set -euo pipefail

[ $# -ge 1 ] || { echo "usage: $0 ATROPOS [TOOL...]" >&2; exit 2; }
atropos=$(realpath "$1")
shift
examples=$(realpath "$(dirname "$0")/../../examples/crash-tests")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

failures=0

# expect RESULT PREPARE WRITE DEMAND [FLAG...] tests `./$tool`. With an empty PREPARE, the folder starts empty.
# RESULT is `all` if all states pass, `some` if a sample passes, and otherwise a pattern for the violation.
expect() {
    local result=$1 prepare=$2 write=$3 demand=$4
    shift 4

    local flags=(--run "./$tool $write" --check "./$tool check $demand" "$@")
    [ -z "$prepare" ] || flags+=(--prepare "./$tool $prepare")

    local expected_code=0 pattern
    case $result in
    all) pattern='"all_states_tried":1' ;;
    some) pattern='"trial_cuts":[1-9]' flags+=(--set servers.trial_cuts=100) ;;
    *) pattern=$result expected_code=1 ;;
    esac

    local code=0 started=$SECONDS
    "$atropos" crash-test --json "${flags[@]}" >result.json 2>report.txt || code=$?

    local states
    states=$(sed -n 's/.*"trial_cuts":\([0-9]*\).*/\1/p' result.json)
    echo "$tool, ${prepare:-empty}, $write, $demand${*:+, $*}: exit code $code, $states states, $((SECONDS - started)) s"

    if [ "$code" -ne "$expected_code" ] || ! grep -qE "$pattern" result.json; then
        cat report.txt >&2
        echo "expected the exit code $expected_code and \`$pattern\`" >&2
        failures=$((failures + 1))
    fi
}

# compile SOURCE FLAG... builds `./$tool`.
compile() {
    c++ -std=c++17 -Wall -Werror -o "$tool" "$examples/$1" "${@:2}"
}

test_sqlite() {
    cp "$examples/sqlite.sh" sqlite

    expect some "prepare delete" "write extra" durable --strict
    expect some "prepare delete" "write full" intact
    expect "the commit is lost" "prepare delete" "write full" durable
    expect all "prepare delete" "write off" durable --only-kills
    expect "the commit is partial" "prepare delete" "write off" intact
    expect some "prepare wal" "write full" durable --strict
    expect some "prepare wal" "write normal" intact
    expect "the commit is lost" "prepare wal" "write normal" durable
}

test_git() {
    cp "$examples/git.sh" git

    expect all "prepare all" write intact
    expect "the commit is lost" "prepare all" write durable
    expect "the repository is damaged" "prepare all" write intact --strict
    expect all "prepare default" write durable --only-kills
    expect "the repository is damaged" "prepare default" write intact
}

test_leveldb() {
    compile leveldb.cc -lleveldb

    expect some prepare "write sync" durable
    expect "CURRENT points to a non-existent file" prepare "write sync" durable --strict
    expect all prepare "write default" durable --only-kills
    expect some prepare "write default" intact
    expect "the key . is lost" prepare "write default" durable
}

test_rocksdb() {
    compile leveldb.cc -DROCKSDB -lrocksdb

    expect some prepare "write sync" durable
    expect "While opening a file" prepare "write sync" durable --strict
    expect some prepare "write default" intact
    expect "the key . is lost" prepare "write default" durable
}

test_lmdb() {
    compile lmdb.cc -llmdb

    expect all prepare "write default" durable --strict
    expect MDB_INVALID "" "write default" intact
    expect "MDB_|Bus error" prepare "write default" intact --torn --set 'servers.tolerates=["torn-bytes"]'
    expect all prepare "write nometasync" intact
    expect "MDB_|Bus error" prepare "write nosync" intact
}

[ $# -gt 0 ] || set -- sqlite git leveldb rocksdb lmdb
for tool in "$@"; do
    declare -F "test_$tool" >/dev/null || { echo "unknown tool \`$tool\`" >&2; exit 2; }
    "test_$tool"
done

[ "$failures" -eq 0 ] || { echo "unexpected results: $failures" >&2; exit 1; }
