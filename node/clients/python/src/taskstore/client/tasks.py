"""Task operations."""

import logging
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import datetime
from functools import lru_cache
from typing import Any, Literal, NamedTuple, TypedDict, Unpack
from urllib.parse import quote

from taskstore import clock
from taskstore.errors import (
    BatchError,
    DuplicateError,
    StoreError,
    StoreFullError,
    TaskFailedError,
    TaskNotFoundError,
    error_for,
)
from taskstore.protocol.wire import (
    Seconds,
    deadline_after,
    flags,
    lease_ms,
    new_id,
    positive,
    to_list,
    to_query,
    unix_ms,
)
from taskstore.task import Complete, Created, Failure, NewTask, Outcome, Release, Task, TaskOptions
from taskstore.transport.retry import Flow, Request
from taskstore.v1 import ACT_IDS_MAX, CHECK_LEASES_LEASES_MAX

from .base import WAIT_SECONDS_MAX, BaseClient, Operation
from .batching import CreatePlan, batches

log = logging.getLogger("taskstore")

HOLD_SECONDS = 86_400
"""How long a producer has to create all children of a task, across restarts."""
EXISTS = frozenset({"DUPLICATE", "TASK_CANCELLED", "TASK_DISCARDED"})
"""The reasons for which a child that was rejected is not missing."""
SPARED = {
    "RUN": "they are final steps or have expired; to retry expired tasks, filter by error",
    "DELETE": "they are steps of running or stuck workflows",
}


class TaskFilter(TypedDict, total=False):
    """Filters for lists and bulk actions. A time can also be given as seconds ago.

    Omit a filter that should not apply. One that is empty, 0 or None is an error.
    """

    states: str | Iterable[str]
    labels: str | Iterable[str]
    """A task must have all of them."""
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


class ActionFilter(TaskFilter, total=False):
    """Filters for bulk actions."""

    since: datetime | Seconds
    """Only tasks that finished after this time."""
    all: bool
    """Confirms a cancel or delete of a whole queue, or a delete by `after` or `before` in every state."""


class CheckedLeases(NamedTuple):
    """Task ids from `check_leases`."""

    ended: set[str]
    """Their leases may have ended. Extend them to find out."""
    paused: set[str]
    """Their queue or group is paused. Release those that have not started."""


class TaskOperations(BaseClient):
    """Operations for producers and workers."""

    @Operation
    def create(self, queue: str, payload: object = None, **options: Unpack[TaskOptions]) -> Flow[Created]:
        """Create a task. The payload is a JSON value or bytes, up to 1 MiB.

        Strings round-trip unchanged, even file names that are not valid UTF-8.
        """
        task = NewTask(payload, **options)
        response = yield from self._post(_tasks_path(queue), task.body)
        return Created.read(response)

    @Operation
    def create_many(self, queue: str, tasks: Iterable[object]) -> Flow[list[Created]]:
        """Create a task for each payload or `NewTask`. Raise `BatchError` if any was rejected.

        A parent waits for all its children, even if they span several requests. After an error, repeat the
        call with the same ids within a day; later, the parent stops at a dead-lettered child.

        Children that span requests need the `Manage` permission. Without it, nothing is created.
        Repeating such a call also needs `Read`.
        """
        new = [task if isinstance(task, NewTask) else NewTask(task) for task in tasks]
        requests, held = CreatePlan.plan(new)
        path = f"{_tasks_path(queue)}:batch"
        bodies = [task.body for task in new]
        for item in held:
            bodies[item] = {**bodies[item], "held": True, "not_before_ms": unix_ms(HOLD_SECONDS)}
        results: dict[int, Created | StoreError] = {}

        def send(items: list[int]) -> Flow[None]:
            try:
                response = yield from self._post(path, {"tasks": [bodies[item] for item in items]})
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
        errors = [one for item, one in results.items() if new[item].parent and isinstance(one, StoreError)]
        if any(error.reason not in EXISTS for error in errors):
            held = []
        for start in range(0, len(held), ACT_IDS_MAX):
            items = held[start : start + ACT_IDS_MAX]
            response = yield from self._post(
                "/tasks:act", {"action": "RUN", "ids": [new[item].id for item in items]}
            )
            for item, result in zip(items, response["results"], strict=True):
                # WRONG_STATE: an earlier call released the task, and it has completed.
                if "error" in result and result["error"]["reason"] != "WRONG_STATE":
                    results[item] = _item_error(result)
        return _raise_on_errors([results[item] for item in range(len(new))])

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
        max_tasks: int = 1,
        wait: Seconds = 0,
        lease: Seconds | None = None,
        worker: str = "",
        claim_id: str = "",
    ) -> Flow[list[Task]]:
        """Lease tasks from the first queue that has any. The result may be empty.

        Long-poll for up to `wait`, at most a minute.
        """
        body: dict[str, object] = {
            "queues": to_list(queues),
            "claim_id": claim_id or new_id(),
            "max_tasks": positive("max_tasks", max_tasks),
            "lease_ms": lease_ms(lease),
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
    def extend(self, task: Task, lease: Seconds | None = None) -> Flow[float]:
        """Renew the lease for `lease` or its default duration, and return that duration in seconds.

        This also reports `task.progress`.
        """
        body = {
            "lease_token": str(task.lease_token),
            "lease_ms": lease_ms(lease),
            "progress": task.progress,
        }
        response = yield from self._post(f"/tasks/{quote(task.id, safe='')}:extend", body)
        return float(response["lease_ms"]) / 1_000

    @Operation
    def extend_many(self, tasks: Sequence[Task], lease: Seconds | None = None) -> Flow[list[float]]:
        """Renew many leases at once. Raise `BatchError` if some are lost."""
        length = {"lease_ms": lease_ms(lease)}
        extends: list[dict[str, object]] = [
            {"extend": {**task.lease_body, **length, "progress": task.progress}} for task in tasks
        ]
        results = yield from self._settle_all(extends, [0] * len(extends))
        return _raise_on_errors(
            [one if isinstance(one, StoreError) else one["extended"]["lease_ms"] / 1_000 for one in results]
        )

    @Operation
    def check_leases(self, tasks: Sequence[Task]) -> Flow[CheckedLeases]:
        """Return which claimed tasks may have lost their lease, and which are paused.

        This is only a hint, so errors are ignored.
        """
        checked = CheckedLeases(set(), set())
        for start in range(0, len(tasks), CHECK_LEASES_LEASES_MAX):
            body = {"leases": [task.lease_body for task in tasks[start : start + CHECK_LEASES_LEASES_MAX]]}
            response = yield from self._retrier.try_once(Request("POST", f"{self._base}/tasks:check", body))
            if response:
                checked.ended.update(response["ended"])
                checked.paused.update(response.get("paused", ()))
        return checked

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

        A cancelled dead letter is left alone by a bulk retry.

        A workflow step is cancelled with the steps before it, so a workflow's id cancels the workflow.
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
    def delete_task(self, task_id: str, *, force: bool = False) -> Flow[None]:
        """Delete a task in any state, if it exists. Its id can be reused.

        A step of a running or stuck workflow needs `force`, which deletes that workflow without its cleanup.
        """
        with suppress(TaskNotFoundError):
            yield from self._delete(f"/tasks/{quote(task_id, safe='')}", {"force": "true"} if force else {})

    @Operation
    def act(
        self,
        action: Literal["RUN", "CANCEL", "DELETE"],
        queue: str,
        *,
        force: bool = False,
        **filters: Unpack[ActionFilter],
    ) -> Flow[int]:
        """Retry, cancel or delete all matching tasks of a queue, and return their number.

        To cancel or delete without a filter, pass `all=True`. Without `states`, `RUN` retries only discarded
        tasks, and with `error` or `fingerprint` also retrying ones. Only those two select expired tasks.
        `force` is as in `delete_task`.
        """
        body = {"action": action, "filter": {"queue": queue, **_filter_fields(filters)}, **flags(force=force)}
        changed = 0
        while True:
            response = yield from self._post("/tasks:act", body)
            changed += int(response["tasks"])
            if not response["more"]:
                break
        if spared := int(response["spared"]):
            log.warning("skipped %d tasks of %s, because %s", spared, queue, SPARED[action])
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
        limit: int | None = None,
        full: bool = False,
        newest_first: bool = False,
        **filters: Unpack[TaskFilter],
    ) -> Flow[list[Task]]:
        """List a queue's tasks in creation order, up to `limit`. `full` includes payloads and results."""
        query = {"view": "FULL" if full else "BASIC", **to_query(_filter_fields(filters))}
        if newest_first:
            query["newest_first"] = "true"
        found = yield from self._paginate(_tasks_path(queue), query, "tasks", limit)
        return [Task.read(task) for task in found]


def _filter_fields(filters: TaskFilter) -> dict[str, object]:
    """Convert filters to request fields. An empty value stays empty, so that the store rejects it."""
    fields: dict[str, Any] = dict(filters)
    for name in fields.keys() & {"states", "labels"}:
        fields[name] = to_list(fields[name])
    for name, field in ("after", "since_ms"), ("before", "before_ms"), ("since", "finished_from_ms"):
        if name in fields:
            when = fields.pop(name)
            fields[field] = _past_ms(when) if when else 0
    return fields


def _past_ms(when: datetime | Seconds) -> int:
    return unix_ms(when if isinstance(when, datetime) else -when)


@lru_cache(maxsize=256)
def _tasks_path(queue: str) -> str:
    return f"/queues/{quote(queue, safe='')}/tasks"


def _raise_on_errors[T](results: list[T | StoreError]) -> list[T]:
    done = [result for result in results if not isinstance(result, StoreError)]
    if len(done) < len(results):
        raise BatchError(results)
    return done


def _item_error(item: dict[str, Any]) -> StoreError:
    error = item["error"]
    return error_for(
        error["reason"], error["message"], {"cancelled": "true"} if error.get("cancelled") else {}
    )


def _claimed_task(item: dict[str, Any]) -> Task:
    task = Task.read(item["task"])
    task.lease_token, task.lease = int(item["lease_token"]), item["lease_ms"] / 1_000
    return task
