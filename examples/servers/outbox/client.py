#!/usr/bin/env python3
"""Places orders, and lists the shipments."""

import json
from urllib.request import Request, urlopen

from atropos_client import serve


class Client:
    def __init__(self, host: str) -> None:
        self.url = f"http://{host}:5000/"
        self.read()

    def add(self, element: int) -> None:
        urlopen(Request(f"{self.url}{element}", method="PUT"), timeout=1).close()

    def read(self) -> list[int]:
        with urlopen(self.url, timeout=1) as response:
            return list(json.load(response))


serve(Client)
