"""Batches a worker's settles and lease renewals."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from taskstore.errors import ApiVersionError, BatchError, StoreError

LINGER_SECONDS = 0.005
"""Delay after each batch, so that the next one is larger."""
TRANSIENT_REASONS = frozenset(
    {"NO_LEADER", "NOT_READY", "OUTCOME_UNKNOWN", "QUOTA", "UNREACHABLE", "WRONG_INCARNATION"}
)


def is_transient(error: StoreError) -> bool:
    """Return whether the same request may succeed later, such as after a failover or a rolling update."""
    return error.reason in TRANSIENT_REASONS or isinstance(error, ApiVersionError)


class Batcher[T, R]:
    """Sends items in batches. Items added while a batch is in flight go into the next one."""

    def __init__(self, send: Callable[[list[T]], Awaitable[Sequence[R]]]) -> None:
        self._send = send
        self._waiting: list[tuple[T, asyncio.Future[R] | Callable[[T], object]]] = []
        self._sending: asyncio.Task[None] | None = None

    async def add(self, item: T) -> R:
        """Send an item, and return its result or raise its error."""
        waiter: asyncio.Future[R] = asyncio.get_running_loop().create_future()
        self.put(item, waiter)
        return await waiter

    def put(self, item: T, waiter: asyncio.Future[R] | Callable[[T], object]) -> None:
        """Queue an item. A future receives its result; a callback receives the item only if it failed."""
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

    async def _results(self, items: list[T]) -> Sequence[R | StoreError]:
        try:
            return await self._send(items)
        except BatchError as error:
            return error.results
        except StoreError as error:
            if len(items) == 1 or is_transient(error):
                return [error] * len(items)
            # One malformed item, such as an oversized result, fails the whole batch, so isolate it.
            return [result for item in items for result in await self._results([item])]
