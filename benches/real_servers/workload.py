"""The experiments, and the definitions that measurement and prediction share."""

from dataclasses import dataclass
from itertools import pairwise

from layout import MEMBERS

SYSTEMS = ("etcd", "zookeeper")
FIRST_LEADER = {"etcd": 0, "zookeeper": 2}

# Each signal to the leader, and the kind of fault that models it.
FAULT_OF_SIGNAL = {"KILL": "kill", "TERM": "shutdown", "STOP": "pause"}

# A client pauses for a uniformly random time between two operations.
THINK_MS_MIN = 10
THINK_MS_MAX = 30

# The deadline of an etcd client that expects no failover.
LONG_DEADLINE_SECONDS = 5

# A trial without an acknowledged write ends after this time.
OUTAGE_SECONDS_MAX = 60


@dataclass(frozen=True)
class Series:
    """Clients that all repeat one operation at the same time."""

    name: str
    operation: str
    # The member of each client.
    members: tuple[int, ...] = MEMBERS


SERIES = {
    "etcd": (
        Series("write", "write"),
        Series("linearizable read", "read"),
        Series("four readers", "read", (1, 1, 1, 1)),
    ),
    "zookeeper": (
        Series("write", "write"),
        Series("local read", "read"),
        Series("sync and read", "sync-read"),
    ),
}


def find_outage(acknowledged_at: list[float], signal_at: float) -> float:
    """Returns the longest time between two acknowledged writes that ends after the signal."""
    gaps = pairwise(sorted(acknowledged_at))
    return max(later - earlier for earlier, later in gaps if later > signal_at)
