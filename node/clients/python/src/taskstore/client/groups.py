"""Operations on one group of a queue, such as a tenant."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, cast
from urllib.parse import quote

from taskstore.protocol.messages import GroupLimits as GroupLimits  # noqa: TC001
from taskstore.protocol.names import to_standard_names
from taskstore.protocol.wire import Seconds, milliseconds, moment, to_fields, to_options

from .base import BaseClient, Operation

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime

    from typing_extensions import Unpack

    from taskstore.protocol.names import DEPRECATED, Deprecated
    from taskstore.transport.retry import Flow


@dataclass(frozen=True, slots=True, kw_only=True)
class Group:
    """A group with its own settings and task counts."""

    name: str
    if TYPE_CHECKING:
        limits: Deprecated[GroupLimits] = DEPRECATED
        """Deprecated: use `settings`. This has their earlier names."""
    else:
        limits: GroupLimits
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

    @property
    def settings(self) -> GroupLimits:
        """The group's own limits, with durations in seconds."""
        return cast("GroupLimits", to_standard_names(self.limits))

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Group:
        """Parse a group response."""
        get = body.get
        return cls(
            name=body["group"],
            limits=cast("GroupLimits", to_options(get("limits") or {})),
            paused=get("paused", False),
            paused_until=moment(get("paused_until_ms", 0)),
            unfinished=get("unfinished", 0),
            available=get("available", 0),
            running=get("running", 0),
            waits_for=get("waits_for", ""),
            waits_until=moment(get("waits_until_ms", 0)),
        )


class GroupOperations(BaseClient):
    """Operations on groups. They require feature level 9."""

    @Operation
    def groups(
        self, queue: str, *, group: str = "", overridden: bool = False, limit: int | None = 100
    ) -> Flow[list[Group]]:
        """List a queue's largest groups, at most 1,000, or only `group`.

        With `overridden`, list those that have their own limits or are paused, sorted by name.
        """
        query: dict[str, object] = {"overridden": str(overridden).lower()}
        if group:
            query["group"] = group
        return [Group.read(one) for one in (yield from self._paginate(_path(queue), query, "groups", limit))]

    @Operation
    def set_group(self, queue: str, group: str, **limits: Unpack[GroupLimits]) -> Flow[Group]:
        """Replace a group's limits. For one that is not given, the queue's limit per group applies."""
        body = {"group": group, "limits": to_fields(limits)}
        return Group.read((yield from self._post(f"{_path(queue)}:set", body)))

    @Operation
    def pause_group(self, queue: str, group: str, duration: Seconds | None = None) -> Flow[Group]:
        """Stop delivering a group's tasks for `duration`, or until it is resumed."""
        # The store would take a computed 0 to mean forever.
        body = {"group": group, "duration_ms": 0 if duration is None else max(milliseconds(duration), 1)}
        return Group.read((yield from self._post(f"{_path(queue)}:pause", body)))

    @Operation
    def resume_group(self, queue: str, group: str) -> Flow[Group]:
        """Resume a paused group."""
        return Group.read((yield from self._post(f"{_path(queue)}:resume", {"group": group})))


def _path(queue: str) -> str:
    return f"/queues/{quote(queue, safe='')}/groups"
