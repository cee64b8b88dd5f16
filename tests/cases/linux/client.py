#!/usr/bin/env python3
"""Sends each request as one line of JSON to the port 7000, and never repeats it."""

import json
import socket
import sys
import time

host, stream = json.loads(input())["host"], None


def call(line):
    global stream
    code = 11
    try:
        stream = stream or socket.create_connection((host, 7000), timeout=1).makefile("rw")
        code = 13
        stream.write(line)
        stream.flush()
        return json.loads(stream.readline())
    except (OSError, ValueError) as error:
        stream = None
        return {"type": "error", "code": code, "text": str(error)}


while call('{"type": "read", "key": -1}\n').get("code") in (11, 13):
    time.sleep(0.05)
print('{"type": "init_ok"}', flush=True)
for line in sys.stdin:
    print(json.dumps(call(line)), flush=True)
