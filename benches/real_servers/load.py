"""Evidence of idle cores: the lateness of the proxy, and the busy share of the processor."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Load:
    lateness_p50_ms: float
    lateness_p99_ms: float
    # Of all cores. It includes the benchmark itself, and time that a hypervisor has taken.
    busy_percent: float


class LoadMeter:
    """Measures from its creation. The proxy appends to `lateness_ms` with each delivery."""

    def __init__(self, lateness_ms: list[float]) -> None:
        self.lateness_ms = lateness_ms
        self.first_index = len(lateness_ms)
        self.first_busy, self.first_total = read_processor_ticks()

    def read(self) -> Load:
        lateness_ms = sorted(self.lateness_ms[self.first_index :]) or [0.0]
        busy, total = read_processor_ticks()

        return Load(
            lateness_p50_ms=lateness_ms[len(lateness_ms) // 2],
            lateness_p99_ms=lateness_ms[len(lateness_ms) * 99 // 100],
            busy_percent=100 * (busy - self.first_busy) / max(1, total - self.first_total),
        )


def read_processor_ticks() -> tuple[int, int]:
    """Returns the busy ticks and all ticks since the start of the machine."""
    ticks = [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]
    idle, waiting_for_disk = ticks[3:5]
    return sum(ticks) - idle - waiting_for_disk, sum(ticks)
