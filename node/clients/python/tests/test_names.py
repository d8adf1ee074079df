"""What a program writes under a name, it reads back under that name, also in errors."""

import re
from collections.abc import Callable
from dataclasses import asdict
from datetime import UTC, datetime, timedelta

import pytest

from taskstore import Acquire, Create, NewTask, Store, StoreError, TypedQueue
from taskstore.task import TaskOptions
from taskstore.testing import RecordingStore

SOON = datetime.now(UTC).replace(microsecond=0) + timedelta(hours=1)


def test_task_shows_its_options(store: Store) -> None:
    options: TaskOptions = {"max_attempts": 3, "timeout": 5.0, "not_before": SOON, "expires": SOON}
    task = store.get(store.create("q", **options).id)
    assert options.items() <= asdict(task).items()
    assert all(f"{name}={value!r}" in repr(task) for name, value in options.items())


def test_settings_can_be_changed_and_passed_back(store: Store) -> None:
    queue = store.set_queue("q", rate_limit=5, rate_period=60)
    assert asdict(queue)["settings"]["rate_period"] == 60
    queue.settings["rate_limit"] = 6
    assert store.set_queue("q", **queue.settings) == queue
    group = store.set_group("q", "g", max_concurrency=2)
    assert asdict(group)["settings"] == {"max_concurrency": 2, "rate_limit": None, "rate_period": None}
    group.settings["max_concurrency"] = 3
    assert store.set_group("q", "g", **group.settings) == group
    schedule = store.set_schedule("s", "q", every=60, timeout=5)
    assert asdict(schedule)["task"]["timeout"] == 5
    assert store.set_schedule("s", "q", every=60, **schedule.task).task == schedule.task


def test_option_overrides_a_default() -> None:
    store = RecordingStore()
    TypedQueue("q", max_attempts=2, timeout=3).create(store, 1, max_attempts=4)
    assert (store.created[0].max_attempts, store.created[0].timeout) == (4, 3)


def test_ephemeral_record_ends_with_its_lease(store: Store) -> None:
    assert "ephemeral=True" in repr(Acquire("k", ephemeral=True))
    store.release_lease(store.acquire("gone", ephemeral=True))
    with store.lock("kept", ephemeral=False) as lock:
        store.put("kept", 1, lease=lock.lease)
    assert [record.key for record in store.records()] == ["kept"]


def test_delay_and_not_before_exclude_each_other() -> None:
    with pytest.raises(TypeError, match="give only one of delay and not_before"):
        NewTask(delay=1, not_before=SOON)


ERRORS: dict[str, Callable[[Store], object]] = {
    "max_attempts must be 0 to 1000, got 1001": lambda s: s.create("q", max_attempts=1001),
    "max_attempts must be 0 to 1000, got 1002": lambda s: s.create_many("q", [NewTask(max_attempts=1002)]),
    "max_attempts must be 0 to 1000, got 1003": lambda s: s.write(Create("q", NewTask(max_attempts=1003))),
    "wait must be 0 to 60 s, got ": lambda s: s.claim("q", wait=100),
    "lease must be 0.1 s to 86400 s, or 0 for the default, got 0.05 s": lambda s: s.create("q", lease=0.05),
    "rate_limit is required with rate_period": lambda s: s.set_queue("q", rate_period=1),
    "backoff_initial must not exceed backoff_max (1 s)": lambda s: s.set_queue(
        "q", backoff_initial=2, backoff_max=1
    ),
    "expires must not be before delay": lambda s: s.create("q", delay=9, expires=1),
}


@pytest.mark.parametrize("message", ERRORS)
def test_error_has_the_names_and_units_of_the_call(store: Store, message: str) -> None:
    with pytest.raises(StoreError, match=rf"[ .]{re.escape(message)}(?!_ms)"):
        ERRORS[message](store)
