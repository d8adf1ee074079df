"""With default settings, no call is wider than intended, and none fails without saying so."""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any
from unittest.mock import Mock

import pytest
from conftest import TIMEOUT, until

from taskstore import (
    Add,
    ConflictError,
    Create,
    DuplicateError,
    NewTask,
    Put,
    Release,
    ScheduleNotFoundError,
    Store,
    StoreError,
    Task,
    TypedQueue,
    Unchanged,
    Worker,
    step,
)
from taskstore.dev import DevStore
from taskstore.testing import RecordingStore, run_all

HOUR = 3_600
EMPTY_FILTERS: list[dict[str, Any]] = [
    {name: empty}
    for name in ("kind", "group", "error", "payload_contains", "states", "labels", "after", "before")
    for empty in ("", (), 0, None)
]


@pytest.fixture(params=["real", "recorder"])
def any_store(request: pytest.FixtureRequest, store: Store) -> Store:
    return store if request.param == "real" else RecordingStore()


def test_empty_filter_is_an_error(store: Store) -> None:
    store.create("mail", group="acme")
    store.create_workflow(step("first"), step("second"))
    for empty in EMPTY_FILTERS:
        with pytest.raises(StoreError, match="INVALID_FIELD"):
            store.act("DELETE", "mail", all=True, **empty)
        with pytest.raises(StoreError, match="INVALID_FIELD"):
            store.tasks("mail", **empty)
    empties: list[Any] = ["", (), 0, None]
    for value in empties:
        for call in (
            lambda value: store.act("DELETE", "mail", all=True, since=value),
            lambda value: store.groups("mail", group=value),
            lambda value: store.workflows(states=value),
            lambda value: store.workflows(statuses=value),
        ):
            with pytest.raises(StoreError, match="INVALID_FIELD"):
                call(value)
    assert store.stats("mail")["available"] == 1


def test_wide_action_needs_all(store: Store) -> None:
    store.create("mail")
    with pytest.raises(StoreError, match="all is required"):
        store.act("DELETE", "mail")
    assert store.act("DELETE", "mail", all=True) == 1


def test_bulk_retry_reports_the_tasks_that_it_skips(store: Store, caplog: pytest.LogCaptureFixture) -> None:
    store.create("codes", expires=-1)
    until(lambda: not store.claim("codes") and store.stats("codes")["discarded"])
    assert store.act("RUN", "codes") == 0
    assert "skipped 1 tasks of codes" in caplog.text


def test_transaction_that_does_not_commit_raises(store: Store) -> None:
    effects = Add("sales", 7), Create("mail", NewTask())
    with store.lock("sales") as lock:
        with pytest.raises(ConflictError, match="LEASE_HELD: record sales is leased by"):
            store.write(*effects)
        assert not store.try_write(*effects)
        with pytest.raises(ConflictError, match="REVISION_MISMATCH: there is no record order"):
            store.write(*effects, when=[lock.lease, Unchanged("order", 1)])
        with pytest.raises(ConflictError, match="REVISION_MISMATCH: record sales has revision"):
            store.write(Put("order", 1), when=[Unchanged("sales", 1)])
    with pytest.raises(ConflictError, match="REVISION_MISMATCH: record seats would exceed 1"):
        store.write(Add("seats", 2, maximum=1), *effects)
    assert store.stats("mail")["created_total"] == 0
    assert store.try_write(*effects)


def test_lists_are_complete(store: Store) -> None:
    names = [f"{number:03}" for number in range(101)]
    store.write(*(Put(name, 1) for name in names))
    store.create_many("mail", [NewTask(group=name) for name in names])
    for name in names:
        store.create_workflow(step(name), step(name))
    lists = store.records(), store.tasks("mail"), store.groups("mail"), store.workflows(), store.queues()
    assert list(map(len, lists)) == [101, 101, 101, 101, 102]


@pytest.mark.parametrize(("name", "empty"), [("namespace", ""), ("endpoints", ""), ("endpoints", [])])
def test_empty_connection_setting_is_an_error(name: str, empty: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(ValueError, match=f"{name} must not be empty"):
        Store(**{name: empty})
    monkeypatch.setenv(f"TASKSTORE_{name.upper()}", "")
    with pytest.raises(ValueError, match=f"TASKSTORE_{name.upper()} must not be empty"):
        Store()
    Store("localhost", namespace="shop")


def test_settings_are_merged_and_reset_with_none(any_store: Store) -> None:
    any_store.set_queue("mail", max_concurrency=5, rate_limit=9, rate_period=60, keep_payloads=True)
    any_store.set_group("mail", "acme", max_concurrency=5, rate_limit=9, rate_period=60)
    zeros: list[dict[str, Any]] = [{"max_concurrency": 0}, {"rate_period": 0}]
    for zero in zeros:
        with pytest.raises(StoreError, match="must not be 0; None restores the default"):
            any_store.set_queue("mail", **zero)
        with pytest.raises(StoreError, match="must not be 0; None restores the default"):
            any_store.set_group("mail", "acme", **zero)
    expected = {"max_concurrency": 5, "rate_limit": None, "rate_period": None}
    assert any_store.set_group("mail", "acme", rate_limit=None).settings == expected
    queue = any_store.set_queue("mail", rate_limit=None)
    assert queue.settings.items() >= {**expected, "keep_payloads": True}.items()
    assert queue.settings["ordered"] is False
    assert any_store.set_queue("mail", **queue.settings) == queue == any_store.queue("mail")


def test_schedule_keeps_its_pause(any_store: Store) -> None:
    assert not any_store.set_schedule("report", "mail", every=HOUR).paused
    assert any_store.pause_schedule("report").paused
    assert any_store.set_schedule("report", "mail", every=2 * HOUR).paused
    assert not any_store.resume_schedule("report").paused
    with pytest.raises(ScheduleNotFoundError):
        any_store.pause_schedule("missing")


@pytest.mark.parametrize("seconds", [0, -5, 0.0001, timedelta()])
def test_ttl_or_pause_that_has_run_out_ends_at_once(store: Store, seconds: Any) -> None:
    store.put("session", 1, ttl=seconds)
    store.add("visits", ttl=seconds)
    assert all(record.expires for record in store.records())
    until(lambda: not store.records())
    store.create("mail", group="acme")
    store.pause_group("mail", "acme", seconds)
    (task,) = store.claim("mail", wait=30)
    store.release(task, seconds, pause_group=True)
    (task,) = store.claim("mail", wait=30)
    store.fail(task, "no", retry_after=seconds)
    store.complete(store.claim("mail", wait=30)[0])
    assert not store.create("mail", delay=seconds).existed


ZEROS: list[Callable[[Store], object]] = [
    lambda store: store.create("mail", max_attempts=0),
    lambda store: store.create("mail", timeout=0),
    lambda store: store.create("mail", timeout=0.0001),
    lambda store: store.create("mail", lease=0),
    lambda store: store.create("mail", expires=datetime.fromtimestamp(0, UTC)),
    lambda store: store.set_schedule("report", "mail", every=HOUR, timeout=0),
    lambda store: store.claim("mail", max_tasks=0),
    lambda store: store.claim("mail", lease=0),
    lambda store: store.extend(Task(id="a", queue="mail"), 0),
    lambda store: store.acquire("key", lease=0),
    lambda store: store.lock("key", lease=0),
    lambda store: Worker(store, concurrency=0),
    lambda store: Worker(store, lease=0),
]


@pytest.mark.parametrize("call", ZEROS)
def test_zero_does_not_select_a_default(store: Store, call: Callable[[Store], object]) -> None:
    with pytest.raises(ValueError, match="must be greater than 0"):
        call(store)


def test_release_with_no_delay_can_pause_its_group() -> None:
    assert Release(0, pause_group=True).settle({}) == {"release": {"delay_ms": 1, "pause_group": True}}


def test_create_with_a_delay_is_idempotent(any_store: Store) -> None:
    any_store.create("mail", 1, id="reminder", delay=HOUR)
    due = any_store.get("reminder").not_before
    assert due is not None
    assert abs((due - datetime.now(UTC)).total_seconds() - HOUR) < TIMEOUT
    assert any_store.create("mail", 1, id="reminder", delay=HOUR - 1).existed
    assert any_store.get("reminder").not_before == due
    with pytest.raises(DuplicateError):
        any_store.create("mail", 2, id="reminder", delay=HOUR)
    with pytest.raises(DuplicateError):
        any_store.write(Create("mail", NewTask(id="other")), Create("mail", NewTask(1, id="reminder")))
    assert not any_store.create("mail", id="other").existed


def test_unique_key_deduplicates(any_store: Store) -> None:
    first = any_store.create("index", 1, unique_key="page")
    second = any_store.create("index", 2, unique_key="page")
    assert (second.id, second.existed) == (first.id, True)
    assert not any_store.create("other", 2, unique_key="page").existed
    assert not any_store.create("index", 3, unique_key="page", replace=True).existed
    assert any_store.get(first.id).state == "CANCELLED"


def test_running_task_of_a_recorder_can_reuse_its_unique_key() -> None:
    store, worker = RecordingStore(), Worker()
    worker.handler("poll")(lambda task: task.payload or task.store.create("poll", 1, unique_key="page").id)
    store.create("poll", 0, unique_key="page")
    run_all(worker, store)
    assert [task.payload for task in store.created] == [0, 1]


def test_handler_can_repeat_a_create_after_time_was_skipped() -> None:
    worker = Worker()
    worker.handler("mail")(lambda _: None)

    @worker.handler("signups")
    def welcome(task: Task) -> None:
        task.store.create("mail", id="reminder", delay=HOUR)
        if task.attempts == 1:
            raise ConnectionError

    with DevStore() as store:
        store.set_queue("signups", backoff_initial=2 * HOUR, backoff_max=2 * HOUR)
        signup = store.create("signups", max_attempts=2)
        store.advance(worker, 3 * HOUR)
        assert (store.get(signup.id).state, store.stats("mail")["completed"]) == ("COMPLETED", 1)


def test_outbox_row_has_an_absolute_time() -> None:
    transaction = Mock()
    TypedQueue("mail").create_in_outbox(transaction, 1, delay=HOUR)
    row = transaction.execute.call_args.args[1][1]
    assert "not_before_ms" in row
    assert "delay_ms" not in row
