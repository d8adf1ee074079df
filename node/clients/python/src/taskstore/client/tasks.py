"""The calls about tasks."""

from __future__ import annotations

import time
from contextlib import suppress
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal, TypeVar
from urllib.parse import quote

from taskstore.errors import (
    BatchError,
    DuplicateError,
    StoreError,
    TaskFailedError,
    TaskNotFoundError,
    error_for,
)
from taskstore.protocol.wire import Seconds, deadline_after, milliseconds, new_id, unix_ms
from taskstore.task import Complete, Created, Failure, NewTask, Outcome, Release, Task, TaskOptions
from taskstore.v1 import ACT_IDS_MAX

from .base import WAIT_SECONDS_MAX, BaseClient, Operation
from .batching import CreatePlan, batches

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from typing_extensions import Unpack

    from taskstore.transport.retry import Flow

T = TypeVar("T")

HOLD_SECONDS = 86_400
"""How long a program may take to create the children of a task, also in another life."""


class TaskOperations(BaseClient):
    """The calls of producers and workers."""

    @Operation
    def create(self, queue: str, payload: object = None, **options: Unpack[TaskOptions]) -> Flow[Created]:
        """Create a task. The payload is a JSON value or bytes, 1 MiB at most."""
        task = NewTask(payload, **options)
        response = yield from self._post_traced(f"/queues/{quote(queue, safe='')}/tasks", task.body)
        return Created.read(response)

    @Operation
    def create_many(self, queue: str, tasks: Iterable[object]) -> Flow[list[Created]]:
        """Create a task for each payload or `NewTask`. Raise `BatchError` if some were refused.

        A parent waits for all of its children, however many requests they take. If another error ends this,
        call it again with the same ids within a day. After that the parent waits only for those that exist.

        Children in several requests need the right `Manage`. Without it, nothing is created.
        """
        new = [task if isinstance(task, NewTask) else NewTask(task) for task in tasks]
        requests, held = CreatePlan.plan(new)
        path = f"/queues/{quote(queue, safe='')}/tasks:batch"
        bodies = [task.body for task in new]
        for item in held:
            bodies[item] = {**bodies[item], "not_before_ms": unix_ms(HOLD_SECONDS)}
        results: dict[int, Created | StoreError] = {}

        def send(items: list[int]) -> Flow[None]:
            response = yield from self._post_traced(path, {"tasks": [bodies[item] for item in items]})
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
        # Another id in the answer is that of a task with the same unique key, which was never held.
        held = [item for item in held if isinstance(one := results[item], Created) and one.id == new[item].id]
        for start in range(0, len(held), ACT_IDS_MAX):
            items = held[start : start + ACT_IDS_MAX]
            response = yield from self._post(
                "/tasks:act", {"action": "RUN", "ids": [new[item].id for item in items]}
            )
            for item, result in zip(items, response["results"], strict=True):
                # A task in the wrong state is completed, because an earlier call has freed it.
                if "error" in result and result["error"]["reason"] != "WRONG_STATE":
                    results[item] = _item_error(result)
        return _raise_on_errors([results[item] for item in range(len(new))])

    def _check_manage_permission(self, queue: str) -> Flow[None]:
        """Raise the error with which the store would refuse to free a held task. No task has this kind."""
        empty_filter = {"queue": queue, "states": ["RUNNING"], "kind": new_id()}
        try:
            yield from self._post("/tasks:act", {"action": "RUN", "filter": empty_filter})
        except StoreError as error:
            if error.reason != "NOT_ALLOWED":
                raise
            detail = f"{error.detail}, which a parent needs whose children take several requests"
            raise error_for(error.reason, detail, error.facts) from None

    @Operation
    def claim(
        self,
        queues: str | Sequence[str],
        *,
        tasks_max: int = 1,
        wait: Seconds = 0,
        lease: Seconds = 0,
        worker: str = "",
        claim_id: str = "",
    ) -> Flow[list[Task]]:
        """Lease tasks of the first queue that has any. There may be none.

        Wait up to `wait` for a first one, a minute at most.
        """
        body: dict[str, object] = {
            "queues": _as_list(queues),
            "claim_id": claim_id or new_id(),
            "tasks_max": tasks_max,
            "lease_ms": milliseconds(lease),
            "worker": worker,
        }
        response = yield from self._post("/tasks:claim", body, wait=wait)
        return [_claimed_task(item) for item in response["tasks"]]

    def _settle_all(self, items: Sequence[dict[str, object]], sizes: Sequence[int]) -> Flow[list[Any]]:
        """Return the result of each item, or raise `BatchError` if some were refused."""
        results: list[Any] = []
        for batch in batches(([item] for item in range(len(items))), sizes):
            settles = [items[item] for item in batch]
            response = yield from self._post("/tasks:settle", {"settles": settles})
            results += [_item_error(item) if "error" in item else item for item in response["results"]]
        return _raise_on_errors(results)

    @Operation
    def extend(self, task: Task, lease: Seconds = 0) -> Flow[float]:
        """Let the lease begin anew, for its usual length or this one. Return its length in seconds.

        The store learns `task.progress`, too.
        """
        body = {"lease_token": str(task.lease_token), "lease_ms": milliseconds(lease), **_progress(task)}
        response = yield from self._post(f"/tasks/{quote(task.id, safe='')}:extend", body)
        return float(response["lease_ms"]) / 1_000

    @Operation
    def extend_many(self, tasks: Sequence[Task], lease: Seconds = 0) -> Flow[list[float]]:
        """Extend the leases of many tasks at once. Raise `BatchError` if some leases are lost."""
        lease_ms = {"lease_ms": milliseconds(lease)}
        extends: list[dict[str, object]] = [
            {"extend": {**task.lease_body, **lease_ms, **_progress(task)}} for task in tasks
        ]
        results = yield from self._settle_all(extends, [0] * len(extends))
        return [result["extended"]["lease_ms"] / 1_000 for result in results]

    @Operation
    def settle(self, outcomes: Iterable[tuple[Task, Outcome]]) -> Flow[None]:
        """Settle claimed tasks. Raise `BatchError` if some were refused."""
        pairs = list(outcomes)
        settles = [outcome.settle(task.lease_body) for task, outcome in pairs]
        yield from self._settle_all(settles, [outcome.size for _, outcome in pairs])

    def _settle_one(self, task: Task, outcome: Outcome) -> Flow[None]:
        try:
            yield from TaskOperations.settle(self, [(task, outcome)])
        except BatchError as error:
            raise error.errors[0] from None

    @Operation
    def complete(self, task: Task, result: object = None) -> Flow[None]:
        """Finish a claimed task. The result is a JSON value or bytes, 64 KiB at most."""
        yield from self._settle_one(task, Complete(result))

    @Operation
    def fail(
        self, task: Task, error: str, *, retry_after: Seconds | None = None, discard: bool = False
    ) -> Flow[None]:
        """End the attempt at a claimed task. The store tries it again later, unless you discard it."""
        yield from self._settle_one(task, Failure(error, retry_after=retry_after, discard=discard))

    @Operation
    def release(self, task: Task, delay: Seconds = 0) -> Flow[None]:
        """Give a claimed task back, as if it had not been claimed. Nobody gets it before `delay` is over."""
        yield from self._settle_one(task, Release(delay))

    @Operation
    def cancel(self, task_id: str) -> Flow[None]:
        """Keep a task from running. If a worker has it, its handler is cancelled with the next extend."""
        yield from self._post(f"/tasks/{quote(task_id, safe='')}:cancel", {})

    @Operation
    def run_now(self, task_id: str) -> Flow[None]:
        """Let a waiting task run now, or a discarded or cancelled one again."""
        yield from self._post(f"/tasks/{quote(task_id, safe='')}:run", {})

    @Operation
    def delete_task(self, task_id: str) -> Flow[None]:
        """Forget a task at once, if there is one, whatever its state is. Its id is free again."""
        with suppress(TaskNotFoundError):
            yield from self._delete(f"/tasks/{quote(task_id, safe='')}")

    @Operation
    def act(
        self,
        action: Literal["RUN", "CANCEL", "DELETE"],
        queue: str,
        *,
        states: str | Iterable[str] = (),
        kind: str = "",
        labels: str | Iterable[str] = (),
        since: datetime | Seconds | None = None,
    ) -> Flow[int]:
        """Run, cancel or delete all tasks of a queue that match. Return how many there were.

        With `labels`, tasks match that have all of them.

        Without `states`, only discarded ones are run. With `since`, only tasks match that were finished later
        than this time, or within this number of seconds before now.
        """
        task_filter: dict[str, object] = {"queue": queue, "states": _as_list(states), "kind": kind}
        if labels:
            task_filter["labels"] = _as_list(labels)
        if since is not None:
            task_filter["finished_from_ms"] = unix_ms(since if isinstance(since, datetime) else -since)
        changed = 0
        while True:
            response = yield from self._post("/tasks:act", {"action": action, "filter": task_filter})
            changed += int(response["tasks"])
            if not response["more"]:
                return changed

    @Operation
    def get(self, task_id: str, *, wait: Seconds = 0) -> Flow[Task]:
        """Return a task with its payload and result. Wait up to `wait`, a minute at most, for its end.

        A completed task has no payload any more.
        """
        body = yield from self._get(f"/tasks/{quote(task_id, safe='')}", {"view": "FULL"}, wait=wait)
        return Task.read(body)

    @Operation
    def result(self, task_id: str, timeout: Seconds | None = 30) -> Flow[Any]:
        """Wait until a task is done, and return its result. Without a timeout, wait for as long as it takes.

        Raise `TaskFailedError` if the task was given up, and `TimeoutError` if it is not done in time.
        """
        deadline = deadline_after(timeout)
        left = WAIT_SECONDS_MAX
        while left > 0:
            left = deadline - time.monotonic()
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
    ) -> Flow[list[Task]]:
        """Return the first tasks of a queue, in order of creation, or all without a limit.

        With `labels`, only those that have all of them. Only `full` ones have a payload and a result.
        """
        query: dict[str, object] = {"view": "FULL" if full else "BASIC"}
        if states:
            query["states"] = ",".join(_as_list(states))
        if labels:
            query["labels"] = ",".join(_as_list(labels))
        found = yield from self._paginate(f"/queues/{quote(queue, safe='')}/tasks", query, "tasks", limit)
        return [Task.read(task) for task in found]


def _progress(task: Task) -> dict[str, object]:
    """Return what goes with an extend. A store of an earlier version knows no progress."""
    return {"progress": task.progress} if task.progress else {}


def _as_list(given: str | Iterable[str]) -> list[str]:
    """Return the words as a list. A single one may stand alone."""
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
