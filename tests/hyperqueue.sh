#!/usr/bin/env bash
# Runs a sharded sweep on two HyperQueue workers, and kills one worker in the middle of a shard. The merged results must
# be identical to those of an undisturbed sweep. Then runs sweeps that fail in several ways, which `atropos merge` must
# report without help from the scheduler. See docs/guides/many-machines.md.
#
# Usage: tests/hyperqueue.sh ATROPOS
# Needs Linux with user namespaces, unshare, ip, pgrep, and python3 with venv. If python3 does not have HyperQueue, the
# script installs it in a temporary folder.

# shellcheck source=tests/support/cluster.sh
. "$(dirname "$0")/support/cluster.sh"

version=0.27.0
scenario=raft/storm
seeds=0..32
shards=4
timeout_s=300

is_paused() { grep -qs '^State:\s*T' "/proc/$1/status"; }

# The Python package has no `hq` program, and starts a worker only as a thread beside a server. So each worker process
# starts an unused server, and redirects the link `hq-current` to the access file of the shared server.
start_service() {
    "$python" - "$1" >"logs/$1" 2>&1 <<'PYTHON' &
import signal, sys
from pathlib import Path
from hyperqueue.cluster import LocalCluster, WorkerConfig

name = sys.argv[1]
cluster = LocalCluster(str(Path(name).resolve()))
if name != "server":
    link = Path(name, "hq-current")
    link.unlink()
    link.symlink_to(Path("server/hq-current").resolve())
    cluster.start_worker(WorkerConfig(cores=1))
Path(name, "ready").touch()
signal.pause()
PYTHON
    services[$1]=$!
    disown
    wait_until "$1 is ready" test -e "$1/ready"
}

# Each task appends "SHARD INSTANCE WORKER_PID PID" to the file `starts`. HyperQueue counts instances from 0.
submit_and_wait() {
    timeout "$timeout_s" "$python" - "$shards" "$atropos" sweep "$scenario" --seeds "$seeds" --threads 1 <<'PYTHON'
import sys
from hyperqueue import Client, Job

shards, *sweep = sys.argv[1:]
task = f"""
echo $HQ_TASK_ID $HQ_INSTANCE_ID $PPID $$ >>starts
exec "$@" --shard $HQ_TASK_ID/{shards} >logs/shard-$HQ_TASK_ID-instance-$HQ_INSTANCE_ID 2>&1
"""
job = Job(default_workdir=".")
for _ in range(int(shards)):
    job.program(["sh", "-c", task, "sh", *sweep])
client = Client("server")
client.wait_for_jobs([client.submit(job)])
PYTHON
}

# Usage: expect_merge NAME SEEDS EXIT_CODE PATTERN [BROKEN_SHARD]
# Sweeps `buggy.toml` in two shards. The task of BROKEN_SHARD fails before it starts atropos. Like `hq submit --wait`,
# the client ignores failed tasks.
expect_merge() {
    local name=$1 code=0
    timeout "$timeout_s" "$python" - "${5-none}" "$atropos" sweep buggy.toml --seeds "$2" --out "$name" \
        >"logs/$name-client" 2>&1 <<'PYTHON'
import sys
from hyperqueue import Client, Job

broken, *sweep = sys.argv[1:]
task = f'[ $HQ_TASK_ID != {broken} ] && exec "$@" --shard $HQ_TASK_ID/2'
job = Job(default_workdir=".")
for _ in range(2):
    job.program(["sh", "-c", task, "sh", *sweep])
client = Client("server")
client.wait_for_jobs([client.submit(job)], raise_on_error=False)
PYTHON

    "$atropos" merge "$name" --out "$name" >"logs/$name" 2>&1 || code=$?
    [ "$code" -eq "$3" ] || fail "$name: expected the exit code $3 of \`atropos merge\`, found $code"
    grep -q "$4" "logs/$name" || fail "$name: \`atropos merge\` did not print \`$4\`"
    echo "$name: \`atropos merge\` exited with $code"
}

# The seeds 2 and 3 of the scenario are valid, and the seed 4 is invalid.
check_failing_sweeps() {
    printf '%s\n' 'protocol = "abd"' 'duration = "100ms"' 'bugs = ["abd/tags-without-writer"]' >buggy.toml

    expect_merge valid-seeds 2..4 0 '^verdict  valid'
    expect_merge failed-task 2..4 3 '^missing  shard 1/2' 1
    expect_merge failing-seed 3..5 1 'replay buggy.toml --seed 0x4'

    # The previous sweep has added the seed 4 to the regressions file.
    expect_merge failing-regression-seed 2..4 1 'replay buggy.toml --seed 0x4'
    expect_merge failing-seed-and-task 2..4 1 '^missing  shard 1/2' 1
}

# Usage: merge_and_compare FOLDER
merge_and_compare() {
    "$atropos" merge results --out "$1" --quiet >"logs/$1" 2>&1 || fail "\`atropos merge\` exited with $?"
    diff -r undisturbed "$1" >&2 || fail "$1 differs from the undisturbed sweep"
}

run_cluster() {
    ip link set lo up
    # The server advertises its host name, which must resolve to the loopback address.
    hostname localhost
    start_service server
    start_service worker-1
    start_service worker-2
    local victim=${services[worker-1]} survivor=${services[worker-2]} client shard orphan
    submit_and_wait >logs/client 2>&1 &
    client=$!

    services[client]=$client
    wait_until "worker-1 starts a shard" grep -qs "^[0-9]* 0 $victim " starts
    read -r shard _ _ orphan < <(grep "^[0-9]* 0 $victim " starts)
    wait_until "shard $shard has finished a seed" has_rows "$shard"

    # The task outlives its worker. While the task is paused, only a retry can write its shard.
    kill -STOP "$orphan"
    wait_until "the task is paused" is_paused "$orphan"
    local file=results/$scenario/shards/$shard-of-$shards.shard
    [ ! -e "$file" ] || fail "shard $shard finished before the kill; increase \`seeds\`"
    unset 'services[worker-1]' 'services[client]'
    kill -9 "$victim"
    wait_until "worker-1 has exited" has_exited "$victim"
    echo "killed worker-1 with -9 during shard $shard/$shards"

    wait_until "the job has ended" has_exited "$client"
    wait "$client" || fail "the job failed or timed out"
    grep -q "^$shard [1-9][0-9]* $survivor " starts || fail "worker-2 did not retry shard $shard"
    [ "$(wc -l <starts)" -eq $((shards + 1)) ] || fail "expected $((shards + 1)) task starts, found: $(cat starts)"
    is_paused "$orphan" || fail "the orphaned task is not paused, so it may have written the shard"
    echo "worker-2 retried shard $shard/$shards"
    merge_and_compare merged
    echo "the merged results are identical to the undisturbed sweep"

    # The death of the worker sent SIGTERM to the task, so the task now tries to save an incomplete shard.
    kill -CONT "$orphan"
    wait_until "the orphaned task has exited" has_exited "$orphan"
    grep -q 'is complete and is kept' "logs/shard-$shard-instance-0" ||
        fail "the orphaned task did not report that it kept the complete shard"
    merge_and_compare merged-again
    echo "the orphaned task resumed and kept the complete shard; the results are still identical"
}

if [ "${1-}" = --in-namespace ]; then
    atropos=$2 python=$3
    run_cluster
    check_failing_sweeps
    exit
fi

read_arguments "$@"
require_programs python3

# The server of the Python package listens on all addresses without authentication, so the cluster gets its own network.
choose_namespaces "enable unprivileged user namespaces, or run as root" --map-root-user

python=$(python3 -c 'import sys; print(sys.executable)')
enter_work_folder
# HyperQueue workers leave temporary folders behind.
export TMPDIR=$work TQDM_DISABLE=1

if ! "$python" -c "import importlib.metadata as m; assert m.version('hyperqueue') == '$version'" 2>/dev/null; then
    "$python" -m venv venv
    python=$work/venv/bin/python
    "$python" -m pip install --quiet --only-binary :all: "hyperqueue==$version" >logs/pip 2>&1 ||
        fail "cannot install hyperqueue $version"
fi

echo "HyperQueue $version: $scenario, seeds $seeds, $shards shards, 2 workers"
run_undisturbed_sweep
continue_in_namespaces "$atropos" "$python"
