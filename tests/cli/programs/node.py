"""A node for all workloads. It is correct alone, and as a broadcast without lost messages.

Its argument selects a mistake.
"""

import json
import os
import sys
import time

MISTAKE = sys.argv[1] if len(sys.argv) > 1 else None

name = None
others = []
elements = []
counter = 0
data = {}


def send(dest, body):
    print(json.dumps({"src": name, "dest": dest, "body": body}), flush=True)


def error(code):
    return {"type": "error", "code": code}


def add_element(element):
    if element in elements:
        return

    elements.append(element)
    for other in others:
        send(other, {"type": "gossip", "element": element})


def misbehave():
    """Fails in the way that the argument names."""
    print("last words", file=sys.stderr)

    if MISTAKE == "exit":
        raise ValueError("no such luck")
    if MISTAKE == "abort":
        os.abort()
    if MISTAKE == "print":
        print("hello")
    if MISTAKE == "address":
        send("n7", {})
    while MISTAKE == "flood":
        send(name, {})


def run_transaction(steps):
    for step in steps:
        key = step[1]
        if step[0] == "r":
            step[2] = json.loads(json.dumps(data.get(key)))
        elif step[0] == "w":
            data[key] = step[2]
        else:
            data.setdefault(key, []).append(step[2])

    return {"txn": steps}


def access_register(body):
    key = body["key"]
    if body["type"] == "write":
        data[key] = body["value"]
        return {}

    if key not in data:
        return error(20)
    if body["type"] == "read":
        return {"value": data[key]}
    if data[key] != body["from"]:
        return error(22)

    data[key] = body["to"]
    return {}


def poll(offsets):
    messages = {}
    for key, first in offsets.items():
        messages[key] = list(enumerate(data.get(key, [])))[first : first + 3]

    return {"msgs": messages}


def answer(body):
    global counter
    kind = body["type"]

    if kind == "echo":
        misbehave()
        return {"echo": str(time.time()) if MISTAKE == "clock" else body["echo"]}
    if kind == "generate":
        counter += 1
        if MISTAKE == "file":
            send(name, {"type": "gossip", "element": os.path.getsize("runs")})
        return {"id": counter}
    if kind == "txn":
        return run_transaction(body["txn"])
    if kind == "send":
        data.setdefault(body["key"], []).append(body["msg"])
        return {"offset": len(data[body["key"]]) - 1}
    if kind == "poll":
        return poll(body["offsets"])
    if kind == "list_committed_offsets":
        return {"offsets": {}}
    if "key" in body:
        return access_register(body)
    if kind == "read":
        return read()

    counter += body.get("delta", 0)
    for field in ["message", "element"]:
        if field in body:
            add_element(body[field])
    return {}


def read():
    workload = os.environ.get("WORKLOAD", "broadcast")
    if MISTAKE == "refuse" or (MISTAKE == "shy" and name == "n1"):
        return error(11)
    if MISTAKE == "field":
        return {"values": elements}
    if workload == "broadcast":
        return {"messages": elements}
    return {"value": elements if workload == "g-set" else counter}


if MISTAKE == "file":
    with open("runs", "a") as runs:
        runs.write("x")

for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]

    if body["type"] == "init":
        name = body["node_id"]
        others = [other for other in body["node_ids"] if other != name]

    if body["type"] == "gossip":
        add_element(body["element"])
    elif body["type"] == "storm" or MISTAKE == "storm":
        send(name, {"type": "storm"})
        send(name, {"type": "storm"})
    elif MISTAKE != "silent":
        response = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
        send(message["src"], response | answer(body))
