#!/bin/sh
# Gives the working folder to `redis`, and starts the server as that user.
set -e
case $1 in -*) set -- redis-server "$@" ;; esac

if [ "$1" = redis-server ] && [ "$(id -u)" = 0 ]; then
    find . ! -user redis -exec chown redis {} +

    # The `setpriv` of BusyBox cannot change the user.
    [ ! -e /bin/busybox ] || exec start-stop-daemon -S -c redis -x /bin/sh -- "$0" "$@"
    exec setpriv --reuid redis --regid redis --clear-groups --no-new-privs --inh-caps=-all --bounding-set=-all "$0" "$@"
fi

umask 077
exec "$@"
