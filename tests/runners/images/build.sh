#!/usr/bin/env bash
# Builds images without Docker, in the folder $1. Needs root, mmdebstrap, umoci, skopeo, musl-tools, busybox-static and npm.
#
# They stand in for published ones, and have their names. Each is in the OCI layout `oci`, and in an archive as `docker save` writes it.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
mkdir -p "$1"
cd "$1"

# Takes the tag, the name, the base, the folder of a further layer, and options of `umoci config`.
add_image() {
    local tag=$1 name=$2 base=$3 layer=$4
    shift 4

    umoci insert --image "oci:$base" --tag "$tag" "$layer" /
    umoci config --image "oci:$tag" "$@"
    umoci tag --image "oci:$tag" "$name"
    rm -f "$tag.tar"
    skopeo copy --quiet --insecure-policy "oci:oci:$tag" "docker-archive:$tag.tar:$name"
}

# Prints a folder that has the entrypoint $1 of this folder.
create_layer() {
    install -D "$here/$1.sh" "layers/$1/usr/local/bin/docker-entrypoint.sh"
    echo "layers/$1"
}

add_base() {
    umoci new --image "oci:$1"
    umoci raw add-layer --image "oci:$1" "$2"
}

build_debian() {
    local packages=postgresql,redis-server,etcd-server,etcd-client,mariadb-server,mosquitto,nodejs,gosu,tini
    local data=(var/lib/postgresql/17 var/lib/mysql etc/mysql/mariadb.conf.d/50-server.cnf)

    # The packages create databases, which an image leaves to its entrypoint.
    [ -f trixie.tar ] || mmdebstrap --quiet --variant=apt --include=$packages trixie trixie.tar
    tar --delete "${data[@]/#/./}" <trixie.tar >debian.tar
    add_base debian debian.tar
    rm debian.tar
}

build_musl() {
    local root=layers/musl source=redis_7.0.15.orig.tar.gz

    if [ ! -x redis-7.0.15/src/redis-server ]; then
        curl -fsSO "http://deb.debian.org/debian/pool/main/r/redis/$source"
        tar -xzf $source
        make -s -C redis-7.0.15/src CC=musl-gcc MALLOC=libc USE_SYSTEMD=no OPTIMIZATION=-O1 redis-server >/dev/null 2>&1
    fi

    rm -rf $root
    install -D -t $root/bin /bin/busybox redis-7.0.15/src/redis-server
    install -D /lib/ld-musl-x86_64.so.1 $root/lib/ld-musl-x86_64.so.1
    busybox --list | grep -vx busybox | xargs -I NAME ln -s /bin/busybox $root/bin/NAME

    install -d -m 1777 $root/tmp
    install -d $root/etc
    printf 'root:x:0:0::/root:/bin/sh\nredis:x:999:1000::/data:/bin/false\n' >$root/etc/passwd
    printf 'root:x:0:\nredis:x:1000:\n' >$root/etc/group

    tar -C $root -cf musl.tar .
    add_base musl musl.tar
}

build_app() {
    install -D -m 644 -t layers/app/app "$here"/../../../examples/servers/outbox/{app.js,package.json}
    npm install --silent --prefix layers/app/app
    add_image app outbox-app:latest debian layers/app --config.workingdir /app --config.cmd node --config.cmd app.js
}

rm -rf oci
umoci init --layout oci
build_debian
build_musl
build_app

install -d -m 3777 layers/postgres/run/postgresql
entry=(--config.entrypoint docker-entrypoint.sh)
of_redis=("${entry[@]}" --config.cmd redis-server --config.workingdir /data --config.volume /data)

add_image postgres postgres:17 debian "$(create_layer postgres)" "${entry[@]}" --config.cmd postgres --config.stopsignal SIGINT \
    --config.env PGDATA=/var/lib/postgresql/data --config.env PATH=/usr/local/bin:/usr/sbin:/usr/bin:/usr/lib/postgresql/17/bin
add_image redis redis:8 debian "$(create_layer redis)" "${of_redis[@]}"
add_image redis-musl redis:7-alpine musl "$(create_layer redis)" "${of_redis[@]}"
add_image etcd etcd:3.5 debian "$(create_layer etcd)" --config.entrypoint tini --config.entrypoint -- "${entry[@]}" --config.cmd etcd
add_image mariadb mariadb:11 debian "$(create_layer mariadb)" "${entry[@]}" --config.cmd mariadbd --config.volume /var/lib/mysql
add_image mosquitto eclipse-mosquitto:2 debian "$(create_layer mosquitto)" "${entry[@]}" \
    --config.cmd mosquitto --config.cmd -c --config.cmd /mosquitto/config/mosquitto.conf --config.volume /mosquitto/data

# Docker 25 saves several images in this form.
tar -C oci -cf images.tar .
