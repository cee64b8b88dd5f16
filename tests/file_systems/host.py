#!/usr/bin/python3 -BS
"""Runs on a simulated host. Prints what the last crash has left of a program, and executes it again."""

import os
import signal
import sys
from contextlib import ExitStack
from pathlib import Path

from calls import Process, describe_state, split_calls


def main() -> None:
    folder = Path("files")
    if folder.exists():
        print(f"state {describe_state(folder)}", flush=True)
        folder.rename(f"files-{len(os.listdir())}")

    folder.mkdir()
    process = Process(folder, ExitStack())
    for words in split_calls(sys.argv[1].replace("|", "; syncfs .;")):
        process.execute(words)
    signal.pause()


if __name__ == "__main__":
    main()
