"""Where handlers run: in threads or on the event loop of the program. `processes` has the third way.

Each way returns a `Run`. Its `ended` holds how the handler ended, once it really has: until then its place is
taken, unless it is abandoned.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import threading
import traceback
from collections.abc import AsyncIterator, Awaitable, Iterator
from concurrent.futures import Future
from dataclasses import dataclass
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any, TypeAlias, TypeVar

from taskstore.protocol.tracing import attempt_span
from taskstore.task import Complete, Failure, Outcome, Release, Task

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

T = TypeVar("T")
log = logging.getLogger("taskstore")

Handler: TypeAlias = "Callable[[Task], object]"

ABANDONED_MAX = 100
"""Threads whose handlers hang, and that others have replaced. Each keeps its memory and connections."""


class Cancelled(SystemExit):
    """Ends the process of a handler whose work is in vain."""


@dataclass(frozen=True)
class Execution:
    """A handler at work, or one that waits for a thread."""

    ended: Future[Outcome]
    withdraw: Callable[[], bool]
    """Gives the task up if its handler has not begun. Tells whether that is so."""
    cancel: Callable[[], object]
    """Stops the handler if that is possible. A thread can only look at `task.cancelled`."""
    abandon: Callable[[], bool] = lambda: False
    """Leaves a handler that nothing stops to itself. Tells whether another one can have its place."""


def running_future() -> Future[T]:
    """Return a future that nobody can cancel, because the work goes on whoever waits for it."""
    future: Future[T] = Future()
    future.set_running_or_notify_cancel()
    return future


def outcome_of_error(task: Task, error: BaseException) -> Outcome:
    """Return how a handler ended that raised this."""
    # Classes of the program that derive from these may lack what another process needs to read them.
    if isinstance(error, Failure):
        return Failure(error.error or str(error), retry_after=error.retry_after, discard=error.discard)
    if isinstance(error, Release):
        return Release(error.delay)
    log.error("task %s failed", task.id, exc_info=error)
    # The message comes first, because a crowded store keeps only the beginning.
    message = "".join(traceback.format_exception_only(type(error), error))
    return Failure(message + "".join(reversed(traceback.format_tb(error.__traceback__))))


def outcome_of_result(task: Task, result: object) -> Outcome:
    """Return how a handler ended that returned this."""
    if isinstance(result, BaseException):  # Another word for `raise`.
        return outcome_of_error(task, result)
    if isinstance(result, Awaitable | Iterator | AsyncIterator):
        message = f"the handler has returned a {type(result).__name__}, whose work nobody has done"
        return outcome_of_error(task, TypeError(message))
    try:
        return result if isinstance(result, Complete) else Complete(result)
    except Exception as error:
        # Another attempt would repeat the work, and end in the same way.
        log.exception("the result of task %s cannot be kept", task.id)
        message = f"{type(error).__name__}: {error}"
        return Failure(f"the work is done, but its result cannot be kept: {message}", discard=True)


def run_handler(handler: Handler, task: Task) -> Outcome:
    """Run a handler to its end."""
    try:
        with attempt_span(task):
            result = handler(task)
    except Cancelled:
        raise
    except BaseException as error:  # sys.exit() in a handler ends one attempt, not the worker.
        return outcome_of_error(task, error)
    return outcome_of_result(task, result)


class ThreadPool:
    """Threads that do not keep the program from ending, as those of an executor would."""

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
            except BaseException as error:  # The worker ends with this error.
                ended.set_exception(error)
            with self._lock:
                if ended in self._abandoned:
                    self._abandoned.remove(ended)
                    return

    def _abandon(self, ended: Future[Outcome]) -> bool:
        """Start a thread in place of the one that does this work, which ends with it."""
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
        """End the threads that are idle, and the others after their handler."""
        for _ in range(self._count):
            self._jobs.put(None)


def run_on_loop(
    loop: asyncio.AbstractEventLoop, handler: Callable[[Task], Coroutine[Any, Any, object]], task: Task
) -> Execution:
    """Run a coroutine on the event loop of the program."""
    ended: Future[Outcome] = running_future()

    async def work() -> None:
        try:
            with attempt_span(task):
                result = await handler(task)
        except asyncio.CancelledError as error:
            is_stopping = task.cancelled or _is_cancelled()
            ended.set_result(Release() if is_stopping else outcome_of_error(task, error))
        except KeyboardInterrupt:  # The program's own handler of Ctrl-C has raised it wherever the loop was.
            ended.set_result(Release())
            raise
        except BaseException as error:  # sys.exit() would end the event loop, and all that runs on it.
            ended.set_result(outcome_of_error(task, error))
        else:
            ended.set_result(outcome_of_result(task, result))

    running = asyncio.run_coroutine_threadsafe(work(), loop)
    return Execution(ended, withdraw=lambda: False, cancel=running.cancel)


def _is_cancelled() -> bool:
    """Tell whether somebody has cancelled this very task, as the end of a program does with all.

    Python 3.10 cannot tell.
    """
    return bool(getattr(asyncio.current_task(), "cancelling", int)())
