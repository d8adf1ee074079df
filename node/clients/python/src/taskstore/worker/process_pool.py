"""Runs handlers in a pool of processes, to use all CPUs.

```text
worker ──handler and task──▶ process ──progress, then outcome──▶ worker
   ├─ short tasks are prefetched, and revoked if one runs longer than expected
   └─ stop: close the ticket socket, then SIGTERM ──▶ SystemExit in the handler ──5 s──▶ SIGKILL
```

A service manager may send SIGTERM to all of a worker's processes at once. A handler process ignores it unless
the worker has closed its ticket socket, because the worker owns the grace period.
"""

import asyncio
import pickle
from collections import deque
from collections.abc import Coroutine
from functools import partial

from taskstore.task import Failure, Release, Task

from .child import PREFETCH_MAX
from .executors import Execution, Handler, running_future
from .failures import log_failure
from .process import PREFETCH_SECONDS, Job, Process


class ProcessPool:
    """A pool of reusable processes. All methods run on the engine's event loop."""

    def __init__(self, count: int) -> None:
        self._count = count
        self.queued = count * max(PREFETCH_MAX, 1)
        self._processes: list[Process] = []
        self._starting: Process | None = None
        self._waiting: deque[Job] = deque()
        """Jobs not yet assigned to a process."""
        self._dispatch_pending = self._check_pending = self._is_closed = False
        self._background: set[asyncio.Task[None]] = set()

    async def start(self) -> None:
        """Start a process. Raise an error if it cannot import the application."""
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
        job = Job(task, pickle.dumps((handler, task)), running_future())
        self._waiting.append(job)
        self._dispatch_soon()
        return Execution(job.ended, withdraw=partial(self._withdraw, job), cancel=partial(self._cancel, job))

    def _dispatch_soon(self) -> None:
        """Dispatch at most once per event loop iteration."""
        if not self._dispatch_pending:
            self._dispatch_pending = True
            asyncio.get_running_loop().call_soon(self._dispatch)

    def _dispatch(self) -> None:
        """Assign waiting jobs to the least loaded processes, and start another one if all are busy."""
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
        """Requeue the jobs that are stuck behind a slow handler."""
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
            if self._waiting:  # This error stops the worker.
                self._waiting.popleft().ended.set_exception(error)

    def _spawn(self, coroutine: Coroutine[None, None, None]) -> None:
        task = asyncio.ensure_future(coroutine)
        self._background.add(task)
        task.add_done_callback(self._background.discard)

    def _owner(self, job: Job) -> Process | None:
        return next((process for process in self._processes if job in process.jobs), None)

    def _withdraw(self, job: Job) -> bool:
        """Withdraw a job if its handler has not started."""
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
        """Withdraw a job, or stop the process that is running it."""
        owner = self._owner(job)
        if not self._withdraw(job) and owner:
            owner.stop()

    def _on_exit(self, process: Process) -> None:
        self._processes.remove(process)
        if not self._is_closed:
            self._requeue(process)
            self._dispatch_soon()
            self._spawn(self._fail_jobs(process))

    async def _fail_jobs(self, process: Process) -> None:
        """Settle the job that was running when its process exited."""
        code = await asyncio.wrap_future(process.exit_code)
        for job in process.jobs:
            if process.is_stopped:
                job.ended.set_result(Release())
            else:
                error = ChildProcessError(f"the handler process exited with code {code}")
                log_failure(job.task, error)
                job.ended.set_result(Failure(str(error)))

    def close(self) -> None:
        """Stop all processes."""
        self._is_closed = True
        if self._starting:
            self._starting.stop()
        for process in self._processes:
            process.stop()
            process.disconnect()
