"""Chooses a task's handler by its queue and kind."""

from __future__ import annotations

import inspect
import json
from functools import partial
from typing import TYPE_CHECKING, Any

from taskstore.task import Failure, Task
from taskstore.v1 import CLAIM_QUEUES_MAX

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from .executors import Handler


class Router:
    """A worker's handlers. The one with an empty kind is its queue's fallback."""

    def __init__(self) -> None:
        self.handlers: dict[tuple[str, str], Handler] = {}
        """By queue and kind."""

    def add(self, queue: str, kind: str, handler: Handler, parse: Callable[[Any], object] | None) -> None:
        """Add a handler. `parse` converts each payload before the handler gets it."""
        if (queue, kind) in self.handlers:
            raise ValueError(f"queue {queue} already has a handler" + (kind and f" for kind {kind}"))
        if len({queue, *(name for name, _ in self.handlers)}) > CLAIM_QUEUES_MAX:
            raise ValueError(f"a worker can serve at most {CLAIM_QUEUES_MAX} queues")
        if parse:
            # Unlike a closure, a partial can be pickled for a handler process.
            call: Callable[..., object] = _call_async if inspect.iscoroutinefunction(handler) else _call
            handler = partial(call, handler, parse)
        self.handlers[queue, kind] = handler

    def find(self, task: Task) -> Handler:
        """Return the task's handler, or one that fails the attempt."""
        return self.handlers.get((task.queue, task.kind)) or self.handlers.get((task.queue, ""), _no_handler)


def _call(handler: Callable[[Task], Any], parse: Callable[[Any], object], task: Task) -> Any:
    task.payload = parse(task.payload)
    return handler(task)


async def _call_async(
    handler: Callable[[Task], Awaitable[object]], parse: Callable[[Any], object], task: Task
) -> object:
    return await _call(handler, parse, task)


async def _no_handler(task: Task) -> Failure:
    return Failure(f"no handler for kind {json.dumps(task.kind, ensure_ascii=False)}")
