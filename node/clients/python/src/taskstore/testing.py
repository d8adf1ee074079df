"""Helpers for testing handlers and producers without a store."""

import asyncio
import inspect
from dataclasses import replace
from typing import Any

from .client.base import BaseClient
from .client.store import AsyncStore, Store
from .protocol.wire import content_type_of, decode
from .recording import Recording
from .task import Complete, NewTask, Outcome, Task
from .transport.coalescer import BatchKind
from .transport.retry import Attempt, Flow, Request, Response
from .worker import Worker, executors
from .worker.clients import HandlerClients

__all__ = ["AsyncRecordingStore", "RecordingStore", "run_all", "run_all_async", "run_task", "run_task_async"]


class _Recorder(BaseClient):
    recording: Recording

    @property
    def created(self) -> list[Task]:
        """The new tasks, in order. A test may clear or replace the list."""
        return self.recording.created

    @created.setter
    def created(self, tasks: list[Task]) -> None:
        self.recording.created = tasks

    def _coalesce(self, _kind: BatchKind, request: Request) -> Flow[Any]:
        return self._retrier.send(request)


class RecordingStore(Store, _Recorder):
    """Validates new tasks, and appends them to `created`. It deduplicates by id and by unique key.

    It also reads tasks and workflows, keeps schedules, and runs transactions that create or complete tasks.
    It accepts queue settings and group settings, but enforces none, and a queue's counts stay 0.
    """

    def __init__(self) -> None:
        super().__init__()
        self.recording = Recording()

    def _send(self, attempt: Attempt) -> Response:
        return self.recording.respond(attempt)


class AsyncRecordingStore(AsyncStore, _Recorder):
    """A `RecordingStore` for asyncio."""

    def __init__(self) -> None:
        super().__init__()
        self.recording = Recording()

    async def _send(self, attempt: Attempt) -> Response:
        return self.recording.respond(attempt)


def run_all(worker: Worker, store: RecordingStore | AsyncRecordingStore) -> None:
    """Run all recorded tasks, and those that they create, in the order of their workflows.

    Each task gets one attempt, without its delay, and is dead-lettered unless it completes. Read the outcomes
    with `get`, `result` or `workflow`.
    """
    for task in store.recording.runnable():
        store.recording.settle(task.id, _attempt(worker, _claimed(task, store)))


async def run_all_async(worker: Worker, store: RecordingStore | AsyncRecordingStore) -> None:
    """Like `run_all`, inside an event loop."""
    for task in store.recording.runnable():
        store.recording.settle(task.id, await _attempt_async(worker, _claimed(task, store)))


def run_task(worker: Worker, task: Task, *, store: Store | AsyncStore | None = None) -> Any:
    """Run one attempt in the worker's handler for this task, on the calling thread.

    Return the result as a producer would read it, or raise the `Failure` or `Release` that settles it.
    `store` replaces the worker's store as `task.store`.
    """
    return _unwrap(task, _attempt(worker, _claimed(task, store or worker._store)))


async def run_task_async(worker: Worker, task: Task, *, store: Store | AsyncStore | None = None) -> Any:
    """Like `run_task`, inside an event loop."""
    return _unwrap(task, await _attempt_async(worker, _claimed(task, store or worker._store)))


def _attempt(worker: Worker, task: Task) -> Outcome:
    handler = worker.handler_for(task)
    if inspect.iscoroutinefunction(handler):
        return asyncio.run(_attempt_async(worker, task))
    return executors.run_handler(handler, task)


async def _attempt_async(worker: Worker, task: Task) -> Outcome:
    handler = worker.handler_for(task)
    if not inspect.iscoroutinefunction(handler):
        return await asyncio.to_thread(_attempt, worker, task)
    run = executors.run_on_loop(asyncio.get_running_loop(), handler, task)
    return await asyncio.wrap_future(run.ended)


def _claimed(task: Task | NewTask, store: Store | AsyncStore) -> Task:
    if isinstance(task, NewTask):
        raise TypeError("a NewTask has no queue: create it in a RecordingStore, and pass `store.created[0]`")
    task = replace(task, state="RUNNING", attempts=task.attempts or 1)
    task._clients = clients = HandlerClients(store)
    if isinstance(store, _Recorder):
        # The client of the other kind must not reach a real store.
        other = AsyncRecordingStore() if isinstance(store, Store) else RecordingStore()
        other.recording = store.recording
        if isinstance(other, Store):
            clients.blocking = other
        else:
            clients.asynchronous = other
    return task


def _unwrap(task: Task, outcome: Outcome) -> Any:
    if isinstance(outcome, Complete):
        return decode(outcome.result, task.content_type or content_type_of(task.payload))
    raise outcome
