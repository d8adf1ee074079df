"""Lock behaviour while the store is unreachable."""

import asyncio
import os
import signal
import time
from collections.abc import Callable
from types import SimpleNamespace

import pytest
from conftest import LEASE, Member, until

from taskstore import AsyncStore, LeaseLostError, Store
from taskstore.client import locks

LONG_LEASE = 3_600.0


def silence(member: Member) -> None:
    """Make a member accept requests but never respond, as in a network partition."""
    os.kill(member.process.pid, signal.SIGSTOP)


@pytest.fixture
def near_the_end(monkeypatch: pytest.MonkeyPatch) -> Callable[[], None]:
    """Freezes the lock clock at a time when no long lease of this test has expired."""
    moment = time.monotonic() + 0.99 * LONG_LEASE
    return lambda: monkeypatch.setattr(locks, "clock", SimpleNamespace(monotonic=lambda: moment))


def test_holder_knows_that_its_lock_is_lost_before_the_lease_ends(
    own_member: Member, near_the_end: Callable[[], None]
) -> None:
    store = Store(own_member.endpoint)
    with pytest.raises(LeaseLostError), store.lock("leader", lease=LONG_LEASE) as lock:  # noqa: PT012
        silence(own_member)
        assert not lock.is_lost
        near_the_end()
        assert lock.is_lost
    store.close()


def test_async_lock_is_lost_before_the_lease_ends(
    own_member: Member, near_the_end: Callable[[], None]
) -> None:
    async def hold() -> None:
        async with AsyncStore(own_member.endpoint) as store, store.lock("leader", lease=LONG_LEASE) as lock:
            silence(own_member)
            assert not lock.is_lost
            near_the_end()
            assert lock.is_lost

    with pytest.raises(LeaseLostError):
        asyncio.run(hold())


def test_lost_lock_stays_lost_when_the_store_recovers(
    own_member: Member, caplog: pytest.LogCaptureFixture
) -> None:
    store = Store(own_member.endpoint)
    said: Callable[[], bool] = lambda: "lock leader was lost" in caplog.messages  # noqa: E731
    with pytest.raises(LeaseLostError), store.lock("leader", lease=LEASE) as lock:  # noqa: PT012
        silence(own_member)
        until(said)
        os.kill(own_member.process.pid, signal.SIGCONT)
        store.put("other", "The store answers.")
        assert lock.is_lost
    store.close()
