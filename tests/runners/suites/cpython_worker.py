#!/usr/bin/python3
"""Runs the tests of one module of CPython, and prints a line before and after each.

Usage: cpython_worker.py MODULE [FILE], where FILE lists the only tests to run.
"""

import importlib
import os
import sys
import time
import unittest
from collections.abc import Iterator
from pathlib import Path

MARK = "@@"
# Tests replace the function.
SLEEP = time.sleep


def list_cases(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        if isinstance(test, unittest.TestSuite):
            yield from list_cases(test)
        else:
            yield test


class Reporter(unittest.TestResult):
    """Tests replace and close the standard streams, so the lines have a descriptor of their own."""

    def __init__(self) -> None:
        super().__init__()
        self.output = os.dup(1)
        self.process = os.getpid()

    def say(self, *words: str) -> None:
        if os.getpid() == self.process:
            os.write(self.output, f"\n{MARK} {' '.join(words)}\n".encode(errors="replace"))

    def startTest(self, test: unittest.TestCase) -> None:
        for problems in (self.errors, self.failures, self.skipped):
            problems.clear()
        self.say("start", test.id())

        # In atropos, this begins a new turn, which has a limit of processor time.
        SLEEP(0.001)

    def stopTest(self, test: unittest.TestCase) -> None:
        problems = [text for _, text in self.errors + self.failures]
        if problems:
            self.say("failed", test.id(), " | ".join(problems[0].strip().splitlines()[-3:])[-400:])
        elif any(skipped is test for skipped, _ in self.skipped):
            self.say("skipped", test.id(), self.skipped[0][1])
        else:
            self.say("passed", test.id())


def main() -> None:
    # Without resources, no test uses the internet or much memory.
    importlib.import_module("test.support").use_resources = []  # type: ignore[attr-defined]

    module = importlib.import_module(f"test.{sys.argv[1]}")
    cases = list(list_cases(unittest.defaultTestLoader.loadTestsFromModule(module)))

    # atropos has no UDP-Lite, and the totals would depend on whether the real kernel has it.
    cases = [case for case in cases if "UDPLITE" not in case.id()]
    if len(sys.argv) > 2:
        wanted = set(Path(sys.argv[2]).read_text().split())
        cases = [case for case in cases if case.id() in wanted]

    # The suite drops each finished test, which keeps the collections of garbage short.
    suite = unittest.TestSuite(cases)
    cases.clear()

    reporter = Reporter()
    suite.run(reporter)
    reporter.say("end", "all")


if __name__ == "__main__":
    main()
