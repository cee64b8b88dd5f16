"""The Markdown tables of measured beside predicted, with the bounds that each row must meet."""

import math
import shutil
import statistics
import tempfile
from collections.abc import Iterator
from pathlib import Path

from errors import BenchmarkError
from layout import NO_DELAY, Layout
from measurements import Measurement, read_measurements
from predict import Predictor
from workload import FAULT_OF_SIGNAL, FIRST_LEADER, SERIES, SYSTEMS

# A predicted median may differ from the measured one by the larger of a share and a time.
LATENCY_BOUND = (0.10, 5.0)
OUTAGE_BOUND = (0.25, 500.0)

SYSTEM_NAMES = {"etcd": "etcd", "zookeeper": "ZooKeeper"}

LATENCY_COLUMNS = ["server", "delays, ms", "operation", "member"]
LATENCY_COLUMNS += ["measured, ms", "predicted, ms", "difference, ms", "result"]
OUTAGE_COLUMNS = ["server", "delays, ms", "signal", "trials"]
OUTAGE_COLUMNS += ["measured, s", "predicted, s", "difference, s", "result"]
LOAD_COLUMNS = ["delays, ms", "busy cores, %", "median lateness, ms", "p99 of lateness, ms"]

Row = list[str]


def report(
    binary: str, files: list[Path], seeds: int, scenarios: Path | None, runs_servers: bool
) -> None:
    if shutil.which(binary) is None:
        raise BenchmarkError(f"`{binary}` is no program: run `cargo build --release` first")

    tables = [read_measurements(file) for file in files]
    latencies: list[Row] = []
    outages: list[Row] = []

    with tempfile.TemporaryDirectory(prefix="real-servers-") as temporary:
        folder = scenarios or Path(temporary)
        folder.mkdir(parents=True, exist_ok=True)
        predictor = Predictor(binary, seeds, folder, runs_servers)

        for system in ["etcd"] if runs_servers else SYSTEMS:
            for table in tables:
                measurements = [one for one in table if one.system == system]
                latencies += compare_latencies(predictor, system, find_layout(table), measurements)
                outages += compare_outages(predictor, system, find_layout(table), measurements)

    caption = "Median latencies, less those without delay. The bound is 10 % or 5 ms."
    print_table(caption, LATENCY_COLUMNS, latencies)

    caption = f"Outages as minimum / median / maximum, predicted from {seeds} seeds. "
    caption += "The bound of the medians is 25 % or 0.5 s.\nFor STOP, the ranges must overlap."
    print_table(caption, OUTAGE_COLUMNS, outages)

    caption = "Load and lateness of the proxy, as median / maximum of all series and trials."
    print_table(caption, LOAD_COLUMNS, [summarize_load(table) for table in tables])


def find_layout(table: list[Measurement]) -> Layout:
    """A file has one layout, and its own latencies without delay."""
    return next((one.layout for one in table if one.layout != NO_DELAY), NO_DELAY)


def compare_latencies(
    predictor: Predictor, system: str, layout: Layout, measurements: list[Measurement]
) -> Iterator[Row]:
    for series in SERIES[system]:
        of_series = [one for one in measurements if one.experiment == series.name]
        measured = {one.member: one.value_ms for one in of_series if one.layout == layout}
        measured_base = {one.member: one.value_ms for one in of_series if one.layout == NO_DELAY}
        if not measured or layout == NO_DELAY:
            continue

        if measured.keys() - measured_base.keys():
            raise BenchmarkError(f"`{series.name}` of {system} has no latencies without delay")

        predicted = predictor.predict_latencies(system, layout, series)
        predicted_base = predictor.predict_latencies(system, NO_DELAY, series)

        for member, with_delay_ms in measured.items():
            measured_ms = with_delay_ms - measured_base[member]
            predicted_ms = predicted[member] - predicted_base[member]

            yield [
                SYSTEM_NAMES[system],
                str(layout),
                series.name,
                f"{member}, leader" if member == FIRST_LEADER[system] else str(member),
                f"{measured_ms:z.1f}",
                f"{predicted_ms:z.1f}",
                f"{predicted_ms - measured_ms:+z.1f}",
                judge(measured_ms, predicted_ms, LATENCY_BOUND),
            ]


def compare_outages(
    predictor: Predictor, system: str, layout: Layout, measurements: list[Measurement]
) -> Iterator[Row]:
    for signal_name in ["KILL"] if predictor.runs_servers else FAULT_OF_SIGNAL:
        measured = [one.value_ms for one in measurements if one.experiment == signal_name]
        if not measured:
            continue

        predicted = predictor.predict_outages(system, layout, signal_name)
        measured_ms, predicted_ms = statistics.median(measured), statistics.median(predicted)

        if signal_name == "STOP":
            is_overlap = min(measured) <= max(predicted) and min(predicted) <= max(measured)
            result = "overlap" if is_overlap else "**miss**"
        else:
            result = judge(measured_ms, predicted_ms, OUTAGE_BOUND)

        yield [
            SYSTEM_NAMES[system],
            str(layout),
            signal_name,
            str(len(measured)),
            format_outages(measured),
            format_outages(predicted),
            f"{(predicted_ms - measured_ms) / 1000:+z.2f}",
            result,
        ]


def judge(measured_ms: float, predicted_ms: float, bound: tuple[float, float]) -> str:
    share, time_ms = bound
    is_within = abs(predicted_ms - measured_ms) <= max(share * measured_ms, time_ms)
    return "within" if is_within and math.isfinite(measured_ms) else "**miss**"


def format_outages(outages_ms: list[float]) -> str:
    summary = (min(outages_ms), statistics.median(outages_ms), max(outages_ms))
    return " / ".join(f"{ms / 1000:.2f}" if math.isfinite(ms) else "no end" for ms in summary)


def summarize_load(table: list[Measurement]) -> Row:
    def summarize(values: list[float], digits: int) -> str:
        return f"{statistics.median(values):.{digits}f} / {max(values):.{digits}f}"

    return [
        str(find_layout(table)),
        summarize([one.busy_percent for one in table], 0),
        summarize([one.lateness_p50_ms for one in table], 2),
        summarize([one.lateness_p99_ms for one in table], 2),
    ]


def print_table(caption: str, columns: Row, rows: list[Row]) -> None:
    if not rows:
        return

    print(f"{caption}\n")
    for row in [columns, ["---"] * len(columns), *rows]:
        print(f"| {' | '.join(row)} |")
    print()
