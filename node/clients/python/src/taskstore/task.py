"""Tasks, and the outcomes that settle them."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Unpack

from . import clock
from .protocol.messages import ScheduleOptions as ScheduleOptions
from .protocol.messages import TaskFields
from .protocol.messages import TaskOptions as TaskOptions
from .protocol.tracing import current_trace_fields
from .protocol.wire import FailedAttempt as FailedAttempt
from .protocol.wire import (
    Seconds,
    content_type_of,
    encode,
    lifetime_ms,
    milliseconds,
    new_id,
    to_base64,
    to_task_fields,
)
lazy from .client.store import AsyncStore, Store
lazy from .worker.clients import HandlerClients

ERROR_BYTES_MAX = 4_096
FINISHED = frozenset({"COMPLETED", "DISCARDED", "CANCELLED"})


class NewTask:
    """A task to create. Its id is generated here, which makes retries idempotent."""

    def __init__(self, payload: object = None, **options: Unpack[TaskOptions]) -> None:
        data = encode(payload)
        self.id = options.get("id") or new_id()
        self.parent = options.get("parent", "")
        self.has_id = bool(options.get("id"))
        self.size = len(data)
        self.body: dict[str, object] = {
            "content_type": content_type_of(payload),
            **current_trace_fields(),
            **to_task_fields(options),
            "id": self.id,
            "payload": to_base64(data),
        }
        self.has_start = bool(self.body.get("not_before_ms") or self.body.get("delay_ms"))


class Created(NamedTuple):
    """The result of a create. `existed` is true if the same task already existed."""

    id: str
    revision: int
    existed: bool

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Created:
        """Parse a create response."""
        return cls(body["id"], int(body["revision"]), body["existed"])


class _WithClients(TaskFields):
    """The clients are not a dataclass field, so that `asdict` still returns plain data."""

    __slots__ = ("_clients",)
    _clients: HandlerClients

    @property
    def store(self) -> Store:
        """In a handler, a client of the worker's store. In a test, that is the test's store."""
        return self._handler_clients().blocking

    @property
    def async_store(self) -> AsyncStore:
        """Like `store`, for a coroutine."""
        return self._handler_clients().asynchronous

    def _handler_clients(self) -> HandlerClients:
        if not hasattr(self, "_clients"):
            raise AttributeError("only a task that a worker passes to its handler has a store")
        return self._clients


@dataclass(slots=True, kw_only=True)
class Task[Payload = Any](_WithClients):
    """A task. Payload and result are present after a claim, or when requested.

    After a claim, `lease` is the time remaining on the lease. A handler may set `progress` (up to 4 KiB) for
    the next attempt to resume from.
    """

    id: str
    queue: str
    payload: Payload = None  # type: ignore[assignment]
    namespace: str = "default"
    state: str = "RUNNING"
    cancelled: bool = field(default=False, compare=False)
    """True once the handler should stop, because the lease is lost or the worker is shutting down."""
    deadline: float = field(default=math.inf, compare=False)
    """When the handler times out, on the monotonic clock: shortly before `timeout` ends the attempt."""

    @property
    def timed_out(self) -> bool:
        """Whether the deadline has passed. The handler's outcome still counts if it ends at once."""
        return clock.monotonic() >= self.deadline

    @property
    def lease_body(self) -> dict[str, object]:
        """The request fields that identify the lease."""
        return {"id": self.id, "lease_token": str(self.lease_token)}

    @property
    def is_finished(self) -> bool:
        """Whether the task is in a terminal state."""
        return self.state in FINISHED


class Complete:
    """The task succeeded. The result is a JSON value or bytes, up to 64 KiB."""

    def __init__(self, result: object = None) -> None:
        self.result = encode(result)
        self.size = len(self.result)

    def settle(self, lease: dict[str, object]) -> dict[str, object]:
        """Return this outcome as an item of a settle batch."""
        return {"complete": {**lease, "result": to_base64(self.result)}}


class Failure(Exception):  # noqa: N818
    """The attempt failed. Any exception fails an attempt; raise this one to control the retry.

    `retry_after` overrides the backoff. `discard` dead-letters the task without further attempts.
    """

    # Defaults for subclasses that do not call `__init__`.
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
        self._wait = None if retry_after is None else max(milliseconds(retry_after), 0)

    def settle(self, lease: dict[str, object]) -> dict[str, object]:
        """Return this outcome as an item of a settle batch."""
        return {"fail": {**lease, "error": self.error, "retry_after_ms": self._wait, "discard": self.discard}}


class Release(Exception):  # noqa: N818
    """Return the task to its queue after `delay`, without using an attempt. A handler may raise it.

    `pause_group` also pauses the task's group for that long, for example after a 429.
    """

    size = 0
    delay: Seconds = 0
    pause_group = False

    def __init__(self, delay: Seconds = 0, *, pause_group: bool = False) -> None:
        super().__init__(delay)
        self.delay = delay
        self.pause_group = pause_group
        self._wait = lifetime_ms(delay) if pause_group else max(milliseconds(delay), 0) or None

    def settle(self, lease: dict[str, object]) -> dict[str, object]:
        """Return this outcome as an item of a settle batch."""
        return {"release": {**lease, "delay_ms": self._wait, "pause_group": self.pause_group}}


class Unhandled(Release):
    """A worker's release of a task for whose kind it has no handler."""

    def settle(self, lease: dict[str, object]) -> dict[str, object]:
        """Return this outcome as an item of a settle batch."""
        return super().settle({**lease, "unhandled": True})


type Outcome = Complete | Failure | Release
