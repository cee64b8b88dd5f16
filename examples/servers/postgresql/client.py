#!/usr/bin/python3
"""Keeps lists, or a set, in tables of PostgreSQL, with the driver psycopg2.

The argument is the isolation level. With `--replica`, transactions that only read go to the replica.
"""

import json
import sys
import time
from typing import Any

import psycopg2

READ = "SELECT elements FROM lists WHERE key = %s"
APPEND = """INSERT INTO lists VALUES (%s, ARRAY[%s])
    ON CONFLICT (key) DO UPDATE SET elements = lists.elements || excluded.elements"""

hosts = json.loads(input())["hosts"]
connections: dict[str, Any] = {}


def say(**message: Any) -> None:
    print(json.dumps(message), flush=True)


def connect(host: str) -> Any:
    if host not in connections or connections[host].closed:
        connections[host] = psycopg2.connect(
            host=host, user="postgres", connect_timeout=2, tcp_user_timeout=2000
        )
        connections[host].isolation_level = sys.argv[1]
    return connections[host]


def execute_step(cursor: Any, function: str, key: int, element: int | None) -> list[Any]:
    if function == "append":
        cursor.execute(APPEND, (key, element))
        return [function, key, element]

    cursor.execute(READ, (key,))
    row = cursor.fetchone()
    return [function, key, row[0] if row else []]


def execute(cursor: Any, request: dict[str, Any]) -> dict[str, Any]:
    if request["type"] == "txn":
        return {"type": "txn_ok", "txn": [execute_step(cursor, *step) for step in request["txn"]]}

    if request["type"] == "add":
        cursor.execute("INSERT INTO members VALUES (%s)", (request["element"],))
        return {"type": "add_ok"}

    cursor.execute("SELECT element FROM members")
    return {"type": "read_ok", "value": [element for (element,) in cursor]}


def transact(request: dict[str, Any]) -> None:
    writes = request["type"] == "add" or any(step[0] != "r" for step in request.get("txn", []))
    host = hosts[-1] if "--replica" in sys.argv and not writes else hosts[0]

    # Only a lost answer to the commit leaves the outcome unknown.
    code = 11
    try:
        with connect(host) as connection:
            response = execute(connection.cursor(), request)
            code = 13
        say(**response)
    except psycopg2.extensions.TransactionRollbackError as error:
        say(type="error", code=30, text=str(error))
    except psycopg2.Error as error:
        say(type="error", code=code, text=str(error))


while True:
    try:
        connect(hosts[0])
        break
    except psycopg2.Error:
        time.sleep(0.1)
say(type="init_ok")

for line in sys.stdin:
    transact(json.loads(line))
