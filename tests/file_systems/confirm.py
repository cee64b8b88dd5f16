#!/usr/bin/python3
"""Runs a command on a real file system, and a check on the states that a power cut can leave.

Exits with 1 if the check fails on a state, and with 2 if a command fails without a power cut.
"""

import argparse
import os
import random
import shutil
import subprocess
import sys
import tempfile
import threading
from contextlib import ExitStack
from pathlib import Path

from calls import PAGE, Journal, write_out
from disk import Cut, Disk, Image, isolate_mounts
from options import create_parser, parse_count

# Each line that the command has printed, with the position of the log when it arrived.
Output = list[tuple[int, bytes]]

SECONDS_BETWEEN_BACKGROUND_WORK = 0.005


class UsageError(Exception):
    pass


def demand_success(code: int, option: str) -> None:
    if code != 0:
        raise UsageError(f"the command of {option} has exited with {code} without a power cut")


def prepare(disk: Disk, command: str) -> Image:
    with disk.record(disk.empty) as mounted:
        (mounted / "files").mkdir()
        demand_success(subprocess.call(command, shell=True, cwd=mounted / "files"), "--prepare")
    return disk.replay(disk.empty)


def work_in_background(mounted: Path, draws: random.Random, stop: threading.Event) -> None:
    """Commits the journal and writes single pages, as Linux can at any time."""
    with ExitStack() as stack:
        journal = Journal(mounted, stack)

        while not stop.wait(SECONDS_BETWEEN_BACKGROUND_WORK):
            try:
                files = [path for path in (mounted / "files").rglob("*") if path.is_file()]
                if files and draws.random() < 0.5:
                    # A `close` can start writes, so the file stays open.
                    file = stack.enter_context(open(draws.choice(files), "rb")).fileno()
                    offset = draws.randint(0, os.fstat(file).st_size) // PAGE * PAGE
                    write_out(file, offset, PAGE, waits=True)
                else:
                    journal.commit()
            except FileNotFoundError:
                # The command has just removed it.
                continue


def run(disk: Disk, image: Image, command: str, draws: random.Random | None) -> tuple[Output, int]:
    """Works in the background if it has `draws`. Also returns the last position of the log."""
    with disk.record(image) as mounted:
        stop = threading.Event()
        background = threading.Thread(target=work_in_background, args=(mounted, draws, stop))
        if draws:
            background.start()

        try:
            with subprocess.Popen(
                command, shell=True, cwd=mounted / "files", stdout=subprocess.PIPE
            ) as process:
                output = [(disk.tell(), line) for line in process.stdout or []]
        finally:
            stop.set()
            if draws:
                background.join()
        demand_success(process.returncode, "--run")

        # The timer of the journal can follow.
        with ExitStack() as stack:
            Journal(mounted, stack).commit()
        return output, disk.tell()


def check(disk: Disk, cut: Cut, output: Output, command: str) -> subprocess.CompletedProcess[bytes]:
    printed = b"".join(line for position, line in output if position <= cut.latest)

    with disk.recover(cut.image) as mounted:
        return subprocess.run(
            command,
            shell=True,
            cwd=mounted / "files",
            input=printed,
            check=False,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )


def confirm(disk: Disk, arguments: argparse.Namespace) -> bool:
    """Returns true if the check fails on a state."""
    draws = random.Random(0)
    image = prepare(disk, arguments.prepare)
    tried = 0

    for execution in range(1, arguments.executions + 1):
        # The first execution shows what happens without any help.
        output, end = run(disk, image, arguments.run, draws if execution > 1 else None)
        whole = Cut(disk.replay(image), end)
        demand_success(check(disk, whole, output, arguments.check).returncode, "--check")

        for cut in disk.list_cuts(image, 0, end, arguments.subsets, draws):
            tried += 1
            result = check(disk, cut, output, arguments.check)
            if result.returncode == 0:
                continue

            print(f"state {tried}, in execution {execution}: exit code {result.returncode}")
            print(result.stdout.decode(errors="replace"), end="")
            if arguments.keep:
                with disk.recover(cut.image) as mounted:
                    shutil.copytree(mounted / "files", arguments.keep, symlinks=True)
            return True

        print(f"execution {execution}: {tried} states so far", file=sys.stderr)

    print(f"the check has passed on {tried} states")
    return False


def main() -> int:
    parser = create_parser(__doc__)
    parser.add_argument("--prepare", default="true", help="fills the folder; its files are durable")
    parser.add_argument("--run", required=True, help="loses power")
    parser.add_argument("--check", required=True, help="reads what --run had printed on its stdin")
    parser.add_argument("--mebibytes", type=parse_count, default=64, help="the size of the disk")
    parser.add_argument("--executions", type=parse_count, default=5)
    parser.add_argument(
        "--subsets", type=parse_count, default=8, help="of the writes before each flush"
    )
    parser.add_argument("--keep", type=Path, help="a new folder for the files of a failing state")
    arguments = parser.parse_args()

    if arguments.keep and arguments.keep.exists():
        parser.error(f"--keep: {arguments.keep} exists")

    # An uncaught exception would exit with 1, as for a finding.
    try:
        isolate_mounts()
        with tempfile.TemporaryDirectory(dir="/dev/shm") as work, ExitStack() as stack:
            disk = Disk(arguments.file_system, Path(work), stack, arguments.mebibytes)
            return int(confirm(disk, arguments))
    except (UsageError, OSError, RuntimeError, subprocess.CalledProcessError) as error:
        print(error, file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
