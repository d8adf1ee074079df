"""Tells the store how tasks have ended, until it has answered."""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING

from taskstore.errors import LeaseLostError, StoreError, TaskNotFoundError
from taskstore.task import Complete, Failure, Outcome, Task

from .batcher import TEMPORARY, Outbox

if TYPE_CHECKING:
    from taskstore.client.store import AsyncStore

log = logging.getLogger("taskstore")

REST_SECONDS = 1.0
"""Pause after a request that failed."""
LOST = (LeaseLostError, TaskNotFoundError)
"""Errors after which another worker may have the task."""
REFUSED_AS_SUCH = frozenset({"INVALID_FIELD", "TOO_LARGE"})
"""Reasons for which the store refuses the same content each time."""


class Settles:
    """The outcomes of tasks, on their way to the store in batches."""

    is_patient = True
    """Whether a store that cannot be reached is asked again."""

    def __init__(self, store: AsyncStore) -> None:
        self._store = store
        self._outbox = Outbox(self._send)
        self._refused: set[asyncio.Task[None]] = set()

    async def _send(self, outcomes: list[tuple[Task, Outcome]]) -> list[None]:
        await self._store.settle(outcomes)
        return [None] * len(outcomes)

    def put(self, task: Task, outcome: Outcome) -> None:
        """Settle a task without waiting for the store."""
        self._outbox.put((task, outcome), self._again)

    def _again(self, item: tuple[Task, Outcome]) -> None:
        step = asyncio.create_task(self.settle(*item))
        self._refused.add(step)
        step.add_done_callback(self._refused.discard)

    async def sent(self) -> None:
        """Wait until the store has answered for all."""
        await self._outbox.sent()
        while self._refused:
            await asyncio.wait(self._refused)

    async def settle(self, task: Task, outcome: Outcome) -> None:
        """Settle a task, and wait until the store has answered. No lease ends while it has no leader."""
        refused: Failure | None = None
        while True:
            try:
                return await self._outbox.add((task, refused or outcome))
            except LOST as error:
                return log.warning("the outcome of task %s is dropped: %s", task.id, error)
            except StoreError as error:
                is_temporary = error.reason in TEMPORARY
                if refused or (is_temporary and not self.is_patient):
                    return log.error("task %s could not be settled: %s", task.id, error)
                if is_temporary:
                    await asyncio.sleep(REST_SECONDS)
                else:
                    # The attempt fails, with the reason for people to read. After a result that the store
                    # never takes, another attempt would repeat the work in vain.
                    is_in_vain = isinstance(outcome, Complete) and error.reason in REFUSED_AS_SUCH
                    refused = Failure(str(error), discard=is_in_vain)
