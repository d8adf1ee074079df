import datetime
import threading
from typing import Any

import pytest
from conftest import LEASE, TIMEOUT, until
from test_worker import running_worker

from taskstore import Add, Complete, Failure, Release, Settle, Store, Task, TaskNotFoundError, Worker


def test_cancel_and_retry(store: Store) -> None:
    worker = Worker(store)
    started = threading.Event()

    @worker.handler("mail")
    def work(task: Task) -> str:
        if task.lease_expirations or started.is_set():
            return "sent"
        started.set()
        until(lambda: task.cancelled)
        return "too late"

    with running_worker(worker):
        created = store.create("mail", lease=LEASE)
        assert started.wait(TIMEOUT)
        store.cancel(created.id)
        assert store.get(created.id).state == "CANCELLED"
        store.run_now(created.id)
        until(lambda: store.get(created.id).is_finished)
    assert store.get(created.id).result == "sent"


def test_redrive_of_all_dead_letters(store: Store) -> None:
    store.create_many("mail", range(5))
    store.settle([(task, Failure("no apples", discard=True)) for task in store.claim("mail", max_tasks=4)])
    tomorrow = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
    assert store.act("RUN", "mail", since=tomorrow) == 0
    assert store.act("RUN", "mail", states="RETRYABLE") == 0
    assert store.act("RUN", "mail", since=datetime.timedelta(days=1)) == 4
    assert store.act("DELETE", "mail", kind="other") == 0
    assert store.act("CANCEL", "mail", all=True) == 5
    assert store.stats("mail")["cancelled"] == 5


def test_id_of_a_deleted_task_can_be_reused(store: Store) -> None:
    store.create("mail", 1, id="a")
    store.delete_task("a")
    store.delete_task("a")
    with pytest.raises(TaskNotFoundError):
        store.get("a")
    assert not store.create("mail", 2, id="a").existed


def test_handler_settles_its_task_together_with_records(
    store: Store, caplog: pytest.LogCaptureFixture
) -> None:
    worker = Worker(store)

    @worker.handler("sales")
    def count(task: Task) -> None:
        store.write(Add("sum", task.payload), Settle(task, Complete("counted")))

    with running_worker(worker):
        assert store.result(store.create("sales", 3).id, timeout=None) == "counted"
    assert [record.json for record in store.records("sum")] == [3]
    assert not caplog.records, "the worker takes this for its own settle"


def test_unique_key_deduplicates_waiting_tasks(store: Store) -> None:
    first = store.create("index", 1, unique_key="page-7")
    assert store.create("index", 2, unique_key="page-7") == (first.id, first.revision, True)
    last = store.create("index", 3, unique_key="page-7", replace=True)
    [task] = store.claim("index", max_tasks=5)
    assert (task.id, task.payload, store.get(first.id).state) == (last.id, 3, "CANCELLED")
    store.settle([(task, Release(delay=60))])
    assert store.claim("index") == [], "the task waits"


def test_lists_and_bulk_actions_share_their_filters(store: Store) -> None:
    for name, error in ("a", "Bounced"), ("b", "no route"), ("c", "no route"):
        store.create("mail", id=name, kind=name, group=name)
        store.fail(store.claim("mail")[0], error, discard=True)

    def ids(**filters: Any) -> str:
        return "".join(task.id for task in store.tasks("mail", **filters))

    assert (ids(newest_first=True), ids(kind="b"), ids(group="c"), ids(error="bounce")) == (
        "cba",
        "b",
        "c",
        "a",
    )
    assert (ids(after=3_600), ids(before=3_600)) == ("abc", "")
    assert store.act("RUN", "mail", error="no route", after=3_600) == 2
