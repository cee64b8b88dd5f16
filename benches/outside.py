#!/usr/bin/env python3
"""Compares the processor time of a run with that of the same servers and clients outside the simulator.

The examples of etcd and PostgreSQL run without faults. Outside, the servers listen on loopback, and each
client gets the requests of the simulated run, no earlier than there. Both sides count all their processes
from the start, but not this script. It needs idle cores, and prints a table in Markdown.
"""

import argparse
import csv
import json
import os
import resource
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

EXAMPLES = Path(__file__).resolve().parent.parent / "examples/servers"
SCENARIOS = {"etcd": "etcd/cluster.toml", "postgresql": "postgresql/replica.toml"}
# Operations a second, and seconds.
LOADS = [(20, 60), (200, 20)]
NOBODY = 65534

# The time of each request of a client, and its line.
Requests = list[tuple[float, str]]


def measure_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def move_to_loopback(text: str) -> str:
    return text.replace("10.1.0.", "127.1.0.").replace("10.0.0.0/8", "127.0.0.0/8")


def convert_to_request(operation: dict[str, Any]) -> dict[str, Any]:
    function, value = operation["f"], operation["value"]
    if function == "txn":
        return {"type": "txn", "txn": value}

    request = {"type": function, "key": operation["key"]}
    if function == "cas":
        return request | {"from": value[0], "to": value[1]}
    return request | {"value": value}


def read_requests(results: Path, clients: int) -> list[Requests]:
    requests: list[Requests] = [[] for _ in range(clients)]

    for line in next(results.rglob("history.jsonl")).read_text().splitlines():
        operation = json.loads(line)
        if operation.get("type") == "invoke":
            request = json.dumps(convert_to_request(operation))
            requests[operation["process"] % clients].append((operation["time"] / 1e9, request))
    return requests


def start_server(command: str, node: int, folder: Path) -> subprocess.Popen[bytes]:
    """`folder` has the files of the host. PostgreSQL refuses to run as `root`."""
    folder.mkdir(parents=True, exist_ok=True)
    folder.chmod(0o777)
    for file in folder.iterdir():
        file.write_text(move_to_loopback(file.read_text()))

    command = command.replace("{{ name }}", f"n{node}")
    command = command.replace("{{ address }}", f"10.1.0.{node + 1}")
    user = NOBODY if os.geteuid() == 0 else None

    # Only the primary of PostgreSQL has a step in `prepare`.
    if node == 0 and (folder / "prepare.sh").exists():
        command = f"sh -c './prepare.sh && exec {command}'"

    return subprocess.Popen(
        shlex.split(move_to_loopback(command)),
        cwd=folder,
        env={"PATH": os.environ["PATH"], "LANG": "C.UTF-8"},
        user=user,
        group=user,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )


def feed_client(client: subprocess.Popen[str], init: dict[str, Any], requests: Requests) -> int:
    """Returns the number of successes."""
    assert client.stdin and client.stdout

    def ask(line: str) -> str:
        assert client.stdin and client.stdout
        print(line, file=client.stdin, flush=True)
        while (kind := json.loads(client.stdout.readline())["type"]) == "leader":
            pass
        return str(kind)

    ask(json.dumps(init))
    start = time.monotonic() - requests[0][0]
    successes = 0

    for at, line in requests:
        time.sleep(max(0, start + at - time.monotonic()))
        successes += ask(line) != "error"
    return successes


def run_outside(path: Path, hosts: Path, requests: list[Requests]) -> int:
    scenario = tomllib.loads(path.read_text())
    settings = scenario["servers"]
    addresses = [f"127.1.0.{node + 1}" for node in range(scenario["nodes"])]

    servers = [
        start_server(settings["processes"][0], node, hosts / f"n{node}/data")
        for node in range(scenario["nodes"])
    ]
    command = [path.parent / settings["client"], *settings.get("client_arguments", [])]
    clients = [
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        for _ in requests
    ]

    def feed(index: int) -> int:
        init = {"client": index, "host": addresses[index % len(addresses)], "hosts": addresses}
        return feed_client(clients[index], init, requests[index])

    pool = ThreadPoolExecutor(len(clients))
    try:
        return sum(pool.map(feed, range(len(clients))))
    finally:
        # With SIGQUIT, neither server does more work, and PostgreSQL waits for its processes.
        for server in servers:
            server.send_signal(signal.SIGQUIT)
            server.wait()
        for client in clients:
            client.kill()
            client.wait()


def compare(atropos: str, name: str, rate: int, seconds: int, folder: Path) -> None:
    path = EXAMPLES / SCENARIOS[name]
    settings = ["faults=[]", "servers.verify_determinism=false", f"clients.rate={rate}"]
    settings += ["servers.await_ready=false"]
    flags = [str(path), *(f"--set={one}" for one in [*settings, f"duration={seconds}s"])]

    start = measure_children()
    command = [atropos, "run", *flags, "--quiet", "--out", str(folder / "run")]
    subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
    inside = measure_children() - start

    with next((folder / "run").rglob("ops.csv")).open() as table:
        expected = sum(row["outcome"] == "ok" for row in csv.DictReader(table))
    requests = read_requests(folder / "run", tomllib.loads(path.read_text())["clients"]["count"])

    save = [atropos, "replay", *flags, "--set=duration=1us", "--set=servers.prepare=[]"]
    save += ["--save-files", str(folder / "hosts")]
    subprocess.run(save, capture_output=True, check=False)

    start = measure_children()
    successes = run_outside(path, folder / "hosts", requests)
    outside = measure_children() - start

    cells = [name, rate, seconds, f"{expected} / {successes}", f"{inside:.1f}", f"{outside:.1f}"]
    cells += [f"{inside / outside:.2f}", f"{seconds / inside:.1f}"]
    print("|", " | ".join(map(str, cells)), "|", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("atropos", help="a release build")
    parser.add_argument("--only", choices=SCENARIOS, help="measure only this server")
    options = parser.parse_args()
    if shutil.which(options.atropos) is None:
        sys.exit(f"`{options.atropos}` is no program: run `cargo build --release` first")

    print("| server | operations a second | seconds | successes inside / outside ", end="")
    print("| inside, s | outside, s | ratio | times real time |\n| --- |" + " --: |" * 7)

    for name in [options.only] if options.only else SCENARIOS:
        for rate, seconds in LOADS:
            with tempfile.TemporaryDirectory() as folder:
                os.chmod(folder, 0o755)
                compare(options.atropos, name, rate, seconds, Path(folder))


if __name__ == "__main__":
    main()
