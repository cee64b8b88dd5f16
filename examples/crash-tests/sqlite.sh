#!/bin/sh
# Usage: sqlite.sh prepare JOURNAL_MODE | write SYNCHRONOUS | check intact|durable
set -eu

case $1 in
prepare)
    sqlite3 db "pragma journal_mode = $2; create table rows (value); create table total as select 0 as count"
    ;;
write)
    # The transaction changes two tables. `.shell` prints before the connection closes.
    sqlite3 db "pragma synchronous = $2" "begin; insert into rows values (1); update total set count = 1; commit" \
        ".shell echo committed"
    ;;
check)
    promised=0
    [ "$2" = intact ] || promised=$(wc -l)

    found=$(sqlite3 db "select case
        when integrity_check != 'ok' then integrity_check
        when count != (select count(*) from rows) then 'the commit is partial'
        when count < $promised then 'the commit is lost'
        else 'ok' end from pragma_integrity_check, total")
    echo "$found"
    [ "$found" = ok ]
    ;;
*)
    echo "expected prepare, write or check" >&2
    exit 2
    ;;
esac
