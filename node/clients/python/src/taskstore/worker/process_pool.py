"""Handlers in processes, so that Python uses all processors.

```text
worker ──handler and task──▶ process ──outcome──▶ worker
   ├─ while tasks take milliseconds, the next ones are sent ahead, and taken back if one takes longer
   └─ stop: a word, then SIGTERM ──▶ SystemExit in the handler ──5 s──▶ SIGKILL
```

A service manager may send SIGTERM to all processes of a worker at once. Without the word a process goes on,
since the worker decides how long running tasks may take.
"""

from __future__ import annotations

import asyncio
import pickle
from collections import deque
from functools import partial
from typing import TYPE_CHECKING

from taskstore.task import Failure, Release

from .executors import Execution, Handler, running_future
from .process import PREFETCH_MAX, PREFETCH_SECONDS, Job, Process

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from taskstore.task import Task


class ProcessPool:
    """Processes that are used again. All of this runs on the event loop of the engine."""

    def __init__(self, count: int) -> None:
        self._count = count
        self.queued = count * max(PREFETCH_MAX, 1)
        self._processes: list[Process] = []
        self._starting: Process | None = None
        self._waiting: deque[Job] = deque()
        """Tasks that no process has."""
        self._dispatch_pending = self._check_pending = self._is_closed = False
        self._background: set[asyncio.Task[None]] = set()

    async def start(self) -> None:
        """Start a process. Raise an error if it cannot import the program."""
        self._starting = process = Process()
        try:
            await asyncio.to_thread(process.start)
            await process.connect(self._dispatch_soon, self._on_exit)
        finally:
            self._starting = None
        self._processes.append(process)
        self._dispatch_soon()

    def run(self, handler: Handler, task: Task) -> Execution:
        """Run a handler in a process."""
        job = Job(pickle.dumps((handler, task)), running_future())
        self._waiting.append(job)
        self._dispatch_soon()
        return Execution(job.ended, withdraw=partial(self._withdraw, job), cancel=partial(self._cancel, job))

    def _dispatch_soon(self) -> None:
        """Deal once for all tasks of this round of the event loop."""
        if not self._dispatch_pending:
            self._dispatch_pending = True
            asyncio.get_running_loop().call_soon(self._dispatch)

    def _dispatch(self) -> None:
        """Give waiting tasks to the processes that have the fewest. Start another one if all are busy."""
        self._dispatch_pending = False
        while self._waiting and (free := [process for process in self._processes if process.has_capacity]):
            min(free, key=lambda process: len(process.jobs)).add(self._waiting.popleft())
        for process in self._processes:
            process.send()
        alive = sum(not process.is_stopped for process in self._processes)
        if self._waiting and self._starting is None and alive < self._count:
            self._spawn(self._start_for_waiting())
        if not self._check_pending and any(len(process.jobs) > 1 for process in self._processes):
            self._check_pending = True
            asyncio.get_running_loop().call_later(PREFETCH_SECONDS, self._check_stalled)

    def _check_stalled(self) -> None:
        """Take back the tasks that wait for a handler that takes longer than those before."""
        self._check_pending = False
        for process in self._processes:
            if process.is_stalled():
                self._requeue(process)
        self._dispatch_soon()

    def _requeue(self, process: Process) -> None:
        self._waiting.extendleft(reversed(process.revoke_prefetched()))

    async def _start_for_waiting(self) -> None:
        try:
            await self.start()
        except Exception as error:
            if self._waiting:  # The worker ends with this error.
                self._waiting.popleft().ended.set_exception(error)

    def _spawn(self, coroutine: Coroutine[None, None, None]) -> None:
        task = asyncio.ensure_future(coroutine)
        self._background.add(task)
        task.add_done_callback(self._background.discard)

    def _owner(self, job: Job) -> Process | None:
        return next((process for process in self._processes if job in process.jobs), None)

    def _withdraw(self, job: Job) -> bool:
        """Give a task up if its handler has not begun."""
        owner = self._owner(job)
        if owner:
            self._requeue(owner)
            self._dispatch_soon()
        if job not in self._waiting:
            return False
        self._waiting.remove(job)
        job.ended.set_result(Release())
        return True

    def _cancel(self, job: Job) -> None:
        """Give a task up, if need be with the process that runs its handler."""
        owner = self._owner(job)
        if not self._withdraw(job) and owner:
            owner.stop()

    def _on_exit(self, process: Process) -> None:
        """Note that a process has ended, or will soon."""
        self._processes.remove(process)
        if not self._is_closed:
            self._requeue(process)
            self._dispatch_soon()
            self._spawn(self._fail_jobs(process))

    async def _fail_jobs(self, process: Process) -> None:
        """End the task that a process had with it."""
        code = await asyncio.wrap_future(process.exit_code)
        for job in process.jobs:
            failure = Failure(f"the process of the handler ended with exit code {code}")
            job.ended.set_result(Release() if process.is_stopped else failure)

    def close(self) -> None:
        """End all processes."""
        self._is_closed = True
        if self._starting:
            self._starting.stop()
        for process in self._processes:
            process.stop()
            process.disconnect()
