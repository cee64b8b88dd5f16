#!/usr/bin/env bash
# Creates a database at the first start, runs the scripts of the user in it, and starts the server as `mysql`.
set -euo pipefail
[[ $1 == -* ]] && set -- mariadbd "$@"
[ "$1" = mariadbd ] || exec "$@"

if [ "$(id -u)" = 0 ]; then
    install -d /run/mysqld
    find /var/lib/mysql /run/mysqld ! -user mysql -exec chown mysql: {} +
    exec gosu mysql "$0" "$@"
fi

if [ ! -d /var/lib/mysql/mysql ]; then
    mariadb-install-db --datadir=/var/lib/mysql --skip-test-db --auth-root-authentication-method=normal "${@:2}"

    "$@" --skip-networking &
    until mariadb -uroot -e '' 2>/dev/null; do sleep 1; done
    mariadb -uroot -e "DROP USER IF EXISTS root@'$HOSTNAME'"
    mariadb -uroot -e "CREATE DATABASE $MARIADB_DATABASE; GRANT ALL ON *.* TO root@'%' IDENTIFIED BY '$MARIADB_ROOT_PASSWORD'"
    cat /docker-entrypoint-initdb.d/*.sql | mariadb -uroot "$MARIADB_DATABASE"

    kill $!
    wait
fi
exec "$@"
