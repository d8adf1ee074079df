"""Distributed locks: a record lease that is renewed for the duration of a block."""

import asyncio
import logging
import threading
from typing import Any

from taskstore import clock
from taskstore.errors import LeaseLostError, StoreError, TaskNotFoundError
from taskstore.transport.retry import Flow

from .records import Lease, RecordOperations
lazy from .store import AsyncStore, Store

log = logging.getLogger("taskstore")

RETRY_SECONDS = 1.0
"""Delay after a failed renewal."""


class _LockBase:
    """Lock state and logic shared by both clients."""

    lease: Lease
    """Pass this to `put`, `delete` and `write` to fence them."""

    def __init__(self, store: RecordOperations, key: str, length: float, options: dict[str, Any]) -> None:
        self._store = store
        self._key = key
        self._length = length
        self._options = {**options, "lease": length}

    @property
    def is_lost(self) -> bool:
        """True once the lock is lost or has under a tenth of its lease left. Stop the protected work then.

        This uses the local clock, so it also works while the store is unreachable.
        """
        return self._is_rejected or clock.monotonic() >= self._valid_until

    def _acquire(self) -> Flow[None]:
        self.lease, sent_at = yield from self._store._acquire(self._key, **self._options)
        self._is_rejected = False
        self._mark_extended(sent_at)

    def _mark_extended(self, sent_at: float) -> None:
        """Record that the lease was renewed no earlier than `sent_at`."""
        self._extend_at = sent_at + self._length / 3
        self._valid_until = sent_at + self._length * 0.9

    def _extend(self, lease: Lease) -> Flow[None]:
        sent_at = clock.monotonic()
        yield from RecordOperations.extend_lease(
            self._store, lease, self._length, deadline=self._valid_until - sent_at
        )
        if not self.is_lost:  # Once reported as lost, the lock stays lost.
            self._mark_extended(sent_at)

    def _until_next_extend(self) -> float:
        return max(self._extend_at - clock.monotonic(), 0)

    def _on_extend_error(self, error: StoreError) -> None:
        log.warning("failed to renew lock %s: %s", self._key, error)
        self._is_rejected = isinstance(error, LeaseLostError | TaskNotFoundError)
        self._extend_at = min(clock.monotonic() + min(RETRY_SECONDS, self._length / 10), self._valid_until)

    def _release(self, raised: object) -> Flow[None]:
        """Release the lease, without masking an exception from the block."""
        if self.is_lost:
            if raised is None:
                raise LeaseLostError("LEASE_LOST", f"lock {self._key} was lost before its block ended")
            return
        try:
            yield from RecordOperations.release_lease(self._store, self.lease)
        except StoreError as error:
            if raised is None:
                raise
            log.warning("failed to release lock %s: %s", self._key, error)


class Lock(_LockBase):
    """The context manager returned by `Store.lock`."""

    _store: Store

    def __enter__(self) -> Lock:
        self._store.run(self._acquire())
        self._released = threading.Event()
        threading.Thread(target=self._heartbeat, args=(self.lease, self._released), daemon=True).start()
        return self

    def _heartbeat(self, lease: Lease, released: threading.Event) -> None:
        while not released.wait(self._until_next_extend()) and not self.is_lost:
            try:
                self._store.run(self._extend(lease))
            except StoreError as error:
                if not released.is_set():
                    self._on_extend_error(error)
        if not released.is_set():
            log.warning("lock %s was lost", self._key)

    def __exit__(self, _: object, raised: object, __: object) -> None:
        self._released.set()
        self._store.run(self._release(raised))


class AsyncLock(_LockBase):
    """The async context manager returned by `AsyncStore.lock`."""

    _store: AsyncStore

    async def __aenter__(self) -> AsyncLock:
        await self._store.run(self._acquire())
        self._heartbeat_task = asyncio.create_task(self._heartbeat())
        return self

    async def _heartbeat(self) -> None:
        while True:
            await asyncio.sleep(self._until_next_extend())
            if self.is_lost:
                return log.warning("lock %s was lost", self._key)
            try:
                await self._store.run(self._extend(self.lease))
            except StoreError as error:
                self._on_extend_error(error)

    async def __aexit__(self, _: object, raised: object, __: object) -> None:
        self._heartbeat_task.cancel()
        await self._store.run(self._release(raised))
