"""The CSV file that `measure` writes and `report` reads."""

import argparse
import csv
from dataclasses import dataclass, fields
from pathlib import Path
from typing import TextIO

from errors import BenchmarkError
from layout import Layout, parse_layout


@dataclass(frozen=True)
class Measurement:
    """The median latency of a series at one member, or the outage of one trial."""

    system: str
    version: str
    layout: Layout
    # The name of a series, or of a signal.
    experiment: str
    # The member of the clients, or the leader that got the signal.
    member: int
    # Number of latencies behind the median. A trial has one sample.
    samples: int
    value_ms: float
    # Empty for a latency.
    next_leader: str
    lateness_p50_ms: float
    lateness_p99_ms: float
    busy_percent: float


COLUMNS = [field.name for field in fields(Measurement)]


class MeasurementWriter:
    """Flushes each row, so an interrupted benchmark keeps its results."""

    def __init__(self, file: TextIO) -> None:
        self.file = file
        self.table = csv.writer(file, lineterminator="\n")
        self.table.writerow(COLUMNS)

    def write(self, measurement: Measurement) -> None:
        cells = [getattr(measurement, column) for column in COLUMNS]
        self.table.writerow(f"{cell:.2f}" if isinstance(cell, float) else cell for cell in cells)
        self.file.flush()


def read_measurements(path: Path) -> list[Measurement]:
    try:
        with path.open() as file:
            measurements = [parse_row(row) for row in csv.DictReader(file, restval="")]
    except OSError as error:
        raise BenchmarkError(f"cannot read {path}: {error.strerror}") from error
    except (KeyError, ValueError, argparse.ArgumentTypeError) as error:
        raise BenchmarkError(f"{path} is no output of `measure`: {error!r}") from error

    if not measurements:
        raise BenchmarkError(f"{path} has no measurements")

    return measurements


def parse_row(row: dict[str, str]) -> Measurement:
    return Measurement(
        system=row["system"],
        version=row["version"],
        layout=parse_layout(row["layout"]),
        experiment=row["experiment"],
        member=int(row["member"]),
        samples=int(row["samples"]),
        value_ms=float(row["value_ms"]),
        next_leader=row["next_leader"],
        lateness_p50_ms=float(row["lateness_p50_ms"]),
        lateness_p99_ms=float(row["lateness_p99_ms"]),
        busy_percent=float(row["busy_percent"]),
    )
