"""Schedules, by which the store creates tasks itself."""

from __future__ import annotations

import base64
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, cast
from urllib.parse import quote

from taskstore.errors import ScheduleNotFoundError
from taskstore.protocol.tracing import without_trace
from taskstore.protocol.wire import Seconds, decode, milliseconds, moment, new_id, to_options
from taskstore.task import Created, NewTask, ScheduleOptions

from .base import BaseClient, Operation

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime

    from typing_extensions import Unpack

    from taskstore.transport.retry import Flow


@dataclass(frozen=True, slots=True, kw_only=True)
class Schedule:
    """A schedule, with its ticks and what each of them creates."""

    name: str
    queue: str
    payload: Any
    options: ScheduleOptions
    """Options that differ from the store's defaults. Lengths of time are seconds."""
    cron: str
    time_zone: str
    every: float
    """Seconds between two ticks; 0 with `cron`."""
    paused: bool
    next_tick: datetime | None
    """None while the schedule is paused."""
    last_tick: datetime | None
    """The last tick that has created a task; None before the first."""
    last_id: str
    """The id of the task of the last tick."""

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Schedule:
        """Read the JSON form of a schedule."""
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
    """The calls about schedules."""

    @Operation
    def schedule(self, name: str) -> Flow[Schedule]:
        """Return a schedule. Raise `ScheduleNotFoundError` if there is none."""
        return Schedule.read((yield from self._get(_path(name))))

    @Operation
    def schedules(self, *, limit: int | None = 100) -> Flow[list[Schedule]]:
        """Return the first schedules in the order of their names, or all without a limit."""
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
        """Create a schedule, or change all of it. Each tick creates a task with this payload, 64 KiB at most.

        Either `cron` says when to tick, such as `30 2 * * *`, in a time zone such as `Europe/Berlin`, by
        default UTC; or `every` says how long after the last tick. Without `paused`, a pause stays as it is.
        """
        if paused is None:
            try:
                paused = (yield from ScheduleOperations.schedule(self, name)).paused
            except ScheduleNotFoundError:
                paused = False
        # The store makes an id for each tick, and refuses one that was given in spite of the types.
        given: dict[str, Any] = {**options}
        body = {
            "queue": queue,
            "cron": cron,
            "time_zone": time_zone,
            "every_ms": milliseconds(every),
            # Ticks do not belong to the trace of the program that sets the schedule.
            "task": {**without_trace(NewTask(payload, **options).body), "id": given.get("id", "")},
            "paused": paused,
        }
        return Schedule.read((yield from self._put(_path(name), body)))

    def _set_paused(self, name: str, *, paused: bool) -> Flow[Schedule]:
        found = yield from self._get(_path(name))
        body = {field: found[field] for field in ("queue", "cron", "time_zone", "every_ms")}
        # An answer has a JSON payload in two forms, and a request must have one.
        task = {field: value for field, value in found["task"].items() if field != "json"}
        response = yield from self._put(_path(name), {**body, "task": task, "paused": paused})
        return Schedule.read(response)

    @Operation
    def pause_schedule(self, name: str) -> Flow[Schedule]:
        """Create no more tasks. Ticks that are missed meanwhile are not made up for."""
        return (yield from self._set_paused(name, paused=True))

    @Operation
    def resume_schedule(self, name: str) -> Flow[Schedule]:
        """End the pause of a schedule."""
        return (yield from self._set_paused(name, paused=False))

    @Operation
    def run_schedule(self, name: str) -> Flow[Created]:
        """Create a task of a schedule now. The schedule goes on as before, and may be paused."""
        return Created.read((yield from self._post(f"{_path(name)}:run", {"id": new_id()})))

    @Operation
    def delete_schedule(self, name: str) -> Flow[None]:
        """Remove a schedule, if there is one. Tasks that it has created stay."""
        yield from self._delete(_path(name))


def _path(name: str) -> str:
    return f"/schedules/{quote(name, safe='')}"
