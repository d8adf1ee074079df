"""Gathers what the tasks of a worker have to say to the store, and sends it in batches."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Generic, TypeVar

from taskstore.errors import BatchError, StoreError

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

I = TypeVar("I")  # noqa: E741
R = TypeVar("R")

LINGER_SECONDS = 0.005
"""Pause after a batch, so that more items go into the next. Many small requests cost much time."""
TRANSIENT_REASONS = frozenset(
    {"NO_LEADER", "NOT_READY", "OUTCOME_UNKNOWN", "QUOTA", "UNREACHABLE", "WRONG_INCARNATION"}
)


class Batcher(Generic[I, R]):
    """Sends items in batches: what comes while one is on its way goes into the next."""

    def __init__(self, send: Callable[[list[I]], Awaitable[Sequence[R]]]) -> None:
        self._send = send
        self._waiting: list[tuple[I, asyncio.Future[R] | Callable[[I], object]]] = []
        self._sending: asyncio.Task[None] | None = None

    async def add(self, item: I) -> R:
        """Send an item. Return its own result, or raise its own error."""
        waiter: asyncio.Future[R] = asyncio.get_running_loop().create_future()
        self.put(item, waiter)
        return await waiter

    def put(self, item: I, waiter: asyncio.Future[R] | Callable[[I], object]) -> None:
        """Send an item. A future gets its result or error; a function gets the item after an error."""
        self._waiting.append((item, waiter))
        if self._sending is None:
            self._sending = asyncio.create_task(self._send_all())

    async def flush(self) -> None:
        """Wait until all items are sent."""
        while self._sending is not None:
            await asyncio.wait({self._sending})

    async def _send_all(self) -> None:
        while self._waiting:
            batch, self._waiting = self._waiting, []
            results = await self._results([item for item, _ in batch])
            for (item, waiter), result in zip(batch, results, strict=True):
                if not isinstance(waiter, asyncio.Future):
                    if isinstance(result, StoreError):
                        waiter(item)
                elif waiter.cancelled():
                    continue
                elif isinstance(result, StoreError):
                    waiter.set_exception(result)
                else:
                    waiter.set_result(result)
            await asyncio.sleep(LINGER_SECONDS)
        self._sending = None

    async def _results(self, items: list[I]) -> Sequence[R | StoreError]:
        try:
            return await self._send(items)
        except BatchError as error:
            return error.results
        except StoreError as error:
            if len(items) == 1 or error.reason in TRANSIENT_REASONS:
                return [error] * len(items)
            # The store refuses a whole batch for a single malformed item, such as a result that is too large.
            return [result for item in items for result in await self._results([item])]
