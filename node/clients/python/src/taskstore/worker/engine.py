"""Claims tasks, renews their leases while handlers run, and settles them.

The engine has its own thread and event loop, so a blocking handler cannot delay a lease renewal.

```text
claim ─▶ wait for a slot ──▶ handler runs ─ended────────────▶ settle
               │                 │  ├─lease lost──▶ cancel ─▶ nothing: another worker gets the task
               │                 │  ├─cancelled───▶ cancel ─▶ renew until it ends, then release
               │                 │  ├─timeout─────▶ cancel ─▶ settle if it ends before its lease
               │                 │  └─grace over──▶ cancel ─▶ settle if it ended after all, else release
               │                 └─ renew after each third of the lease
               └─ no slot soon, or its queue or group is paused ─▶ release
```
"""

import asyncio
import logging
import math
from collections import deque
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple

from taskstore import clock
from taskstore.client.store import AsyncStore
from taskstore.errors import BatchError, StoreError
from taskstore.protocol.wire import new_id
from taskstore.task import Complete, Outcome, Release, Task
from taskstore.v1 import CLAIM_TASKS_MAX

from .batcher import is_transient
from .executors import Execution, outcome_of_error
from .failures import log_failure, timeout_error
from .leases import CHECK_SECONDS, HeldLease, LeaseKeeper, set_deadline
from .pauses import GroupPauses, pause_seconds
from .prefetch import WAIT_SECONDS, PrefetchBuffer
from .settler import RETRY_SECONDS, Settler
from .weights import QueueWeights

log = logging.getLogger("taskstore")

LAST_CLAIM_SECONDS = 0.25
"""How long shutdown waits for a claim in flight. One that returns tasks usually responds sooner."""
CLEANUP_SECONDS = 2.0
"""How long cancelled handlers get to clean up."""
POLL_SECONDS = 0.25
"""How often to check for overdue prefetched tasks, long-running handlers and new progress."""
SHORT_LEASE_SECONDS = 12 * POLL_SECONDS
"""Tasks with a shorter lease are supervised from the start."""
HEALTH_SECONDS = 20.0
"""How long a claim's response may be overdue in a healthy worker. It covers a failover."""


@dataclass(frozen=True, kw_only=True)
class Options:
    """Worker options, with durations in seconds."""

    concurrency: int
    lease: float | None
    wait: float
    grace: float
    name: str
    queued: int = 0
    """Extra tasks queued in the executor, so that it can start the next one without delay."""


class ActiveTask(NamedTuple):
    """A task whose handler has been submitted."""

    task: Task
    run: Execution
    progress: str
    """The task's progress when the handler started."""
    sent: float
    """When the claim was sent, on the monotonic clock."""
    started: float


class Engine:
    """One run of a worker, from start to shutdown."""

    def __init__(
        self,
        store: AsyncStore,
        start: Callable[[Task], Execution],
        weights: QueueWeights,
        options: Options,
        stop: Future[None],
    ) -> None:
        self._store = store
        self._pauses = GroupPauses(start, has_queue=options.queued > 0)
        self._weights = weights
        self._options = options
        self._stop = stop
        self._settler = Settler(store)
        self._leases = LeaseKeeper(store, options.lease)
        self._unsupervised: dict[Future[Outcome], ActiveTask] = {}
        """Handlers that just started. Most finish before their lease needs renewing."""
        self._supervised: dict[Future[Outcome], ActiveTask] = {}
        self._ended: deque[Future[Outcome]] = deque()
        self._wakeup_pending = False
        self._background: set[asyncio.Task[None]] = set()
        self._running = 0
        """Occupied slots."""
        self._buffer: PrefetchBuffer[tuple[Task, float, float]] = PrefetchBuffer()
        """Each task with the monotonic times at which its claim was first and last sent."""
        self._has_capacity = asyncio.Event()
        self._open_claim: Callable[..., Coroutine[Any, Any, list[Task]]] | None = None
        """Repeats the claim that has no response yet."""
        self._has_connected = False
        self._waiting_since = math.inf
        """When that claim was first sent."""

    @property
    def is_healthy(self) -> bool:
        """Whether the store responds to claims, or none is needed. Any thread may read this."""
        is_overdue = clock.monotonic() - self._waiting_since > self._options.wait + HEALTH_SECONDS
        is_busy = self._running >= self._options.concurrency or self._stop.done()
        return self._has_connected and (is_busy or not is_overdue)

    async def run(self) -> None:
        """Process tasks until stopped, then finish or release the running ones."""
        self._loop = loop = asyncio.get_running_loop()
        self._grace_expired: asyncio.Future[None] = loop.create_future()
        self._fatal_error: asyncio.Future[None] = loop.create_future()
        claiming = asyncio.create_task(self._claim())
        maintenance = {asyncio.create_task(self._maintain()), asyncio.create_task(self._check())}
        log.info("worker %s started on queues %s", self._options.name, ", ".join(self._weights.order()))
        ends = {asyncio.wrap_future(self._stop), claiming, self._fatal_error}
        ended, _ = await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        await asyncio.wait({claiming}, timeout=LAST_CLAIM_SECONDS)
        claiming.cancel()
        await asyncio.wait({claiming})
        self._release_overdue(float("inf"))
        self._supervise_all(float("inf"))
        self._spawn(self._settler.flush())
        self._spawn(self._release_open_claim())
        if self._running:
            log.info(
                "shutting down; %d running tasks have %.0f s to finish", self._running, self._options.grace
            )
        last = clock.monotonic() + self._options.grace
        while self._background and (left := last - clock.monotonic()) > 0:
            await asyncio.wait(self._background, timeout=left)
        self._grace_expired.set_result(None)
        self._settler.retry_transient = False
        while self._background:
            await asyncio.wait(self._background)
        for work in maintenance:
            work.cancel()
        await asyncio.wait(maintenance)
        await self._store.close()
        for end in ended:
            end.result()
        for end in ends:
            end.cancel()

    async def _claim(self) -> None:
        """Keep claiming tasks for the free slots."""
        claim_id = new_id()
        while not self._stop.done():
            capacity = min(self._capacity(), CLAIM_TASKS_MAX)
            if not capacity:
                self._has_capacity.clear()
                await self._has_capacity.wait()
                continue
            sent = clock.monotonic()
            self._waiting_since = first_sent = min(self._waiting_since, sent)
            self._open_claim = partial(
                self._store.claim,
                self._weights.order(),
                claim_id=claim_id,
                max_tasks=capacity,
                lease=self._options.lease,
                worker=self._options.name,
            )
            try:
                # The first claim does not wait, so that an idle worker becomes healthy at once.
                tasks = await self._open_claim(wait=self._options.wait if self._has_connected else 0)
            except StoreError as error:
                if not is_transient(error):
                    raise
                # The retry reuses the claim id, so it recovers tasks from a lost response.
                log.warning("failed to claim tasks: %s", error)
                await asyncio.sleep(RETRY_SECONDS)
                continue
            claim_id, self._open_claim = new_id(), None
            self._has_connected, self._waiting_since = True, math.inf
            for task in tasks:
                if task.timeout:
                    set_deadline(task, clock.monotonic() + task.timeout)
            self._weights.record(task.queue for task in tasks)
            lease = min((task.lease for task in tasks), default=0)
            self._buffer.add([(task, first_sent, sent) for task in tasks], capacity, sent, lease)
            self._fill_slots()
            if not tasks and self._options.wait == 0:
                await asyncio.sleep(RETRY_SECONDS)

    async def _release_open_claim(self) -> None:
        """Release the tasks that an interrupted claim may have leased. Repeating the claim returns them."""
        if self._open_claim is not None:
            with suppress(StoreError, BatchError):  # Their leases will expire.
                await self._store.settle([(task, Release()) for task in await self._open_claim(wait=0)])

    def _capacity(self) -> int:
        return self._buffer.capacity(self._options.concurrency - self._running)

    def _fill_slots(self) -> None:
        slots = self._options.concurrency + self._options.queued
        while self._buffer and self._running < slots:
            for task, first_sent, sent in self._buffer.take(slots - self._running):
                self._running += 1
                try:
                    self._start_handler(task, first_sent, sent)
                except BaseException as error:  # This error stops the worker.
                    self._abort(error)

    def _free_slot(self) -> None:
        self._running -= 1
        self._buffer.ended()
        self._fill_slots()
        if self._capacity():
            self._has_capacity.set()

    async def _maintain(self) -> None:
        while True:
            await asyncio.sleep(POLL_SECONDS)
            now = clock.monotonic()
            self._release_overdue(now)
            self._supervise_all(now - POLL_SECONDS)
            self._leases.report_progress(now)

    async def _check(self) -> None:
        """Keep asking which leases may have ended, and release the paused tasks that have not started."""
        while True:
            await asyncio.sleep(CHECK_SECONDS)
            # A task that was claimed just now has most likely finished before the response.
            recent = clock.monotonic() - POLL_SECONDS
            tasks = [work.task for work in self._supervised.values() if work.started < recent]
            tasks += [task for task, _, sent in self._buffer if sent < recent]
            ended, paused = await self._store.check_leases(tasks)
            self._leases.renew_now(ended)
            if paused:
                self._release_unstarted(paused)

    def _release_unstarted(self, task_ids: set[str]) -> None:
        for task, *_ in self._buffer.remove(lambda item: item[0].id in task_ids):
            self._settler.put(task, Release())
        for work in [*self._supervised.values(), *self._unsupervised.values()]:
            if work.task.id in task_ids:
                work.run.withdraw()
        if self._capacity():
            self._has_capacity.set()

    def _release_overdue(self, now: float) -> None:
        for task, *_ in self._buffer.overdue(now):
            self._settler.put(task, Release())

    def _spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        work = asyncio.create_task(coroutine)
        self._background.add(work)
        work.add_done_callback(self._on_task_done)

    def _on_task_done(self, work: asyncio.Task[None]) -> None:
        self._background.discard(work)
        error = work.exception()
        if error is not None:
            self._abort(error)

    def _abort(self, error: BaseException) -> None:
        """Stop the worker with this error."""
        if not self._fatal_error.done():
            self._fatal_error.set_exception(error)

    def _start_handler(self, task: Task, first_sent: float, sent: float) -> None:
        progress = task.progress
        run = self._pauses.start(task, first_sent)
        if run is None:
            self._running -= 1
            self._settler.put(task, Release())
            return
        work = ActiveTask(task, run, progress, sent, clock.monotonic())
        if task.lease < SHORT_LEASE_SECONDS:
            self._spawn(self._supervise(work))
        else:
            self._unsupervised[work.run.ended] = work
            work.run.ended.add_done_callback(self._on_handler_done)

    def _on_handler_done(self, ended: Future[Outcome]) -> None:
        """Record a finished handler, from its thread. One wakeup of the event loop covers many."""
        self._ended.append(ended)
        if not self._wakeup_pending:
            self._wakeup_pending = True
            with suppress(RuntimeError):  # The event loop has already closed.
                self._loop.call_soon_threadsafe(self._settle_finished)

    def _settle_finished(self) -> None:
        """Settle the tasks that finished before they needed supervision."""
        self._wakeup_pending = False
        while self._ended:
            work = self._unsupervised.pop(self._ended.popleft(), None)
            if work is None:
                continue
            if (
                work.task.progress != work.progress
                or work.run.ended.cancelled()
                or work.run.ended.exception()
                or pause_seconds(work.task, work.run.ended.result())
            ):
                self._spawn(self._supervise(work))
                continue
            self._free_slot()
            self._settler.put(work.task, work.run.ended.result())

    def _supervise_all(self, started: float) -> None:
        """Start supervising the handlers that have been running since `started`."""
        for ended, work in list(self._unsupervised.items()):
            if work.started > started:
                break
            del self._unsupervised[ended]
            self._spawn(self._supervise(work))

    async def _supervise(self, work: ActiveTask) -> None:
        self._supervised[work.run.ended] = work
        try:
            await self._renew_and_settle(work)
        finally:
            del self._supervised[work.run.ended]
            self._pauses.finish(work.run)

    async def _renew_and_settle(self, work: ActiveTask) -> None:
        """Renew a task's lease until its handler finishes, then settle it."""
        task, run, progress, sent, started = work
        ended: asyncio.Future[Outcome] = asyncio.wrap_future(run.ended)
        # Release the task if no thread has picked it up by then.
        overdue = self._loop.call_later(
            started + WAIT_SECONDS - clock.monotonic(), self._withdraw_overdue, run
        )
        lease = HeldLease(task, started, progress)
        lost = asyncio.create_task(self._leases.keep(lease, sent, run.cancel))
        try:
            await _wait_any(ended, lost, self._grace_expired)
            if not ended.done():
                task.cancelled = True
                run.cancel()
                if lost.done():
                    if task.timed_out:
                        log_failure(task, timeout_error(task))
                    else:
                        log.warning("task %s: lease lost; cancelling its handler", task.id)
                    await self._hold_slot(work, ended)
                    return
                await asyncio.wait({ended}, timeout=CLEANUP_SECONDS)
        finally:
            overdue.cancel()
            lost.cancel()
            ended.cancel()
            self._free_slot()
        outcome = Release() if ended.cancelled() or lease.is_stopping else ended.result()
        if task.timed_out and not lease.is_stopping and isinstance(outcome, Release):
            # A release uses no attempt, so the task would time out forever.
            outcome = outcome_of_error(task, timeout_error(task))
        if not isinstance(outcome, Complete):
            await self._leases.save_progress(lease)
        await self._settler.settle(task, outcome)

    async def _hold_slot(self, work: ActiveTask, ended: asyncio.Future[Outcome]) -> None:
        """Keep the slot while a cancelled handler still runs. Abandon one that outlives its timeout."""
        task = work.task
        left = max(work.started + task.timeout - clock.monotonic(), 0) + CLEANUP_SECONDS
        if await _wait_any(ended, self._grace_expired, seconds=left if task.timeout else None):
            return
        log.error("task %s: its handler is still running after its timeout", task.id)
        while not work.run.abandon():
            if await _wait_any(ended, self._grace_expired, seconds=POLL_SECONDS):
                return

    def _withdraw_overdue(self, run: Execution) -> None:
        if run.withdraw():
            self._buffer.reset()


async def _wait_any(*ends: asyncio.Future[Any], seconds: float | None = None) -> bool:
    """Wait up to `seconds` for any of the futures, and return whether one is done."""
    done, _ = await asyncio.wait(ends, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
    return bool(done)
