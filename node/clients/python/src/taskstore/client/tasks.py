"""Task operations."""

from __future__ import annotations

import logging
from contextlib import suppress
from datetime import datetime
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Literal, TypedDict, TypeVar
from urllib.parse import quote

from taskstore import clock
from taskstore.errors import (
    BatchError,
    DuplicateError,
    FullBatchError,
    StoreError,
    StoreFullError,
    TaskFailedError,
    TaskNotFoundError,
    error_for,
    name_given_options,
)
from taskstore.protocol.names import either
from taskstore.protocol.wire import Seconds, deadline_after, milliseconds, new_id, unix_ms
from taskstore.task import (
    Complete,
    Created,
    Failure,
    NewTask,
    Outcome,
    Release,
    Task,
    TaskOptions,
    option_names,
)
from taskstore.transport.retry import Request
from taskstore.v1 import ACT_IDS_MAX, CHECK_LEASES_LEASES_MAX

from .base import WAIT_SECONDS_MAX, BaseClient, Operation, naming_options
from .batching import CreatePlan, batches

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from typing_extensions import Unpack

    from taskstore.transport.retry import Flow

T = TypeVar("T")

log = logging.getLogger("taskstore")

HOLD_SECONDS = 86_400
"""How long a producer has to create all children of a task, across restarts."""


class TaskFilter(TypedDict, total=False):
    """Filters for lists and bulk actions. A time can also be given as seconds ago."""

    kind: str
    group: str
    error: str
    """Text in the last error, ignoring ASCII case."""
    payload_contains: str
    """Text in the payload, if that is still stored, ignoring ASCII case."""
    fingerprint: str
    """The id of a failure cause."""
    after: datetime | Seconds
    """When the task finished. For an unfinished task, its last failure counts, or else its creation."""
    before: datetime | Seconds


class TaskOperations(BaseClient):
    """Operations for producers and workers."""

    @Operation
    def create(self, queue: str, payload: object = None, **options: Unpack[TaskOptions]) -> Flow[Created]:
        """Create a task. The payload is a JSON value or bytes, up to 1 MiB.

        Strings round-trip unchanged, even file names that are not valid UTF-8.
        """
        task = NewTask(payload, **options)
        response = yield from self._post_traced(_tasks_path(queue), task.body)
        return Created.read(response)

    @Operation
    def create_many(self, queue: str, tasks: Iterable[object]) -> Flow[list[Created]]:
        """Create a task for each payload or `NewTask`. Raise `BatchError` if some were rejected.

        A parent waits for all its children, even if they span several requests. After any other error, repeat
        the call with the same ids within a day; later, the parent waits only for the children that exist.

        Children that span requests need the `Manage` permission. Without it, nothing is created.
        Repeating such a call also needs `Read`.
        """
        new = [task if isinstance(task, NewTask) else NewTask(task) for task in tasks]
        requests, held = CreatePlan.plan(new)
        path = f"{_tasks_path(queue)}:batch"
        bodies = [task.body for task in new]
        for item in held:
            bodies[item] = {**bodies[item], "not_before_ms": unix_ms(HOLD_SECONDS)}
        results: dict[int, Created | StoreError] = {}

        def send(items: list[int]) -> Flow[None]:
            request = self._post_traced(path, {"tasks": [bodies[item] for item in items]})
            try:
                response = yield from naming_options(request, option_names(new))
            except StoreFullError as error:
                if error.reason != "QUEUE_FULL":
                    raise
                results.update(dict.fromkeys(items, error))
                return
            for item, result in zip(items, response["results"], strict=True):
                is_created = "created" in result
                results[item] = Created.read(result["created"]) if is_created else _item_error(result)

        if held:
            yield from self._check_manage_permission(queue)
        for items in requests:
            yield from send(items)
        for item in held:
            if isinstance(results[item], DuplicateError):
                # An earlier call may have created and held the same task.
                found = yield from self._get(f"/tasks/{quote(new[item].id, safe='')}")
                bodies[item] = {**bodies[item], "not_before_ms": found["not_before_ms"]}
                yield from send([item])
        # A different id means that the unique key matched an existing task, which was never held.
        held = [item for item in held if isinstance(one := results[item], Created) and one.id == new[item].id]
        for start in range(0, len(held), ACT_IDS_MAX):
            items = held[start : start + ACT_IDS_MAX]
            response = yield from self._post(
                "/tasks:act", {"action": "RUN", "ids": [new[item].id for item in items]}
            )
            for item, result in zip(items, response["results"], strict=True):
                # WRONG_STATE: an earlier call released the task, and it has completed.
                if "error" in result and result["error"]["reason"] != "WRONG_STATE":
                    results[item] = _item_error(result)
        ordered = [results[item] for item in range(len(new))]
        for task, result in zip(new, ordered, strict=True):
            if isinstance(result, StoreError):
                name_given_options(result, task.option_names)
        if ordered and all(isinstance(result, StoreFullError) for result in ordered):
            raise FullBatchError(ordered)
        return _raise_on_errors(ordered)

    def _check_manage_permission(self, queue: str) -> Flow[None]:
        """Check that held tasks can be released later, using a filter that matches no task."""
        empty_filter = {"queue": queue, "states": ["RUNNING"], "kind": new_id()}
        try:
            yield from self._post("/tasks:act", {"action": "RUN", "filter": empty_filter})
        except StoreError as error:
            if error.reason != "NOT_ALLOWED":
                raise
            detail = f"{error.detail}; it is required when a parent's children span several requests"
            raise error_for(error.reason, detail, error.facts) from None

    @Operation
    def claim(
        self,
        queues: str | Sequence[str],
        *,
        max_tasks: int | None = None,
        wait: Seconds = 0,
        lease: Seconds = 0,
        worker: str = "",
        claim_id: str = "",
        tasks_max: int | None = None,
    ) -> Flow[list[Task]]:
        """Lease tasks from the first queue that has any. The result may be empty.

        `max_tasks` defaults to 1, and `tasks_max` is its deprecated name. Long-poll for up to `wait`, at most
        a minute.
        """
        body: dict[str, object] = {
            "queues": _as_list(queues),
            "claim_id": claim_id or new_id(),
            "tasks_max": either(1, max_tasks=max_tasks, tasks_max=tasks_max),
            "lease_ms": milliseconds(lease),
            "worker": worker,
        }
        response = yield from self._post("/tasks:claim", body, wait=wait)
        return [_claimed_task(item) for item in response["tasks"]]

    def _settle_all(self, items: Sequence[dict[str, object]], sizes: Sequence[int]) -> Flow[list[Any]]:
        """Return each item's result or `StoreError`."""
        results: list[Any] = []
        for batch in batches(([item] for item in range(len(items))), sizes):
            settles = [items[item] for item in batch]
            response = yield from self._post("/tasks:settle", {"settles": settles})
            results += [_item_error(item) if "error" in item else item for item in response["results"]]
        return results

    @Operation
    def extend(self, task: Task, lease: Seconds = 0) -> Flow[float]:
        """Renew the lease for `lease` or its default duration, and return that duration in seconds.

        This also reports `task.progress`.
        """
        body = {"lease_token": str(task.lease_token), "lease_ms": milliseconds(lease), **_progress(task)}
        response = yield from self._post(f"/tasks/{quote(task.id, safe='')}:extend", body)
        return float(response["lease_ms"]) / 1_000

    @Operation
    def extend_many(self, tasks: Sequence[Task], lease: Seconds = 0) -> Flow[list[float]]:
        """Renew many leases at once. Raise `BatchError` if some are lost."""
        lease_ms = {"lease_ms": milliseconds(lease)}
        extends: list[dict[str, object]] = [
            {"extend": {**task.lease_body, **lease_ms, **_progress(task)}} for task in tasks
        ]
        results = yield from self._settle_all(extends, [0] * len(extends))
        return _raise_on_errors(
            [one if isinstance(one, StoreError) else one["extended"]["lease_ms"] / 1_000 for one in results]
        )

    @Operation
    def check_leases(self, tasks: Sequence[Task]) -> Flow[set[str]]:
        """Return the ids of the claimed tasks whose leases may have ended. Extend those to find out.

        This is only a hint, and older stores lack the call, so errors are ignored.
        """
        ended: set[str] = set()
        for start in range(0, len(tasks), CHECK_LEASES_LEASES_MAX):
            body = {"leases": [task.lease_body for task in tasks[start : start + CHECK_LEASES_LEASES_MAX]]}
            response = yield from self._retrier.try_once(Request("POST", f"{self._base}/tasks:check", body))
            ended.update(response["ended"] if response else ())
        return ended

    @Operation
    def settle(self, outcomes: Iterable[tuple[Task, Outcome]]) -> Flow[None]:
        """Settle claimed tasks. Raise `BatchError` if some were rejected."""
        pairs = list(outcomes)
        settles = [outcome.settle(task.lease_body) for task, outcome in pairs]
        _raise_on_errors((yield from self._settle_all(settles, [outcome.size for _, outcome in pairs])))

    def _settle_one(self, task: Task, outcome: Outcome) -> Flow[None]:
        try:
            yield from TaskOperations.settle(self, [(task, outcome)])
        except BatchError as error:
            raise error.errors[0] from None

    @Operation
    def complete(self, task: Task, result: object = None) -> Flow[None]:
        """Complete a claimed task. The result is a JSON value or bytes, up to 64 KiB."""
        yield from self._settle_one(task, Complete(result))

    @Operation
    def fail(
        self, task: Task, error: str, *, retry_after: Seconds | None = None, discard: bool = False
    ) -> Flow[None]:
        """Fail a claimed task. It is retried with backoff, unless `discard` dead-letters it."""
        yield from self._settle_one(task, Failure(error, retry_after=retry_after, discard=discard))

    @Operation
    def release(self, task: Task, delay: Seconds = 0, *, pause_group: bool = False) -> Flow[None]:
        """Return a claimed task to its queue after `delay`, without using an attempt. See `Release`."""
        yield from self._settle_one(task, Release(delay, pause_group=pause_group))

    @Operation
    def cancel(self, task_id: str) -> Flow[None]:
        """Cancel a task. A running handler is cancelled in about a second.

        Given a workflow's id, this cancels only its last step. See `cancel_workflow`.
        """
        response = yield from self._post(f"/tasks/{quote(task_id, safe='')}:cancel", {})
        if response.get("workflow_continues"):
            message = "cancelled only step %s; its workflow continues. To stop all steps, use cancel_workflow"
            log.warning(message, task_id)

    @Operation
    def run_now(self, task_id: str) -> Flow[None]:
        """Run a waiting task now, or retry (redrive) a discarded or cancelled one."""
        yield from self._post(f"/tasks/{quote(task_id, safe='')}:run", {})

    @Operation
    def delete_task(self, task_id: str) -> Flow[None]:
        """Delete a task in any state, if it exists. Its id can be reused."""
        with suppress(TaskNotFoundError):
            yield from self._delete(f"/tasks/{quote(task_id, safe='')}")

    @Operation
    def act(
        self,
        action: Literal["RUN", "CANCEL", "DELETE"],
        queue: str,
        *,
        states: str | Iterable[str] = (),
        labels: str | Iterable[str] = (),
        since: datetime | Seconds | None = None,
        allow_empty: bool = False,
        **filters: Unpack[TaskFilter],
    ) -> Flow[int]:
        """Retry, cancel or delete all matching tasks of a queue, and return their number.

        A task must have all given `labels`. Without `states`, `RUN` retries only discarded tasks, and with
        `error` or `fingerprint` also retrying ones. `since` matches tasks that finished after this time, or
        within this many seconds. An empty `states`, `labels` or `kind` is an error, unless `allow_empty`
        makes it count as not given.
        """
        lists = {"states": states, "labels": labels}
        given: dict[str, object] = {name: _as_list(items) for name, items in lists.items() if items != ()}
        if "kind" in filters:
            given["kind"] = filters.pop("kind")
        if allow_empty:
            given = {name: value for name, value in given.items() if value}
        _reject_empty(given)
        task_filter: dict[str, object] = {"queue": queue, **given, **_filter_fields(filters)}
        if since is not None:
            task_filter["finished_from_ms"] = _past_ms(since)
        changed = 0
        while True:
            response = yield from self._post("/tasks:act", {"action": action, "filter": task_filter})
            changed += int(response["tasks"])
            if not response["more"]:
                return changed

    @Operation
    def get(self, task_id: str, *, wait: Seconds = 0) -> Flow[Task]:
        """Return a task with its payload and result. A completed task no longer has a payload.

        Long-poll for up to `wait`, at most a minute, for the task to finish.
        """
        body = yield from self._get(f"/tasks/{quote(task_id, safe='')}", {"view": "FULL"}, wait=wait)
        return Task.read(body)

    @Operation
    def result(self, task_id: str, timeout: Seconds | None = 30) -> Flow[Any]:
        """Wait for a task to finish and return its result. A `timeout` of None waits forever.

        Raise `TaskFailedError` if the task was discarded or cancelled, and `TimeoutError` on timeout.
        """
        deadline = deadline_after(timeout)
        left = WAIT_SECONDS_MAX
        while left > 0:
            left = deadline - clock.monotonic()
            task = yield from TaskOperations.get(self, task_id, wait=max(min(left, WAIT_SECONDS_MAX), 0))
            if task.state == "COMPLETED":
                return task.result
            if task.is_finished:
                raise TaskFailedError(task)
        raise TimeoutError(f"task {task_id} is {task.state} after {timeout} s")

    @Operation
    def tasks(
        self,
        queue: str,
        *,
        states: str | Iterable[str] = (),
        labels: str | Iterable[str] = (),
        limit: int | None = 100,
        full: bool = False,
        newest_first: bool = False,
        **filters: Unpack[TaskFilter],
    ) -> Flow[list[Task]]:
        """List up to `limit` tasks of a queue in creation order, or all if it is None.

        A task must have all given `labels`. `full` includes payloads and results.
        """
        query: dict[str, object] = {"view": "FULL" if full else "BASIC", **_filter_fields(filters)}
        if newest_first:
            query["newest_first"] = "true"
        if states:
            query["states"] = ",".join(_as_list(states))
        if labels:
            query["labels"] = ",".join(_as_list(labels))
        found = yield from self._paginate(_tasks_path(queue), query, "tasks", limit)
        return [Task.read(task) for task in found]


def _filter_fields(filters: TaskFilter) -> dict[str, object]:
    """Return only the given fields, because older stores reject unknown ones."""
    fields: dict[str, Any] = dict(filters)
    texts = {"group", "error", "payload_contains", "fingerprint"}
    _reject_empty({name: value for name, value in fields.items() if name in texts})
    for name, field in ("after", "since_ms"), ("before", "before_ms"):
        if name in fields:
            fields[field] = _past_ms(fields.pop(name))
    return fields


def _reject_empty(filters: dict[str, object]) -> None:
    for name, value in filters.items():
        if not value:
            raise ValueError(f"{name} must not be empty, because that would select every task")


def _past_ms(when: datetime | Seconds) -> int:
    return unix_ms(when if isinstance(when, datetime) else -when)


def _progress(task: Task) -> dict[str, object]:
    """Omit an empty progress, because older stores reject the field."""
    return {"progress": task.progress} if task.progress else {}


@lru_cache(maxsize=256)
def _tasks_path(queue: str) -> str:
    return f"/queues/{quote(queue, safe='')}/tasks"


def _as_list(given: str | Iterable[str]) -> list[str]:
    return [given] if isinstance(given, str) else list(given)


def _raise_on_errors(results: list[T | StoreError]) -> list[T]:
    done = [result for result in results if not isinstance(result, StoreError)]
    if len(done) < len(results):
        raise BatchError(results)
    return done


def _item_error(item: dict[str, Any]) -> StoreError:
    return error_for(item["error"]["reason"], item["error"]["message"])


def _claimed_task(item: dict[str, Any]) -> Task:
    task = Task.read(item["task"])
    task.lease_token, task.lease = int(item["lease_token"]), item["lease_ms"] / 1_000
    return task
