"""Tasks as the store shows them, and how work on them ends."""

from __future__ import annotations

import base64
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple, TypeAlias, TypedDict

from .tracing import carried
from .wire import JSON_TYPE, Seconds, decode, encode, milliseconds, moment, new_id, to_base64, to_fields

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime

    from typing_extensions import Unpack

ERROR_BYTES_MAX = 4_096
MOMENTS = ("created", "not_before", "finished", "waits_until", "start_by")
CONTENT = ("payload", "result")
FINISHED = frozenset({"COMPLETED", "DISCARDED", "CANCELLED"})


class ScheduleOptions(TypedDict, total=False):
    """Options of each task that a schedule creates. The store has a default for each."""

    priority: int
    """0 to 9; 0 comes first."""
    kind: str
    """Your word for the kind of work."""
    content_type: str
    """Your word for the format of a payload of bytes."""
    lease: Seconds
    """Length of the task's leases."""
    attempts_max: int
    """The store gives the task up after so many failures."""
    unique_key: str
    """One task of the queue waits with this key at most. If there is one already, the answer names it."""
    unique_running: bool
    """A running task with the key counts, too."""
    replace: bool
    """The task takes the place of the one that waits, which is cancelled."""
    group: str
    """Tasks of one group, such as those of a customer. The groups of a queue take turns."""
    labels: list[str]
    """Up to eight texts by which tasks are listed, run again, cancelled and deleted, such as `customer=7`."""
    run_max: Seconds
    """An attempt that takes longer has failed, and its handler is cancelled."""


class TaskOptions(ScheduleOptions, total=False):
    """Options of a new task. The store has a default for each."""

    id: str
    """Makes the create safe to repeat, also by another process. Without it, the task gets a new id."""
    start: datetime | Seconds
    """Nobody gets the task before this time, or before so many seconds from now."""
    parent: str
    """The id of a task that waits until this one is finished. The parent is pending, or comes first."""
    start_by: datetime | Seconds
    """If no worker has started the task by this time, or within so many seconds, it is discarded."""


class NewTask:
    """A task to create. Its id is made here, so the store takes it once however often it is sent."""

    def __init__(self, payload: object = None, **options: Unpack[TaskOptions]) -> None:
        data = encode(payload)
        is_json = not isinstance(payload, bytes | bytearray | memoryview)
        self.id = options.get("id") or new_id()
        self.parent = options.get("parent", "")
        self.has_start = "start" in options
        self.size = len(data)
        # Only what is given is sent: a store of an earlier version refuses fields that it does not know.
        self.body: dict[str, object] = {
            "content_type": JSON_TYPE if is_json else "",
            **carried(),
            **to_fields(options),
            "id": self.id,
            "payload": to_base64(data),
        }


class Created(NamedTuple):
    """The answer to a create. `existed` is true if the same task was there before."""

    id: str
    revision: int
    existed: bool

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Created:
        """Read the JSON form of the answer."""
        return cls(body["id"], int(body["revision"]), body["existed"])


class FailedAttempt(NamedTuple):
    """When an attempt failed, and why."""

    time: datetime
    message: str


@dataclass(slots=True, kw_only=True)
class Task:
    """A task. Payload and result are there after a claim, and when they were asked for."""

    id: str
    queue: str
    namespace: str = "default"
    state: str = "RUNNING"
    payload: Any = None
    result: Any = None
    error: str = ""
    errors: list[FailedAttempt] = field(default_factory=list)
    """The last five failures, oldest first."""
    kind: str = ""
    content_type: str = ""
    priority: int = 0
    attempts: int = 0
    attempts_max: int = 0
    abandonments: int = 0
    created: datetime | None = None
    not_before: datetime | None = None
    finished: datetime | None = None
    payload_bytes: int = 0
    worker: str = ""
    """The name of the worker that has the task. Empty while it does not run."""
    group: str = ""
    parent: str = ""
    children: int = 0
    """How many tasks that name this one as their parent are not finished."""
    children_failed: int = 0
    """How many tasks that name this one as their parent were discarded, cancelled or deleted."""
    labels: list[str] = field(default_factory=list)
    run_max: float = 0.0
    """How many seconds an attempt may take. 0: there is no limit."""
    start_by: datetime | None = None
    progress: str = ""
    """How far the work is, 4 KiB at most. What a handler sets here, the next attempt finds here."""
    traceparent: str = ""
    tracestate: str = ""
    waits_for: str = ""
    """Why no worker has the task: `PAUSE`, `RATE` and so on. Empty if it runs or is finished."""
    waits_until: datetime | None = None
    revision: int = 0
    lease_token: int = 0
    lease: float = 0.0
    """Length of the task's leases in seconds. After a claim, what was left when the store answered."""
    cancelled: bool = field(default=False, compare=False)
    """True as soon as the work of the handler is in vain, because its lease has ended or the worker stops."""

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Task:
        """Read the JSON form of a task. Fields that this version does not know are left out."""
        content_type = body["content_type"]
        # Most fields have the same name and form in the store.
        fields = {name: body[name] for name in cls.__slots__ if name in body}
        fields |= {name: moment(body.get(f"{name}_ms", 0)) for name in MOMENTS}
        fields |= {name: decode(base64.b64decode(body.get(name, "")), content_type) for name in CONTENT}
        fields |= {name: int(body[name]) for name in ("revision", "lease_token")}
        fields["errors"] = [
            FailedAttempt(time, error["message"])
            for error in body.get("errors", [])
            if (time := moment(error["failed_ms"]))
        ]
        return cls(**fields, lease=body["lease_ms"] / 1_000, run_max=int(body.get("run_ms_max", 0)) / 1_000)

    @property
    def lease_body(self) -> dict[str, object]:
        """The JSON form of the lease."""
        return {"id": self.id, "lease_token": str(self.lease_token)}

    @property
    def is_finished(self) -> bool:
        """Whether nobody will work on the task any more."""
        return self.state in FINISHED


class Complete:
    """The task is done. The result is a JSON value or bytes, 64 KiB at most."""

    def __init__(self, result: object = None) -> None:
        self.result = encode(result)
        self.size = len(self.result)

    def settle(self, lease: dict[str, object]) -> dict[str, object]:
        """Return the item for a batch."""
        return {"complete": {**lease, "result": to_base64(self.result)}}


class Failure(Exception):  # noqa: N818
    """The attempt failed. A handler raises it to choose what comes next; any other exception fails, too.

    `retry_after` replaces the back-off of the store. With `discard` there is no further attempt.
    """

    # Also what a derived class has that does not call `__init__`.
    error = ""
    retry_after: Seconds | None = None
    discard = False

    def __init__(self, error: str = "", *, retry_after: Seconds | None = None, discard: bool = False) -> None:
        super().__init__(error)
        cut = error.encode(errors="backslashreplace")[:ERROR_BYTES_MAX]
        self.error = cut.decode(errors="ignore")
        self.size = len(cut)
        self.retry_after = retry_after
        self.discard = discard
        self._wait = None if retry_after is None else milliseconds(retry_after)

    def settle(self, lease: dict[str, object]) -> dict[str, object]:
        """Return the item for a batch."""
        return {"fail": {**lease, "error": self.error, "retry_after_ms": self._wait, "discard": self.discard}}


class Release(Exception):  # noqa: N818
    """The task is given back, to wait for `delay`. A handler may raise it; it counts as no attempt."""

    size = 0
    delay: Seconds = 0

    def __init__(self, delay: Seconds = 0) -> None:
        super().__init__(delay)
        self.delay = delay
        self._wait = milliseconds(delay) or None

    def settle(self, lease: dict[str, object]) -> dict[str, object]:
        """Return the item for a batch."""
        return {"release": {**lease, "delay_ms": self._wait}}


Outcome: TypeAlias = Complete | Failure | Release
