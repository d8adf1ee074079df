"""Shared clients and record helpers."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import cache

from taskstore import clock
from taskstore.client.batching import batches
from taskstore.client.records import Delete, Effect, Position, Put, Record, Unchanged, Written
from taskstore.client.store import AsyncStore, Store
from taskstore.errors import ConflictError, OutcomeUnknownError, StoreError, UnavailableError
from taskstore.transport.retry import Flow, Request, Retrier

from .url import StoreUrl

FAIL_FAST_SECONDS = 1.5
"""Covers the delays of Celery's default publish retry policy."""

KEYS_MAX = 100
"""Keys per read."""

EFFECTS_MAX = 1_000
"""Records per transaction."""


@cache
def store(address: StoreUrl) -> Store:
    """Return the client shared by all threads."""
    return Store(**dict(address.store), deadline=address.deadline)


class BrokerStore(Store):
    """A client with a circuit breaker: after a call has used up its deadline, the next ones fail at once.

    Celery retries a failed publish, and each retry would otherwise wait for a full deadline again.
    """

    _outage: tuple[float, StoreError] | None = None

    def run[T](self, flow: Flow[T]) -> T:
        """Run an operation, unless one has just failed."""
        if self._outage and clock.monotonic() < self._outage[0]:
            raise UnavailableError("UNREACHABLE", self._outage[1].detail)
        try:
            return super().run(flow)
        except (UnavailableError, OutcomeUnknownError) as error:
            if error.reason != "QUOTA":
                self._outage = clock.monotonic() + FAIL_FAST_SECONDS, error
            raise

    def ping(self, seconds: float) -> None:
        """Send a small read, and retry it for `seconds` whatever the client's deadline."""
        retrier = Retrier(self.settings.urls, seconds, self.settings.token_file)
        self.run(retrier.send(Request("GET", f"{self._base}/queues", query={"page_size": 1}, mutates=False)))


@cache
def broker_store(address: StoreUrl) -> BrokerStore:
    """Return the client shared by all broker connections."""
    return BrokerStore(**dict(address.store), deadline=address.deadline)


def background_store(address: StoreUrl) -> AsyncStore:
    """Return a client for the background event loop."""
    return AsyncStore(**dict(address.store), deadline=address.deadline)


@contextmanager
def ignore_permission_denied() -> Iterator[None]:
    """Skip the rest of the block if the caller is authenticated but lacks a permission."""
    try:
        yield
    except StoreError as error:
        if error.reason != "NOT_ALLOWED":
            raise


def values(store: Store, keys: Sequence[str]) -> dict[str, bytes]:
    """Return the values of the records that exist."""
    found: dict[str, bytes] = {}
    for start in range(0, len(keys), KEYS_MAX):
        found |= _read_values(store, keys[start : start + KEYS_MAX])
    return found


def _read_values(store: Store, keys: Sequence[str]) -> dict[str, bytes]:
    """Read records, in several requests if their values do not fit in one response."""
    try:
        response = store.run(store._post("/records:get", {"keys": keys}))
    except StoreError as error:
        if error.reason != "TOO_LARGE" or len(keys) == 1:
            raise
        half = len(keys) // 2
        return _read_values(store, keys[:half]) | _read_values(store, keys[half:])
    return {record.key: record.value for record in map(Record.read, response["records"])}


def write_if(store: Store, when: Sequence[Unchanged], *effects: Effect) -> Written | None:
    """Apply the effects, or return None if a record has changed. A leased record is an error."""
    try:
        return store.write(*effects, when=when)
    except ConflictError as error:
        if error.reason == "LEASE_HELD":
            raise
        return None


def wait_for_change(store: Store, after: Position, wait: float) -> Position:
    """Wait up to `wait` seconds for a record to change, and return the next position."""
    try:
        return store.changes(after, wait=wait)[1]
    except StoreError as error:
        if error.reason != "COMPACTED":
            raise
        return store.position(after.prefix)


def remove(store: Store, prefix: str) -> list[str]:
    """Delete all records under a prefix, and return their keys."""
    keys = [record.key for record in store.records(prefix)]
    for start in range(0, len(keys), EFFECTS_MAX):
        store.write(*map(Delete, keys[start : start + EFFECTS_MAX]))
    return keys


def expire(store: Store, keys: Sequence[str], seconds: float) -> None:
    """Set a TTL on the records that exist."""
    found = list(values(store, keys).items())
    sizes = [len(key.encode()) + len(value) for key, value in found]
    for batch in batches(([item] for item in range(len(found))), sizes):
        store.write(*(Put(*found[item], seconds) for item in batch))
