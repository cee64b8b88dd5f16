#!/usr/bin/env bash
# Builds target/pgo/release/atropos with profile-guided optimisation: a first build records which code the shipped
# scenarios run, and a second build arranges the code for them. The runs stay the same.
# Needs `rustup component add llvm-tools`, or in LLVM_PROFDATA an llvm-profdata of the LLVM version in `rustc -vV`.
# Arguments, such as `--features wasm`, go to `cargo build`. CARGO_TARGET_DIR replaces the folder `target`.
set -euo pipefail

# Relative paths begin at the caller's folder.
root=$(cd "$(dirname "$0")/.." && pwd)
target_dir=${CARGO_TARGET_DIR:-$root/target}/pgo
[[ $target_dir == /* ]] || target_dir=$PWD/$target_dir
[[ ${LLVM_PROFDATA:-} != [!/]*/* ]] || LLVM_PROFDATA=$PWD/$LLVM_PROFDATA
cd "$root"

profdata=${LLVM_PROFDATA:-$(rustc --print target-libdir)/../bin/llvm-profdata}
if ! command -v "$profdata" >/dev/null; then
    echo "no program $profdata: run \`rustup component add llvm-tools\`, or name an llvm-profdata in LLVM_PROFDATA" >&2
    exit 2
fi

program=$target_dir/release/atropos
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Unlike RUSTFLAGS, this variable allows spaces in a path.
build() {
    CARGO_ENCODED_RUSTFLAGS=$1 cargo build --locked --release --target-dir "$target_dir" "${@:2}"
}

echo "1/3: building a program that records its profile" >&2
build "-Cprofile-generate=$work/profiles" "$@"
# Build scripts have recorded profiles too.
rm -rf "$work/profiles"

# The compiler optimises code without a profile for size, so the training covers every protocol and the checkers.
# Its seeds are not those of the benchmarks.
echo "2/3: running the shipped scenarios" >&2
mkdir "$work/runs"
(
    cd "$work/runs"
    for file in "$root"/scenarios/{hunt,swarm}/*.toml; do
        name=${file#"$root"/scenarios/}
        code=0
        "$program" sweep "${name%.toml}" --seeds 1000000..1000010 --threads 1 --quiet >"$work/log" 2>&1 || code=$?

        # A violation or an unknown verdict trains as well as a valid run.
        case $code in
            0 | 1 | 3) ;;
            *) cat "$work/log" >&2; exit "$code" ;;
        esac
    done

    "$program" run raft/leader-partition --quiet --out history >/dev/null
    "$program" check "$(find history -name history.jsonl)" --quiet >/dev/null
)
"$profdata" merge --output "$work/merged.profdata" "$work/profiles"

echo "3/3: building the optimised program" >&2
build "-Cprofile-use=$work/merged.profdata" "$@"
echo "$program"
