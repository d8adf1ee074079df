"""Describes failed attempts, for the log and for the store."""

from __future__ import annotations

import logging
import traceback

from taskstore.task import Failure, Task

log = logging.getLogger("taskstore")

CAUSES_MAX = 10


def log_failure(task: Task, error: BaseException) -> None:
    """Log a failed attempt. A retry that the handler asked for is only a warning."""
    is_planned = isinstance(error, Failure) and not error.discard and error.__cause__ is None
    fields = {"task_id": task.id, "queue": task.queue, "kind": task.kind, "attempt": task.attempts}
    message = "task %s failed (queue %s, kind %r, attempt %d)"
    level = logging.WARNING if is_planned else logging.ERROR
    log.log(level, message, *fields.values(), exc_info=error, extra=fields)


def timeout_error(task: Task) -> TimeoutError:
    """Return the error of an attempt whose handler had no outcome in time."""
    return TimeoutError(f"the attempt timed out after {task.timeout:g} s")


def describe(error: BaseException) -> str:
    """Return the message, causes and stack, in that order because the store may truncate the text."""
    errors = [error]
    for one in errors:
        group = getattr(one, "exceptions", ())
        causes = (one.__cause__, *(group if isinstance(group, tuple) else ()))
        errors += [cause for cause in causes if isinstance(cause, BaseException)]
        del errors[1 + CAUSES_MAX :]
    messages = ("".join(traceback.format_exception_only(one)) for one in errors)
    return "caused by ".join(messages) + "".join(reversed(traceback.format_tb(error.__traceback__)))
