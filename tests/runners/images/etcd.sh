#!/bin/sh
# Starts the server as `etcd`.
set -e
case $1 in -*) set -- etcd "$@" ;; esac

install -d -m 700 -o etcd /var/lib/etcd/data
ETCD_DATA_DIR=/var/lib/etcd/data exec gosu etcd "$@"
