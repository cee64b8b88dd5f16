#!/usr/bin/env python3
"""Compares a simulated host with Linux by CPython's own tests, from Debian's `libpython3.11-testsuite`."""

import re
import shutil
from pathlib import Path

from oracle import Results, compare

HERE = Path(__file__).resolve().parent
NAMES = """os posix io fcntl mmap select selectors poll epoll socket signal threading time subprocess
    shutil tempfile asyncio multiprocessing_fork"""
LINE = re.compile(r"@@ (start|passed|failed|skipped|end) (\S+) ?(.*)")


class CPython:
    def __init__(self) -> None:
        self.modules = [f"test_{name}" for name in NAMES.split()]
        self.exceptions = HERE / "cpython.tsv"

    def install(self, module: str, folder: Path) -> Path:
        return Path(shutil.copy(HERE / "cpython_worker.py", folder))

    def compose(self, module: str, program: str, selection: str | None) -> list[str]:
        return ["/usr/bin/python3", "-B", program, module, *filter(None, [selection])]

    def parse(self, output: str, last_words: str) -> tuple[Results, bool]:
        results: Results = {}
        for outcome, test, reason in LINE.findall(output):
            results[test] = ("failed", last_words) if outcome == "start" else (outcome, reason)
        return results, results.pop("all", None) is not None


if __name__ == "__main__":
    compare(CPython(), __doc__)
