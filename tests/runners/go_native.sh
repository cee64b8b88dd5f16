#!/usr/bin/env bash
# Builds the node in go_native/ in each way that Go links, and checks that its runs repeat.
#
# Usage: tests/runners/go_native.sh ATROPOS. It uses the `go` in PATH, from Go 1.13 on, and a C compiler.
set -euo pipefail

[ $# -eq 1 ] || { echo "usage: $0 ATROPOS" >&2; exit 2; }
atropos=$(realpath "$1")
source=$(realpath "$(dirname "$0")/go_native")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# build NAME CGO FLAGS...
build() {
    (cd "$source" && CC=cc CGO_ENABLED=$2 GOFLAGS='' go build -o "$work/$1" "${@:3}" .)
}

# expect CODE TEXT FLAGS... runs a test, which must exit with CODE and print TEXT.
expect() {
    local code=0
    "$atropos" maelstrom test -w echo --node-count 1 --time-limit 1 --rate 3 "${@:3}" >output 2>&1 || code=$?

    if [ "$code" -ne "$1" ] || ! grep -qF -- "$2" <(tr -s ' \n' ' ' <output); then
        cat output >&2
        echo "${*:3}: expected the exit code $1 and \`$2\`; the code is $code" >&2
        exit 1
    fi
    echo "ok: ${*:3}"
}

diff /dev/null <(gofmt -l "$source")
(cd "$source" && CC=cc go vet .)

build static 0
build stripped 0 -ldflags='-s -w'
build cgo 1
build cgo-pie 1 -buildmode=pie
build cgo-static 1 -ldflags='-linkmode=external -extldflags=-static'
builds=(static stripped cgo cgo-pie cgo-static)

# Go 1.13 needs cgo for position-independent code.
if build pie 0 -buildmode=pie 2>/dev/null; then
    builds+=(pie)
fi

for node in "${builds[@]}"; do
    for behaviour in calls select; do
        expect 0 "valid, deterministic" --bin "$node" "$behaviour"
    done
done

for behaviour in computes flag map allocates yields talks; do
    for cpus in 2 8; do
        expect 0 "valid, deterministic" --set program.cpus=$cpus --bin static "$behaviour"
    done
done

expect 2 "yield or sleep" --set program.turn_timeout=1s --bin static counts
