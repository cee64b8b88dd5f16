#!/usr/bin/env python3
"""Searches releases of real servers with the scenarios of examples/servers/search/.

    benches/server_bugs.py ATROPOS PACKAGES           the bugs of results/reference/server-bugs.csv
    benches/server_bugs.py ATROPOS PACKAGES --hunt etcd etcd 3.4.16

PACKAGES is a folder that gets each release from conda-forge, with `micromamba`. A subfolder such as
etcd-3.4.23/bin can also have a release from elsewhere. Each search prints one line of JSON, and
leaves its results in PACKAGES/results. The search of an affected release ends at its first failure,
unless its kind matches `other_failure` of the list: a known bug that both releases have.
"""

import argparse
import csv
import ctypes
import json
import os
import re
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
# No seed from here on was used to write the scenarios.
FIRST_SEED = 3_000_000
PR_SET_CHILD_SUBREAPER = 36


def install(packages: Path, package: str, version: str) -> Path:
    folder = packages / f"{package}-{version}"
    if not folder.exists():
        create = ["micromamba", "create", "--quiet", "--yes", "--channel", "conda-forge"]
        subprocess.run([*create, "--prefix", folder, f"{package}={version}"], check=True)
    return folder / "bin"


def count_seconds_of_children() -> float:
    return os.times().children_user + os.times().children_system


def count_cpu_seconds(sweep: int) -> float:
    """Includes the servers that have ended (`man 5 proc_pid_stat`), and their orphans."""
    while ended := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT):
        if ended.si_pid == sweep:
            break
        os.waitpid(ended.si_pid, 0)

    fields = Path(f"/proc/{sweep}/stat").read_text().rsplit(")", 1)[1].split()
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK") + count_seconds_of_children()


def search(
    options: argparse.Namespace,
    scenario: str,
    package: str,
    version: str,
    is_wanted: Callable[[str], bool] = lambda _: False,
) -> bool:
    """Returns true, and ends early, at a kind of failure that `is_wanted`."""
    programs = install(options.packages, package, version)
    out = options.packages / "results" / f"{package}-{version}"

    # A sweep would first repeat the failures of an earlier one.
    shutil.rmtree(out, ignore_errors=True)
    out.mkdir(parents=True)

    command = [options.atropos, "sweep", ROOT / f"examples/servers/search/{scenario}.toml"]
    command += ["--seeds", f"{FIRST_SEED}..{2 * FIRST_SEED}", "--threads", "1", "--json"]
    command += ["--out", out, *(f"--set={setting}" for setting in options.set)]
    command += [] if options.set else ["--regressions", out / "regressions"]

    before = count_seconds_of_children()
    path = {"PATH": f"{programs}{os.pathsep}{os.environ['PATH']}"}
    sweep = subprocess.Popen(command, env=os.environ | path, stdout=subprocess.PIPE, text=True)
    assert sweep.stdout

    verdicts: Counter[str] = Counter()
    failures: dict[str, dict[str, Any]] = {}
    seconds = 0.0
    is_over = False
    for line in sweep.stdout:
        run = json.loads(line)
        if "digest" not in run or is_over:
            continue

        seconds = count_cpu_seconds(sweep.pid) - before
        with open(f"{out}.jsonl", "a" if verdicts else "w") as file:
            file.write(line)

        verdicts[run["verdict"]] += 1
        if run["verdict"] == "invalid":
            first = {"seed": run["seed"], "cpu_seconds": round(seconds), "count": 0}
            failures.setdefault(run["program"]["failure_kind"], first)["count"] += 1

        is_over = seconds >= options.seconds or any(map(is_wanted, failures))
        if is_over:
            sweep.terminate()

    if sweep.wait() in (2, 4):
        sys.exit(f"the search of {package} {version} has ended with {sweep.returncode}")

    result = {"package": package, "version": version, "cpu_seconds": round(seconds)}
    result |= {"verdicts": verdicts, "failures": failures}
    print(json.dumps(result), flush=True)
    return any(map(is_wanted, failures))


def is_unlike(pattern: str, kind: str) -> bool:
    return not re.fullmatch(pattern, kind)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("atropos")
    parser.add_argument("packages", type=lambda text: Path(text).resolve())
    parser.add_argument("--bug", action="append", help="search only for this bug")
    parser.add_argument("--hunt", nargs=3, metavar=("SCENARIO", "PACKAGE", "VERSION"))
    parser.add_argument("--seconds", type=float, default=600, help="processor time of each search")
    parser.add_argument("--set", action="append", default=[], help="change a key of the scenario")
    options = parser.parse_args()
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)

    if options.hunt:
        scenario, package, version = options.hunt
        search(options, scenario, package, version)
        return

    with open(ROOT / "results/reference/server-bugs.csv", newline="") as file:
        bugs = [row for row in csv.DictReader(file) if row["bug"] in (options.bug or [row["bug"]])]

    for bug in bugs:
        is_wanted = partial(is_unlike, bug["other_failure"])
        if search(options, bug["scenario"], bug["package"], bug["affected"], is_wanted):
            search(options, bug["scenario"], bug["package"], bug["fixed"])


if __name__ == "__main__":
    main()
