"""Runs handlers in threads or on the application's event loop. See `process_pool` for processes.

Each executor returns an `Execution`. Its slot stays occupied until `ended` resolves or it is abandoned.
"""

import asyncio
import itertools
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from concurrent.futures import Future
from contextvars import copy_context
from dataclasses import dataclass
from queue import SimpleQueue
from typing import Any

from taskstore.protocol.tracing import attempt_span
from taskstore.task import Complete, Failure, Outcome, Release, Task, Unhandled

from .failures import describe, log_failure, ungrouped

type Handler = Callable[[Task], object]

ABANDONED_MAX = 100
"""Limit on hung threads that have been replaced. Each one keeps its memory and connections."""


class Cancelled(SystemExit):
    """Raised in a handler process to cancel the handler."""


@dataclass(frozen=True)
class Execution:
    """A handler that is running or queued."""

    ended: Future[Outcome]
    withdraw: Callable[[], bool]
    """Withdraws the task if its handler has not started, and returns whether it did."""
    cancel: Callable[[], object]
    """Stops the handler if possible. A thread can only poll `task.cancelled`."""
    abandon: Callable[[], bool] = lambda: False
    """Abandons a hung handler, and returns whether its slot can be reused."""


def running_future[T]() -> Future[T]:
    """Return a future that cannot be cancelled, because the work continues regardless."""
    future: Future[T] = Future()
    future.set_running_or_notify_cancel()
    return future


def outcome_of_error(task: Task, raised: BaseException) -> Outcome:
    """Convert a handler's exception to an outcome, and log it if it is a failure."""
    error, *others = ungrouped(raised)
    if isinstance(error, Unhandled):
        return error
    # Application subclasses may not be picklable, so copy them to the base class.
    if isinstance(error, Release):
        return Release(error.delay, pause_group=error.pause_group)
    log_failure(task, raised)
    if isinstance(error, Failure):
        return Failure(describe(error, *others), retry_after=error.retry_after, discard=error.discard)
    return Failure(describe(error, *others))


def outcome_of_result(task: Task, result: object) -> Outcome:
    """Convert a handler's return value to an outcome."""
    if isinstance(result, BaseException):  # Returning an exception is the same as raising it.
        return outcome_of_error(task, result)
    if isinstance(result, Awaitable | Iterator | AsyncIterator):
        message = f"the handler returned a {type(result).__name__} that was never awaited or iterated"
        return outcome_of_error(task, TypeError(message))
    try:
        return result if isinstance(result, Complete) else Complete(result)
    except Exception as error:
        log_failure(task, error)
        # A retry would repeat the work and fail the same way.
        message = f"{type(error).__name__}: {error}"
        return Failure(f"the handler succeeded, but its result cannot be serialized: {message}", discard=True)


def run_handler(handler: Handler, task: Task) -> Outcome:
    """Run a handler and return its outcome. The context variables that it sets end with it."""
    return copy_context().run(_run_handler, handler, task)


def _run_handler(handler: Handler, task: Task) -> Outcome:
    try:
        with attempt_span(task):
            result = handler(task)
    except Cancelled:
        raise
    except BaseException as error:  # sys.exit() in a handler ends one attempt, not the worker.
        return outcome_of_error(task, error)
    return outcome_of_result(task, result)


class ThreadPool:
    """A pool of daemon threads. Unlike `ThreadPoolExecutor`, it does not block interpreter exit."""

    def __init__(self, count: int) -> None:
        self.queued = count
        self._jobs: SimpleQueue[tuple[Future[Outcome], Handler, Task] | None] = SimpleQueue()
        self._count = count
        self._numbers = itertools.count()
        self._abandoned: set[Future[Outcome]] = set()
        self._lock = threading.Lock()
        for _ in range(count):
            self._add_thread()

    def _add_thread(self) -> None:
        threading.Thread(target=self._work, name=f"handler-{next(self._numbers)}", daemon=True).start()

    def _work(self) -> None:
        while job := self._jobs.get():
            ended, handler, task = job
            if not ended.set_running_or_notify_cancel():
                continue
            try:
                ended.set_result(run_handler(handler, task))
            except BaseException as error:  # This error stops the worker.
                ended.set_exception(error)
            with self._lock:
                if ended in self._abandoned:
                    self._abandoned.remove(ended)
                    return

    def _abandon(self, ended: Future[Outcome]) -> bool:
        """Replace a hung thread. It exits if its handler ever returns."""
        with self._lock:
            if ended.done() or len(self._abandoned) >= ABANDONED_MAX:
                return False
            self._abandoned.add(ended)
        self._add_thread()
        return True

    def run(self, handler: Handler, task: Task) -> Execution:
        """Run a handler in a thread."""
        ended: Future[Outcome] = Future()
        self._jobs.put((ended, handler, task))
        return Execution(
            ended, withdraw=ended.cancel, cancel=ended.cancel, abandon=lambda: self._abandon(ended)
        )

    def close(self) -> None:
        """Stop idle threads now, and busy ones after their handler."""
        for _ in range(self._count):
            self._jobs.put(None)


def run_on_loop(
    loop: asyncio.AbstractEventLoop, handler: Callable[[Task], Coroutine[Any, Any, object]], task: Task
) -> Execution:
    """Run a coroutine on the application's event loop."""
    ended: Future[Outcome] = running_future()

    async def work() -> None:
        try:
            with attempt_span(task):
                result = await handler(task)
        except asyncio.CancelledError as error:
            is_stopping = task.cancelled or task.timed_out or _is_cancelled()
            ended.set_result(Release() if is_stopping else outcome_of_error(task, error))
        except KeyboardInterrupt:  # The application's SIGINT handler can raise this anywhere.
            ended.set_result(Release())
            raise
        except BaseException as error:  # sys.exit() would otherwise stop the whole event loop.
            ended.set_result(outcome_of_error(task, error))
        else:
            ended.set_result(outcome_of_result(task, result))

    running = asyncio.run_coroutine_threadsafe(work(), loop)
    return Execution(ended, withdraw=lambda: False, cancel=running.cancel)


def _is_cancelled() -> bool:
    """Return whether the current asyncio task was cancelled, as at shutdown."""
    current = asyncio.current_task()
    return current is not None and current.cancelling() > 0
