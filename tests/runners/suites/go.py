#!/usr/bin/env python3
"""Compares a simulated host with Linux by the short tests of Go's own library. Needs `go` with its source.

A test counts once, with all its subtests.
"""

import re
import subprocess
from pathlib import Path

from oracle import Results, compare

HERE = Path(__file__).resolve().parent
PACKAGES = "os os/exec os/signal net net/http sync time"
OUTCOMES = {"PASS": "passed", "FAIL": "failed", "SKIP": "skipped"}

START = re.compile(r"=== (?:RUN|CONT) +([^/\s]+)")
END = re.compile(r"--- (PASS|FAIL|SKIP): ([^/\s]+) \(")
REASON = re.compile(r"\w+\.go:\d+: .*")

# Tests read files beside their source. One runs at a time, so that a crash names its test.
SCRIPT = """\
cd "$1" && export HOME="$TMPDIR" &&
"$2" -test.short -test.v -test.parallel=1 -test.run="${3:+^($(paste -s -d '|' "$3"))$}"
"""


class Go:
    def __init__(self) -> None:
        self.modules = PACKAGES.split()
        self.exceptions = HERE / "go.tsv"
        self.root = Path(subprocess.check_output(["go", "env", "GOROOT"], text=True).strip())

    def install(self, module: str, folder: Path) -> Path:
        program = folder / f"{Path(module).name}.test"
        subprocess.run(["go", "test", "-c", "-o", program, module], check=True)
        return program

    def compose(self, module: str, program: str, selection: str | None) -> list[str]:
        source = str(self.root / "src" / module)
        return ["sh", "-c", SCRIPT, "-", source, program, selection or ""]

    def parse(self, output: str, last_words: str) -> tuple[Results, bool]:
        results: Results = {}
        running = ""
        reasons: dict[str, str] = {}

        for line in output.splitlines():
            if start := START.search(line):
                running = start[1]
            elif end := END.search(line):
                results[end[2]] = (OUTCOMES[end[1]], reasons.get(end[2], ""))
            elif reason := REASON.search(line):
                reasons[running] = reason[0][:300]

        is_finished = re.search(r"^[ \d.]*(PASS|FAIL)$", output, re.MULTILINE) is not None
        if running and not is_finished:
            results.setdefault(running, ("failed", last_words))
        return results, is_finished


if __name__ == "__main__":
    compare(Go(), __doc__)
