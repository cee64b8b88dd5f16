#!/bin/sh
# Usage: git.sh prepare CORE_FSYNC | write | check intact|durable
set -eu
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1

case $1 in
prepare)
    git init --quiet --template= --initial-branch=main
    git config user.name Tester
    git config user.email tester@example.com
    git config maintenance.auto false
    [ "$2" = default ] || git config core.fsync "$2"

    echo old >file
    git add file
    git commit --quiet --message old
    echo new >file
    ;;
write)
    git add file
    git commit --quiet --message new
    echo committed
    ;;
check)
    # After a crash, git asks its user to remove these.
    rm -f .git/*.lock .git/refs/heads/*.lock

    if ! git fsck --no-dangling; then
        echo "the repository is damaged"
        exit 1
    fi

    found=$(git show HEAD:file)
    if [ "$2" = durable ] && grep -q committed && [ "$found" != new ]; then
        echo "the commit is lost"
        exit 1
    fi
    ;;
*)
    echo "expected prepare, write or check" >&2
    exit 2
    ;;
esac
