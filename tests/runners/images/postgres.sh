#!/usr/bin/env bash
# Creates a database at the first start, runs the scripts of the user in it, and starts the server as `postgres`.
set -euo pipefail
[[ $1 == -* ]] && set -- postgres "$@"
[ "$1" = postgres ] || exec "$@"

if [ "$(id -u)" = 0 ]; then
    install -d -m 700 "$PGDATA"
    install -d -m 3775 /var/run/postgresql
    find "$PGDATA" /var/run/postgresql ! -user postgres -exec chown postgres {} +
    exec gosu postgres "$0" "$@"
fi

if [ ! -s "$PGDATA/PG_VERSION" ]; then
    initdb --no-locale --username=postgres --pwfile=<(echo "${POSTGRES_PASSWORD:-unused}")
    echo "host all all all ${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}" >>"$PGDATA/pg_hba.conf"
    echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
    sync "$PGDATA"/*.conf

    pg_ctl --wait --options "-c listen_addresses=''" start
    for script in /docker-entrypoint-initdb.d/*.sql; do
        [ ! -f "$script" ] || psql --set ON_ERROR_STOP=1 --file "$script"
    done
    pg_ctl --wait --mode fast stop
fi
exec "$@"
