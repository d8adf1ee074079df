"""Errors of the store as exceptions. Each has the reason from the store's error table."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from .client.records import Record
    from .task import Task


class StoreError(Exception):
    """The store refused a request, or did not answer.

    `reason` is a word of the error table in docs/tasks.md, and `detail` says what is wrong. `facts` names the
    field, bound or id at fault.
    """

    def __init__(self, reason: str, detail: str, facts: Mapping[str, object] | None = None) -> None:
        super().__init__(reason, detail, facts)
        self.reason = reason
        self.detail = detail
        self.facts = dict(facts or {})

    def __str__(self) -> str:
        return f"{self.reason}: {self.detail}"


class UnavailableError(StoreError):
    """No member could serve the request in time. Nothing was done."""


class OutcomeUnknownError(StoreError):
    """The store did not answer in time. The request may have taken effect."""


class LeaseLostError(StoreError):
    """The lease is over, and its task or record went on without you. Nothing was done."""


class TaskNotFoundError(StoreError):
    """There is no such task. It may have been finished long ago."""


class ScheduleNotFoundError(StoreError):
    """There is no such schedule."""


class DuplicateError(StoreError):
    """The id belongs to a task with other content."""


class ConflictError(StoreError):
    """A write was not done: a record has changed, is leased by another holder, or its sum would be too great.

    `found` holds the records that stood in the way. One that does not exist is left out.
    """

    def __init__(self, reason: str, detail: str, found: Sequence[Record] = ()) -> None:
        super().__init__(reason, detail)
        self.found = found


class NotAllowedError(StoreError):
    """No rule of the store allows the request, or the store does not know who asks. Nothing was done."""


class StoreFullError(StoreError):
    """The store is full, or its disk is. It refuses new tasks only."""


class BatchError(Exception):
    """Some items of a batch were refused, and the others were done.

    `results` has the result of each item in order, or its `StoreError`.
    """

    def __init__(self, results: Sequence[Any]) -> None:
        super().__init__(results)
        self.results = results

    @property
    def errors(self) -> list[StoreError]:
        """The errors alone."""
        return [result for result in self.results if isinstance(result, StoreError)]

    def __str__(self) -> str:
        return f"{len(self.errors)} of {len(self.results)} items were refused; the first: {self.errors[0]}"


class TaskFailedError(Exception):
    """The task was given up, so it has no result. `task` is as it ended."""

    def __init__(self, task: Task) -> None:
        super().__init__(task)
        self.task = task

    def __str__(self) -> str:
        return f"task {self.task.id} is {self.task.state}: {self.task.error or 'no error text'}"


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
    return ERROR_CLASSES.get(reason, StoreError)(reason, detail, facts)
