"""Migrates an app's tables from Redis or SQLite to records, without downtime.

First the app calls `follow` after each write to its old tables. Then `copy_all` backfills the other rows.
Once `differences` finds none, the app switches to the records.
"""

import json
import sqlite3
import time
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple, Protocol

from redis import Redis

from taskstore import Store


class Row(NamedTuple):
    """A row and its remaining TTL in seconds. None means no expiry."""

    value: Mapping[str, Any]
    left: float | None = None


class Tables(Protocol):
    """The app's current storage."""

    def ids(self, table: str) -> Iterable[str]:
        """Return the ids of all rows."""

    def get(self, table: str, row_id: str) -> Row | None:
        """Return a row."""


class RedisTables:
    """Each row is JSON under the key `TABLE:ID`, with an optional TTL."""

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
        return None if value is None else Row(json.loads(value), None if left_ms < 0 else left_ms / 1_000)


class SqliteTables:
    """Maps tables to their id columns. An optional `expires_at` column holds a row's expiry in Unix time."""

    def __init__(self, database: sqlite3.Connection, tables: Mapping[str, str]) -> None:
        self._database = database
        self._tables = tables

    def ids(self, table: str) -> Iterable[str]:
        """Return the ids of all rows."""
        found = self._database.execute(f"SELECT {self._tables[table]} FROM {table}")  # noqa: S608  Trusted names.
        return [row_id for (row_id,) in found]

    def get(self, table: str, row_id: str) -> Row | None:
        """Return a row."""
        query = f"SELECT * FROM {table} WHERE {self._tables[table]} = ?"  # noqa: S608  Trusted names.
        found = self._database.execute(query, (row_id,))
        values = found.fetchone()
        if values is None:
            return None
        row = dict(zip((column[0] for column in found.description), values, strict=True))
        end = row.get("expires_at")
        if not end:
            return Row(row)
        left = end - time.time()
        return None if left < 0 else Row(row, left)


def follow(old: Tables, store: Store, table: str, row_id: str) -> None:
    """Copy one row's current value to the store.

    This is safe to run concurrently: each caller rereads the row after its write, so the latest value wins.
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
    """Copy all rows of a table, and delete the records of rows that no longer exist."""
    for row_id in {*old.ids(table), *_copied(store, table)}:
        follow(old, store, table, row_id)


def differences(old: Tables, store: Store, table: str) -> list[str]:
    """Return the ids of rows that differ. A row that changes during the comparison may be included."""
    copied = _copied(store, table)
    rows = {row_id: old.get(table, row_id) for row_id in {*old.ids(table), *copied}}
    return sorted(row_id for row_id, row in rows.items() if (row and row.value) != copied.get(row_id))


def _copied(store: Store, table: str) -> dict[str, Any]:
    prefix = f"{table}/"
    return {record.key.removeprefix(prefix): record.json for record in store.records(prefix)}
