"""The real-store fixture. The examples in the manual test retries and queue settings with it."""

import subprocess
import sys
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from taskstore import NewTask, Release, Task, Worker, clock, step
from taskstore.dev import DevStore

HOUR, DAY = 3_600, 86_400


def test_drain_follows_tasks_across_queues_and_can_be_repeated() -> None:
    worker = Worker()

    @worker.handler("ping")
    @worker.handler("pong")
    def bounce(task: Task) -> None:
        if task.payload:
            store.create("ping" if task.queue == "pong" else "pong", task.payload - 1, delay=3_600)

    with DevStore() as store:
        other = store.create("other", delay=3_600)
        for completed in (3, 6):
            store.create("ping", 5)
            store.drain(worker, "ping", "pong")
            assert store.queue("pong").stats["completed"] == completed
        assert store.get(other.id).state == "SCHEDULED"


def test_drain_skips_a_release_delay_and_times_out_on_a_paused_queue() -> None:
    worker, releases = Worker(), [Release(3_600)]

    @worker.handler("mail")
    async def send(_: Task) -> None:
        if releases:
            raise releases.pop()

    with DevStore() as store:
        created = store.create("mail")
        store.drain(worker, "mail")
        assert store.get(created.id).state == "COMPLETED"
        store.pause("mail")
        store.create("mail")
        with pytest.raises(TimeoutError, match="in: mail"):
            store.drain(worker, "mail", timeout=0.1)


def test_drain_runs_timers_in_the_order_of_their_due_times() -> None:
    worker, ran = Worker(concurrency=1), []

    @worker.handler("deadlines")
    @worker.handler("notices")
    def work(task: Task) -> None:
        ran.append(task.payload)
        if task.payload == "reminder":
            task.store.create("notices", "too late", delay=2.5 * DAY)
            task.store.create("notices", "answer", delay=HOUR)

    with DevStore() as store:
        store.create("deadlines", "deadline", delay=3 * DAY)
        store.create_workflow(
            step("notices", "reminder", delay=DAY), step("notices", "step", delay=2.5 * DAY)
        )
        store.put("cache", 1, ttl=HOUR)
        store.drain(worker, "deadlines", "notices")
        assert ran == ["reminder", "answer", "step", "deadline", "too late"]
        assert store.record("cache")


def test_advance_runs_only_what_is_due() -> None:
    worker, polls = Worker(), []

    @worker.handler("polls")
    async def poll(task: Task) -> None:
        polls.append(await task.async_store.record("open") is not None)
        raise Release(HOUR)

    with DevStore() as store:
        store.put("open", 1, ttl=2.5 * HOUR)
        store.create("polls", delay=HOUR)
        other = store.create("other", delay=2 * HOUR)
        store.advance(worker, timedelta(minutes=59))
        assert polls == []
        store.advance(worker, 60)
        assert (polls, store.get(other.id).state) == ([True], "SCHEDULED")
        store.advance(worker, 2 * HOUR)
        assert (polls, store.get(other.id).state) == ([True, True, False], "AVAILABLE")
        with pytest.raises(ValueError, match="duration must not be negative"):
            store.advance(worker, -1)


def test_drain_skips_a_timed_group_pause_and_names_an_endless_one() -> None:
    worker, releases, ran = Worker(concurrency=1), [Release(HOUR, pause_group=True)], []

    @worker.handler("hooks")
    def call(task: Task) -> None:
        if releases:
            raise releases.pop()
        ran.append(task.group)

    with DevStore() as store:
        store.create_many(
            "hooks", [NewTask(group="acme"), NewTask(group="acme"), NewTask(group="globex", delay=60)]
        )
        store.drain(worker, "hooks")
        assert ran == ["globex", "acme", "acme"]
        store.pause_group("hooks", "acme")
        store.create("hooks", id="stuck", group="acme")
        with pytest.raises(
            TimeoutError, match=r"1 waiting for a paused queue or group \(task stuck of group acme"
        ):
            store.drain(worker, "hooks", timeout=0.1)


def test_drain_skips_backoffs_that_differ_by_jitter_together() -> None:
    worker = Worker()
    worker.handler("mail")(lambda _: ConnectionError())
    with DevStore() as store, patch.object(store, "_post", wraps=store._post) as post:
        store.set_queue("mail", max_attempts=2, backoff_initial=HOUR, backoff_max=HOUR)
        store.create_many("mail", range(20))
        store.drain(worker, "mail")
        assert store.stats("mail")["failed_total"] == 40
        assert 1 <= sum(call.args[0] == "/tasks:act" for call in post.call_args_list) <= 2


def test_drain_skips_the_delay_that_a_running_handler_waits_for() -> None:
    worker = Worker()
    worker.handler("outer")(lambda task: task.store.result(task.store.create("inner", delay=DAY).id))
    worker.handler("inner")(lambda _: "done")
    with DevStore() as store:
        outer = store.create("outer")
        store.drain(worker, "outer", "inner")
        assert store.result(outer.id) == "done"


def test_many_timers_extend_the_timeout_and_an_endless_snooze_does_not(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    worker, ran = Worker(), []
    # For the timeout, each task takes a minute.
    minutes = SimpleNamespace(monotonic=lambda: 60 * len(ran), time_ns=clock.time_ns)
    for module in "dev", "_dev_clock":
        monkeypatch.setattr(f"taskstore.{module}.clock", minutes)

    @worker.handler("mail")
    def send(task: Task) -> None:
        ran.append(task.id)
        if task.payload == "snooze":
            raise Release(HOUR)

    with DevStore() as store:
        store.create_many("mail", [NewTask(delay=days * DAY) for days in range(1, 6)])
        store.drain(worker, "mail", timeout=150)
        store.create("mail", "snooze")
        with pytest.raises(TimeoutError, match="mail has 1 waiting for"):
            store.drain(worker, "mail", timeout=150)


def test_the_worker_ignores_the_credentials_of_another_store(monkeypatch: pytest.MonkeyPatch) -> None:
    worker = Worker()
    worker.handler("mail")(lambda _: None)
    monkeypatch.setenv("TASKSTORE_CA_FILE", "production.crt")
    with DevStore() as store:
        store.create("mail")
        store.drain(worker, "mail")


def test_a_killed_test_leaves_nothing_behind(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[1] / "src"))
    code = "import os, taskstore.dev as d; s = d.DevStore(); s.create('q'); os._exit(len(os.listdir()) + 10)"
    # The store inherits stderr, so this also waits for its exit.
    ended = subprocess.run(
        [sys.executable, "-c", code], cwd=tmp_path, capture_output=True, timeout=120, check=False
    )
    assert ended.returncode == 11, ended.stderr
    assert list(tmp_path.iterdir()) == []
