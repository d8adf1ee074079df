"""Tells the store how tasks have ended, until it has answered."""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING

from taskstore.errors import LeaseLostError, StoreError, TaskNotFoundError
from taskstore.task import Complete, Failure, Outcome, Task

from .batcher import TRANSIENT_REASONS, Batcher

if TYPE_CHECKING:
    from taskstore.client.store import AsyncStore

log = logging.getLogger("taskstore")

RETRY_SECONDS = 1.0
"""Pause after a request that failed."""
LEASE_LOST_ERRORS = (LeaseLostError, TaskNotFoundError)
"""Errors after which another worker may have the task."""
PERMANENT_REASONS = frozenset({"INVALID_FIELD", "TOO_LARGE"})
"""Reasons for which the store refuses the same content each time."""


class Settler:
    """The outcomes of tasks, on their way to the store in batches."""

    retry_transient = True
    """Whether a store that cannot be reached is asked again."""

    def __init__(self, store: AsyncStore) -> None:
        self._store = store
        self._batcher = Batcher(self._send)
        self._retries: set[asyncio.Task[None]] = set()

    async def _send(self, outcomes: list[tuple[Task, Outcome]]) -> list[None]:
        await self._store.settle(outcomes)
        return [None] * len(outcomes)

    def put(self, task: Task, outcome: Outcome) -> None:
        """Settle a task without waiting for the store."""
        self._batcher.put((task, outcome), self._retry)

    def _retry(self, item: tuple[Task, Outcome]) -> None:
        step = asyncio.create_task(self.settle(*item))
        self._retries.add(step)
        step.add_done_callback(self._retries.discard)

    async def flush(self) -> None:
        """Wait until the store has answered for all."""
        await self._batcher.flush()
        while self._retries:
            await asyncio.wait(self._retries)

    async def settle(self, task: Task, outcome: Outcome) -> None:
        """Settle a task, and wait until the store has answered. No lease ends while it has no leader."""
        fallback: Failure | None = None
        while True:
            try:
                return await self._batcher.add((task, fallback or outcome))
            except LEASE_LOST_ERRORS as error:
                return log.warning("the outcome of task %s is dropped: %s", task.id, error)
            except StoreError as error:
                is_transient = error.reason in TRANSIENT_REASONS
                if fallback or (is_transient and not self.retry_transient):
                    return log.error("task %s could not be settled: %s", task.id, error)
                if is_transient:
                    await asyncio.sleep(RETRY_SECONDS)
                else:
                    # The attempt fails, with the reason for people to read. After a result that the store
                    # never takes, another attempt would repeat the work in vain.
                    is_permanent = isinstance(outcome, Complete) and error.reason in PERMANENT_REASONS
                    fallback = Failure(str(error), discard=is_permanent)
