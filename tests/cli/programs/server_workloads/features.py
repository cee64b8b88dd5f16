"""A store inside the only client, whose flaw only one feature of clients can show.

The arguments are the flaw and the supported features.
"""

import itertools
import sys
import time
from collections.abc import Iterator
from typing import Any

from atropos_client import pad, serve, unpad

flaw, *features = sys.argv[1:]
stored: list[str] = []


class Client:
    def __init__(self, host: str) -> None:
        pass

    def add(self, element: int) -> None:
        self.put(element)

    def read(self) -> list[Any]:
        return list(map(unpad, stored))

    def put(self, value: int) -> int:
        if flaw == "hangs" and value == 5:
            time.sleep(100)

        earlier = list(stored)
        time.sleep(0.01)
        if flaw == "races":
            stored[:] = earlier

        stored.append(pad(value)[: 1 << 16] if flaw == "cuts" else pad(value))
        return len(stored)

    def watch(self, after: int) -> list[tuple[int, Any]]:
        return list(enumerate(self.read(), 1))[after:]

    def stream(self, after: int) -> Iterator[tuple[int, Any]]:
        for count in itertools.count(1):
            time.sleep(0.3 if flaw == "lags" else 0.05)
            if count == 8 and flaw == "rewinds":
                after = 0
            if count == 8 and flaw == "breaks":
                raise ConnectionError

            for event in self.watch(after):
                yield event
                after = event[0]


serve(Client, supports=features)
