"""Live migration from Redis and SQLite."""

import json
import sqlite3
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from brokers import OneMember, OneRedis, RedisServer
from conftest import LEASE, Member, until
from shop import Shop

from taskstore import Store

sys.path.append(str(Path(__file__).parents[1] / "examples/moving"))

from moving import RedisTables, SqliteTables, Tables, copy_all, differences, follow

ROWS = 300


def change_while_copying(old: Tables, write: Callable[[str, int | None], object], store: Store) -> None:
    """Change rows in two threads while all are copied. Each row ends as the old table has it."""
    for number in range(ROWS):
        write(f"products:{number}", number)
    ends = threading.Event()

    def work(step: int) -> None:
        number = 0
        while not ends.is_set():
            number += step
            row_id = f"products:{number % (ROWS + 20)}"
            write(row_id, None if number % 5 == 0 else number)
            follow(old, store, "aliases", row_id)

    writers = [threading.Thread(target=work, args=(step,)) for step in (1, 7)]
    for writer in writers:
        writer.start()
    copy_all(old, store, "aliases")
    ends.set()
    for writer in writers:
        writer.join()
    assert differences(old, store, "aliases") == []
    assert len(store.records("aliases/", limit=None)) > ROWS / 2
    write("products:1", -1)
    assert differences(old, store, "aliases") == ["products:1"]


def test_live_migration_from_redis(tmp_path: Path, store: Store) -> None:
    server = RedisServer(tmp_path / "redis")
    tables = RedisTables(server.client)

    def write(row_id: str, number: int | None) -> None:
        if number is None:
            server.client.delete(f"aliases:{row_id}")
        else:
            server.client.set(f"aliases:{row_id}", json.dumps({"index": number}))

    try:
        change_while_copying(tables, write, store)
        server.client.set("sessions:ada", json.dumps({"index": "products"}), ex=900)
        copy_all(tables, store, "sessions")
        ends = store.record("sessions/ada").expires
        assert ends
        assert ends.timestamp() == pytest.approx(time.time() + 900, abs=30)
    finally:
        server.close()


def test_live_migration_from_sqlite(tmp_path: Path, store: Store) -> None:
    # Threads that share a connection race for its cached statements.
    database = sqlite3.connect(
        tmp_path / "app.db", check_same_thread=False, isolation_level=None, cached_statements=0
    )
    database.execute("CREATE TABLE aliases (name TEXT PRIMARY KEY, position INTEGER, expires_at REAL)")

    def write(row_id: str, number: int | None) -> None:
        if number is None:
            database.execute("DELETE FROM aliases WHERE name = ?", (row_id,))
        else:
            database.execute("INSERT OR REPLACE INTO aliases VALUES (?, ?, 0)", (row_id, number))

    change_while_copying(SqliteTables(database, {"aliases": "name"}), write, store)
    database.close()


def test_celery_migrate_moves_waiting_tasks(tmp_path: Path, member: Member) -> None:
    """`celery migrate` moves tasks that wait, and those with an ETA."""
    brokers = [kind(tmp_path, LEASE) for kind in (OneRedis, OneMember)]
    old, new = brokers
    directories = [tmp_path / "old", tmp_path / "new"]
    for directory in directories:
        directory.mkdir()
    before, after = (
        Shop(directory, broker.settings, member.endpoint)
        for directory, broker in zip(directories, brokers, strict=True)
    )
    try:
        names = [f"moved-{number}" for number in range(5)]
        for name in names:
            before.send("run", name, 0)
        before.send("run", "moved-late", 0, countdown=8)
        urls = [str(broker.settings["broker_url"]) for broker in brokers]
        migrating = after.celery("migrate", "--ack-messages", f"--timeout={LEASE:.0f}", *urls)
        assert migrating.wait(60) == 0
        assert (old.left(), new.left()) == (0, 6)
        after.worker()
        until(lambda: not new.left())
        assert [after.count(name) for name in [*names, "moved-late"]] == [1] * 6
    finally:
        for one in (before, after, *brokers):
            one.close()
