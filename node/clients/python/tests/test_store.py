import asyncio
import datetime
import os
from typing import Any

import pytest
from conftest import Member

from taskstore import (
    AsyncStore,
    BatchError,
    Complete,
    DuplicateError,
    Failure,
    LeaseLostError,
    NewTask,
    Release,
    Store,
    StoreError,
    TaskFailedError,
    TaskNotFoundError,
)


@pytest.mark.parametrize(
    "payload",
    [
        None,
        {"to": "Ada é 🦀", "copies": [1, 2.5, None, True]},
        "text",
        0,
        [],
        b"\x00\xffbytes",
        {os.fsdecode(b"caf\xe9.txt"): os.fsdecode(b"\xff")},
    ],
)
def test_payloads_round_trip(store: Store, payload: Any) -> None:
    created = store.create("mail", payload)
    [task] = store.claim("mail")
    assert (task.id, task.payload, task.state, task.attempts) == (created.id, payload, "RUNNING", 1)
    store.complete(task, payload)
    assert store.result(task.id) == payload


def test_options_of_a_task_reach_the_store(store: Store) -> None:
    tomorrow = datetime.datetime.now(datetime.UTC).replace(microsecond=0) + datetime.timedelta(days=1)
    made = store.create(
        "mail",
        b"<a/>",
        id="a-1",
        not_before=tomorrow,
        priority=3,
        kind="report",
        content_type="text/xml",
        lease=7,
        max_attempts=2,
    )
    task = store.get("a-1")
    assert made == ("a-1", task.revision, False)
    assert (task.state, task.not_before, task.priority, task.kind) == ("SCHEDULED", tomorrow, 3, "report")
    assert (task.content_type, task.lease, task.max_attempts, task.payload) == ("text/xml", 7.0, 2, b"<a/>")
    soon = store.get(store.create("mail", delay=datetime.timedelta(hours=1)).id)
    assert soon.not_before is not None
    assert soon.not_before < tomorrow
    assert store.create("mail", id="b-1").existed is False
    assert store.create("mail", id="b-1").existed is True
    assert {task.id for task in store.tasks("mail", states=["AVAILABLE"])} == {"b-1"}
    assert {task.id for task in store.tasks("mail", states="AVAILABLE")} == {"b-1"}
    assert store.stats("mail")["scheduled"] == 2


def test_errors_have_the_reason_of_the_store(store: Store) -> None:
    store.create("mail", 1, id="a")
    with pytest.raises(DuplicateError) as duplicate:
        store.create("mail", 2, id="a")
    assert (duplicate.value.reason, duplicate.value.facts) == ("DUPLICATE", {"id": "a"})
    with pytest.raises(TaskNotFoundError, match="task b not found"):
        store.get("b")
    with pytest.raises(StoreError, match="priority must be 0 to 9, got 12") as invalid:
        store.create("mail", priority=12)
    assert (invalid.value.reason, invalid.value.facts["field"]) == ("INVALID_FIELD", "priority")
    with pytest.raises(StoreError, match="INVALID_FIELD"):
        store.create("Mail/a b?", 1)
    with pytest.raises(TypeError, match="not JSON serializable"):
        store.create("mail", {1, 2})
    with pytest.raises(ValueError, match="not JSON compliant"):
        store.create("mail", float("nan"))
    with pytest.raises(ValueError, match=r"valid UTF-8: .*\"id\": \"caf"):
        store.create("mail", id=os.fsdecode(b"caf\xe9.txt"))
    for size in (2 << 20, 20 << 20):
        with pytest.raises(StoreError, match="TOO_LARGE"):
            store.create("mail", bytes(size))
    [task] = store.claim("mail")
    store.release(task)
    with pytest.raises(LeaseLostError):
        store.complete(task)


def test_batch_of_any_size_is_one_call(store: Store) -> None:
    made = store.create_many("mail", range(2_500))
    assert len({one.id for one in made}) == 2_500
    tasks = store.claim("mail", max_tasks=1_000)
    assert [task.payload for task in tasks] == list(range(1_000))
    store.settle([(task, Complete(task.payload)) for task in tasks])
    assert store.stats("mail")["completed"] == 1_000
    assert len(store.tasks("mail", limit=None)) == 2_500
    assert [task.result for task in store.tasks("mail", limit=2, full=True)] == [0, 1]
    large = store.create_many("photos", [bytes(1 << 20)] * 7)
    assert len(large) == 7


def test_rejected_batch_item_does_not_affect_others(store: Store) -> None:
    store.create("mail", 1, id="taken")
    with pytest.raises(BatchError, match=r"1 of 3 items were rejected; first error: DUPLICATE") as rejected:
        store.create_many("mail", [1, NewTask(2, id="taken"), NewTask(3, id="last")])
    assert [isinstance(result, StoreError) for result in rejected.value.results] == [False, True, False]
    first, _, last = store.claim("mail", max_tasks=5)
    store.release(first)
    with pytest.raises(BatchError) as lost:
        store.settle([(first, Complete()), (last, Failure("no apples", discard=True))])
    assert [type(error) for error in lost.value.errors] == [LeaseLostError]
    with pytest.raises(TaskFailedError, match="task last is DISCARDED: no apples"):
        store.result("last")


def test_task_reports_its_error_history(store: Store) -> None:
    task_id = store.create("mail").id
    for error in ("no apples", "no pears"):
        [task] = store.claim("mail")
        store.settle([(task, Failure(error, retry_after=0))])
    first, last = store.get(task_id).errors
    assert (first.message, last.message) == ("no apples", "no pears")
    assert first.time <= last.time


def test_result_is_waited_for(store: Store) -> None:
    task_id = store.create("mail").id
    with pytest.raises(TimeoutError, match=r"is AVAILABLE after 0\.2 s"):
        store.result(task_id, timeout=0.2)


def test_claim_is_idempotent(store: Store) -> None:
    store.create_many("mail", "abc")
    first = store.claim("mail", max_tasks=2, claim_id="c")
    again = store.claim("mail", max_tasks=2, claim_id="c")
    assert [task.id for task in first] == [task.id for task in again]
    assert store.extend(first[0], 120) == 120.0
    store.settle([(task, Release()) for task in first])
    assert store.stats("mail")["available"] == 3


def test_async_store_has_the_same_operations(member: Member, namespace: str) -> None:
    store = AsyncStore(member.endpoint, namespace=namespace)

    async def play() -> list[Any]:
        async with store:
            ids = await asyncio.gather(*(store.create("mail", number) for number in range(20)))
            for task in await store.claim("mail", max_tasks=20):
                await store.complete(task, -task.payload)
            return await asyncio.gather(*(store.result(one.id) for one in ids))

    # A second event loop gets connections of its own.
    for _ in range(2):
        assert asyncio.run(play()) == [-number for number in range(20)]
