"""Runs a Django task in the worker."""

import json
from contextlib import suppress
from dataclasses import replace
from traceback import format_exception
from typing import Any

from django.db import close_old_connections
from django.tasks.base import TaskContext, TaskResultStatus
from django.tasks.signals import task_finished, task_started
from django.utils import timezone
from django.utils.json import normalize_json

from taskstore.errors import StoreError
from taskstore.task import Failure, Release, Task
from taskstore.v1 import COMPLETE_RESULT_BYTES_MAX
from taskstore.worker.failures import ungrouped

from .backend import Backend, describe_task, parse_error
from .history import History

TRACEBACK_CHARACTERS_MAX = 3_500
"""The store keeps 4,096 bytes, and the end of a traceback is the most useful part."""


def run(backend: Backend, worker: str, stored: Task) -> dict[str, Any]:
    """Run a task's function, and return the result to store."""
    started = timezone.now()
    try:
        result = backend.read(stored)
    except Exception as error:
        # Another version of the app may know this task, so dead-letter it for a later retry.
        message = f"this app cannot read the task: {error!r}"
        raise Failure(message, discard=True) from error
    history = History.read(stored).with_attempt(stored.attempts, started, worker)
    # The task may read its own result, so report this now. With a copy, the worker does not report it again.
    with suppress(StoreError):
        backend.store.extend(replace(stored, progress=json.dumps(history.fields())))
    object.__setattr__(result, "status", TaskResultStatus.RUNNING)
    object.__setattr__(result, "started_at", history.first_started)
    object.__setattr__(result, "last_attempted_at", started)
    result.worker_ids[:] = history.worker_ids(stored.attempts)
    task_started.send(sender=type(backend), task_result=result)
    close_old_connections()
    try:
        context = [TaskContext(task_result=result)] if result.task.takes_context else []
        value = normalize_json(result.task.call(*context, *result.args, **result.kwargs))
    except BaseException as error:
        cause = ungrouped(error)[0]
        if isinstance(cause, Release):  # Not a failure: the task runs again later.
            raise
        kind = type(cause)
        trace = "".join(format_exception(error))[-TRACEBACK_CHARACTERS_MAX:]
        message = f"{kind.__module__}.{kind.__qualname__}\n{trace}"
        result.errors.append(parse_error(message))
        _finish(backend, result, TaskResultStatus.FAILED)
        if isinstance(cause, Failure):
            raise
        raise Failure(message) from error
    finally:
        close_old_connections()
    object.__setattr__(result, "_return_value", value)
    _finish(backend, result, TaskResultStatus.SUCCESSFUL)
    kept = {**describe_task(result.task), **history.fields(), "value": value}
    arguments = {"args": result.args, "kwargs": result.kwargs}
    # If both do not fit, keep the return value and drop the arguments.
    fits = len(json.dumps({**kept, **arguments}).encode()) < COMPLETE_RESULT_BYTES_MAX
    return {**kept, **(arguments if fits else {"args": [], "kwargs": {}})}


def _finish(backend: Backend, result: Any, status: Any) -> None:
    object.__setattr__(result, "status", status)
    object.__setattr__(result, "finished_at", timezone.now())
    task_finished.send(sender=type(backend), task_result=result)
