"""Inserts a task into a transactional outbox, through the application's own database driver."""

import importlib
import json
import re
from typing import Any, Protocol

from taskstore.errors import invalid
from taskstore.protocol.wire import with_start_time
from taskstore.task import NewTask

TABLE = "taskstore_outbox"


class Transaction(Protocol):
    """A cursor, connection or session of psycopg, Django, asyncpg or SQLAlchemy."""

    def execute(self, *args: Any, **kwargs: Any) -> Any:
        """Run a statement."""


def insert(transaction: Transaction, table: str, queue: str, task: NewTask) -> Any:
    """Insert a task. Return the driver's result, which an asyncio driver needs awaited."""
    if not re.fullmatch(r"[a-z0-9_]{1,63}(\.[a-z0-9_]{1,63})?", table):
        raise invalid("table", "must be TABLE or SCHEMA.TABLE, each 1 to 63 of a-z 0-9 _")
    quoted = ".".join(f'"{part}"' for part in table.split("."))
    # The JSON is bound as text, so that no driver encodes it again.
    sql = f"INSERT INTO {quoted} (queue, task) VALUES ({{}}, CAST({{}} AS text)::json)"  # noqa: S608
    # The table's trigger does not accept a delay.
    body = json.dumps(with_start_time(task.body), ensure_ascii=False)
    packages = {base.__module__.partition(".")[0] for base in type(transaction).__mro__}
    if "sqlalchemy" in packages:
        statement = importlib.import_module("sqlalchemy").text(sql.format(":queue", ":task"))
        return transaction.execute(statement, {"queue": queue, "task": body})
    if "asyncpg" in packages:
        return transaction.execute(sql.format("$1", "$2"), queue, body)
    return transaction.execute(sql.format("%s", "%s"), (queue, body))
