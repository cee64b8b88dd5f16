"""What the commands of this folder share of their options."""

import argparse

from disk import FILE_SYSTEMS

MAX_COUNT = 1_000_000


def create_parser(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--file-system", choices=FILE_SYSTEMS, default="ext4")
    return parser


def parse_count(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= MAX_COUNT:
        raise argparse.ArgumentTypeError(f"expected a number from 1 to {MAX_COUNT}, found `{text}`")
    return int(text)
