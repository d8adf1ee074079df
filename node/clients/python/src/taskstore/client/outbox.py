"""Inserts a task into a transactional outbox, through the application's own database driver."""

from __future__ import annotations

import importlib
import json
import re
from typing import TYPE_CHECKING, Any, Protocol

from taskstore.errors import StoreError, name_given_options
from taskstore.protocol.validation import check_task, invalid

if TYPE_CHECKING:
    from taskstore.task import NewTask

TABLE = "taskstore_outbox"


class Transaction(Protocol):
    """A cursor, connection or session of psycopg, Django, asyncpg or SQLAlchemy."""

    def execute(self, *args: Any, **kwargs: Any) -> Any:
        """Run a statement."""


def insert(transaction: Transaction, table: str, queue: str, task: NewTask) -> Any:
    """Validate and insert a task. Return the driver's result, which an asyncio driver needs awaited."""
    try:
        check_task(queue, task.body, task.size)
    except StoreError as error:
        name_given_options(error, task.option_names)
        raise
    for link in "parent", "waits_with":
        if task.body.get(link):
            raise invalid(link, "is not supported in an outbox")
    if not re.fullmatch(r"[a-z0-9_]{1,63}(\.[a-z0-9_]{1,63})?", table):
        raise invalid("table", "must be TABLE or SCHEMA.TABLE, each 1 to 63 of a-z 0-9 _")
    quoted = ".".join(f'"{part}"' for part in table.split("."))
    # The JSON is bound as text, so that no driver encodes it again.
    sql = f"INSERT INTO {quoted} (queue, task) VALUES ({{}}, CAST({{}} AS text)::json)"  # noqa: S608
    body = json.dumps(task.body, ensure_ascii=False)
    packages = {base.__module__.partition(".")[0] for base in type(transaction).__mro__}
    if "sqlalchemy" in packages:
        statement = importlib.import_module("sqlalchemy").text(sql.format(":queue", ":task"))
        return transaction.execute(statement, {"queue": queue, "task": body})
    if "asyncpg" in packages:
        return transaction.execute(sql.format("$1", "$2"), queue, body)
    return transaction.execute(sql.format("%s", "%s"), (queue, body))
