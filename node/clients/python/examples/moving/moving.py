"""Moves the tables of an app from Redis or SQLite into the records of a store, while the app runs.

1. The app calls `follow` after each write to its old tables.
2. `copy_all` brings the rows that nobody has written since.
3. When `differences` finds none, the app reads and writes the records alone.
"""

from __future__ import annotations

import json
import time
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterable, Mapping

    from redis import Redis

    from taskstore import Store


class Row(NamedTuple):
    """A row, and how many seconds are left of it. 0: it stays."""

    value: Mapping[str, Any]
    left: float = 0


class Tables(Protocol):
    """Where the app has its rows until now."""

    def ids(self, table: str) -> Iterable[str]:
        """Return the ids of all rows."""

    def get(self, table: str, row_id: str) -> Row | None:
        """Return a row."""


class RedisTables:
    """Each row is JSON under the key `TABLE:ID`, and may have a time to live."""

    def __init__(self, client: Redis) -> None:
        self._client = client

    def ids(self, table: str) -> Iterable[str]:
        """Return the ids of all rows."""
        for key in self._client.scan_iter(f"{table}:*"):
            yield key.decode().removeprefix(f"{table}:")

    def get(self, table: str, row_id: str) -> Row | None:
        """Return a row."""
        key = f"{table}:{row_id}"
        value, left_ms = self._client.pipeline().get(key).pttl(key).execute()
        return None if value is None else Row(json.loads(value), max(left_ms, 0) / 1_000)


class SqliteTables:
    """Tables with the names of their id columns. A column `expires_at` has the Unix time of a row's end."""

    def __init__(self, database: sqlite3.Connection, tables: Mapping[str, str]) -> None:
        self._database = database
        self._tables = tables

    def ids(self, table: str) -> Iterable[str]:
        """Return the ids of all rows."""
        found = self._database.execute(f"SELECT {self._tables[table]} FROM {table}")  # noqa: S608  Names of the app.
        return [row_id for (row_id,) in found]

    def get(self, table: str, row_id: str) -> Row | None:
        """Return a row."""
        query = f"SELECT * FROM {table} WHERE {self._tables[table]} = ?"  # noqa: S608  Names of the app.
        found = self._database.execute(query, (row_id,))
        values = found.fetchone()
        if values is None:
            return None
        row = dict(zip((column[0] for column in found.description), values, strict=True))
        end = row.get("expires_at")
        left = end - time.time() if end else 0
        return None if left < 0 else Row(row, left)


def follow(old: Tables, store: Store, table: str, row_id: str) -> None:
    """Bring one row into the store as it is in the old tables.

    Several processes may do this at the same time: each looks again after its write, so the newest row stays.
    """
    key = f"{table}/{row_id}"
    row = old.get(table, row_id)
    while True:
        if row is None:
            store.delete(key)
        else:
            store.put(key, row.value, ttl=row.left)
        before, row = row, old.get(table, row_id)
        if (before and before.value) == (row and row.value):
            return


def copy_all(old: Tables, store: Store, table: str) -> None:
    """Bring all rows of a table, and remove those that the old table has no more."""
    for row_id in {*old.ids(table), *_copied(store, table)}:
        follow(old, store, table, row_id)


def differences(old: Tables, store: Store, table: str) -> list[str]:
    """Return the ids of rows that are not the same in both. One that changes meanwhile may be among them."""
    copied = _copied(store, table)
    rows = {row_id: old.get(table, row_id) for row_id in {*old.ids(table), *copied}}
    return sorted(row_id for row_id, row in rows.items() if (row and row.value) != copied.get(row_id))


def _copied(store: Store, table: str) -> dict[str, Any]:
    prefix = f"{table}/"
    return {record.key.removeprefix(prefix): record.json for record in store.records(prefix, limit=None)}
