import asyncio
import threading
import time

import pytest
from conftest import LEASE, TIMEOUT, Member, until

from taskstore import (
    Add,
    AsyncStore,
    Complete,
    ConflictError,
    Create,
    Delete,
    LeaseLostError,
    NewTask,
    Position,
    Put,
    Settle,
    Store,
    Unchanged,
)
from taskstore.client.records import Effect
from taskstore.client.watch import Watch


def test_compare_and_swap(store: Store) -> None:
    assert store.record("users/ada") is None
    first = store.put("users/ada", {"name": "Ada"}, revision=0)
    found = store.record("users/ada")
    assert found is not None
    assert (found.json, found.revision, found.expires, found.lease_token) == ({"name": "Ada"}, first, None, 0)
    with pytest.raises(ConflictError, match=f"record users/ada has revision {first}") as conflict:
        store.put("users/ada", b"\x00", revision=0)
    assert [record.revision for record in conflict.value.found] == [first]
    second = store.put("users/ada", b"\x00", revision=first, ttl=3600)
    assert second > first
    store.put("users/grace", 1)
    assert [record.value for record in store.records("users/")] == [b"\x00", b"1"]
    assert [record.key for record in store.records("users/", descending=True, limit=1)] == ["users/grace"]
    store.delete("users/ada")
    assert store.record("users/ada") is None
    with pytest.raises(ConflictError, match="there is no record users/ada"):
        store.delete("users/ada", revision=second)


def test_counter_respects_its_maximum(store: Store) -> None:
    assert [store.add("sms/ada é", maximum=2, ttl=60) for _ in range(2)] == [1, 2]
    with pytest.raises(ConflictError, match="record sms/ada é would exceed 2"):
        store.add("sms/ada é", maximum=2)
    assert store.add("sms/ada é", -5) == -3


def test_transaction_is_atomic(store: Store) -> None:
    store.create("mail", id="old")
    [old] = store.claim("mail")
    effects: list[Effect] = [
        Put("order/7", {"apples": 2}),
        Add("orders"),
        Delete("order/6"),
        Create("mail", NewTask("new", id="new")),
        Settle(old, Complete("sent")),
    ]
    missing = store.try_write(*effects, when=[old, Unchanged("order/7", 1 << 50)])
    assert (missing.done, missing.found) == (False, [])
    assert store.record("order/7") is None
    done = store.write(*effects, when=[old, Unchanged("order/7", 0)])
    assert (done.done, done.added) == (True, [1])
    assert (store.result("old"), store.get("new").payload) == ("sent", "new")
    with pytest.raises(LeaseLostError):
        store.write(Put("order/8", 1), when=[old])


def test_changes_are_long_polled_in_order(store: Store) -> None:
    start = Position("settings/", store.put("settings/a", 1))
    change = threading.Timer(0.3, lambda: store.write(Put("settings/b", 2), Delete("settings/a")))
    change.start()
    changes, after = store.changes(start, wait=60)
    change.join()
    assert {(change.record.key, change.removed) for change in changes} == {
        ("settings/a", True),
        ("settings/b", False),
    }
    assert store.changes(after) == ([], after)


def test_watch_shows_the_records_as_they_are(store: Store) -> None:
    store.put("settings/a", 1)
    store.put("other", 1)
    seen = store.watch("settings/")
    assert list(next(seen)) == ["settings/a"]
    change = threading.Timer(0.3, lambda: store.write(Put("settings/b", 2), Delete("settings/a")))
    change.start()
    assert {key: record.json for key, record in next(seen).items()} == {"settings/b": 2}
    change.join()


def test_watch_for_asyncio(member: Member, namespace: str) -> None:
    async def play() -> None:
        async with AsyncStore(member.endpoint, namespace=namespace) as store:
            changes = asyncio.create_task(store.put("settings/a", 1))
            seen: list[str] = []
            async for records in store.watch("settings/"):
                seen = list(records)
                if seen:
                    break
            assert seen == ["settings/a"]
            await changes

    asyncio.run(play())


def test_watch_relists_after_compaction(store: Store) -> None:
    store.put("settings/a", 1)
    watch = Watch(store, "settings/")
    watch.after = Position("settings/", 1)  # A position that the store has compacted.
    assert list(store.run(watch.newest())) == ["settings/a"]
    assert watch.after.revision > 1


def test_value_under_a_lock_can_stay_for_the_next_holder(store: Store) -> None:
    for last in (None, 1):
        with store.lock("leader", ephemeral=False) as lock:
            found = store.record("leader")
            assert found is not None
            assert found.json == last
            store.put("leader", 1, lease=lock.lease)


def test_lock_is_mutually_exclusive(store: Store) -> None:
    inside: list[int] = []
    is_refused = threading.Event()

    def count(number: int) -> None:
        with store.lock("nightly", lease=LEASE) as lock:
            inside.append(number)
            assert inside == [number]
            assert is_refused.wait(TIMEOUT)
            time.sleep(0.1 if number else LEASE + 1)
            store.put("last", number, lease=None)
            assert not lock.is_lost
            inside.remove(number)

    threads = [threading.Thread(target=count, args=(number,)) for number in range(3)]
    for thread in threads:
        thread.start()
    until(lambda: inside)
    with pytest.raises(ConflictError, match="record nightly is leased by"), store.lock("nightly", wait=0):
        pass
    is_refused.set()
    for thread in threads:
        thread.join(TIMEOUT)
    assert store.record("nightly") is None, "nothing is left of a lock"


def test_lost_lock_is_noticed_and_fences_its_holder(store: Store) -> None:
    with pytest.raises(LeaseLostError, match="lock leader was lost before its block ended"):  # noqa: PT012
        with store.lock("leader", lease=LEASE) as lock:
            store.put("leader", "me", lease=lock.lease)
            with pytest.raises(ConflictError):
                store.put("leader", "somebody else")
            store.release_lease(lock.lease)
            until(lambda: lock.is_lost)
            with pytest.raises(LeaseLostError):
                store.put("leader", "me", lease=lock.lease)


def test_lock_does_not_hide_the_error_of_its_block(store: Store) -> None:
    with pytest.raises(ValueError, match="no apples"):  # noqa: PT012
        with store.lock("leader") as lock:
            store.release_lease(lock.lease)
            raise ValueError("no apples")


def test_locks_for_asyncio(member: Member, namespace: str) -> None:
    async def count(store: AsyncStore, inside: list[int], seconds: float) -> None:
        async with store.lock("nightly", lease=LEASE) as lock:
            inside.append(1)
            await asyncio.sleep(seconds)
            assert (inside, lock.is_lost) == ([1], False)
            inside.clear()

    async def play() -> None:
        async with AsyncStore(member.endpoint, namespace=namespace) as store:
            inside: list[int] = []
            await asyncio.gather(*(count(store, inside, seconds) for seconds in (LEASE + 1, 0.1, 0.1)))

    asyncio.run(play())
