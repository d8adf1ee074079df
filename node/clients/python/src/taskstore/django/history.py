"""When and where a task has run, which Django reports but the store does not track."""

import json
from datetime import datetime
from typing import Any, NamedTuple

from taskstore.task import Task

WORKERS_MAX = 40
"""Keeps the history within the size limit of a task's progress."""


class History(NamedTuple):
    """Stored as the task's progress, and in its result once it succeeds."""

    first_started: datetime | None = None
    started: datetime | None = None
    workers: tuple[str, ...] = ()

    @classmethod
    def read(cls, stored: Task) -> History:
        """Return a task's history. It is empty if no worker has recorded one."""
        try:
            fields = stored.result if stored.state == "COMPLETED" else json.loads(stored.progress)
            # The stored result of a task may name only its last attempt.
            first = fields.get("first_started", fields["started"])
            workers = fields.get("workers") or [fields["worker"]]
            return cls(
                datetime.fromisoformat(first), datetime.fromisoformat(fields["started"]), tuple(workers)
            )
        except AttributeError, KeyError, TypeError, ValueError:
            return cls()

    def with_attempt(self, attempt: int, started: datetime, worker: str) -> History:
        """Add an attempt. One that was released or lost its lease is replaced, as it keeps its number."""
        earlier = self.workers[: attempt - 1] if attempt <= WORKERS_MAX else self.workers[1 - WORKERS_MAX :]
        return History((attempt > 1 and self.first_started) or started, started, (*earlier, worker))

    def worker_ids(self, attempts: int) -> list[str]:
        """Return one id for each attempt, because Django counts attempts by them. Unknown ones are empty."""
        return [""] * (attempts - len(self.workers)) + list(self.workers[:attempts])

    def fields(self) -> dict[str, Any]:
        """Return the JSON form."""
        times = {"first_started": self.first_started, "started": self.started}
        return {**{name: time and time.isoformat() for name, time in times.items()}, "workers": self.workers}
