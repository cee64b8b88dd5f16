#!/usr/bin/python3
"""Prints the states that a power cut leaves of small programs on a real file system."""

import argparse
import random
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path

from calls import PAGE, Journal, Process, describe_state, split_calls, write_out
from disk import FILE_SYSTEMS, Disk, Image, isolate_mounts
from programs import draw_program

SUBSETS_PER_FLUSH = 4


@dataclass
class States:
    # Those of a cut after the last call has returned, and of one before.
    after: set[str] = field(default_factory=set)
    during: set[str] = field(default_factory=set)


class Background:
    """What Linux does by itself in one execution of a program."""

    def __init__(self, draws: random.Random, calls: int) -> None:
        self.draws = draws
        self.calls = calls
        # The journal is committed after the call with this number. There is no call 0.
        self.commit = draws.randint(0, calls)
        # Linux writes a large folio as a whole. It has small ones when memory is fragmented.
        self.has_small_folios = draws.random() < 0.9
        self.is_disk_slow = draws.random() < 0.7
        # The numbers of the calls after which each page is written.
        self.plans: dict[tuple[int, int], set[int]] = {}

    def plan_page(self, first_call: int) -> set[int]:
        before_commit = range(first_call, self.commit + 1)
        after_commit = range(max(first_call, self.commit + 1), self.calls + 1)

        plan = set()
        for calls, chance in ((before_commit, 0.5), (after_commit, 0.3)):
            if calls and self.draws.random() < chance:
                plan.add(self.draws.choice(calls))
        return plan

    def follow(self, call: int, process: Process, journal: Journal) -> None:
        pages = process.written_pages.items()

        for page, descriptor in pages:
            if call in self.plans.setdefault(page, self.plan_page(call)):
                write_out(descriptor, page[1], PAGE, waits=True)

        if call == self.commit:
            for (_, offset), descriptor in pages:
                if self.is_disk_slow and self.draws.random() < 0.6:
                    write_out(descriptor, offset, PAGE, waits=False)
            journal.commit()

    def split(self, words: list[str]) -> list[list[str]]:
        """Turns a plain write into one for each page."""
        if not self.has_small_folios or words[0] != "write" or words[5:] not in ([], ["append"]):
            return [words]

        start, end = int(words[2]), int(words[2]) + int(words[4])
        bounds = [start, *range(start - start % PAGE + PAGE, end, PAGE), end]
        return [
            ["write", words[1], str(low), words[3], str(high - low), *words[5:]]
            for low, high in pairwise(bounds)
        ]


def prepare(disk: Disk, calls: list[list[str]]) -> Image:
    with disk.record(disk.empty) as mounted, ExitStack() as stack:
        Journal(mounted, stack)
        (mounted / "files").mkdir()

        process = Process(mounted / "files", stack)
        for words in calls:
            process.execute(words)
    return disk.replay(disk.empty)


def execute(
    disk: Disk, image: Image, calls: list[list[str]], background: Background
) -> tuple[int, int, int]:
    """Returns the positions of the log before and after the last call, and at the latest cut."""
    with disk.record(image) as mounted, ExitStack() as stack:
        journal = Journal(mounted, stack)
        process = Process(mounted / "files", stack)

        # A sync of an inode that was just read waits for the running transaction.
        for path in (mounted / "files").rglob("*"):
            path.stat()
        journal.commit()
        if background.is_disk_slow:
            disk.slow.touch()

        for number, words in enumerate(calls, start=1):
            began = disk.tell()
            for piece in background.split(words):
                process.execute(piece)
            returned = disk.tell()
            background.follow(number, process, journal)

        for (_, offset), descriptor in process.written_pages.items():
            write_out(descriptor, offset, PAGE, waits=True)
        return began, returned, disk.tell()


def record_states(disk: Disk, program: str, patience: int) -> States:
    """Executes the program until it shows no new state for `patience` executions for each known one."""
    preparation, calls = (split_calls(part) for part in program.split("|"))
    image = prepare(disk, preparation)
    draws = random.Random(f"{program} {patience}")
    states = States()
    known: dict[int, str] = {}

    fruitless = 0
    while fruitless < patience * (1 + len(states.after)):
        count = len(states.after)
        began, returned, end = execute(disk, image, calls, Background(draws, len(calls)))

        for cut in list(disk.list_cuts(image, began, end, SUBSETS_PER_FLUSH, draws)):
            key = hash(frozenset(cut.image.items()))
            if key not in known:
                with disk.recover(cut.image) as mounted:
                    known[key] = describe_state(mounted / "files")

            (states.after if cut.latest >= returned else states.during).add(known[key])
        fruitless = fruitless + 1 if len(states.after) == count else 0
    return states


def read_programs(arguments: list[str]) -> Iterator[str]:
    for argument in arguments:
        if "|" in argument:
            yield argument
        else:
            start, end = argument.split("..")
            yield from map(draw_program, range(int(start), int(end)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="+", help="a program, or seeds such as 0..100")
    parser.add_argument("--file-system", choices=FILE_SYSTEMS, default="ext4")
    parser.add_argument("--patience", type=int, default=4, help="more finds rarer states")
    arguments = parser.parse_args()

    isolate_mounts()
    with tempfile.TemporaryDirectory(dir="/dev/shm") as work, ExitStack() as stack:
        disk = Disk(arguments.file_system, Path(work), stack)

        for program in read_programs(arguments.programs):
            states = record_states(disk, program, arguments.patience)
            print(program)
            for state in sorted(states.after):
                print(f"  after {state}")
            for state in sorted(states.during - states.after):
                print(f"  during {state}")
            sys.stdout.flush()


if __name__ == "__main__":
    main()
