# What the tests of job schedulers share: a cluster in namespaces of its own, and a sweep to compare with.
# The test sets `scenario`, `seeds`, `shards` and `timeout_s`, and keeps the ids of its daemons in `services`.

# shellcheck shell=bash disable=SC2154
set -Eeuo pipefail
trap 'fail "${BASH_SOURCE[0]##*/}:$LINENO: \`$BASH_COMMAND\` exited with $?"' ERR

declare -A services

fail() {
    echo "${0##*/}: $*" >&2
    exit 1
}

# Usage: wait_until DESCRIPTION COMMAND...
wait_until() {
    local deadline=$((SECONDS + timeout_s))
    until "${@:2}"; do
        ((SECONDS < deadline)) || fail "timed out after $timeout_s s waiting until $1"
        for name in "${!services[@]}"; do
            is_alive "${services[$name]}" || fail "$name exited before $1"
        done
        sleep 0.05
    done
}

is_alive() { grep -qs '^State:\s*[^ZX[:space:]]' "/proc/$1/status"; }
has_exited() { ! is_alive "$1"; }
has_rows() { grep -qs '^0x' "results/$scenario/shards/$1-of-$shards.shard".*.partial; }

# Usage: read_arguments "$@"
read_arguments() {
    [ $# -eq 1 ] || fail "expected 1 argument, found $#; usage: tests/${0##*/} ATROPOS"
    atropos=$(type -P "$1") || fail "\`$1\` is not a program; pass the path of atropos"
    atropos=$(realpath "$atropos")
    script=$(realpath "$0")
}

# Usage: require_programs PROGRAM...
require_programs() {
    local program
    PATH=$PATH:/usr/sbin:/sbin
    for program in unshare ip hostname pgrep "$@"; do
        command -v "$program" >/dev/null || fail "\`$program\` is not on PATH; install it"
    done
}

# Usage: choose_namespaces REMEDY [OPTION_OF_UNSHARE...]
choose_namespaces() {
    isolate=(unshare "${@:2}" --net --uts --pid --mount-proc --kill-child)
    "${isolate[@]}" true || fail "cannot create namespaces; $1"
}

enter_work_folder() {
    work=$(mktemp -d)
    namespace=
    trap clean_up EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM
    cd "$work"
    mkdir logs
}

clean_up() {
    local code=$? init
    trap - ERR
    set +e
    # The kernel kills all processes of a PID namespace when its first process exits.
    if [ -n "$namespace" ]; then
        init=$(pgrep -P "$namespace")
        kill -9 "${init:-$namespace}"
        wait "$namespace"
    fi
    [ "$code" -eq 0 ] || tail -v -n 12 "$work"/logs/* "$work"/*.out >&2 2>/dev/null
    rm -rf "$work"
}

run_undisturbed_sweep() {
    local table
    "$atropos" sweep "$scenario" --seeds "$seeds" --out undisturbed --quiet >logs/undisturbed 2>&1 ||
        fail "the undisturbed sweep exited with $?"
    for table in sweep.csv sweep.json; do
        [ -s "undisturbed/$scenario/$table" ] || fail "the undisturbed sweep wrote no $table"
    done
}

# Usage: continue_in_namespaces ARGUMENT...
# Starts the test again with `--in-namespace` and these arguments, and exits with its code.
continue_in_namespaces() {
    local code=0
    # Bash runs traps during `wait`, but not during a foreground command.
    "${isolate[@]}" "$BASH" "$script" --in-namespace "$@" &
    namespace=$!
    wait "$namespace" || code=$?
    namespace=
    exit "$code"
}
