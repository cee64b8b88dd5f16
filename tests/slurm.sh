#!/usr/bin/env bash
# Runs the Slurm commands of docs/guides/many-machines.md on two local nodes, and kills one node in the middle of a
# task. The merged results must be identical to those of one machine.
#
# Usage: tests/slurm.sh ATROPOS
# Needs `apt install slurmctld slurmd slurm-client iproute2 procps`, and root: Slurm sets the groups of each task, which
# an unprivileged user namespace forbids. The script starts its own daemons. To keep the installation from starting
# those of the system, first run `systemctl mask munge slurmctld slurmd`.

# shellcheck disable=SC2329 # `wait_until` and `trap` call functions by name.

# shellcheck source=tests/support/cluster.sh
. "$(dirname "$0")/support/cluster.sh"

scenario=raft/storm
seeds=0..200
shards=4
timeout_s=600

has_idle_nodes() { [ "$(sinfo --noheader --states idle --responding --format %D 2>/dev/null)" = 2 ]; }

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

if [ "${1-}" = --in-namespace ]; then
    guide=$2
    run_cluster
    exit
fi

read_arguments "$@"
guide=$(dirname "$script")/../docs/guides/many-machines.md
require_programs munged mungekey slurmctld slurmd sbatch sinfo

# The daemons listen on all addresses, so the cluster gets its own network.
choose_namespaces "run as root"

enter_work_folder
mkdir bin
ln -s "$atropos" bin/atropos
PATH=$work/bin:$PATH
# `munged` insists that all users can reach its socket.
chmod 711 .

echo "$(slurmd -V): $scenario, seeds $seeds, $shards tasks, 2 nodes"
run_undisturbed_sweep
continue_in_namespaces "$guide"
