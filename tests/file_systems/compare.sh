#!/usr/bin/env bash
# Records 500 programs on ext4, and 100 each on XFS and btrfs, and compares the simulated disk with them.
#
# Usage: tests/file_systems/compare.sh FOLDER [FIRST_SEED]. The recordings stay in the folder, which must not exist.
set -euo pipefail

[ $# -ge 1 ] || { echo "usage: $0 FOLDER [FIRST_SEED]" >&2; exit 2; }
mkdir "$1"
ATROPOS_RECORDINGS=$(realpath "$1")
export ATROPOS_RECORDINGS PYTHONDONTWRITEBYTECODE=1
first=${2:-3000}
cd "$(dirname "$0")/../.."

list_seeds() {
    seq "$first" 10 $((first + $1 - 1)) | awk '{ print $1 ".." $1 + 10 }'
}

# record FILE_SYSTEM PATIENCE reads arguments of record.py. A recorder mostly waits, so several run at once.
record() {
    local parts=$ATROPOS_RECORDINGS/parts
    mkdir "$parts"

    # shellcheck disable=SC2016 # The inner shell expands these.
    xargs -r -d '\n' -n 1 -P 10 \
        sh -c 'tests/file_systems/record.py --file-system "$0" --patience "$1" "$3" >"$2/$$"' "$1" "$2" "$parts"
    find "$parts" -type f -exec cat {} + >>"$ATROPOS_RECORDINGS/$1.txt"
    rm -r "$parts"
}

compare() {
    cargo edit-test --lib new_recordings -- --ignored --nocapture
}

list_seeds 500 | record ext4 2
for patience in 6 40; do
    { compare 2>/dev/null || true; } | sed -n 's/^unseen: //p' | record ext4 "$patience"
done

list_seeds 100 | record xfs 2
list_seeds 100 | record btrfs 2
compare
