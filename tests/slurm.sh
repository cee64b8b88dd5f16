#!/usr/bin/env bash
# Runs the Slurm commands of docs/guides/many-machines.md on two local nodes, and kills one node in the middle of a
# task. The merged results must be identical to those of one machine.
#
# Usage: tests/slurm.sh ATROPOS
# Needs `apt install slurmctld slurmd slurm-client iproute2 procps`, and root: Slurm sets the groups of each task, which
# an unprivileged user namespace forbids. The script starts its own daemons. To keep the installation from starting
# those of the system, first run `systemctl mask munge slurmctld slurmd`.

# shellcheck disable=SC2329 # `wait_until` and `trap` call functions by name.
set -Eeuo pipefail
trap 'fail "line $LINENO: \`$BASH_COMMAND\` exited with $?"' ERR

scenario=raft/storm
seeds=0..200
shards=4
timeout_s=600

fail() {
    echo "slurm.sh: $*" >&2
    exit 1
}

# Usage: wait_until DESCRIPTION COMMAND...
wait_until() {
    local deadline=$((SECONDS + timeout_s))
    until "${@:2}"; do
        ((SECONDS < deadline)) || fail "timed out after $timeout_s s waiting until $1"
        for name in "${!services[@]}"; do
            is_alive "${services[$name]}" || fail "$name exited before $1"
        done
        sleep 0.05
    done
}

is_alive() { grep -qs '^State:\s*[^ZX[:space:]]' "/proc/$1/status"; }
has_exited() { ! is_alive "$1"; }
has_idle_nodes() { [ "$(sinfo --noheader --states idle --responding --format %D 2>/dev/null)" = 2 ]; }
has_rows() { grep -qs '^0x' "results/$scenario/shards/$1-of-$shards.shard".*.partial; }

# The prolog of each task appends "SHARD NODE" to the file `starts`.
write_configuration() {
    cat >prolog <<PROLOG
#!/bin/sh
echo "\$SLURM_ARRAY_TASK_ID \$SLURMD_NODENAME" >>"$PWD/starts"
PROLOG
    chmod +x prolog

    cat >slurm.conf <<CONFIGURATION
ClusterName=test
SlurmctldHost=localhost
SlurmUser=root
StateSaveLocation=$PWD/state
SlurmdSpoolDir=$PWD/spool-%n
SlurmctldPidFile=$PWD/controller.pid
SlurmdPidFile=$PWD/%n.pid
SlurmdLogFile=$PWD/logs/%n-steps
TaskProlog=$PWD/prolog
MailProg=/bin/true

# By default, Slurm waits five minutes for a silent node. A retry then waits two more, for the old credential to expire.
SlurmdTimeout=10
AuthInfo=socket=$PWD/munge.socket,cred_expire=10

# The nodes share a machine, so they have no control groups, and each claims one of its processors.
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
SlurmdParameters=config_overrides
NodeName=node1 NodeHostname=localhost Port=7001 CPUs=1
NodeName=node2 NodeHostname=localhost Port=7002 CPUs=1
PartitionName=all Nodes=ALL Default=YES
CONFIGURATION
}

# Usage: start_service NAME COMMAND...
start_service() {
    "${@:2}" >"logs/$1" 2>&1 &
    services[$1]=$!
    disown
}

start_cluster() {
    ip link set lo up
    # Slurm resolves names with AI_ADDRCONFIG, for which 127.0.0.1 does not count as an address.
    ip address add 127.0.0.2/8 dev lo
    hostname localhost

    write_configuration
    export SLURM_CONF=$PWD/slurm.conf
    mkdir state spool-node1 spool-node2

    mungekey --keyfile munge.key
    start_service munge munged --foreground --key-file munge.key --socket "$PWD/munge.socket" \
        --pid-file munge.pid --seed-file munge.seed
    wait_until "munge is ready" test -S munge.socket

    start_service controller slurmctld -D
    # The kernel kills all processes of a PID namespace when its first process exits, as a power cut would.
    for node in node1 node2; do
        start_service "$node" unshare --pid --mount-proc --kill-child slurmd -D -N "$node"
    done
    wait_until "both nodes are idle" has_idle_nodes
}

# Prints the commands of the guide, with the sizes of this test.
read_guide() {
    sed -n '/^## Slurm/,/^## /s/^\$ //p' "$guide" |
        sed "s/0\.\.100000/$seeds/; s|/100|/$shards|; s/0-99/0-$((shards - 1))/; s/--cpus-per-task 8/--cpus-per-task 1/"
}

run_cluster() {
    declare -A services
    start_cluster

    read_guide | tee commands
    local client shard
    bash -e commands >logs/client 2>&1 &
    client=$!

    services[client]=$client
    wait_until "node1 starts a task" grep -qs ' node1$' starts
    read -r shard _ < <(grep ' node1$' starts)
    wait_until "shard $shard has finished a seed" has_rows "$shard"

    local node=${services[node1]}
    unset 'services[node1]' 'services[client]'
    kill -9 "$(pgrep -P "$node")"
    wait_until "node1 has exited" has_exited "$node"
    [ ! -e "results/$scenario/shards/$shard-of-$shards.shard" ] || fail "shard $shard finished before the kill"
    echo "killed node1 during shard $shard/$shards"

    wait_until "the commands have ended" has_exited "$client"
    wait "$client" || fail "the commands of the guide exited with $?"
    grep -q "^$shard node2$" starts || fail "node2 did not retry shard $shard"
    [ "$(wc -l <starts)" -eq $((shards + 1)) ] || fail "expected $((shards + 1)) task starts, found: $(cat starts)"
    echo "node2 retried shard $shard/$shards"

    diff -r --exclude shards undisturbed results >&2 || fail "the merged results differ from those of one machine"
    echo "the merged results are identical to those of one machine"
}

clean_up() {
    local code=$? init
    trap - ERR
    set +e
    if [ -n "$namespace" ]; then
        init=$(pgrep -P "$namespace")
        kill -9 "${init:-$namespace}"
        wait "$namespace"
    fi
    [ "$code" -eq 0 ] || tail -v -n 12 "$work"/logs/* "$work"/slurm-*.out >&2 2>/dev/null
    rm -rf "$work"
}

if [ "${1-}" = --in-namespace ]; then
    guide=$2
    run_cluster
    exit
fi

[ $# -eq 1 ] || fail "expected 1 argument, found $#; usage: tests/slurm.sh ATROPOS"
atropos=$(type -P "$1") || fail "\`$1\` is not a program; pass the path of atropos"
atropos=$(realpath "$atropos")
script=$(realpath "$0")
guide=$(dirname "$script")/../docs/guides/many-machines.md
PATH=$PATH:/usr/sbin:/sbin
for program in unshare ip hostname pgrep munged mungekey slurmctld slurmd sbatch sinfo; do
    command -v "$program" >/dev/null || fail "\`$program\` is not on PATH; install it"
done

# The daemons listen on all addresses, so the cluster gets its own network.
isolate=(unshare --net --uts --pid --mount-proc --kill-child)
"${isolate[@]}" true || fail "cannot create namespaces; run as root"

work=$(mktemp -d)
namespace=
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
cd "$work"
mkdir logs bin
ln -s "$atropos" bin/atropos
PATH=$work/bin:$PATH
# `munged` insists that all users can reach its socket.
chmod 711 .

echo "$(slurmd -V): $scenario, seeds $seeds, $shards tasks, 2 nodes"
atropos sweep "$scenario" --seeds "$seeds" --out undisturbed --quiet >logs/undisturbed 2>&1 ||
    fail "the undisturbed sweep exited with $?"
for table in sweep.csv sweep.json; do
    [ -s "undisturbed/$scenario/$table" ] || fail "the undisturbed sweep wrote no $table"
done

# Bash runs traps during `wait`, but not during a foreground command.
"${isolate[@]}" "$BASH" "$script" --in-namespace "$guide" &
namespace=$!
code=0
wait "$namespace" || code=$?
namespace=
exit "$code"
