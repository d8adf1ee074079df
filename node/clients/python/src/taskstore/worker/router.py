"""Chooses a task's handler by its queue and kind, and wraps it in conversions and middleware."""

import inspect
import json
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from typing import Any

from taskstore.client.typed_queue import TypedQueue
from taskstore.task import Complete, Failure, Release, Task, Unhandled
from taskstore.v1 import CLAIM_QUEUES_MAX

from .executors import Handler
from .failures import log

type Middleware = Callable[[Task], AbstractContextManager[object]]

UNKNOWN_KIND_SECONDS = 3_600
"""How long a task waits for a worker that knows its kind, before that counts as a failure."""


class Router:
    """A worker's handlers. The one with an empty kind is its queue's fallback."""

    def __init__(self, middleware: Middleware | None = None, *, fail_unknown_kinds: bool = False) -> None:
        self.handlers: dict[tuple[str, str], Handler] = {}
        """By queue and kind."""
        self._middleware = middleware
        self._fail_unknown_kinds = fail_unknown_kinds

    def add(self, queue: TypedQueue, kind: str, handler: Handler) -> None:
        """Add a handler."""
        name = queue.name
        if (name, kind) in self.handlers:
            raise ValueError(f"queue {name} already has a handler" + (kind and f" for kind {kind}"))
        if len({name, *(other for other, _ in self.handlers)}) > CLAIM_QUEUES_MAX:
            raise ValueError(f"a worker can serve at most {CLAIM_QUEUES_MAX} queues")
        if queue.parse or queue.dump_result or self._middleware:
            wrapped = _Wrapped(handler, queue.parse, queue.dump_result, self._middleware or nullcontext)
            handler = wrapped.call_async if inspect.iscoroutinefunction(handler) else wrapped.call
        self.handlers[name, kind] = handler

    def find(self, task: Task) -> Handler:
        """Return the task's handler, or one that leaves the task to another worker."""
        find = self.handlers.get
        return find((task.queue, task.kind)) or find((task.queue, ""), self._no_handler)

    async def _no_handler(self, task: Task) -> Failure | Release:
        message = f"no handler for kind {json.dumps(task.kind, ensure_ascii=False)}"
        waited = _waited(task, message)
        if self._fail_unknown_kinds or waited >= UNKNOWN_KIND_SECONDS:
            return Failure(message)
        log.warning("%s; task %s waits for another worker", message, task.id)
        return Unhandled(min(max(waited / 10, 1), 60))


@dataclass(frozen=True)
class _Wrapped:
    """Unlike a closure, this can be pickled for a handler process."""

    handler: Callable[[Task], Any]
    parse: Callable[[Any], object] | None
    dump_result: Callable[[Any], object] | None
    middleware: Middleware

    def call(self, task: Task) -> object:
        result = None
        with self.middleware(task):
            result = self.handler(self._parsed(task))
        return self._dumped(result)

    async def call_async(self, task: Task) -> object:
        result = None
        with self.middleware(task):
            result = await self.handler(self._parsed(task))
        return self._dumped(result)

    def _parsed(self, task: Task) -> Task:
        if self.parse:
            task.payload = self.parse(task.payload)
        return task

    def _dumped(self, result: object) -> object:
        if not self.dump_result or isinstance(result, Complete | BaseException):
            return result
        try:
            return self.dump_result(result)
        except Exception as error:
            message = f"the handler succeeded, but its result cannot be serialized: {error!r}"
            raise Failure(message, discard=True) from error


def _waited(task: Task, message: str) -> float:
    """Return how long a task has waited for a handler, in seconds."""
    if task.unhandled is None:
        return UNKNOWN_KIND_SECONDS  # A test runs the task, so there is no other worker to wait for.
    if task.attempts > 1 and task.error == message:
        return UNKNOWN_KIND_SECONDS  # Otherwise every attempt would wait for another hour.
    return task.unhandled
