"""Exceptions. Each `StoreError` carries a reason from the store's error table."""

from collections.abc import Mapping, Sequence
from typing import Any

from .protocol.field_errors import in_option_terms
from .task import Task
lazy from .client.records import Record


class StoreError(Exception):
    """The store rejected a request or did not respond.

    `reason` is a code from the error table in docs/tasks.md, `detail` is the message, and `facts` names the
    field, limit or id concerned.
    """

    def __init__(self, reason: str, detail: str, facts: Mapping[str, object] | None = None) -> None:
        super().__init__(reason, detail, facts)
        self.reason = reason
        self.detail = detail
        self.facts = dict(facts or {})

    def __str__(self) -> str:
        return f"{self.reason}: {self.detail}"


class UnavailableError(StoreError):
    """No member could serve the request before the deadline. It had no effect."""


class OutcomeUnknownError(StoreError):
    """The store did not respond before the deadline. The request may have taken effect."""


class LeaseLostError(StoreError):
    """The lease has expired or was revoked. The request had no effect."""


class TaskNotFoundError(StoreError):
    """The task does not exist, or its retention has ended."""


class ScheduleNotFoundError(StoreError):
    """The schedule does not exist."""


class DuplicateError(StoreError):
    """A task with this id but different content exists."""


class ConflictError(StoreError):
    """A write failed: the record changed, has another lease holder, or a counter would exceed its maximum.

    `found` holds the conflicting records that exist.
    """

    def __init__(self, reason: str, detail: str, found: Sequence[Record] = ()) -> None:
        super().__init__(reason, detail)
        self.found = found


class NotAllowedError(StoreError):
    """Authentication or authorization failed. The request had no effect."""


class StoreFullError(StoreError):
    """A write was rejected because the store, its disk or the queue is full.

    If a queue limit was reached, `facts` has the `queue` and the `setting` (`max_length` or `max_bytes`).
    """


class ApiVersionError(StoreError):
    """The store does not serve this library's version of the API. The request had no effect.

    During a rolling update, only some members respond this way, so a worker keeps trying.
    """


class BatchError(Exception):
    """Some or all items of a batch were rejected. The others succeeded.

    `results` has each item's result or `StoreError`, in order.
    """

    def __init__(self, results: Sequence[Any]) -> None:
        super().__init__(results)
        self.results = results

    @property
    def errors(self) -> list[StoreError]:
        """The errors among the results."""
        return [result for result in self.results if isinstance(result, StoreError)]

    def __str__(self) -> str:
        return f"{len(self.errors)} of {len(self.results)} items were rejected; first error: {self.errors[0]}"


class TaskFailedError(Exception):
    """The task was discarded (dead-lettered) or cancelled, so it has no result. `task` is its final state."""

    def __init__(self, task: Task) -> None:
        super().__init__(task)
        self.task = task

    def __str__(self) -> str:
        return f"task {self.task.id} is {self.task.state}: {self.task.error or 'no error text'}"


STORE_IS_OLDER = "the store is older than this client library and must be upgraded"
ERROR_CLASSES: dict[str, type[StoreError]] = {
    "DISK_HIGH_WATER": StoreFullError,
    "DUPLICATE": DuplicateError,
    "LEASE_LOST": LeaseLostError,
    "NOT_ALLOWED": NotAllowedError,
    "NOT_READY": UnavailableError,
    "NO_LEADER": UnavailableError,
    "OUTCOME_UNKNOWN": OutcomeUnknownError,
    "QUEUE_FULL": StoreFullError,
    "QUOTA": UnavailableError,
    "SCHEDULE_NOT_FOUND": ScheduleNotFoundError,
    "TASK_NOT_FOUND": TaskNotFoundError,
    "TOKEN_EXPIRED": NotAllowedError,
    "TOKEN_INVALID": NotAllowedError,
    "TOKEN_MISSING": NotAllowedError,
    "UNREACHABLE": UnavailableError,
}


def error_for(reason: str, detail: str, facts: Mapping[str, object] | None = None) -> StoreError:
    """Return the exception for a reason."""
    if reason == "INVALID_FIELD":
        if facts and facts.get("field") == "api_version":
            # A store of version 1 does not know the parameter. A later one explains the mismatch itself.
            is_unknown = "is not a parameter" in detail
            return ApiVersionError(reason, STORE_IS_OLDER if is_unknown else detail, facts)
        detail = in_option_terms(detail)
    return ERROR_CLASSES.get(reason, StoreError)(reason, detail, facts)


def invalid(field: str, bound: str) -> StoreError:
    """Return an error in the store's form."""
    return error_for("INVALID_FIELD", f"{field} {bound}", {"field": field, "bound": bound})
