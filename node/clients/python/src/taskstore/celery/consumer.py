"""Claims, renews and settles a channel's tasks in the background.

All state belongs to the background event loop. The public methods are safe to call from any thread.
"""

import asyncio
import logging
import os
from collections import deque
from collections.abc import Callable, Coroutine, Iterable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple

from taskstore import clock
from taskstore.errors import BatchError, StoreError
from taskstore.protocol.wire import new_id
from taskstore.task import Complete, Failure, Outcome, Release, Task
from taskstore.v1 import CLAIM_QUEUES_MAX
from taskstore.worker.prefetch import PrefetchBuffer
from taskstore.worker.settler import LEASE_LOST_ERRORS, RETRY_SECONDS, Settler

from .background import background_loop, run_on
from .revocations import find_revoked
from .runtime import background_store
from .url import StoreUrl

log = logging.getLogger("taskstore")

WAIT_SECONDS = 20.0
"""Long-poll time of a claim."""
SUBSCRIBE_SECONDS = 0.01
"""Delay before the first claim. Kombu subscribes to queues one by one, and each change restarts claiming."""
TASKS_MAX = 100
"""Batch size without a prefetch limit."""
POLL_SECONDS = 0.25
"""How often to check for overdue prefetched tasks."""
LAST_CLAIM_SECONDS = 3.0
"""How long a stopping consumer tries to recover the tasks of its last claim."""
CLOSE_SECONDS = 10.0
"""How long `close` tries to release tasks. After that, their leases are left to expire."""


class Claim(NamedTuple):
    """An idempotent claim request: a retry returns the same tasks."""

    id: str
    queues: list[str]
    max_tasks: int


@dataclass(eq=False)
class Shard:
    """As many of a consumer's queues as one claim can name."""

    position: int
    queues: deque[str]
    open_claim: Claim | None = None
    """The claim in flight. If it is cancelled, the store may still have assigned tasks to it."""


class Consumer:
    """The tasks of one channel."""

    def __init__(
        self, address: StoreUrl, worker: str, on_tasks: Callable[[list[Task]], None], *, is_ordered: bool
    ) -> None:
        self._is_ordered = is_ordered
        """If true, earlier queues are drained first. Otherwise queues are served round-robin."""
        self._lease = address.lease
        self._worker = worker
        self._on_tasks = on_tasks
        self._process = os.getpid()
        self._loop = background_loop()
        self._store = background_store(address)
        self._shards: list[Shard] = []
        self._limit = 0
        self._held: dict[str, Task] = {}
        self.revoked: dict[str, object] = {}
        """The Celery id of each held task that is revoked, by task id. Any thread may read it."""
        self._buffer: PrefetchBuffer[Task] = PrefetchBuffer()
        """Claimed tasks held back by Celery's prefetch limit."""
        self._releasing: asyncio.Task[None] | None = None
        self._is_used: Callable[[str], bool] | None = None
        self._settler = Settler(self._store)
        self._claiming: asyncio.Task[None] | None = None
        self._heartbeat_task: asyncio.Task[None] | None = None
        self._may_claim = asyncio.Event()

    # Called from other threads. These do nothing in a forked process, as the tasks belong to the parent.

    def _run[T](self, work: Coroutine[Any, Any, T], seconds: float | None = None) -> T | None:
        if self._process != os.getpid():
            work.close()
            return None
        return run_on(self._loop, work, seconds)

    def consume(self, queues: Iterable[str]) -> None:
        """Replace the set of queues to claim from."""
        self._run(self._consume(list(queues)))

    def limit(self, count: int) -> None:
        """Limit the number of unacknowledged tasks. 0 means unlimited."""
        self._limit = count
        self._call_soon(self._may_claim.set)

    def take(self, queue: str) -> Task | None:
        """Claim one task without waiting."""
        return self._run(self._take(queue))

    def complete(self, tag: str) -> None:
        """Complete a task without waiting for the store."""
        self._call_soon(lambda: self._settle(tag, Complete()))

    def discard(self, tag: str, error: str) -> None:
        """Dead-letter a task without waiting for the store."""
        self._call_soon(lambda: self._settle(tag, Failure(error, discard=True)))

    def release(self, tag: str) -> None:
        """Release a task that was never delivered."""
        self._run(self._release([tag]))

    def requeue(self, tag: str) -> None:
        """Fail a task's attempt, so that one that always comes back is eventually dead-lettered."""
        with suppress(TimeoutError):  # The settler keeps trying.
            self._run(self._requeue(tag), CLOSE_SECONDS)

    def release_all(self) -> None:
        """Release all tasks."""
        self._run(self._release(None))

    def abandon(self, is_used: Callable[[str], bool]) -> None:
        """Stop claiming, and hold only the tasks whose messages are still in use.

        Celery drops a broken connection but continues its running tasks.
        """
        self._is_used = is_used
        self._call_soon(lambda: asyncio.ensure_future(self._abandon()))

    def close(self) -> None:
        """Flush pending outcomes, and release all other tasks."""
        try:
            self._run(self._close(), CLOSE_SECONDS)
        except (StoreError, TimeoutError) as error:
            log.warning(
                "failed to release tasks; they will be redelivered when their leases expire: %r", error
            )

    def _call_soon(self, step: Callable[[], object]) -> None:
        if self._process == os.getpid():
            self._loop.call_soon_threadsafe(step)

    # Everything below runs on the background event loop.

    async def _consume(self, queues: list[str]) -> None:
        if self._claiming is not None:
            self._claiming.cancel()
            await asyncio.wait({self._claiming})
            self._claiming = None
            await asyncio.gather(*map(self._release_last_claim, self._shards))
            await self._release([delivery_tag_of(task) for task in self._buffer.overdue(float("inf"))])
        starts = range(0, len(queues), CLAIM_QUEUES_MAX)
        self._shards = [Shard(start, deque(queues[start : start + CLAIM_QUEUES_MAX])) for start in starts]
        if queues:
            self._claiming = asyncio.create_task(self._claim_all())

    async def _release_last_claim(self, shard: Shard) -> None:
        """Release any tasks that the store assigned to the cancelled claim."""
        claim, shard.open_claim = shard.open_claim, None
        if claim is None:
            return
        try:
            tasks = await asyncio.wait_for(self._claim(claim, wait=0), LAST_CLAIM_SECONDS)
            await self._store.settle([(task, Release()) for task in tasks])
        except (TimeoutError, StoreError, BatchError) as error:
            log.warning("failed to release the tasks of a cancelled claim: %r", error)

    async def _claim(self, claim: Claim, wait: float) -> list[Task]:
        return await self._store.claim(
            claim.queues,
            claim_id=claim.id,
            max_tasks=claim.max_tasks,
            wait=wait,
            lease=self._lease,
            worker=self._worker,
        )

    async def _claim_all(self) -> None:
        """Keep claiming tasks up to the prefetch limit.

        Shards that may have tasks share the free capacity, one at a time. Each idle shard long-polls for a
        single task, so that all queues are watched and few tasks are claimed beyond the limit.
        """
        active = list(self._shards)
        polls: set[asyncio.Task[None]] = set()

        async def poll(shard: Shard) -> None:
            await self._claim_from(shard, 1, WAIT_SECONDS, may_prefetch=False)
            active.append(shard)
            self._may_claim.set()

        await asyncio.sleep(SUBSCRIBE_SECONDS)
        try:
            while True:
                capacity = min(self._buffer.capacity(self._free()), TASKS_MAX)
                if not capacity or not active:
                    self._may_claim.clear()
                    await self._may_claim.wait()
                    continue
                shard = min(active, key=lambda one: one.position) if self._is_ordered else active[0]
                active.remove(shard)
                wait = WAIT_SECONDS if len(self._shards) == 1 else 0
                if await self._claim_from(shard, capacity, wait) or wait:
                    active.append(shard)
                else:
                    polling = asyncio.create_task(poll(shard))
                    polls.add(polling)
                    polling.add_done_callback(polls.discard)
        finally:
            for polling in polls:
                polling.cancel()
            await asyncio.gather(*polls, return_exceptions=True)

    async def _claim_from(
        self, shard: Shard, max_tasks: int, wait: float, *, may_prefetch: bool = True
    ) -> bool:
        """Claim and deliver tasks, and return whether there were any."""
        claim = shard.open_claim = Claim(new_id(), list(shard.queues), max_tasks)
        while True:
            sent = clock.monotonic()
            try:
                tasks = await self._claim(claim, wait)
                self.revoked.update(await find_revoked(self._store, tasks))
                break
            except StoreError as error:
                # The retry reuses the claim id, so it recovers tasks from a lost response.
                log.warning("failed to claim tasks: %s", error)
                await asyncio.sleep(RETRY_SECONDS)
        shard.open_claim = None
        if tasks and not self._is_ordered and tasks[-1].queue in shard.queues:
            # The store serves the first queue that has tasks, so start after it next time.
            shard.queues.rotate(-1 - shard.queues.index(tasks[-1].queue))
        for task in tasks:
            self._hold(task)
        self._buffer.add(tasks, max_tasks, sent, self._lease)
        if not may_prefetch:
            self._buffer.reset()
        self._deliver()
        return bool(tasks)

    def _free(self) -> int:
        """Return how many more tasks Celery may receive."""
        if not self._limit:
            return TASKS_MAX
        return self._limit - len(self._held) + len(self._buffer)

    def _deliver(self) -> None:
        tasks = list(self._buffer.take(self._free()))
        if tasks:
            self._on_tasks(tasks)
        if self._buffer and self._releasing is None:
            self._releasing = asyncio.create_task(self._release_overdue())

    async def _release_overdue(self) -> None:
        """Release prefetched tasks that are stuck behind slow ones."""
        while self._buffer:
            await asyncio.sleep(POLL_SECONDS)
            for task in self._buffer.overdue(clock.monotonic()):
                self._settle(delivery_tag_of(task), Release())
        self._releasing = None

    async def _take(self, queue: str) -> Task | None:
        tasks = await self._claim(Claim(new_id(), [queue], 1), wait=0)
        for task in tasks:
            self._hold(task)
        return next(iter(tasks), None)

    def _hold(self, task: Task) -> None:
        self._held[delivery_tag_of(task)] = task
        if self._heartbeat_task is None:
            self._heartbeat_task = asyncio.create_task(self._heartbeat())

    def _drop(self, tag: str) -> Task | None:
        task = self._held.pop(tag, None)
        if task is not None:
            self.revoked.pop(task.id, None)
            self._buffer.ended()
            self._deliver()
        if self._buffer.capacity(self._free()):
            self._may_claim.set()
        return task

    async def _heartbeat(self) -> None:
        """Renew all leases after each third of their duration."""
        while self._held:
            await asyncio.sleep(self._lease / 3)
            if self._is_used is not None:
                await self._release([tag for tag in self._held if not self._is_used(tag)])
            held = dict(self._held)
            try:
                await self._store.extend_many(list(held.values()), self._lease)
            except BatchError as error:
                for (tag, task), result in zip(held.items(), error.results, strict=True):
                    if isinstance(result, LEASE_LOST_ERRORS) and self._drop(tag):
                        log.warning("task %s: lease lost; another worker may also run it", task.id)
            except StoreError as error:
                log.warning("failed to renew leases: %s", error)
        self._heartbeat_task = None

    def _settle(self, tag: str, outcome: Outcome) -> None:
        task = self._drop(tag)
        if task is None:
            return
        self._settler.put(task, outcome)

    async def _release(self, tags: list[str] | None) -> None:
        for tag in list(self._held) if tags is None else tags:
            self._settle(tag, Release())
        await self._settler.flush()

    async def _abandon(self) -> None:
        await self._consume([])
        if self._heartbeat_task is not None:
            await asyncio.wait({self._heartbeat_task})
        await self._settler.flush()
        await self._store.close()

    async def _requeue(self, tag: str) -> None:
        if task := self._held.get(tag):
            # One requeue is routine, so backoff starts with the second.
            retry_after = 0 if task.attempts <= 1 else None
            self._settle(tag, Failure("the consumer requeued the message", retry_after=retry_after))
            await self._settler.flush()

    async def _close(self) -> None:
        await self._consume([])
        await self._release(None)
        if self._heartbeat_task is not None:
            self._heartbeat_task.cancel()
        await self._store.close()


def delivery_tag_of(task: Task) -> str:
    """Return the delivery tag of a claimed task."""
    return f"{task.id}#{task.lease_token}"
