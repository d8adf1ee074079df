"""The public `Worker` class: handler registration, signals and startup."""

import asyncio
import inspect
import os
import pickle
import signal
import socket
import threading
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import asdict, replace
from types import FrameType
from typing import Any, Protocol, overload

from taskstore import clock
from taskstore.client.store import AsyncStore, Store
from taskstore.client.typed_queue import TypedQueue
from taskstore.protocol.wire import Seconds, lease_ms, milliseconds, positive
from taskstore.task import Task
from taskstore.v1 import CLAIM_WORKER_BYTES_MAX

from .clients import HandlerClients
from .engine import Engine, Options
from .executors import Execution, Handler, ThreadPool, run_on_loop
from .loops import run_in_background, run_loop
from .process_pool import ProcessPool
from .router import Middleware, Router
from .weights import QueueWeights

DEADLINE_SECONDS = 5.0
"""Retry deadline of the worker's requests. It is short, so that the engine regains control often."""


class _TypedDecorator[P](Protocol):
    def __call__[R](self, function: Callable[[Task[P]], R], /) -> Callable[[Task[P]], R]: ...


def default_name() -> str:
    """Return a name that differs between processes, which the store needs to isolate crashing tasks."""
    # Pod names differ at their end.
    return f"{socket.gethostname()}:{os.getpid()}".encode()[-CLAIM_WORKER_BYTES_MAX:].decode(errors="ignore")


class Worker:
    """Claims tasks and calls a handler for each.

    The handler's return value is the task's result, and an exception fails the attempt. Functions run in
    threads, or in processes if `processes` is set. Coroutines run on the application's event loop.

    `concurrency` defaults to 10, or to the number of usable CPUs with `processes`. `lease` overrides the
    tasks' lease duration. On shutdown, running tasks have `grace` seconds to finish before they are released.
    `wait` is the long-poll time of a claim, and `name` defaults to `HOST:PID`.

    `middleware` returns a context manager for each attempt, inside which the handler runs.

    `fail_unknown_kinds` fails a task without a handler at once, instead of leaving it to other workers for an
    hour.

    `SystemExit` also fails the attempt, as does a `Release` after the timeout. The log record of a failure
    has the attributes `queue`, `kind`, `task_id` and `attempt`.
    """

    def __init__(
        self,
        store: Store | AsyncStore | None = None,
        *,
        concurrency: int | None = None,
        processes: bool = False,
        lease: Seconds | None = None,
        wait: Seconds = 10,
        grace: Seconds = 25,
        name: str | None = None,
        middleware: Middleware | None = None,
        fail_unknown_kinds: bool = False,
    ) -> None:
        self._store = store or Store()
        self._processes = processes
        worker_name = (name or "").encode()[:CLAIM_WORKER_BYTES_MAX].decode(errors="ignore")
        if concurrency is None:
            concurrency = (os.process_cpu_count() or 1) if processes else 10
        self._options = Options(
            concurrency=positive("concurrency", concurrency),
            lease=lease_ms(lease) / 1_000 or None,
            wait=milliseconds(wait) / 1_000,
            grace=milliseconds(grace) / 1_000,
            name=worker_name,
        )
        self._router = Router(middleware, fail_unknown_kinds=fail_unknown_kinds)
        self._engine: Engine | None = None
        self._weights: dict[str, float] = {}
        self._stop: Future[None] = Future()

    @overload
    def handler[H: Handler](
        self, queue: str, *, kind: str | None = None, weight: float | None = None
    ) -> Callable[[H], H]: ...
    @overload
    def handler[P](
        self, queue: TypedQueue[P], *, kind: str | None = None, weight: float | None = None
    ) -> _TypedDecorator[P]: ...
    def handler(
        self, queue: str | TypedQueue, *, kind: str | None = None, weight: float | None = None
    ) -> Any:
        """Register the decorated function as the handler of a queue, or of one kind of task in it.

        `kind` defaults to that of a typed queue. A handler without a kind is the queue's fallback.
        Queues share the worker by weight: while both have tasks, `weight=3` gets three times as many as 1.
        """
        typed = TypedQueue(queue) if isinstance(queue, str) else queue
        name, routed_kind = typed.name, typed.defaults.get("kind", "") if kind is None else kind
        if weight is not None and not 0 < weight < float("inf"):
            raise ValueError(f"the weight of queue {name} must be greater than 0, but is {weight}")

        def add[H: Handler](function: H) -> H:
            self._router.add(typed, routed_kind, function)
            self._weights[name] = weight or self._weights.get(name, 1)
            return function

        return add

    def handler_for(self, task: Task) -> Handler:
        """Return the function that the worker would call with this task."""
        return self._router.find(task)

    @property
    def is_healthy(self) -> bool:
        """Whether the worker is running, and the store has responded recently or all slots are busy."""
        engine = self._engine
        return engine is not None and engine.is_healthy

    def run(self) -> None:
        """Run until SIGTERM or Ctrl-C, then shut down gracefully. A second signal exits immediately.

        With `processes`, the whole process group may be signalled, as systemd does. Subprocesses that
        handlers have started then get the signal too.

        On another thread, it runs until `stop`. On a daemon thread, it also shuts down when the program ends.
        """
        is_main = threading.current_thread() is threading.main_thread()  # Other threads get no signals.
        numbers = (signal.SIGTERM, signal.SIGINT) if is_main else ()
        before = {number: signal.getsignal(number) for number in numbers}

        def stop(number: int, _: FrameType | None) -> None:
            signal.signal(number, signal.SIG_DFL)
            self.stop()

        for number in before:
            signal.signal(number, stop)
        try:
            run_loop(self.serve())
        finally:
            for number, handler in before.items():
                signal.signal(number, handler or signal.SIG_DFL)

    def stop(self) -> None:
        """Begin a graceful shutdown. Safe to call from any thread."""
        if not self._stop.done():
            self._stop.set_result(None)

    async def serve(self) -> None:
        """Run inside an asyncio application, until `stop` is called or this is cancelled."""
        handlers = self._router.handlers.values()
        if not handlers:
            raise ValueError("the worker has no handler: decorate a function with @worker.handler(queue)")
        loop = asyncio.get_running_loop()
        functions = [one for one in handlers if not inspect.iscoroutinefunction(one)]
        pool = (
            ProcessPool(self._options.concurrency)
            if self._processes
            else ThreadPool(self._options.concurrency)
        )
        if functions and isinstance(pool, ProcessPool):
            # Fail at startup if a handler cannot be pickled, rather than on every task.
            pickle.dumps(functions)

        clients = HandlerClients(self._store)

        def start(task: Task) -> Execution:
            task._clients = clients
            handler = self.handler_for(task)
            if inspect.iscoroutinefunction(handler):
                return run_on_loop(loop, handler, task)
            return pool.run(handler, task)

        store = AsyncStore(**asdict(self._store.settings), deadline=DEADLINE_SECONDS)
        # The event loop starts coroutines immediately, so queuing would exceed the concurrency limit.
        queued = pool.queued if len(functions) == len(handlers) else 0
        options = replace(self._options, queued=queued, name=self._options.name or default_name())
        self._engine = engine = Engine(store, start, QueueWeights(self._weights), options, self._stop)

        async def work() -> None:
            # Leases must be renewed even while a test has frozen the clock.
            asyncio.get_running_loop().time = clock.monotonic  # type: ignore[method-assign]
            try:
                if functions and isinstance(pool, ProcessPool):
                    await pool.start()
                await engine.run()
            finally:
                pool.close()

        working = asyncio.wrap_future(run_in_background(work, self.stop))
        try:
            await asyncio.shield(working)
        except asyncio.CancelledError:
            self.stop()
            await working
            raise
        finally:
            self._stop, self._engine = Future(), None
            await clients.close()
