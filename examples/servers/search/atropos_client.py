"""Connects a client of real servers to atropos. `atropos new servers` writes this file.

`serve` takes a class with a method for each request of the workload:

    lin-kv           read(key) -> value or None, write(key, value), cas(key, old, new) -> bool
    g-set            add(element), read() -> elements
    g-counter        add(delta), read() -> sum
    txn-list-append  txn(steps) -> the steps, with the results of the reads
    bank             transfer(source, target, amount), read(accounts) -> {account: balance}
    total-queue      enqueue(element), dequeue() -> element or None
    watch            put(value) -> revision, watch(after) -> [[revision, value], ...]

The constructor gets the name of a host, connects, and raises an exception unless the cluster is
ready. After any other exception than `Refused` or `Aborted`, the outcome of the operation is
unknown, and the next one gets a new object for the next host.
"""

import json
import sys
import time
from collections.abc import Callable
from typing import Any

Message = dict[str, Any]

# The fields of each request in the order of the arguments, and the field of its result.
REQUESTS: dict[str, tuple[list[str], str | None]] = {
    "read": (["key", "accounts"], "value"),
    "write": (["key", "value"], None),
    "cas": (["key", "from", "to"], None),
    "add": (["element", "delta"], None),
    "txn": (["txn"], "txn"),
    "transfer": (["from", "to", "amount"], None),
    "enqueue": (["element"], None),
    "dequeue": ([], "value"),
    "put": (["value"], "revision"),
    "watch": (["after"], "events"),
    "generate": ([], "id"),
    "send": (["key", "msg"], "offset"),
    "poll": (["offsets"], "msgs"),
    "commit_offsets": (["offsets"], None),
    "list_committed_offsets": (["keys"], "offsets"),
}

NO_EFFECT = 11
UNKNOWN_OUTCOME = 13
OTHER_VALUE = 22
CONFLICT = 30

# These are mistakes in the client, which no fault of a server causes.
MISTAKES = (NameError, ImportError, SyntaxError)

# The names of all hosts, once `serve` runs.
hosts: list[str] = []
_stdout = sys.stdout


class Refused(Exception):
    """The operation has certainly had no effect, and never will."""


class Aborted(Exception):
    """The transaction has aborted because of a conflict."""


def report_leader(host: str, term: int | None = None) -> None:
    """Lets faults with `target = "leader"` hit this host."""
    _say({"type": "leader", "host": host} | ({} if term is None else {"term": term}))


def serve(connect: Callable[[str], Any]) -> None:
    """Answers the requests of atropos until the run ends."""
    sys.stdout = sys.stderr
    init = json.loads(sys.stdin.readline())
    hosts.extend(init["hosts"])

    session = _Session(connect, init["host"])
    session.await_cluster()
    _say({"type": "init_ok"})

    for line in sys.stdin:
        _say(session.answer(json.loads(line)))


class _Session:
    def __init__(self, connect: Callable[[str], Any], host: str) -> None:
        self.connect = connect
        self.host = host
        self.client: Any = None

    def await_cluster(self) -> None:
        """Tries the suggested host first, and each other one too, because it may be no leader."""
        logged = set()
        attempts = 0

        while error := self.open(stays=attempts < 20):
            if error["text"] not in logged:
                print("not ready:", error["text"])
            logged.add(error["text"])
            attempts += 1
            time.sleep(0.1)

    def open(self, stays: bool = False) -> Message | None:
        """Returns the error if there is no connection."""
        try:
            self.client = self.client or self.connect(self.host)
        except MISTAKES:
            raise
        except Exception as error:  # noqa: BLE001 (each driver has its own errors)
            if not stays:
                self.move_on()
            return _describe(NO_EFFECT, error)
        return None

    def move_on(self) -> None:
        self.client = None
        self.host = hosts[(hosts.index(self.host) + 1) % len(hosts)]

    def answer(self, request: Message) -> Message:
        if failure := self.open():
            # Each attempt can cost a recovering server a new process.
            time.sleep(0.05)
            return failure

        kind = request["type"]
        fields, result_field = REQUESTS[kind]
        method = getattr(self.client, kind)

        try:
            result = method(*(request[field] for field in fields if field in request))
        except MISTAKES:
            raise
        except Aborted as error:
            return _describe(CONFLICT, error)
        except Refused as error:
            return _describe(NO_EFFECT, error)
        except Exception as error:  # noqa: BLE001 (each driver has its own errors)
            self.move_on()
            return _describe(UNKNOWN_OUTCOME, error)

        if kind == "cas" and not result:
            return {"type": "error", "code": OTHER_VALUE}
        return {"type": f"{kind}_ok"} | ({result_field: result} if result_field else {})


def _describe(code: int, error: Exception) -> Message:
    return {"type": "error", "code": code, "text": f"{type(error).__name__}: {error}"}


def _say(message: Message) -> None:
    print(json.dumps(message, default=list), file=_stdout, flush=True)
