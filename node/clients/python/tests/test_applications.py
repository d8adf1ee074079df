"""Timeouts, progress, logs and health, beyond what the conformance suite can see."""

import json
import threading
import time
from collections.abc import Callable
from typing import Any

import pytest
from conftest import TIMEOUT, Member, WorkerProcess, until
from test_worker import HEAD, TAIL, running_worker

from taskstore import AsyncStore, Failure, Release, Store, Task, Worker
from taskstore.transport.retry import RequestFailure, Response
from taskstore.worker import engine
from taskstore.worker.failures import describe


def test_handler_can_return_a_response_of_the_store(store: Store) -> None:
    worker = Worker(store)
    store.put("key", b"\xff")

    @worker.handler("mail")
    def work(task: Task) -> object:
        schedule = store.set_schedule("daily", "next", every=86_400)
        return [store.get(task.id), store.records(""), store.create("next"), store.queues(), schedule]

    with running_worker(worker):
        task, [record], *_ = store.result(store.create("mail", id="a").id, TIMEOUT)
    assert (task["id"], record["value"]) == ("a", "/w==")


@pytest.mark.parametrize("processes", ["False", "True"])
def test_outcome_after_a_timeout_counts(
    store: Store, program: Callable[[str], WorkerProcess], processes: str
) -> None:
    worker = program(f"""{HEAD}
worker = Worker(processes={processes}, concurrency=1)

@worker.handler("{processes}")
def work(task: Task) -> bool:
    try:
        while {processes} or not task.timed_out:
            time.sleep(0.01)
    except SystemExit:
        pass
    assert task.timed_out
    return True
{TAIL}""")
    # On a slow machine, the store can end an attempt first.
    store.set_queue(processes, backoff_initial=0.01, backoff_max=0.01)
    assert store.result(store.create(processes, timeout=3).id, TIMEOUT) is True
    assert "lost" not in worker.output.read_text().lower()


def test_failures_are_logged_once_with_their_fields(store: Store, caplog: pytest.LogCaptureFixture) -> None:
    worker = Worker(store)

    @worker.handler("mail")
    def work(task: Task) -> object:
        if task.kind == "Failure":
            raise Failure("no address") from KeyError("to")
        if task.kind == "TimeoutError":
            until(lambda: task.cancelled)
            raise Release
        return {1} if task.kind == "TypeError" else "x" * 100_000

    kinds = ["Failure", "StoreError", "TimeoutError", "TypeError"]
    timeouts: dict[str, Any] = {"TimeoutError": {"timeout": 5}}
    for kind in kinds:
        store.create("mail", id=kind, kind=kind, max_attempts=1, **timeouts.get(kind, {}))
    with running_worker(worker):
        until(lambda: store.stats("mail")["discarded"] == len(kinds))
    records: list[Any] = sorted((one for one in caplog.records if one.exc_info), key=lambda one: one.message)
    found = [(one.queue, one.kind, one.task_id, one.attempt, one.exc_info[0].__name__) for one in records]
    assert found == [("mail", kind, kind, 1, kind) for kind in kinds]
    assert isinstance(records[0].exc_info[1].__cause__, KeyError)
    assert "lost" not in caplog.text.lower()


def test_stored_error_has_its_causes() -> None:
    error = RuntimeError("outer")
    error.__cause__ = ExceptionGroup("both", [KeyError("inner"), error])
    assert describe(error).startswith("RuntimeError: outer\ncaused by ExceptionGroup: both")
    assert "caused by KeyError: 'inner'" in describe(error)


def test_progress_is_rate_limited_and_cannot_cost_the_lease(
    store: Store, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    worker = Worker(store, lease=600)
    sent: list[float] = []
    send = AsyncStore._send

    async def record(self: AsyncStore, attempt: Any) -> Any:
        if json.loads(attempt.content).get("progress"):
            sent.append(time.monotonic())
        return await send(self, attempt)

    monkeypatch.setattr(AsyncStore, "_send", record)

    @worker.handler("mail")
    def work(task: Task) -> float:
        start = time.monotonic()
        task.progress = "x" * 5_000
        until(lambda: "dropping the progress" in caplog.text)
        while len(sent) < 3:
            task.progress = str(time.monotonic())
            time.sleep(0.01)
        return sent[2] - start

    with running_worker(worker):
        assert store.result(store.create("mail").id, TIMEOUT) >= 2


def test_worker_without_a_store_is_healthy_only_while_busy(
    own_member: Member, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(engine, "HEALTH_SECONDS", 0.2)
    started, may_end = threading.Event(), threading.Event()
    with Store(own_member.endpoint) as store:
        busy, idle = (Worker(store, concurrency=1, wait=0.2) for _ in range(2))
        store.create("mail", lease=600)
    busy.handler("mail")(lambda _: started.set() or may_end.wait(TIMEOUT))
    idle.handler("empty")(lambda _: None)
    with running_worker(busy), running_worker(idle):
        until(lambda: started.is_set() and idle.is_healthy)
        own_member.kill()
        until(lambda: not idle.is_healthy)
        assert busy.is_healthy
        assert own_member.start()
        until(lambda: idle.is_healthy)
        may_end.set()


def test_client_and_worker_run_under_a_frozen_clock(program: Callable[[str], WorkerProcess]) -> None:
    worker = program(f"""{HEAD}
from freezegun import freeze_time
from taskstore import Store

store, worker = Store(), Worker()

@worker.handler("mail")
def work(task: Task) -> None:
    store.cancel(task.id)
    while not task.cancelled:
        time.sleep(0.01)
    worker.stop()

with freeze_time("2024-02-29"):
    assert store.get(store.create("later", delay=600).id).state == "SCHEDULED"
    store.create("mail")
    worker.run()
""")
    assert worker.wait() == 0


def test_413_from_a_proxy_says_nothing_about_earlier_attempts() -> None:
    failure = RequestFailure.classify("proxy", Response(413, {}, b"<html>"))
    assert (failure.error.reason, failure.is_conclusive) == ("TOO_LARGE", False)
