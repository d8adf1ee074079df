"""Cron and interval schedules."""

from __future__ import annotations

import base64
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, cast
from urllib.parse import quote

from taskstore.errors import ScheduleNotFoundError
from taskstore.protocol.names import to_standard_names
from taskstore.protocol.tracing import without_trace
from taskstore.protocol.wire import Seconds, decode, milliseconds, moment, new_id, to_options
from taskstore.task import Created, NewTask, ScheduleOptions

from .base import BaseClient, Operation

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime

    from typing_extensions import Unpack

    from taskstore.protocol.names import DEPRECATED, Deprecated
    from taskstore.transport.retry import Flow


@dataclass(frozen=True, slots=True, kw_only=True)
class Schedule:
    """A schedule and the task that each tick creates."""

    name: str
    queue: str
    payload: Any
    if TYPE_CHECKING:
        options: Deprecated[ScheduleOptions] = DEPRECATED
        """Deprecated: use `task`. This has the earlier names of the options."""
    else:
        options: ScheduleOptions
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

    @property
    def task(self) -> ScheduleOptions:
        """Task options that differ from the defaults, with durations in seconds."""
        return cast("ScheduleOptions", to_standard_names(self.options))

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Schedule:
        """Parse a schedule response."""
        task = to_options(body["task"])
        options = {name: task[name] for name in ScheduleOptions.__annotations__ if task.get(name)}
        return cls(
            name=body["name"],
            queue=body["queue"],
            payload=decode(base64.b64decode(task["payload"]), task["content_type"]),
            options=cast("ScheduleOptions", options),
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
    def schedules(self, *, limit: int | None = 100) -> Flow[list[Schedule]]:
        """List up to `limit` schedules sorted by name, or all if it is None."""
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
        if paused is None:
            try:
                paused = (yield from ScheduleOperations.schedule(self, name)).paused
            except ScheduleNotFoundError:
                paused = False
        # Each tick gets its own id. Pass on an explicit one so that the store rejects it.
        given: dict[str, Any] = {**options}
        body = {
            "queue": queue,
            "cron": cron,
            "time_zone": time_zone,
            "every_ms": milliseconds(every),
            # Ticks are not part of the caller's trace.
            "task": {**without_trace(NewTask(payload, **options).body), "id": given.get("id", "")},
            "paused": paused,
        }
        return Schedule.read((yield from self._put(_path(name), body)))

    def _set_paused(self, name: str, *, paused: bool) -> Flow[Schedule]:
        found = yield from self._get(_path(name))
        body = {key: found[key] for key in ("queue", "cron", "time_zone", "every_ms")}
        # A response has a JSON payload in two encodings, but a request allows only one.
        task = {key: value for key, value in found["task"].items() if key != "json"}
        response = yield from self._put(_path(name), {**body, "task": task, "paused": paused})
        return Schedule.read(response)

    @Operation
    def pause_schedule(self, name: str) -> Flow[Schedule]:
        """Pause a schedule. Ticks missed while it is paused are skipped."""
        return (yield from self._set_paused(name, paused=True))

    @Operation
    def resume_schedule(self, name: str) -> Flow[Schedule]:
        """Resume a paused schedule."""
        return (yield from self._set_paused(name, paused=False))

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
