"""Tasks as the store shows them, and how work on them ends."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple, TypeAlias

from .protocol.messages import ScheduleOptions as ScheduleOptions
from .protocol.messages import TaskFields
from .protocol.messages import TaskOptions as TaskOptions
from .protocol.tracing import current_trace_fields
from .protocol.wire import JSON_TYPE, Seconds, encode, milliseconds, new_id, to_base64, to_fields
from .protocol.wire import FailedAttempt as FailedAttempt

if TYPE_CHECKING:
    from collections.abc import Mapping

    from typing_extensions import Unpack

ERROR_BYTES_MAX = 4_096
FINISHED = frozenset({"COMPLETED", "DISCARDED", "CANCELLED"})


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
            **current_trace_fields(),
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


@dataclass(slots=True, kw_only=True)
class Task(TaskFields):
    """A task. Payload and result are there after a claim, and when they were asked for.

    After a claim, `lease` is what was left when the store answered. A handler may set `progress`, to 4 KiB.
    """

    id: str
    queue: str
    namespace: str = "default"
    state: str = "RUNNING"
    cancelled: bool = field(default=False, compare=False)
    """True as soon as the work of the handler is in vain, because its lease has ended or the worker stops."""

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

    # These defaults also serve a derived class that does not call `__init__`.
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
