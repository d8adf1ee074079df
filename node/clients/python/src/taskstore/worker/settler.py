"""Reports task outcomes to the store, with retries."""

import asyncio
import logging

from taskstore.client.store import AsyncStore
from taskstore.errors import LeaseLostError, StoreError, TaskNotFoundError
from taskstore.task import Complete, Failure, Outcome, Task

from .batcher import Batcher, is_transient
from .failures import log_failure, timeout_error

log = logging.getLogger("taskstore")

RETRY_SECONDS = 1.0
"""Delay after a failed request."""
LEASE_LOST_ERRORS = (LeaseLostError, TaskNotFoundError)
"""Errors after which another worker may hold the task."""
PERMANENT_REASONS = frozenset({"INVALID_FIELD", "TOO_LARGE"})
"""Rejections that a retry with the same content cannot fix."""


class Settler:
    """Settles tasks in batches."""

    retry_transient = True
    """Turned off at shutdown, so that an unreachable store does not block it."""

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
        """Wait until all pending outcomes are settled."""
        await self._batcher.flush()
        while self._retries:
            await asyncio.wait(self._retries)

    async def settle(self, task: Task, outcome: Outcome) -> None:
        """Settle a task and wait for the response. Retrying is safe, as leases pause without a leader."""
        fallback: Failure | None = None
        while True:
            try:
                return await self._batcher.add((task, fallback or outcome))
            except LEASE_LOST_ERRORS as error:
                if not task.timed_out:
                    log.warning("dropping the outcome of task %s: %s", task.id, error)
                elif not isinstance(fallback or outcome, Failure):
                    log_failure(task, timeout_error(task))
                return None
            except StoreError as error:
                if fallback or (is_transient(error) and not self.retry_transient):
                    return log.error("failed to settle task %s: %s", task.id, error)
                if is_transient(error):
                    await asyncio.sleep(RETRY_SECONDS)
                else:
                    # Fail the attempt with the rejection as its error. If the result can never be stored, a
                    # retry would only repeat the work, so discard the task.
                    is_permanent = isinstance(outcome, Complete) and error.reason in PERMANENT_REASONS
                    fallback = Failure(str(error), discard=is_permanent)
                    if not isinstance(outcome, Failure):
                        log_failure(task, error)
