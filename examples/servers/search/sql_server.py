#!/usr/bin/python3 -S
"""Serves a map from an embedded engine of SQL: sql_server.py ENGINE ADDRESS [STATEMENT...]

Each connection first runs the statements, and the command `sql STATEMENT` runs another one.
With the address `nowhere`, the program only creates the database.
"""

import sys
import threading
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Any

from line_server import Answer, format_pairs, serve

ENGINE, ADDRESS, *SETTINGS = sys.argv[1:]
FILE = "map.db"

guard: AbstractContextManager[Any] = nullcontext()
connect: Callable[[], Any]


def connect_sqlite() -> Any:
    connection = apsw.Connection(FILE)
    connection.set_busy_timeout(1500)
    return connection


if ENGINE == "sqlite":
    import apsw

    connect = connect_sqlite
elif ENGINE == "duckdb":
    import duckdb

    connect = duckdb.connect(FILE).cursor
else:
    import turso

    # Threads must not use a connection of Turso at the same time.
    guard = threading.Lock()
    only = turso.connect(FILE, isolation_level=None)
    connect = lambda: only


def open_session() -> Answer:
    connection = connect()

    def run(statement: str, *values: object) -> list[Any]:
        with guard:
            return list(connection.execute(statement, values).fetchall())

    def answer(verb: str, rest: str) -> list[str]:
        key, _, text = rest.partition(" ")
        if verb == "scan":
            return format_pairs(run("SELECT id, text FROM map"))

        if verb == "put":
            update = "ON CONFLICT (id) DO UPDATE SET text = excluded.text"
            run(f"INSERT INTO map VALUES (?, ?) {update}", int(key), text)
        elif verb == "delete":
            run("DELETE FROM map WHERE id = ?", int(key))
        else:
            run(rest)
        return []

    for statement in SETTINGS:
        run(statement)
    return answer


first = open_session()
first("sql", "CREATE TABLE IF NOT EXISTS map (id INTEGER PRIMARY KEY, text TEXT)")

if ADDRESS == "nowhere":
    first("sql", "PRAGMA wal_checkpoint(TRUNCATE)")
else:
    serve(ADDRESS, open_session)
