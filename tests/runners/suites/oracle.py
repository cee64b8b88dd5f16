"""Runs the tests of another project on Linux and on a simulated host, and compares the results.

Needs `unshare` and `ip`. Of the tests that pass on Linux, 95 % must pass in atropos, and 85 % in
each module. A table must give the reason for each other one.
"""

import argparse
import fnmatch
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Protocol

MIN_SHARE = 0.95
MIN_SHARE_OF_MODULE = 0.85
NOBODY = 65534

SCENARIO = """\
protocol = "servers"
nodes = 1
duration = "2h"
clients.count = 0

[servers]
bin = "{program}"
client = "{program}"
processes = [{command}]
verify_determinism = false
turn_timeout = "20s"
"""

# The outcome of each test, and its reason.
Results = dict[str, tuple[str, str]]


class Suite(Protocol):
    modules: list[str]
    # Has a pattern of tests and a reason in each row.
    exceptions: Path

    def install(self, module: str, folder: Path) -> Path:
        """Puts the program that runs the tests into `folder`."""

    def compose(self, module: str, program: str, selection: str | None) -> list[str]:
        """Returns the command. The file `selection` has the only tests to run, one in each line."""

    def parse(self, output: str, last_words: str) -> tuple[Results, bool]:
        """Also returns true if the program has finished. A test that ended it gets `last_words`."""


def isolate(command: list[str]) -> list[str]:
    """The command gets no privileges, and a network that has only loopback."""
    script = 'ip link set lo up && exec "$@"'
    if os.geteuid() == 0:
        drop = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
        return ["unshare", "--net", "sh", "-c", script, "-", *drop, *command]

    drop = ["unshare", "--user", f"--map-user={NOBODY}", f"--map-group={NOBODY}"]
    return [
        "unshare",
        "--user",
        "--map-root-user",
        "--net",
        "sh",
        "-c",
        script,
        "-",
        *drop,
        *command,
    ]


def run_on_linux(suite: Suite, module: str, program: Path) -> Results:
    # A test can leave a process that keeps a pipe open.
    with (
        tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder,
        tempfile.TemporaryFile() as output,
    ):
        os.chmod(folder, 0o777)
        subprocess.run(
            isolate(suite.compose(module, str(program), None)),
            cwd=folder,
            env={"PATH": os.environ["PATH"], "LANG": "C.UTF-8", "TMPDIR": folder},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
            check=False,
        )
        output.seek(0)
        text = output.read().decode(errors="replace")

    results, is_finished = suite.parse(text, "")
    if not is_finished:
        sys.exit(f"{module} has not finished on Linux:\n{text[-2000:]}")
    return results


def run_in_atropos(
    atropos: str, suite: Suite, module: str, program: Path, tests: list[str]
) -> Results:
    """A test that ends the run hides no other one, because the rest gets a new run."""
    folder = program.parent
    words = suite.compose(module, "{{ bin }}", "{{ bin }}.wanted")
    command = json.dumps(" ".join(shlex.quote(word) for word in words))
    (folder / "test.toml").write_text(SCENARIO.format(program=program.name, command=command))
    results: Results = {}

    while rest := [test for test in tests if test not in results]:
        Path(f"{program}.wanted").write_text("\n".join(rest))
        shutil.rmtree(folder / "results", ignore_errors=True)
        ended = subprocess.run(
            [atropos, "run", "test.toml"],
            cwd=folder,
            capture_output=True,
            text=True,
            check=False,
        )

        log = "".join(path.read_text() for path in folder.glob("results/test/*/n0.log"))
        last_words = " ".join((ended.stderr + ended.stdout).split())[:300]
        new, is_finished = suite.parse(log, f"ends the run: {last_words}")
        has_advanced = any(test in new for test in rest)
        results |= new

        if is_finished or not has_advanced:
            return {test: results.get(test, ("failed", "did not start")) for test in tests}
    return results


def list_passing_tests(suite: Suite, module: str, program: Path, keep: Path | None) -> list[str]:
    kept = keep / f"{module.replace('/', '_')}.json" if keep else None
    if kept and kept.exists():
        return list(json.loads(kept.read_text()))

    real = run_on_linux(suite, module, program)
    tests = [test for test, (outcome, _) in real.items() if outcome == "passed"]
    if kept:
        kept.write_text(json.dumps(tests))
    return tests


def compare(suite: Suite, description: str | None) -> None:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("atropos", type=os.path.abspath)
    parser.add_argument("modules", nargs="*", default=suite.modules)
    parser.add_argument("--keep", type=Path, help="keep the results of Linux in this folder")
    options = parser.parse_intermixed_args()

    patterns = [row.split("\t")[0] for row in suite.exceptions.read_text().splitlines()[1:]]
    problems = []
    totals = [0, 0]

    for module in options.modules:
        with tempfile.TemporaryDirectory() as folder:
            os.chmod(folder, 0o755)
            program = suite.install(module, Path(folder))
            tests = list_passing_tests(suite, module, program, options.keep)
            results = run_in_atropos(options.atropos, suite, module, program, tests)

        others = {test: results[test] for test in tests if results[test][0] != "passed"}
        passed = len(tests) - len(others)
        totals = [totals[0] + passed, totals[1] + len(tests)]
        print(f"{module:28} {passed:5} of {len(tests):5} {passed / len(tests):7.1%}", flush=True)

        if passed < MIN_SHARE_OF_MODULE * len(tests):
            problems.append(f"too few tests of {module} pass")
        for test, (outcome, reason) in others.items():
            if not any(
                fnmatch.fnmatchcase(f"{module}.{test}", f"*.{pattern}") for pattern in patterns
            ):
                print(f"  without a reason: {test} {outcome}: {reason}", flush=True)
                problems.append(f"{test} has no reason")

    print(f"{'all':28} {totals[0]:5} of {totals[1]:5} {totals[0] / totals[1]:7.1%}")
    if totals[0] < MIN_SHARE * totals[1]:
        problems.append("too few tests pass")
    if problems:
        sys.exit(f"{len(problems)} problems, such as: {problems[0]}")
