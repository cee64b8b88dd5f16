#!/usr/bin/python3
"""Keeps lists, a set, a map or accounts in tables of PostgreSQL, at the level SERIALIZABLE."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

# psycopg2 works without this module, whose import would be a quarter of each client's start.
sys.modules["ssl"] = None  # type: ignore[assignment]

import psycopg2
from atropos_client import Aborted, are_values_padded, pad, serve, unpad

APPEND = """INSERT INTO lists VALUES (%s, ARRAY[%s])
    ON CONFLICT (key) DO UPDATE SET elements = lists.elements || excluded.elements"""
DEPOSIT = """INSERT INTO accounts VALUES (%s, %s)
    ON CONFLICT (account) DO UPDATE SET balance = accounts.balance + excluded.balance"""

WRITE = """INSERT INTO entries VALUES (%s, %s)
    ON CONFLICT (key) DO UPDATE SET value = excluded.value"""


class Client:
    def __init__(self, host: str) -> None:
        self.connection: Any = psycopg2.connect(
            host=host, user="postgres", connect_timeout=2, tcp_user_timeout=2000
        )
        self.connection.isolation_level = "SERIALIZABLE"

    @contextmanager
    def transaction(self) -> Iterator[Any]:
        try:
            with self.connection:
                yield self.connection.cursor()
        except psycopg2.extensions.TransactionRollbackError as error:
            raise Aborted(error) from error

    def txn(self, steps: list[list[Any]]) -> list[list[Any]]:
        with self.transaction() as cursor:
            for step in steps:
                if step[0] == "append":
                    cursor.execute(APPEND, step[1:])
                else:
                    cursor.execute("SELECT elements FROM lists WHERE key = %s", step[1:2])
                    step[2] = (cursor.fetchone() or [[]])[0]
        return steps

    def write(self, key: int, value: int) -> None:
        with self.transaction() as cursor:
            cursor.execute(WRITE, [key, pad(value)])

    def delete(self, key: int) -> None:
        with self.transaction() as cursor:
            cursor.execute("DELETE FROM entries WHERE key = %s", [key])

    def scan(self) -> list[tuple[int, Any]]:
        with self.transaction() as cursor:
            cursor.execute("SELECT key, value FROM entries")
            return [(key, unpad(value)) for key, value in cursor]

    def add(self, element: int) -> None:
        if are_values_padded():
            return self.write(element, element)

        with self.transaction() as cursor:
            cursor.execute("INSERT INTO members VALUES (%s)", [element])

    def transfer(self, source: int, target: int, amount: int) -> None:
        with self.transaction() as cursor:
            cursor.execute(DEPOSIT, [source, -amount])
            cursor.execute(DEPOSIT, [target, amount])

    def read(self, accounts: int | None = None) -> Any:
        if are_values_padded() and not accounts:
            return [element for _, element in self.scan()]

        with self.transaction() as cursor:
            if accounts:
                cursor.execute("SELECT account, balance FROM accounts")
                return dict(cursor.fetchall())

            cursor.execute("SELECT element FROM members")
            return [element for (element,) in cursor]


serve(Client, supports=["value_bytes", "requests_in_flight"])
