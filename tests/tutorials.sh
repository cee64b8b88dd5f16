#!/usr/bin/env bash
# Follows the tutorial of an own protocol and the guide that continues it, and compares the output with the pages.
# Then misspells each kind of name in the program of the guide, which must not compile.
#
# usage: tests/tutorials.sh

# The backticks in single quotes are Markdown, not commands.
# shellcheck disable=SC2016
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    cat "$work/output" >&2
    echo "$1" >&2
    exit 1
}

# Exit code 1 is a violation, which the pages show on purpose.
run_command() {
    local code=0
    echo "\$ $1"
    eval "$1" >"$work/output" 2>&1 </dev/null || code=$?
    [ "$code" -le 1 ] || fail "the command ended with $code"
    ! grep -q '^warning\|^error' "$work/output" || fail "the command printed a warning or an error"
}

# Runs the commands of the page $1. With $2 = "files", also types in its program and its scenarios.
follow_page() {
    local block="" line scenario="" has_program=""
    while IFS= read -r line; do
        case $block:$line in
        :'```'*) block=${line#'```'} ;;
        *:'```') block="" ;;
        :*'`scenarios/'*) scenario=$(grep -o 'scenarios/[a-z-]*\.toml' <<<"$line" | head -n 1) || true ;;
        'console:$ '*) run_command "${line#'$ '}" ;;
        console:…) ;;
        console:*) grep -qF -- "$line" "$work/output" || fail "the output lacks: $line" ;;
        toml:*) [ "$2" != files ] || echo "$line" >>"$scenario" ;;
        rust:*)
            [ "$2" = files ] || continue
            [ -n "$has_program" ] || : >src/main.rs
            has_program=yes
            echo "$line" >>src/main.rs
            ;;
        esac
    done <"$1"
}

# Replaces the text $1 with $2, and expects the message $3 from the compiler.
expect_compile_error() {
    local source
    source=$(cat "$work/main.rs")
    echo "${source/"$1"/"$2"}" >src/main.rs
    ! cargo build --quiet >"$work/output" 2>&1 || fail "\`$2\` compiles"
    grep -qF -- "$3" "$work/output" || fail "the error lacks: $3"
    echo "$2: $3"
}

# The pages change files, so they get a copy of the package, in a folder that stands for the clone.
package=examples/my-protocol
mkdir -p "$work/$package"
cp -R "$root/$package"/{Cargo.lock,scenarios,src} "$work/$package"
sed "s|\"../..\"|\"$root\"|" "$root/$package/Cargo.toml" >"$work/$package/Cargo.toml"

cd "$work"
follow_page "$root/docs/tutorials/own-protocol.md" commands
grep -q 'test result: ok. 1 passed' "$work/output" || fail "the test of the template did not pass"
! grep -q 'Compiling atropos' "$work/output" || fail "the test has built the library again"

follow_page "$root/docs/guides/real-protocol.md" files

# The comparison of docs/guides/protocols.md, in a program that lacks most of its contestants.
run_command "cargo run -- compare compare/wan3 --protocols caspaxos,raft --seeds 0..2"

cp src/main.rs "$work/main.rs"
expect_compile_error 'bugs.forgets_promise' 'bugs.forgets_promis' 'no field `forgets_promis` on type `Bugs`'
expect_compile_error '&CHOSEN' '&CHOOSEN' 'cannot find value `CHOOSEN`'
expect_compile_error 'config.retry_after' 'config.retry_aftr' 'no field `retry_aftr` on type `Config`'
expect_compile_error 'fn versions_form_chain' 'fn version_chain' 'cannot find value `versions_form_chain`'
expect_compile_error 'versions_form_chain: "No two rounds choose a state with the same version.",' \
    'chain: "",' 'cannot find value `chain`'
expect_compile_error 'retry_after: ["5ms"' 'retry: ["5ms"' '`variations` names `retry`, which is not in `settings`'
expect_compile_error '["5ms"' '["5"' '`retry_after` cannot be varied with "5"'
expect_compile_error 'invariants {' 'invariant {' '`protocol!` expects these parts in this order'
expect_compile_error '/// Upper limit of the doubled `retry_after`.' '' 'each setting needs a doc comment'
