"""A correct store inside the only client. The argument selects a habit of drivers."""

import os
import sys

habit = sys.argv[1]
if habit == "prints":
    print('Assertion output will be sent to: "sdk.jsonl"\n')
    print('{"level": "info", "message": "the logger is set up"}', flush=True)
    print("the driver is loaded")

from atropos_client import serve

values, elements, scans = {}, [], []


def scan():
    scans.append(None)
    if len(scans) == 3:
        raise ConnectionError("the cursor has lost its server")
    yield from elements


class Client:
    def __init__(self, host):
        if habit == "prints":
            os.write(1, b"a library in C has connected\n")

    def read(self, key=None):
        if habit == "reads-none":
            return None
        if key is None:
            return scan()

        value = values.get(key)
        assert habit != "asserts" or value != 3, "the row is corrupt"
        return str(value).encode() if habit == "bytes" and value is not None else value

    def write(self, key, value):
        values[key] = value

    def cas(self, key, old, new):
        if values.get(key) != old:
            return False

        values[key] = new
        return None if habit == "cas-returns-none" else True

    def add(self, element):
        elements.append(element)

    def put(self, value):
        elements.append(value)
        return len(elements)

    def watch(self, after):
        if habit == "compacts" and after < max(scans, default=0) - 1:
            raise OSError("the revision is compacted")

        scans.append(after)
        return list(enumerate(elements, 1))[after:]


serve(Client)
