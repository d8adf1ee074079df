"""The standard names of options and attributes, and their earlier names."""

from __future__ import annotations

import dataclasses
import pickle
import re
import subprocess
import sys
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from taskstore import Acquire, Create, NewTask, Store, StoreError, Task, TypedQueue
from taskstore.testing import RecordingStore

SOON = datetime.now(timezone.utc).replace(microsecond=0) + timedelta(hours=1)


def test_a_task_has_both_names_of_each_option(store: Store) -> None:
    created = store.create("q", max_attempts=3, timeout=5, not_before=SOON, expires=SOON)
    task = store.get(created.id)
    assert (task.max_attempts, task.timeout, task.not_before, task.expires) == (3, 5, SOON, SOON)
    assert (task.attempts_max, task.run_max, task.start_by) == (3, 5, SOON)
    assert store.get(store.create("q", delay=60).id).state == "SCHEDULED"
    store.create_many("q", [1, 2, 3])
    assert len(store.claim("q", max_tasks=2)) == 2
    assert store.stats("q")["lease_expirations_total"] == store.stats("q")["abandoned_total"] == 0


def test_a_task_stores_each_value_once_under_its_earlier_name() -> None:
    task = Task(id="a", queue="q", max_attempts=3, run_max=5)
    assert task == Task(id="a", queue="q", attempts_max=3, timeout=5)
    assert "max_attempts" not in dataclasses.asdict(task)
    assert Task(**dataclasses.asdict(task)) == task == pickle.loads(pickle.dumps(task))  # noqa: S301
    assert dataclasses.replace(task, max_attempts=4).attempts_max == 4
    assert dataclasses.replace(task, attempts_max=4).max_attempts == 4
    task.timeout = 9
    match task:
        case Task(attempts_max=3, max_attempts=3, run_max=9):
            pass
        case _:
            pytest.fail(str(task))

    @dataclasses.dataclass(kw_only=True)
    class Tagged(Task):
        tag: str = ""

    assert Tagged(id="a", queue="q", tag="t", attempts_max=2).max_attempts == 2


def test_returned_settings_can_be_changed_and_passed_back_under_either_name(store: Store) -> None:
    queue = store.set_queue("q", rate_limit=5, rate_period=60)
    assert (queue.settings["rate_period"], queue.rules["starts_per"]) == (60, 60)
    assert store.set_queue("q", **queue.settings | {"rate_limit": 6}).rules["starts_max"] == 6
    assert store.set_queue("q", **queue.rules | {"starts_max": 7}).settings["rate_limit"] == 7
    group = store.set_group("q", "g", max_concurrency=2)
    assert group.limits == {"running_max": 2, "starts_max": 0, "starts_per": 0}
    assert store.set_group("q", "g", **group.settings | {"max_concurrency": 3}).limits["running_max"] == 3
    schedule = store.set_schedule("s", "q", every=60, timeout=5)
    assert (schedule.task["timeout"], schedule.options["run_max"]) == (5, 5)
    assert store.set_schedule("s", "q", every=60, **schedule.task).options == schedule.options


def test_an_option_overrides_a_default_of_another_name() -> None:
    store = RecordingStore()
    TypedQueue("q", attempts_max=2, timeout=3).create(store, 1, max_attempts=4, run_max=5)
    assert (store.created[0].max_attempts, store.created[0].timeout) == (4, 5)


def test_a_record_is_ephemeral_under_either_name(store: Store) -> None:
    assert Acquire("k", ephemeral=True) == Acquire("k", drop=True) == ("k", "", 0, True)
    assert pickle.loads(pickle.dumps(Acquire("k", ephemeral=True))).ephemeral  # noqa: S301
    store.release_lease(store.acquire("gone", ephemeral=True))
    with store.lock("kept", ephemeral=False) as lock:
        store.put("kept", 1, lease=lock.lease)
    assert [record.key for record in store.records()] == ["kept"]


@pytest.mark.parametrize(
    "call",
    [
        lambda store: store.create("q", max_attempts=1, attempts_max=1),
        lambda store: store.create("q", delay=1, not_before=SOON),
        lambda store: store.set_queue("q", retention=60, keep=60),
        lambda store: store.claim("q", max_tasks=1, tasks_max=1),
        lambda store: store.lock("k", ephemeral=True, drop=True),
        lambda _: Task(id="a", queue="q", timeout=1, run_max=1),
    ],
)
def test_both_names_are_an_error(call: Any) -> None:
    with pytest.raises(TypeError, match=r"give only one of \w+ and \w+"):
        call(RecordingStore())


ERRORS = {
    "max_attempts must be 0 to 1000, got 1001": lambda s: s.create("q", max_attempts=1001),
    "attempts_max must be 0 to 1000, got 1001": lambda s: s.create("q", attempts_max=1001),
    "attempts_max must be 0 to 1000, got 1002": lambda s: s.create_many("q", [NewTask(attempts_max=1002)]),
    "attempts_max must be 0 to 1000, got 1003": lambda s: s.write(Create("q", NewTask(attempts_max=1003))),
    "wait must be 0 to 60 s, got ": lambda s: s.claim("q", wait=100),
    "lease must be 0.1 s to 86400 s, or 0 for the default, got 0.05 s": lambda s: s.create("q", lease=0.05),
    "rate_limit is required with rate_period": lambda s: s.set_queue("q", rate_period=1),
    "retry_first must not exceed backoff_max (1 s)": lambda s: s.set_queue("q", retry_first=2, backoff_max=1),
    "expires must not be before delay": lambda s: s.create("q", delay=9, expires=1),
    "start_by must not be before start": lambda _: TypedQueue("q").create_in_outbox(
        Mock(), 1, start=9, start_by=1
    ),
}


@pytest.mark.parametrize("message", ERRORS)
def test_an_error_has_the_names_and_units_of_the_call(store: Store, message: str) -> None:
    with pytest.raises(StoreError, match=rf"[ .]{re.escape(message)}"):
        ERRORS[message](store)


PROGRAM = """
from taskstore import Store, Task
store = Store()
task = Task(id="a", queue="q", attempts_max=1, timeout=2)
total: float = task.max_attempts + task.timeout + store.queue("q").settings["rate_limit"]
total += task.attempts_max
total += store.queue("q").rules["starts_max"]
store.create("q", start=1, attempts_max=1, timeout=1)
"""


def test_mypy_reports_only_the_earlier_attributes(tmp_path: Path) -> None:
    options = ["--cache-dir", str(tmp_path), "--follow-imports=silent", "--enable-error-code=deprecated"]
    command = [sys.executable, "-m", "mypy", *options, "-c", PROGRAM]
    found = subprocess.run(
        command, cwd=Path(__file__).parent.parent, capture_output=True, text=True, check=False
    )
    errors = re.findall(r":(\d+): error: .*\[(\S+)\]", found.stdout)
    assert errors == [("6", "deprecated"), ("7", "deprecated")], found.stdout + found.stderr
