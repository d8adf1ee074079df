"""Helpers for testing handlers and producers without a store."""

from __future__ import annotations

import asyncio
import inspect
import json
import re
from base64 import b64decode
from dataclasses import replace
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote

from .client.store import AsyncStore, Store
from .protocol.validation import check_task
from .protocol.wire import content_type_of, decode
from .task import Complete, Failure, Release, Task
from .transport.retry import Attempt, Response
from .worker import executors

if TYPE_CHECKING:
    from .worker import Worker

__all__ = ["AsyncRecordingStore", "RecordingStore", "run_task", "run_task_async"]


class RecordingStore(Store):
    """Validates the tasks of `create` and `create_many`, and appends them to `created`."""

    def __init__(self) -> None:
        super().__init__()
        self.created: list[Task] = []

    def _send(self, attempt: Attempt) -> Response:
        return _record(attempt, self.created)


class AsyncRecordingStore(AsyncStore):
    """A `RecordingStore` for asyncio."""

    def __init__(self) -> None:
        super().__init__()
        self.created: list[Task] = []

    async def _send(self, attempt: Attempt) -> Response:
        return _record(attempt, self.created)


def _record(attempt: Attempt, created: list[Task]) -> Response:
    route = re.search(r"/queues/([^/]*)/tasks(:batch)?$", attempt.path)
    if not route or not attempt.content:
        raise NotImplementedError("a recording store supports only create and create_many")
    queue, is_batch, request = unquote(route[1]), route[2], json.loads(attempt.content)
    results = []
    for body in request["tasks"] if is_batch else [request]:
        check_task(queue, body, len(b64decode(body["payload"])))
        created.append(Task.read({**body, "queue": queue}))
        results.append({"id": body["id"], "revision": len(created), "existed": False})
    response = {"results": [{"created": one} for one in results]} if is_batch else results[0]
    return Response(200, {}, json.dumps(response).encode())


def run_task(worker: Worker, task: Task) -> Any:
    """Run one attempt in the worker's handler for this task, on the calling thread.

    Return the result as a producer would read it, or raise the `Failure` or `Release` that settles it.
    """
    handler = worker.handler_for(task)
    if inspect.iscoroutinefunction(handler):
        return asyncio.run(run_task_async(worker, task))
    return _unwrap(task, executors.run_handler(handler, _claimed(task)))


async def run_task_async(worker: Worker, task: Task) -> Any:
    """Like `run_task`, inside an event loop."""
    handler = worker.handler_for(task)
    if not inspect.iscoroutinefunction(handler):
        return await asyncio.to_thread(run_task, worker, task)
    run = executors.run_on_loop(asyncio.get_running_loop(), handler, _claimed(task))
    return _unwrap(task, await asyncio.wrap_future(run.ended))


def _claimed(task: Task) -> Task:
    return replace(task, state="RUNNING", attempts=task.attempts or 1)


def _unwrap(task: Task, outcome: Complete | Failure | Release) -> Any:
    if isinstance(outcome, Complete):
        return decode(outcome.result, task.content_type or content_type_of(task.payload))
    raise outcome
