"""The backend: enqueues Django tasks and reads their results."""

from contextlib import suppress
from datetime import UTC, datetime
from functools import cached_property
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.base import TaskError, TaskResult, TaskResultStatus
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist
from django.tasks.signals import task_enqueued
from django.utils.json import normalize_json
from django.utils.module_loading import import_string

from taskstore.client.store import PRODUCER_DEADLINE_SECONDS, Store
from taskstore.errors import TaskNotFoundError
from taskstore.protocol.queue_names import to_queue_name
from taskstore.task import Task
from taskstore.transport.settings import SETTING_NAMES

from .history import History

STORE_OPTIONS = SETTING_NAMES | {"deadline"}
TASK_OPTIONS = frozenset({"max_attempts", "lease"})
PRIORITY_FLOORS = (100, 50, 10, 1, 0, -9, -24, -49, -99)
"""The lowest Django priority of each store level from 0 (highest) to 8. The default has a level to itself."""
ID_BYTES_MAX = 128
STATUSES = {
    "RUNNING": TaskResultStatus.RUNNING,
    "COMPLETED": TaskResultStatus.SUCCESSFUL,
    "DISCARDED": TaskResultStatus.FAILED,
    "CANCELLED": TaskResultStatus.FAILED,
}
"""All other states map to READY."""


class Backend(BaseTaskBackend):
    """Stores Django tasks in TaskStore.

    `OPTIONS` takes the arguments of `Store`, plus `max_attempts` and `lease` for all tasks. Without
    `max_attempts`, a failed task is not retried.
    """

    supports_defer = True
    supports_async_task = True
    supports_get_result = True
    supports_priority = True
    default_deadline = PRODUCER_DEADLINE_SECONDS
    """The worker raises it for its process."""

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)
        unknown = self.options.keys() - STORE_OPTIONS - TASK_OPTIONS
        if unknown:
            known = ", ".join(sorted(STORE_OPTIONS | TASK_OPTIONS))
            message = f"TASKS[{alias!r}] has an unknown option {min(unknown)!r}; valid options are {known}"
            raise ImproperlyConfigured(message)

    @cached_property
    def store(self) -> Store:
        """The client, shared by all threads."""
        given = {name: value for name, value in self.options.items() if name in STORE_OPTIONS}
        return Store(**{"deadline": self.default_deadline, **given})

    def enqueue(self, task: Any, args: Any, kwargs: Any) -> Any:
        """Create a task. It is not read back, so the `Create` permission is enough."""
        self.validate_task(task)
        payload = {**describe_task(task), "args": normalize_json(args), "kwargs": normalize_json(kwargs)}
        given = {name: self.options[name] for name in TASK_OPTIONS & self.options.keys()}
        options = {"max_attempts": 1, **given}
        if task.run_after is not None:
            options["not_before"] = task.run_after
        enqueued = datetime.now(UTC)
        created = self.store.create(
            to_queue_name(task.queue_name), payload, priority=_priority(task.priority), **options
        )
        result = TaskResult(
            task=task,
            id=created.id,
            status=TaskResultStatus.READY,
            enqueued_at=enqueued,
            started_at=None,
            finished_at=None,
            last_attempted_at=None,
            args=args,
            kwargs=kwargs,
            backend=self.alias,
            errors=[],
            worker_ids=[],
        )
        task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> Any:
        """Return a task with its state and result."""
        result_id = str(result_id)
        # An id from a URL can be anything, and the store would reject it as invalid rather than missing.
        if not result_id.isprintable() or not 0 < len(result_id.encode()) <= ID_BYTES_MAX:
            raise TaskResultDoesNotExist(result_id)
        try:
            return self.read(self.store.get(result_id))
        except TaskNotFoundError:
            raise TaskResultDoesNotExist(result_id) from None

    def read(self, stored: Task) -> Any:
        """Convert a stored task to a Django `TaskResult`."""
        # A completed task has no payload, so the worker copies what Django needs into the result.
        done = stored.result if stored.state == "COMPLETED" else None
        description = done or stored.payload
        if not isinstance(description, dict) or "task" not in description:
            raise TaskResultDoesNotExist(stored.id)
        history = History.read(stored)
        result = TaskResult(
            task=self._task(description),
            id=stored.id,
            status=STATUSES.get(stored.state, TaskResultStatus.READY),
            enqueued_at=stored.created,
            started_at=history.first_started,
            finished_at=stored.finished,
            last_attempted_at=history.started or (stored.errors[-1].time if stored.errors else None),
            args=description["args"],
            kwargs=description["kwargs"],
            backend=self.alias,
            errors=[parse_error(error.message) for error in stored.errors],
            worker_ids=history.worker_ids(stored.attempts),
        )
        if done:
            object.__setattr__(result, "_return_value", done["value"])
        return result

    def _task(self, description: dict[str, Any]) -> Any:
        """Return the task as it was enqueued, or as declared if the settings no longer allow that."""
        task = import_string(description["task"])
        using = {**description.get("using", {}), "backend": self.alias}
        if using.get("run_after"):
            using["run_after"] = datetime.fromisoformat(using["run_after"])
        with suppress(InvalidTask):
            return task.using(**using)
        return task


def describe_task(task: Any) -> dict[str, Any]:
    """Return a task's path and its exact `using` options, which the store's own fields only approximate."""
    run_after = task.run_after and task.run_after.isoformat()
    using = {"queue_name": task.queue_name, "priority": task.priority, "run_after": run_after}
    return {"task": task.module_path, "using": using}


def _priority(priority: int) -> int:
    """Map Django's wider range, where larger is more urgent, to the store's priorities."""
    return sum(priority < floor for floor in PRIORITY_FLOORS)


def parse_error(text: str) -> Any:
    """Parse an error written by the worker: the exception's class path, then the traceback."""
    path, _, traceback = text.partition("\n")
    is_path = traceback and all(word.isidentifier() for word in path.split("."))
    return TaskError(
        exception_class_path=path if is_path else "builtins.Exception",
        traceback=traceback if is_path else text,
    )
