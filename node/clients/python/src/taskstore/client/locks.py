"""Locks: the lease on a record, extended for as long as a block takes."""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from typing import TYPE_CHECKING, Any

from taskstore.errors import LeaseLostError, StoreError, TaskNotFoundError

from .records import Lease, RecordCalls

if TYPE_CHECKING:
    from taskstore.transport.retry import Flow

    from .store import AsyncStore, Store

log = logging.getLogger("taskstore")

REST_SECONDS = 1.0
"""Pause after an extend that failed."""


class _Held:
    """The state of a lock, and the steps that both clients carry out for it."""

    lease: Lease
    """Proves to `put`, `delete` and `write` that the lock is held."""

    def __init__(self, store: RecordCalls, key: str, length: float, options: dict[str, Any]) -> None:
        self._store = store
        self._key = key
        self._length = length
        self._options = {**options, "lease": length}

    @property
    def is_lost(self) -> bool:
        """True once the lock is lost, or will be within a tenth of its lease: stop what it protects.

        That needs no answer of the store, so it holds also while the store cannot be reached.
        """
        return self._is_refused or time.monotonic() >= self._limit

    def _take(self) -> Flow[None]:
        self.lease, asked = yield from self._store._take(self._key, **self._options)
        self._is_refused = False
        self._count_from(asked)

    def _count_from(self, asked: float) -> None:
        """Note that the lease began anew, not before this moment."""
        self._due = asked + self._length / 3
        self._limit = asked + self._length * 0.9

    def _extend(self, lease: Lease) -> Flow[None]:
        asked = time.monotonic()
        yield from RecordCalls.extend_lease(self._store, lease, self._length, deadline=self._limit - asked)
        if not self.is_lost:  # The block may know already.
            self._count_from(asked)

    def _pause(self) -> float:
        """Return the time until the next extend."""
        return max(self._due - time.monotonic(), 0)

    def _not_extended(self, error: StoreError) -> None:
        log.warning("the lock %s could not be extended: %s", self._key, error)
        self._is_refused = isinstance(error, LeaseLostError | TaskNotFoundError)
        self._due = min(time.monotonic() + min(REST_SECONDS, self._length / 10), self._limit)

    def _release(self, raised: object) -> Flow[None]:
        """End the lease. Raise no error that would hide the one with which the block has ended."""
        if self.is_lost:
            if raised is None:
                raise LeaseLostError("LEASE_LOST", f"the lock {self._key} was lost before its block ended")
            return
        try:
            yield from RecordCalls.release_lease(self._store, self.lease)
        except StoreError as error:
            if raised is None:
                raise
            log.warning("the lock %s could not be released: %s", self._key, error)


class Lock(_Held):
    """A lock for `with`, made by `Store.lock`."""

    _store: Store

    def __enter__(self) -> Lock:
        self._store.run(self._take())
        self._is_over = threading.Event()
        threading.Thread(target=self._keep, args=(self.lease, self._is_over), daemon=True).start()
        return self

    def _keep(self, lease: Lease, is_over: threading.Event) -> None:
        while not is_over.wait(self._pause()) and not self.is_lost:
            try:
                self._store.run(self._extend(lease))
            except StoreError as error:
                if not is_over.is_set():
                    self._not_extended(error)
        if not is_over.is_set():
            log.warning("the lock %s is lost", self._key)

    def __exit__(self, _: object, raised: object, __: object) -> None:
        self._is_over.set()
        self._store.run(self._release(raised))


class AsyncLock(_Held):
    """A lock for `async with`, made by `AsyncStore.lock`."""

    _store: AsyncStore

    async def __aenter__(self) -> AsyncLock:
        await self._store.run(self._take())
        self._keeping = asyncio.create_task(self._keep())
        return self

    async def _keep(self) -> None:
        while True:
            await asyncio.sleep(self._pause())
            if self.is_lost:
                return log.warning("the lock %s is lost", self._key)
            try:
                await self._store.run(self._extend(self.lease))
            except StoreError as error:
                self._not_extended(error)

    async def __aexit__(self, _: object, raised: object, __: object) -> None:
        self._keeping.cancel()
        await self._store.run(self._release(raised))
