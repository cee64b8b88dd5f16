#!/usr/bin/python3 -S
"""Serves a replicated map: pysyncobj_server.py ADDRESS ALL_ADDRESSES [SETTING=NUMBER...]"""

import sys
import time
from typing import Any

from line_server import format_pairs, serve
from pysyncobj import SyncObj, SyncObjConf, replicated

ADDRESS, ADDRESSES, *SETTINGS = sys.argv[1:]


class Map(SyncObj):  # type: ignore[misc]
    def __init__(self) -> None:
        settings = {key: int(value) for key, value in (word.split("=") for word in SETTINGS)}
        config = SyncObjConf(journalFile="journal", fullDumpFile="dump", **settings)
        peers = [f"{other}:7001" for other in ADDRESSES.split() if other != ADDRESS]

        super().__init__(f"{ADDRESS}:7001", peers, config)
        self.texts: dict[int, str] = {}

    @replicated  # type: ignore[untyped-decorator]
    def execute(self, verb: str, rest: str) -> list[str]:
        """A scan goes through the log too."""
        key, _, text = rest.partition(" ")
        if verb == "scan":
            return format_pairs(self.texts.items())

        if verb == "put":
            self.texts[int(key)] = text
        else:
            self.texts.pop(int(key), None)
        return []


def answer(verb: str, rest: str) -> list[str]:
    words: list[str] = replica.execute(verb, rest, sync=True, timeout=1.5)
    leader = replica.getStatus()["leader"]
    return [f"leader={leader.id.split(':')[0]}", *words] if leader else words


replica: Any = Map()
while not replica.isReady():
    time.sleep(0.1)

serve(ADDRESS, lambda: answer)
