"""Renews the leases of running tasks, reports their progress, and notices cancellations and timeouts."""

import asyncio
import logging
import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace

from taskstore import clock
from taskstore.client.store import AsyncStore
from taskstore.errors import StoreError
from taskstore.task import Task

from .batcher import Batcher, is_transient
from .settler import LEASE_LOST_ERRORS, RETRY_SECONDS

log = logging.getLogger("taskstore")

CHECK_SECONDS = 1.0
"""Interval of lease checks, and the shortest one between a task's progress reports."""
TIMEOUT_MARGIN_SECONDS_MAX = 1.0


def set_deadline(task: Task, end: float) -> None:
    """Time the handler out before the store ends the attempt at `end`, so that its outcome still counts."""
    task.deadline = min(task.deadline, end - min(task.timeout / 10, TIMEOUT_MARGIN_SECONDS_MAX))


@dataclass(eq=False)
class HeldLease:
    """The lease of a running task. Times are on the monotonic clock."""

    task: Task
    started: float
    progress: str
    """The last progress that the store has responded to."""
    reported: float = -math.inf
    is_stopping: bool = False
    """The task is a cancelled step. Its workflow waits while the lease is renewed."""
    is_due: asyncio.Event = field(default_factory=asyncio.Event)

    def has_progress_due(self, now: float) -> bool:
        """Return whether there is new progress that may be sent now."""
        is_new = self.task.progress != self.progress and not self.is_stopping
        return is_new and now - self.reported >= CHECK_SECONDS


class LeaseKeeper:
    """Keeps a worker's leases, with batched requests."""

    def __init__(self, store: AsyncStore, seconds: float | None) -> None:
        self._store = store
        self._seconds = seconds
        self._extends = Batcher(self._extend)
        self._held: set[HeldLease] = set()

    def renew_now(self, task_ids: set[str]) -> None:
        """Renew these tasks' leases early, to find out whether they have ended."""
        for lease in self._held:
            if lease.task.id in task_ids and not lease.is_stopping:
                lease.is_due.set()

    def report_progress(self, now: float) -> None:
        """Renew the leases of the tasks that have new progress."""
        for lease in self._held:
            if lease.has_progress_due(now):
                lease.is_due.set()

    async def save_progress(self, lease: HeldLease) -> None:
        """Send the final progress. If this fails, the next attempt resumes from an earlier one."""
        if lease.task.progress != lease.progress and not lease.is_stopping:
            with suppress(StoreError):
                await self._extends.add(lease.task)

    async def keep(self, lease: HeldLease, sent: float, cancel: Callable[[], object]) -> None:
        """Renew a lease after each third of its duration, and return once it is lost.

        `cancel` stops the handler, at its timeout or if the task is a cancelled step.
        Time is measured from when the request was sent, so a long-polled claim may be renewed at once.
        """
        task = lease.task
        end = lease.started + task.lease

        def time_out() -> None:
            task.deadline = min(task.deadline, clock.monotonic())  # A timer can fire slightly early.
            cancel()

        self._held.add(lease)
        try:
            while True:
                # Align renewals of equal leases, so that one request covers them all.
                tick = max(task.lease / 12, 0.001)  # The lease can be 0 at the task's timeout.
                due = (sent + task.lease / 3) // tick * tick
                with _timer(due, lease.is_due.set), _timer(task.deadline, time_out):
                    await lease.is_due.wait()
                    now = clock.monotonic()
                    try:
                        await asyncio.wait_for(self._renew(lease, now), end - now)
                    except TimeoutError:
                        return
                    except LEASE_LOST_ERRORS as error:
                        if "cancelled" not in error.facts:
                            return
                        sent, end = now, now + task.lease
                        if not lease.is_stopping:
                            log.info("task %s was cancelled; stopping its handler", task.id)
                            lease.is_stopping = task.cancelled = True
                            cancel()
                    except StoreError as error:
                        # The lease remains valid until it expires, so keep trying.
                        log.warning("failed to renew the lease of task %s: %s", task.id, error)
                        await asyncio.sleep(min(RETRY_SECONDS, end - clock.monotonic()))
                    else:
                        sent, end = now, now + task.lease
                    lease.is_due.clear()
        finally:
            self._held.remove(lease)

    async def _renew(self, lease: HeldLease, now: float) -> None:
        task = lease.task
        has_progress = lease.has_progress_due(now)
        request = replace(task, progress=task.progress if has_progress else "")
        try:
            granted = await self._extends.add(request)
        except StoreError as error:
            if not has_progress or is_transient(error) or isinstance(error, LEASE_LOST_ERRORS):
                raise
            log.warning("dropping the progress of task %s: %s", task.id, error)
            granted = await self._extends.add(replace(task, progress=""))
        if has_progress:
            lease.progress, lease.reported = request.progress, now
        if task.timeout and granted < task.lease and now + granted < task.deadline:
            # The attempt ends sooner than expected, because the claim's response was late.
            set_deadline(task, now + granted)
        task.lease = granted

    async def _extend(self, tasks: list[Task]) -> list[float]:
        if len(tasks) == 1:
            return [await self._store.extend(tasks[0], self._seconds)]
        return await self._store.extend_many(tasks, self._seconds)


@contextmanager
def _timer(when: float, callback: Callable[[], object]) -> Iterator[None]:
    timer = asyncio.get_running_loop().call_later(when - clock.monotonic(), callback)
    try:
        yield
    finally:
        timer.cancel()
