"""Operations on one group of a queue, such as a tenant."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, TypedDict, Unpack, cast
from urllib.parse import quote

from taskstore.protocol.messages import GroupSettings as GroupSettings
from taskstore.protocol.wire import Seconds, lifetime_ms, moment, to_fields, to_query, to_settings
from taskstore.transport.retry import Flow

from .base import BaseClient, Operation


@dataclass(frozen=True, slots=True, kw_only=True)
class Group:
    """A group with its own settings and task counts."""

    name: str
    settings: GroupSettings
    """The group's own settings, with durations in seconds. One that is not set is None."""
    paused: bool
    paused_until: datetime | None
    """When a timed pause ends."""
    unfinished: int
    """Includes the available and running tasks."""
    available: int
    running: int
    waits_for: str
    """Why its available tasks are not running, such as PAUSE or RATE."""
    waits_until: datetime | None

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Group:
        """Parse a group response."""
        get = body.get
        settings = dict.fromkeys(GroupSettings.__annotations__) | to_settings(get("settings") or {})
        return cls(
            name=body["group"],
            settings=cast("GroupSettings", settings),
            paused=get("paused", False),
            paused_until=moment(get("paused_until_ms", 0)),
            unfinished=get("unfinished", 0),
            available=get("available", 0),
            running=get("running", 0),
            waits_for=get("waits_for", ""),
            waits_until=moment(get("waits_until_ms", 0)),
        )


class GroupFilter(TypedDict, total=False):
    """The filter for a list of groups. An empty value is an error."""

    group: str


class GroupOperations(BaseClient):
    """Operations on groups."""

    @Operation
    def groups(
        self, queue: str, *, overridden: bool = False, limit: int | None = None, **only: Unpack[GroupFilter]
    ) -> Flow[list[Group]]:
        """List a queue's groups, the largest first, or only `group`. The store returns at most 1,000.

        With `overridden`, list all that have their own settings or are paused, sorted by name.
        """
        query = {"overridden": str(overridden).lower(), **to_query(only)}
        return [Group.read(one) for one in (yield from self._paginate(_path(queue), query, "groups", limit))]

    @Operation
    def set_group(self, queue: str, group: str, **settings: Unpack[GroupSettings]) -> Flow[Group]:
        """Update the given settings of a group and keep the others. None restores the queue's setting."""
        body = {"group": group, "settings": to_fields(settings)}
        return Group.read((yield from self._post(f"{_path(queue)}:update", body)))

    @Operation
    def pause_group(self, queue: str, group: str, duration: Seconds | None = None) -> Flow[Group]:
        """Stop delivering a group's tasks for `duration`, or until it is resumed."""
        body = {"group": group, "duration_ms": lifetime_ms(duration)}
        return Group.read((yield from self._post(f"{_path(queue)}:pause", body)))

    @Operation
    def resume_group(self, queue: str, group: str) -> Flow[Group]:
        """Resume a paused group."""
        return Group.read((yield from self._post(f"{_path(queue)}:resume", {"group": group})))


def _path(queue: str) -> str:
    return f"/queues/{quote(queue, safe='')}/groups"
