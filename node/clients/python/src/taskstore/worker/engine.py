"""Claims tasks, extends their leases while handlers run, and settles them.

The engine has a thread and an event loop of its own, so no handler can keep a lease from being extended.

```text
claim ─▶ wait for a place ─▶ handler runs ─ended────────────▶ settle
               │                 │  ├─lease lost──▶ cancel ─▶ nothing: another worker gets the task
               │                 │  └─time is up──▶ cancel ─▶ settle if it ended after all, else release
               │                 └─ extend after each third of the lease
               └─ no place soon ─▶ release
```
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import deque
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple

from taskstore.errors import StoreError
from taskstore.protocol.wire import new_id
from taskstore.task import Complete, Outcome, Release, Task
from taskstore.v1 import CLAIM_TASKS_MAX

from .batcher import TEMPORARY, Outbox
from .prefetch import WAIT_SECONDS, Reserve
from .settler import LOST, REST_SECONDS, Settles

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Mapping
    from concurrent.futures import Future

    from taskstore.client.store import AsyncStore

    from .executors import Run
    from .weights import Turns

log = logging.getLogger("taskstore")

LAST_CLAIM_SECONDS = 0.25
"""How long a stop waits for the answer of a claim. An answer with tasks comes sooner."""
CLEANUP_SECONDS = 2.0
"""How long cancelled handlers may still end by themselves when the worker stops."""
LOOK_SECONDS = 0.25
"""How often the worker looks for claimed tasks that wait for too long, and for handlers that go on."""
SHORT_LEASE_SECONDS = 12 * LOOK_SECONDS
"""A lease that is shorter is looked after at once."""


@dataclass(frozen=True, kw_only=True)
class Options:
    """How a worker works. Times are in seconds."""

    concurrency: int
    lease: float
    wait: float
    grace: float
    name: str
    queued: int = 0
    """Tasks for which a thread may wait, so that it goes on with the next one at once."""


class Work(NamedTuple):
    """A task with its handler."""

    task: Task
    run: Run
    progress: str
    """The progress of the task when the handler began."""
    sent: float
    """When the claim was sent, on the monotonic clock."""
    begun: float


class Engine:
    """One worker, from its start to its stop."""

    def __init__(
        self,
        store: AsyncStore,
        runs: Mapping[str, Callable[[Task], Run]],
        turns: Turns,
        options: Options,
        stop: Future[None],
    ) -> None:
        self._store = store
        self._runs = runs
        self._turns = turns
        self._options = options
        self._stop = stop
        self._settles = Settles(store)
        self._extends = Outbox(self._extend)
        self._short: dict[Future[Outcome], Work] = {}
        """Handlers that have begun a moment ago. Most end before anything has to be done for their lease."""
        self._ended: deque[Future[Outcome]] = deque()
        self._is_told = False
        self._working: set[asyncio.Task[None]] = set()
        self._running = 0
        """Places that are taken, because a handler has not ended."""
        self._reserve: Reserve[tuple[Task, float]] = Reserve()
        """Each task with the time at which its claim was sent, on the monotonic clock."""
        self._has_room = asyncio.Event()

    async def run(self) -> None:
        """Work until the stop, and then until the running tasks are finished or released."""
        self._loop = loop = asyncio.get_running_loop()
        self._time_is_up: asyncio.Future[None] = loop.create_future()
        self._broken: asyncio.Future[None] = loop.create_future()
        claiming = asyncio.create_task(self._claim())
        returning = asyncio.create_task(self._return_late())
        log.info("%s does the tasks of %s", self._options.name, ", ".join(self._runs))
        ends = {asyncio.wrap_future(self._stop), claiming, self._broken}
        ended, _ = await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        await asyncio.wait({claiming}, timeout=LAST_CLAIM_SECONDS)
        claiming.cancel()
        returning.cancel()
        await asyncio.wait({claiming, returning})
        self._give_back(float("inf"))
        self._look_after_all(float("inf"))
        self._keep(self._settles.sent())
        if self._running:
            log.info("stopping; %d tasks may take %.0f s more", self._running, self._options.grace)
        last = time.monotonic() + self._options.grace
        while self._working and (left := last - time.monotonic()) > 0:
            await asyncio.wait(self._working, timeout=left)
        self._time_is_up.set_result(None)
        self._settles.is_patient = False
        while self._working:
            await asyncio.wait(self._working)
        await self._store.close()
        for end in ended:
            end.result()
        for end in ends:
            end.cancel()

    async def _claim(self) -> None:
        """Claim as many tasks as there are free places, again and again."""
        claim_id = new_id()
        while not self._stop.done():
            room = min(self._room(), CLAIM_TASKS_MAX)
            if not room:
                self._has_room.clear()
                await self._has_room.wait()
                continue
            sent = time.monotonic()
            try:
                tasks = await self._store.claim(
                    self._turns.order(),
                    claim_id=claim_id,
                    tasks_max=room,
                    wait=self._options.wait,
                    lease=self._options.lease,
                    worker=self._options.name,
                )
            except StoreError as error:
                if error.reason not in TEMPORARY:
                    raise
                # The next claim has the same id, so it gets what an unanswered one may have got.
                log.warning("no tasks could be claimed: %s", error)
                await asyncio.sleep(REST_SECONDS)
                continue
            claim_id = new_id()
            self._turns.took(task.queue for task in tasks)
            lease = min((task.lease for task in tasks), default=0)
            self._reserve.add([(task, sent) for task in tasks], room, sent, lease)
            self._start()
            if not tasks and self._options.wait == 0:
                await asyncio.sleep(REST_SECONDS)

    def _room(self) -> int:
        return self._reserve.room(self._options.concurrency - self._running)

    def _start(self) -> None:
        for task, sent in self._reserve.take(
            self._options.concurrency + self._options.queued - self._running
        ):
            self._running += 1
            try:
                self._begin(task, sent)
            except BaseException as error:  # The worker ends with this error.
                self._break(error)

    def _leave(self) -> None:
        """Free the place of a handler that has ended."""
        self._running -= 1
        self._reserve.ended()
        self._start()
        if self._room():
            self._has_room.set()

    async def _return_late(self) -> None:
        while True:
            await asyncio.sleep(LOOK_SECONDS)
            now = time.monotonic()
            self._give_back(now)
            self._look_after_all(now - LOOK_SECONDS)

    def _give_back(self, now: float) -> None:
        """Release the tasks that have waited for too long."""
        for task, _ in self._reserve.late(now):
            self._settles.put(task, Release())

    def _keep(self, steps: Coroutine[Any, Any, None]) -> None:
        work = asyncio.create_task(steps)
        self._working.add(work)
        work.add_done_callback(self._forget)

    def _forget(self, work: asyncio.Task[None]) -> None:
        self._working.discard(work)
        error = work.exception()
        if error is not None:
            self._break(error)

    def _break(self, error: BaseException) -> None:
        """End the worker with this error."""
        if not self._broken.done():
            self._broken.set_exception(error)

    def _begin(self, task: Task, sent: float) -> None:
        """Start the handler of a task."""
        progress = task.progress
        work = Work(task, self._runs[task.queue](task), progress, sent, time.monotonic())
        if task.lease < SHORT_LEASE_SECONDS:
            self._keep(self._look_after(work))
        else:
            self._short[work.run.ended] = work
            work.run.ended.add_done_callback(self._tell)

    def _tell(self, ended: Future[Outcome]) -> None:
        """Note the end of a handler, in its own thread. One word to the event loop is enough for many."""
        self._ended.append(ended)
        if not self._is_told:
            self._is_told = True
            with suppress(RuntimeError):  # The worker has ended before the handler.
                self._loop.call_soon_threadsafe(self._finish_all)

    def _finish_all(self) -> None:
        """Settle the tasks whose handlers have ended soon."""
        self._is_told = False
        while self._ended:
            work = self._short.pop(self._ended.popleft(), None)
            if work is None:
                continue
            if (
                work.task.progress != work.progress
                or work.run.ended.cancelled()
                or work.run.ended.exception()
            ):
                self._keep(self._look_after(work))
                continue
            self._leave()
            self._settles.put(work.task, work.run.ended.result())

    def _look_after_all(self, begun: float) -> None:
        """Look after the handlers that go on since this time."""
        for ended, work in list(self._short.items()):
            if work.begun > begun:
                break
            del self._short[ended]
            self._keep(self._look_after(work))

    async def _look_after(self, work: Work) -> None:
        """Keep the lease of a task until its handler has ended, and settle it."""
        task, run, progress, sent, begun = work
        ended: asyncio.Future[Outcome] = asyncio.wrap_future(run.ended)
        # A task that no thread has begun by then is released.
        late = self._loop.call_later(begun + WAIT_SECONDS - time.monotonic(), self._give_up_late, run)
        lost = asyncio.create_task(self._hold(task, sent, begun))
        try:
            await _first(ended, lost, self._time_is_up)
            if not ended.done():
                task.cancelled = True
                run.cancel()
                if lost.done():
                    log.warning("task %s: the lease is lost, so its handler is cancelled", task.id)
                    await self._keep_place(work, ended)
                    return
                await asyncio.wait({ended}, timeout=CLEANUP_SECONDS)
        finally:
            late.cancel()
            lost.cancel()
            ended.cancel()
            self._leave()
        outcome = Release() if ended.cancelled() else ended.result()
        if task.progress != progress and not isinstance(outcome, Complete):
            # The next attempt goes on from there. Without an answer, it begins where this one has begun.
            with suppress(StoreError):
                await self._extends.add(task)
        await self._settles.settle(task, outcome)

    async def _keep_place(self, work: Work, ended: asyncio.Future[Outcome]) -> None:
        """Wait for as long as a cancelled handler goes on. One that outlasts its longest run hangs."""
        task = work.task
        left = max(work.begun + task.run_max - time.monotonic(), 0) + CLEANUP_SECONDS
        if await _first(ended, self._time_is_up, seconds=left if task.run_max else None):
            return
        log.error("task %s: its handler hangs, and goes on after its longest run", task.id)
        while not work.run.abandon():
            if await _first(ended, self._time_is_up, seconds=LOOK_SECONDS):
                return

    def _give_up_late(self, run: Run) -> None:
        if run.leave():
            self._reserve.slow_down()

    async def _hold(self, task: Task, sent: float, begun: float) -> None:
        """Extend the lease after every third of its length, counted from when the request was sent.

        After a claim that waited longer than that, extend at once. Return once the lease is lost.
        """
        end = begun + task.lease
        while True:
            # Leases of one length are due at the same moments, so that one request extends them all.
            moments = max(task.lease / 12, 0.001)  # Nothing may be left at the end of the longest run.
            due = (sent + task.lease / 3) // moments * moments
            await asyncio.sleep(due - time.monotonic())
            asked = time.monotonic()
            try:
                task.lease = await asyncio.wait_for(self._extends.add(task), end - asked)
            except (*LOST, asyncio.TimeoutError):
                return
            except StoreError as error:
                # Whatever the error, the lease is held until it expires.
                log.warning("the lease of task %s could not be extended: %s", task.id, error)
                await asyncio.sleep(min(REST_SECONDS, end - time.monotonic()))
            else:
                sent, end = asked, asked + task.lease

    async def _extend(self, tasks: list[Task]) -> list[float]:
        if len(tasks) == 1:
            return [await self._store.extend(tasks[0], self._options.lease)]
        return await self._store.extend_many(tasks, self._options.lease)


async def _first(*ends: asyncio.Future[Any], seconds: float | None = None) -> bool:
    """Wait until one of these is done, for `seconds` at most. Return whether one is."""
    done, _ = await asyncio.wait(ends, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
    return bool(done)
