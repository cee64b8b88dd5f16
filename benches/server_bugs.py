#!/usr/bin/env python3
"""Searches releases of real servers with the scenarios of examples/servers/search/.

    benches/server_bugs.py ATROPOS PACKAGES           the bugs of results/reference/server-bugs.csv
    benches/server_bugs.py ATROPOS PACKAGES --hunt etcd etcd 3.4.16

PACKAGES is a folder that gets each release from conda-forge, with `micromamba`. A subfolder such as
etcd-3.4.23/bin can also have a release from elsewhere. Each search prints one line of JSON, and
leaves its results in PACKAGES/results. The search of an affected release ends at its first failure.
"""

import argparse
import csv
import json
import os
import signal
import subprocess
import sys
from collections import Counter
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
# No seed from here on was used to write the scenarios.
FIRST_SEED = 1_000_000


def install(packages: Path, package: str, version: str) -> Path:
    folder = packages / f"{package}-{version}"
    if not folder.exists():
        create = ["micromamba", "create", "--quiet", "--yes", "--channel", "conda-forge"]
        subprocess.run([*create, "--prefix", folder, f"{package}={version}"], check=True)
    return folder / "bin"


def count_cpu_seconds(process: int) -> float:
    """Includes the servers that have ended (`man 5 proc_pid_stat`, fields 14 to 17)."""
    fields = Path(f"/proc/{process}/stat").read_text().rsplit(")", 1)[1].split()
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")


def search(
    options: argparse.Namespace, scenario: str, package: str, version: str, stops: bool
) -> dict[str, Any]:
    programs = install(options.packages, package, version)
    out = options.packages / "results" / f"{package}-{version}"
    command = [options.atropos, "sweep", ROOT / f"examples/servers/search/{scenario}.toml"]
    command += ["--seeds", f"{FIRST_SEED}..{2 * FIRST_SEED}", "--threads", "1", "--json"]
    command += ["--out", out, "--regressions", out / "regressions"]
    command += ["--max-failures", "1"] if stops else []

    path = {"PATH": f"{programs}{os.pathsep}{os.environ['PATH']}"}
    sweep = subprocess.Popen(command, env=os.environ | path, stdout=subprocess.PIPE, text=True)
    assert sweep.stdout

    verdicts: Counter[str] = Counter()
    failures: dict[str, dict[str, Any]] = {}
    seconds = 0.0
    for line in sweep.stdout:
        run = json.loads(line)
        if "digest" not in run or seconds >= options.seconds:
            continue

        seconds = count_cpu_seconds(sweep.pid)
        verdicts[run["verdict"]] += 1
        if run["verdict"] == "invalid":
            first = {"seed": run["seed"], "cpu_seconds": round(seconds), "count": 0}
            failures.setdefault(run["program"]["failure_kind"], first)["count"] += 1
        if seconds >= options.seconds:
            sweep.send_signal(signal.SIGINT)

    if sweep.wait() in (2, 4):
        sys.exit(f"the search of {package} {version} has ended with {sweep.returncode}")

    result = {"package": package, "version": version, "cpu_seconds": round(seconds)}
    result |= {"verdicts": verdicts, "failures": failures}
    print(json.dumps(result), flush=True)
    return failures


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("atropos")
    parser.add_argument("packages", type=lambda text: Path(text).resolve())
    parser.add_argument("--bug", action="append", help="search only for this bug")
    parser.add_argument("--hunt", nargs=3, metavar=("SCENARIO", "PACKAGE", "VERSION"))
    parser.add_argument("--seconds", type=float, default=600, help="processor time of each search")
    options = parser.parse_args()

    if options.hunt:
        scenario, package, version = options.hunt
        search(options, scenario, package, version, stops=False)
        return

    with open(ROOT / "results/reference/server-bugs.csv", newline="") as file:
        bugs = [row for row in csv.DictReader(file) if row["bug"] in (options.bug or [row["bug"]])]

    for bug in bugs:
        if search(options, bug["scenario"], bug["package"], bug["affected"], stops=True):
            search(options, bug["scenario"], bug["package"], bug["fixed"], stops=False)


if __name__ == "__main__":
    main()
