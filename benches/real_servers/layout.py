"""The delays between the three members of a cluster."""

import argparse
import math
from dataclasses import dataclass

MEMBERS = (0, 1, 2)
PAIRS = ((0, 1), (0, 2), (1, 2))

NAMED_LAYOUTS = {"25ms": "25/25/25", "regions": "20/75/60"}

# Above this delay, etcd's default timeouts leave too little time for an election.
MAX_DELAY_MS = 200


@dataclass(frozen=True)
class Layout:
    """One-way delays, in the order of `PAIRS`."""

    delays_ms: tuple[float, ...]

    def __str__(self) -> str:
        return "/".join(f"{delay:g}" for delay in self.delays_ms)

    def delay_ms(self, one: int, other: int) -> float:
        return self.delays_ms[PAIRS.index((min(one, other), max(one, other)))]

    def retry_ms(self) -> int:
        """The deadline of an etcd writer, which a write without a fault does not reach."""
        slowest_with_first_leader = 2 * (self.delay_ms(0, 1) + self.delay_ms(0, 2))
        slowest_after_failover = 4 * self.delay_ms(1, 2)

        deadline = max(200, 2 * slowest_with_first_leader, 1.5 * slowest_after_failover)
        return 100 * math.ceil(deadline / 100)


NO_DELAY = Layout((0, 0, 0))


def parse_layout(text: str) -> Layout:
    try:
        delays = tuple(float(part) for part in NAMED_LAYOUTS.get(text, text).split("/"))
    except ValueError:
        delays = ()

    if len(delays) != len(PAIRS) or not all(0 <= delay <= MAX_DELAY_MS for delay in delays):
        raise argparse.ArgumentTypeError(
            f"`{text}` is no layout: use {', '.join(NAMED_LAYOUTS)}, "
            f"or three delays of 0 to {MAX_DELAY_MS} ms, as in 10/40/35"
        )

    return Layout(delays)
