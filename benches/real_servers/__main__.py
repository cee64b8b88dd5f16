"""Compares the predictions of atropos with three real servers of etcd and of ZooKeeper.

docs/studies/predictions.md describes the experiments.
"""

import argparse
import asyncio
import sys
from pathlib import Path

from errors import BenchmarkError
from layout import NAMED_LAYOUTS, parse_layout
from measure import measure
from report import report
from workload import FAULT_OF_SIGNAL, SYSTEMS


def parse_count(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"`{text}` is no count: use a whole number from 1")

    return int(text)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="benches/real_servers", description=__doc__)
    steps = parser.add_subparsers(dest="step", required=True)

    step = steps.add_parser("measure", help="run the servers in one layout, and print a CSV")
    step.add_argument(
        "layout",
        type=parse_layout,
        help=f"{', '.join(NAMED_LAYOUTS)}, or the one-way delays 0-1/0-2/1-2 in ms, as in 10/40/35",
    )
    step.add_argument("--systems", nargs="+", choices=SYSTEMS, default=SYSTEMS)
    step.add_argument(
        "--signals",
        nargs="*",
        choices=list(FAULT_OF_SIGNAL),
        default=list(FAULT_OF_SIGNAL),
        help="send these signals to the leader; an empty list measures only latencies",
    )
    step.add_argument("--trials", type=parse_count, default=10, help="of each signal (default: 10)")

    step = steps.add_parser("report", help="print measured beside predicted, as Markdown")
    step.add_argument("binary", help="a release build, such as target/release/atropos")
    step.add_argument("files", nargs="+", type=Path, help="outputs of `measure`")
    step.add_argument("--seeds", type=parse_count, default=100, help="of an outage (default: 100)")
    step.add_argument("--scenarios", type=Path, metavar="DIR", help="keep the scenario files here")
    step.add_argument(
        "--servers",
        action="store_true",
        help="predict with the real etcd inside atropos instead of the models, and only for KILL",
    )

    return parser.parse_args()


def main() -> None:
    options = parse_options()
    code = 0

    try:
        if options.step == "measure":
            systems = list(dict.fromkeys(options.systems))
            measure(options.layout, systems, options.signals, options.trials)
        else:
            report(options.binary, options.files, options.seeds, options.scenarios, options.servers)
    except* (BenchmarkError, OSError) as errors:
        error: BaseException = errors
        while isinstance(error, BaseExceptionGroup):
            error = error.exceptions[0]

        print(f"error: {error}", file=sys.stderr)
        code = 2
    except* (KeyboardInterrupt, asyncio.CancelledError):
        print("interrupted", file=sys.stderr)
        code = 130

    sys.exit(code)


if __name__ == "__main__":
    main()
