"""Queue operations: settings, statistics, pause and delete."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Unpack, cast
from urllib.parse import quote

from taskstore.errors import error_for
from taskstore.protocol.messages import QueueSettings as QueueSettings
from taskstore.protocol.messages import QueueStats as QueueStats
from taskstore.protocol.wire import flags, to_fields, to_settings
from taskstore.transport.retry import Flow

from .base import BaseClient, Operation

STATE_COUNTS = (
    "pending",
    "scheduled",
    "available",
    "running",
    "retryable",
    "completed",
    "discarded",
    "cancelled",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Queue:
    """A queue with its settings and task counts."""

    name: str
    paused: bool
    settings: QueueSettings
    """With durations in seconds. One that is not set is None."""
    stats: QueueStats

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Queue:
        """Parse a queue response."""
        settings = cast("QueueSettings", to_settings(body["settings"]))
        return cls(name=body["queue"], paused=body["paused"], settings=settings, stats=body["stats"])


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedQueue:
    """A queue in a listing, without its settings."""

    name: str
    paused: bool
    stats: QueueStats


class QueueOperations(BaseClient):
    """Operations on whole queues."""

    @Operation
    def queue(self, name: str) -> Flow[Queue]:
        """Return a queue. One that does not exist is reported as empty."""
        return Queue.read((yield from self._get(f"/queues/{quote(name, safe='')}")))

    @Operation
    def stats(self, queue: str) -> Flow[QueueStats]:
        """Return a queue's task counts by state, and its cumulative counters."""
        return cast("QueueStats", (yield from self._get(f"/queues/{quote(queue, safe='')}/stats")))

    @Operation
    def queues(self, prefix: str = "", *, limit: int | None = None) -> Flow[list[ListedQueue]]:
        """List the queues with this name prefix, sorted by name, up to `limit`."""
        found = yield from self._paginate("/queues", {"prefix": prefix}, "queues", limit)
        return [ListedQueue(name=one["queue"], paused=one["paused"], stats=one["stats"]) for one in found]

    @Operation
    def set_queue(self, name: str, **settings: Unpack[QueueSettings]) -> Flow[Queue]:
        """Update the given queue settings and keep the others. None restores a default, and 0 is an error.

        `max_length` and `max_bytes` limit the queue's unfinished tasks. A create that would exceed them
        raises `StoreFullError`.
        """
        return Queue.read((yield from self._patch(f"/queues/{quote(name, safe='')}", to_fields(settings))))

    @Operation
    def delete_queue(self, name: str, *, with_tasks: bool = False, force: bool = False) -> Flow[None]:
        """Delete a queue, its settings and its finished tasks. `with_tasks` deletes unfinished tasks too.

        A large queue takes several requests. Raise `StoreError` with the reason `WRONG_STATE` if the queue
        has unfinished tasks and `with_tasks` is not set, or if the queue stops shrinking. Steps of running or
        stuck workflows need `force` too, which deletes those workflows without their cleanup.
        """
        query = dict.fromkeys(flags(with_tasks=with_tasks, force=force), "true")
        previous = float("inf")
        while True:
            queue = yield from self._delete(f"/queues/{quote(name, safe='')}", query)
            remaining = sum(queue["stats"].get(state, 0) for state in STATE_COUNTS)
            # The store clears the settings last, so they can outlive the last task.
            if not (remaining or queue["paused"] or any(queue["settings"].values())):
                return
            if remaining >= previous:
                leftover = f"{remaining} tasks" if remaining else "its settings"
                detail = f"queue {name} was not deleted: {leftover} remain; stop its producers and try again"
                raise error_for("WRONG_STATE", detail, {"queue": name})
            previous = remaining

    @Operation
    def pause(self, queue: str) -> Flow[Queue]:
        """Stop delivering a queue's tasks. Running tasks continue, and new ones are accepted."""
        return Queue.read((yield from self._post(f"/queues/{quote(queue, safe='')}:pause", {})))

    @Operation
    def resume(self, queue: str) -> Flow[Queue]:
        """Resume a paused queue."""
        return Queue.read((yield from self._post(f"/queues/{quote(queue, safe='')}:resume", {})))
