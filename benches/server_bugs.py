#!/usr/bin/env python3
"""Searches releases of real servers with the scenarios of examples/servers/search/.

    benches/server_bugs.py ATROPOS PACKAGES           the bugs of results/reference/server-bugs.csv
    benches/server_bugs.py ATROPOS PACKAGES --hunt etcd conda etcd 3.4.16

PACKAGES is a folder that gets each release from its source: `conda` (conda-forge, with `micromamba`),
`pypi` or `crate`. A release of `debian` must already be there, in a subfolder such as etcd-3.4.23/bin.
Each search prints one line of JSON, and leaves its results in PACKAGES/results. A bug is found at
the first failure whose kind matches `failure` of the list, and whose seed, kind and logs have its
`evidence`. The bugs of one release share their searches. Then one search of the fixed release
follows, which lists the same bugs if it finds them.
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
import tomllib
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
SCENARIOS = ROOT / "examples/servers/search"
# No seed from here on was used to write the scenarios or the search.
FIRST_SEED = 10_000_000
SEEDS_PER_SEARCH = 1_000_000
PR_SET_CHILD_SUBREAPER = 36

# A row of the list.
Bug = dict[str, str]


@dataclass(frozen=True)
class Subject:
    scenario: str
    source: str
    package: str
    version: str
    setting: str = ""


def install(packages: Path, subject: Subject) -> Path:
    folder = packages / f"{subject.package}-{subject.version}"
    if folder.exists():
        return folder

    try:
        run_installer(subject, folder)
    except BaseException:
        # The next start would take the rest for a whole release.
        shutil.rmtree(folder, ignore_errors=True)
        raise
    return folder


def run_installer(subject: Subject, folder: Path) -> None:
    package, version = subject.package, subject.version

    if subject.source == "conda":
        create = ["micromamba", "create", "--quiet", "--yes", "--channel", "conda-forge"]
        subprocess.run([*create, "--prefix", folder, f"{package}={version}"], check=True)
    elif subject.source == "pypi":
        pip = [sys.executable, "-m", "pip", "install", "--quiet"]
        subprocess.run([*pip, "--target", folder, f"{package}=={version}"], check=True)
    elif subject.source == "crate":
        copy = folder.parent / "crates" / folder.name
        shutil.copytree(SCENARIOS / f"{package}_server", copy, dirs_exist_ok=True)
        shutil.copy(SCENARIOS / "line_server.rs", copy.parent)

        # An earlier major release has another interface.
        newest = tomllib.loads((copy / "Cargo.toml").read_text())["dependencies"][package]
        is_old = int(version.partition(".")[0]) < int(newest.partition(".")[0])
        features = ["--features=old"] if is_old else []

        for arguments in (
            ["add", f"{package}@={version}"],
            ["install", "--path=.", f"--root={folder}", *features],
        ):
            subprocess.run(["cargo", "--quiet", *arguments], cwd=copy, check=True)
    else:
        sys.exit(f"put {package} {version} into {folder}/bin")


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


def is_shown(bug: Bug, run: dict[str, Any], out: Path) -> bool:
    kind = run["program"]["failure_kind"]
    if not re.fullmatch(bug["failure"], kind):
        return False

    logs = sorted(out.glob(f"*/{run['seed']}/n*.log"))
    text = "\n".join([f"{run['seed']} {kind}", *(log.read_text(errors="replace") for log in logs)])
    return re.search(bug["evidence"], text, re.DOTALL) is not None


def search(
    options: argparse.Namespace, subject: Subject, number: int, wanted: list[Bug]
) -> list[str]:
    """Returns the names of the found bugs, and ends early after the last."""
    folder = install(options.packages, subject)
    name = f"{folder.name}-{'set-' if subject.setting else ''}{number}"
    out = options.packages / "results" / name

    # A sweep would first repeat the failures of an earlier one.
    shutil.rmtree(out, ignore_errors=True)
    out.mkdir(parents=True)

    seed = options.first_seed + number * SEEDS_PER_SEARCH
    settings = [*options.set, *filter(None, [subject.setting])]

    command = [options.atropos, "sweep", SCENARIOS / f"{subject.scenario}.toml"]
    command += ["--seeds", f"{seed}..{seed + SEEDS_PER_SEARCH}", "--threads", "1", "--json"]
    command += ["--out", out, *(f"--set={setting}" for setting in settings)]
    command += [] if settings else ["--regressions", out / "regressions"]

    before = count_seconds_of_children()
    paths = {"PATH": f"{folder / 'bin'}{os.pathsep}{os.environ['PATH']}", "PYTHONPATH": str(folder)}
    sweep = subprocess.Popen(command, env=os.environ | paths, stdout=subprocess.PIPE, text=True)
    assert sweep.stdout

    verdicts: Counter[str] = Counter()
    failures: dict[str, dict[str, Any]] = {}
    found: dict[str, list[Any]] = {}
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
            kind = run["program"]["failure_kind"]
            first = {"seed": run["seed"], "cpu_seconds": round(seconds), "count": 0}
            failures.setdefault(kind, first)["count"] += 1

            # The last seed ends behind the limit.
            for bug in wanted:
                if seconds <= options.seconds and is_shown(bug, run, out):
                    found.setdefault(bug["bug"], [round(seconds), run["seed"]])

        is_over = seconds >= options.seconds or (bool(wanted) and len(found) == len(wanted))
        if is_over:
            sweep.terminate()

    if sweep.wait() in (2, 4):
        sys.exit(f"the search {name} has ended with {sweep.returncode}")

    result = {"search": name, "cpu_seconds": round(seconds), "found": found}
    print(json.dumps(result | {"verdicts": verdicts, "failures": failures}), flush=True)
    return list(found)


def group_bugs(bugs: list[Bug], release: str) -> dict[Subject, list[Bug]]:
    """`release` is the column with the version."""
    groups: dict[Subject, list[Bug]] = {}
    for bug in bugs:
        subject = Subject(bug["scenario"], bug["source"], bug["package"], bug[release], bug["set"])
        groups.setdefault(subject, []).append(bug)
    return groups


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("atropos")
    parser.add_argument("packages", type=lambda text: Path(text).resolve())
    parser.add_argument("--list", default=ROOT / "results/reference/server-bugs.csv")
    parser.add_argument("--bug", action="append", help="search only for this bug")
    parser.add_argument("--hunt", nargs=4, metavar=("SCENARIO", "SOURCE", "PACKAGE", "VERSION"))
    parser.add_argument("--seconds", type=float, default=120, help="processor time of each search")
    parser.add_argument("--searches", type=int, default=3, help="number of searches for each bug")
    parser.add_argument("--first-seed", type=int, default=FIRST_SEED)
    parser.add_argument("--skip-fixed", action="store_true", help="search no fixed release")
    parser.add_argument("--set", action="append", default=[], help="change a key of the scenario")
    options = parser.parse_args()
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)

    if options.hunt:
        search(options, Subject(*options.hunt), 0, [])
        return

    with open(options.list, newline="") as file:
        bugs = [row for row in csv.DictReader(file) if row["bug"] in (options.bug or [row["bug"]])]

    found: set[str] = set()
    for subject, wanted in group_bugs(bugs, "affected").items():
        for number in range(options.searches):
            found.update(search(options, subject, number, wanted))

    fixed = [bug for bug in bugs if bug["bug"] in found and not options.skip_fixed]
    for subject, wanted in group_bugs(fixed, "fixed").items():
        search(options, subject, options.searches, wanted)


if __name__ == "__main__":
    main()
