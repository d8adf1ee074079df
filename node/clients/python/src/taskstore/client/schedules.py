"""Cron and interval schedules."""

import base64
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Unpack, cast
from urllib.parse import quote

from taskstore.protocol.tracing import TRACE_FIELDS
from taskstore.protocol.wire import Seconds, decode, milliseconds, moment, new_id, to_options
from taskstore.task import Created, NewTask, ScheduleOptions
from taskstore.transport.retry import Flow

from .base import BaseClient, Operation


@dataclass(frozen=True, slots=True, kw_only=True)
class Schedule:
    """A schedule and the task that each tick creates."""

    name: str
    queue: str
    payload: Any
    task: ScheduleOptions
    """Task options that differ from the defaults, with durations in seconds."""
    cron: str
    time_zone: str
    every: float
    """Interval in seconds, or 0 for a cron schedule."""
    paused: bool
    next_tick: datetime | None
    """None while the schedule is paused."""
    last_tick: datetime | None
    """The last tick that created a task, if any."""
    last_id: str
    """Id of the task that the last tick created."""

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Schedule:
        """Parse a schedule response."""
        task = to_options(body["task"])
        options = {name: task[name] for name in ScheduleOptions.__annotations__ if task.get(name)}
        return cls(
            name=body["name"],
            queue=body["queue"],
            payload=decode(base64.b64decode(task["payload"]), task["content_type"]),
            task=cast("ScheduleOptions", options),
            cron=body["cron"],
            time_zone=body["time_zone"],
            every=body["every_ms"] / 1_000,
            paused=body["paused"],
            next_tick=moment(body["next_ms"]),
            last_tick=moment(body["last_ms"]),
            last_id=body["last_id"],
        )


class ScheduleOperations(BaseClient):
    """Operations on schedules."""

    @Operation
    def schedule(self, name: str) -> Flow[Schedule]:
        """Return a schedule. Raise `ScheduleNotFoundError` if there is none."""
        return Schedule.read((yield from self._get(_path(name))))

    @Operation
    def schedules(self, *, limit: int | None = None) -> Flow[list[Schedule]]:
        """List the schedules, sorted by name, up to `limit`."""
        found = yield from self._paginate("/schedules", {}, "schedules", limit)
        return [Schedule.read(schedule) for schedule in found]

    @Operation
    def set_schedule(
        self,
        name: str,
        queue: str,
        payload: object = None,
        *,
        cron: str = "",
        time_zone: str = "",
        every: Seconds = 0,
        paused: bool | None = None,
        **options: Unpack[ScheduleOptions],
    ) -> Flow[Schedule]:
        """Create or replace a schedule. Each tick creates a task with this payload, up to 64 KiB.

        Give either `cron`, such as `30 2 * * *`, with an optional `time_zone` (default UTC), or an interval
        in `every`. If `paused` is None, an existing schedule keeps its state.
        """
        # Ticks are not part of the caller's trace.
        fields = NewTask(payload, **options).body
        task = {field: value for field, value in fields.items() if field not in TRACE_FIELDS}
        # Each tick gets its own id. Pass on an explicit one so that the store rejects it.
        given: dict[str, Any] = {**options}
        body = {
            "queue": queue,
            "cron": cron,
            "time_zone": time_zone,
            "every_ms": milliseconds(every),
            "task": {**task, "id": given.get("id", "")},
            "paused": paused,
        }
        return Schedule.read((yield from self._put(_path(name), body)))

    @Operation
    def pause_schedule(self, name: str) -> Flow[Schedule]:
        """Pause a schedule. Ticks missed while it is paused are skipped."""
        return Schedule.read((yield from self._post(f"{_path(name)}:pause", {})))

    @Operation
    def resume_schedule(self, name: str) -> Flow[Schedule]:
        """Resume a paused schedule."""
        return Schedule.read((yield from self._post(f"{_path(name)}:resume", {})))

    @Operation
    def run_schedule(self, name: str) -> Flow[Created]:
        """Create a schedule's task now, even if it is paused. The next tick is unaffected."""
        return Created.read((yield from self._post(f"{_path(name)}:run", {"id": new_id()})))

    @Operation
    def delete_schedule(self, name: str) -> Flow[None]:
        """Delete a schedule, if it exists. The tasks that it created remain."""
        yield from self._delete(_path(name))


def _path(name: str) -> str:
    return f"/schedules/{quote(name, safe='')}"
