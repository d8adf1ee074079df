"""Describes failed attempts, for the log and for the store."""

import logging
import traceback

from taskstore.protocol.wire import milliseconds
from taskstore.task import Failure, Release, Task

log = logging.getLogger("taskstore")

CAUSES_MAX = 10


def log_failure(task: Task, error: BaseException) -> None:
    """Log a failed attempt. A retry that the handler asked for is only a warning."""
    is_planned = all(
        isinstance(one, Release) or (isinstance(one, Failure) and not one.discard and one.__cause__ is None)
        for one in ungrouped(error)
    )
    fields = {"task_id": task.id, "queue": task.queue, "kind": task.kind, "attempt": task.attempts}
    message = "task %s failed (queue %s, kind %r, attempt %d)"
    level = logging.WARNING if is_planned else logging.ERROR
    log.log(level, message, *fields.values(), exc_info=error, extra=fields)


def timeout_error(task: Task) -> TimeoutError:
    """Return the error of an attempt whose handler had no outcome in time."""
    return TimeoutError(f"the attempt timed out after {task.timeout:g} s")


def ungrouped(error: BaseException) -> list[BaseException]:
    """Return the errors inside an exception group, or just this one. The first decides the outcome."""
    if not isinstance(error, BaseExceptionGroup):
        return [error]
    errors = [one for inner in error.exceptions for one in ungrouped(inner)]
    return sorted(errors, key=_precedence, reverse=True)


def _precedence(error: BaseException) -> tuple[int, ...]:
    """Rank a discard highest, then the longest retry delay, then any other error, and a release last."""
    if isinstance(error, Release):
        return 0, error.pause_group, milliseconds(error.delay)
    if isinstance(error, Failure) and error.discard:
        return (3,)
    if isinstance(error, Failure) and error.retry_after is not None:
        return 2, milliseconds(error.retry_after)
    return (1,)


def describe(error: BaseException, *others: BaseException) -> str:
    """Return the message, causes, other errors and stack, in that order because the store may truncate it."""
    also = [f"along with {_message(one)}" for one in others[:CAUSES_MAX] if not isinstance(one, Release)]
    if isinstance(error, Failure):
        return "\n".join([error.error or str(error), *map(str.rstrip, also)])
    errors = [error]
    for one in errors:
        causes = (one.__cause__, *(one.exceptions if isinstance(one, BaseExceptionGroup) else ()))
        errors += [cause for cause in causes if cause is not None]
        del errors[1 + CAUSES_MAX :]
    stack = reversed(traceback.format_tb(error.__traceback__))
    return "".join(["caused by ".join(map(_message, errors)), *also, *stack])


def _message(error: BaseException) -> str:
    return "".join(traceback.format_exception_only(error))
