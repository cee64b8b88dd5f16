#!/usr/bin/python3
"""Prints the states that a power cut leaves of small programs on a real file system."""

import argparse
import random
import re
import sys
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import cache
from itertools import chain
from pathlib import Path

from background import Background, Planner
from calls import PAGE, Journal, Process, describe_state, split_calls, write_out
from disk import Disk, Image, isolate_mounts
from options import create_parser, parse_count
from programs import draw_program

SUBSETS_PER_FLUSH = 4
# More known states than these do not prolong a search.
MAX_WEIGHT = 12


@dataclass
class States:
    # Those of a cut after the last call has returned, and of one before.
    after: set[str] = field(default_factory=set)
    during: set[str] = field(default_factory=set)


@dataclass
class Execution:
    # The positions of the log before and after the last call, and at the latest cut.
    began: int = 0
    returned: int = 0
    end: int = 0
    # The number of the call that has first written each page.
    first_calls: list[int] = field(default_factory=list)


def prepare(disk: Disk, empty: Image, calls: list[list[str]]) -> Image:
    with disk.record(empty) as mounted, ExitStack() as stack:
        Journal(mounted, stack)
        (mounted / "files").mkdir()

        process = Process(mounted / "files", stack)
        for words in calls:
            process.execute(words)
    return disk.replay(empty)


def execute(disk: Disk, image: Image, calls: list[list[str]], background: Background) -> Execution:
    execution = Execution()

    with disk.record(image) as mounted, ExitStack() as stack:
        journal = Journal(mounted, stack)
        process = Process(mounted / "files", stack)

        # A sync of an inode that was just read waits for the running transaction.
        for path in (mounted / "files").rglob("*"):
            path.stat()
        journal.commit()

        for number, words in enumerate(calls, start=1):
            background.precede(number, disk)
            execution.began = disk.tell()
            for piece in background.split(words):
                process.execute(piece)
            execution.returned = disk.tell()

            new_pages = len(process.written_pages) - len(execution.first_calls)
            execution.first_calls += [number] * new_pages
            background.follow(number, disk, process, journal)

        for (_, offset), descriptor in process.written_pages.items():
            write_out(descriptor, offset, PAGE, waits=True)
        execution.end = disk.tell()
    return execution


def record_states(disk: Disk, program: str, wanted: set[str], patience: int) -> States:
    """Executes the program until it shows no new state for `patience` executions for each known one.

    If some states are `wanted`, it varies the backgrounds that came nearest, until it has them all.
    """
    preparation, calls = (split_calls(part) for part in program.split("|"))
    with_large_folios = prepare(disk, disk.empty, preparation)
    with_small_folios = prepare(disk, disk.empty_with_small_folios, preparation)
    draws = random.Random(f"{program} {patience}")
    states = States()
    # The backgrounds that have led to each state.
    causes: dict[str, list[Background]] = {}
    background = Background(frozenset(), has_small_folios=True)

    fruitless = 0
    while fruitless < patience * min(1 + len(states.after), MAX_WEIGHT):
        count = len(states.after)
        image = with_small_folios if background.has_small_folios else with_large_folios
        execution = execute(disk, image, calls, background)

        for state, has_returned in list_states(disk, image, execution, draws):
            (states.after if has_returned else states.during).add(state)
            causes.setdefault(state, []).append(background)
        fruitless = fruitless + 1 if len(states.after) == count else 0

        planner = Planner(draws, len(calls), execution.first_calls)
        background = planner.draw()

        if wanted and wanted <= states.after:
            break
        if wanted and draws.random() < 0.75:
            goal = draws.choice(sorted(wanted - states.after))
            nearest = min(
                sorted(causes), key=lambda one: measure_gap(one, goal) + 2 * draws.random()
            )
            background = planner.change(draws.choice(causes[nearest]))
    return states


def list_states(
    disk: Disk, image: Image, execution: Execution, draws: random.Random
) -> Iterator[tuple[str, bool]]:
    """Yields the state of each cut, and whether the last call can have returned by then."""
    cuts = disk.list_cuts(image, execution.began, execution.end, SUBSETS_PER_FLUSH, draws)
    known: dict[frozenset[tuple[int, bytes]], str] = {}

    for cut in list(cuts):
        key = frozenset(cut.image.items())
        if key not in known:
            with disk.recover(cut.image) as mounted:
                known[key] = describe_state(mounted / "files")
        yield known[key], cut.latest >= execution.returned


def measure_gap(state: str, other: str) -> int:
    """Counts the names and pages in which two states differ."""
    return len({place for place, _ in split_state(state) ^ split_state(other)})


@cache
def split_state(state: str) -> set[tuple[str, str]]:
    parts = set()

    for name, _, runs in (file.partition("=") for file in state.split()):
        text = "".join(byte * int(count) for count, byte in re.findall(r"(\d+)(\D)", runs))
        parts.add((name, ""))
        parts.update((f"{name} {at}", text[at : at + PAGE]) for at in range(0, len(text), PAGE))
    return parts


def parse_programs(argument: str) -> Iterable[str]:
    if argument.count("|") == 1:
        return [argument]

    seeds = re.fullmatch(r"(\d+)\.\.(\d+)", argument)
    if not seeds or int(seeds[1]) >= int(seeds[2]):
        expected = "a program with one `|`, or seeds such as 0..100"
        raise argparse.ArgumentTypeError(f"expected {expected}, found `{argument}`")
    return map(draw_program, range(int(seeds[1]), int(seeds[2])))


def main() -> None:
    parser = create_parser(__doc__)
    parser.add_argument(
        "programs", nargs="+", type=parse_programs, help="a program, or seeds such as 0..100"
    )
    parser.add_argument("--patience", type=parse_count, default=4, help="more finds rarer states")
    arguments = parser.parse_args()

    isolate_mounts()
    with tempfile.TemporaryDirectory(dir="/dev/shm") as work, ExitStack() as stack:
        disk = Disk(arguments.file_system, Path(work), stack)

        for line in chain(*arguments.programs):
            program, *wanted = line.split(" -> ")
            try:
                states = record_states(disk, program, set(wanted), arguments.patience)
            except (ValueError, OSError) as error:
                parser.error(f"`{program}`: {error}")

            print(program)
            for state in sorted(states.after):
                print(f"  after {state}")
            for state in sorted(states.during - states.after):
                print(f"  during {state}")
            sys.stdout.flush()


if __name__ == "__main__":
    main()
