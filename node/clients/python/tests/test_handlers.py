"""Isolation of misbehaving handlers, and queue weights."""

import asyncio
import datetime
import sys
import threading
from collections import Counter
from collections.abc import Callable
from typing import Any

import pytest
from conftest import TIMEOUT, WorkerProcess, until
from test_worker import running_worker

from taskstore import Complete, Failure, NewTask, Release, Store, Task, TaskFailedError, Worker
from taskstore.testing import run_task
from taskstore.worker.prefetch import PrefetchBuffer
from taskstore.worker.weights import QueueWeights


async def exits() -> None:
    sys.exit("no such option")


async def exits_in_a_task() -> None:
    await asyncio.gather(exits(), asyncio.sleep(0))


@pytest.mark.parametrize("how", [exits, exits_in_a_task])
def test_exit_in_a_coroutine_ends_one_attempt(store: Store, how: Callable[[], Any]) -> None:
    worker = Worker(store)
    others = [0]

    @worker.handler("mail")
    async def send(task: Task) -> str:
        if task.payload == "exit":
            await how()
        if task.payload == "long":
            others[0] += 1
            await asyncio.sleep(1)
        return "sent"

    with running_worker(worker):
        long = store.create("mail", "long", max_attempts=1).id
        until(lambda: others == [1])
        with pytest.raises(TaskFailedError, match="SystemExit: no such option"):
            store.result(store.create("mail", "exit", max_attempts=1).id)
        assert store.result(store.create("mail").id) == "sent"
        assert store.result(long) == "sent", "a coroutine on the same loop goes on"


def test_unstorable_result_is_not_retried(store: Store) -> None:
    worker = Worker(store)
    store.set_queue("mail", backoff_initial=0.01, backoff_max=0.01)
    runs: Counter[str] = Counter()
    results = {
        "not a number": float("nan"),
        "no JSON": datetime.datetime.now(datetime.UTC),
        "too large": "x" * 100_000,
        "much too large": "x" * 10_000_000,
    }

    @worker.handler("mail")
    def send(task: Task) -> object:
        runs[task.payload] += 1
        return results[task.payload]

    @worker.handler("async")
    async def send_too(task: Task) -> object:
        return send(task)

    with running_worker(worker):
        ids = {name: store.create("mail", name).id for name in results}
        for name, what in [
            ("not a number", "result cannot be serialized: ValueError: Out of range float"),
            ("no JSON", "result cannot be serialized: TypeError: Object of type datetime"),
            ("too large", "TOO_LARGE"),
            ("much too large", "TOO_LARGE"),
        ]:
            with pytest.raises(TaskFailedError, match=what):
                store.result(ids[name])
        with pytest.raises(TaskFailedError, match="result cannot be serialized"):
            store.result(store.create("async", "no JSON").id)
    assert runs == {name: 1 + (name == "no JSON") for name in results}


def test_lazy_or_exception_return_value_fails_the_attempt(store: Store) -> None:
    worker = Worker(store)
    returns = {"failure": Failure("no apples"), "complete": Complete("sent"), "map": map(str, "ab")}
    worker.handler("mail")(lambda task: returns[task.payload])
    with running_worker(worker):
        assert store.result(store.create("mail", "complete").id) == "sent"
        for payload, error in [
            ("failure", "no apples"),
            ("map", "returned a map that was never awaited or iterated"),
        ]:
            task_id = store.create("mail", payload).id
            until(lambda task_id=task_id: store.get(task_id).error)
            task = store.get(task_id)
            assert (task.state, error in task.error) == ("RETRYABLE", True)


class NoSuchAddressError(Failure):
    """An application subclass that does not call `Failure.__init__`."""

    def __init__(self, address: str) -> None:
        self.address = address


def test_failure_can_be_subclassed(store: Store) -> None:
    worker = Worker(store)

    @worker.handler("mail")
    def send(task: Task) -> None:
        if task.payload == "soon":
            raise Failure("later", retry_after="soon")  # type: ignore[arg-type]
        raise NoSuchAddressError("ada@example")

    with running_worker(worker):
        with pytest.raises(TaskFailedError, match="ada@example"):
            store.result(store.create("mail", max_attempts=1).id)
        with pytest.raises(TaskFailedError, match="TypeError"):
            store.result(store.create("mail", "soon", max_attempts=1).id)


def test_tasks_are_released_when_the_application_exits(
    store: Store, program: Callable[[str], WorkerProcess]
) -> None:
    worker = program("""
import asyncio
from taskstore import Worker

async def main():
    worker = Worker(concurrency=1)  # No pending claim can take the task again.
    started = asyncio.Event()

    @worker.handler("mail")
    async def send(task):
        started.set()
        await asyncio.sleep(60)

    serving = asyncio.create_task(worker.serve())
    await started.wait()

asyncio.run(main())
""")
    task_id = store.create("mail").id
    assert worker.wait() == 0
    task = store.get(task_id)
    assert (task.state, task.attempts) == ("AVAILABLE", 0)


def test_busy_queues_share_slots_by_weight() -> None:
    weights = QueueWeights({"reports": 1, "mail": 3})
    for _ in range(100):
        weights.record(["reports"])
    given: Counter[str] = Counter()
    for _ in range(40):
        given[weights.order()[0]] += 1
        weights.record(weights.order()[:1])
    assert given["reports"] in {9, 10}, "an idle queue builds up no credit"
    with pytest.raises(ValueError, match="the weight of queue mail must be greater than 0, but is 0"):
        Worker(Store()).handler("mail", weight=0)


def test_busy_queue_does_not_starve_another(store: Store) -> None:
    worker = Worker(store, concurrency=1)
    done: list[str] = []

    @worker.handler("reports")
    def report(task: Task) -> None:
        done.append(task.queue)
        if len(done) == 3:
            store.create("mail", id="mail")

    @worker.handler("mail")
    def send(task: Task) -> None:
        done.append(task.queue)

    store.create_many("reports", range(1_000))
    with running_worker(worker):
        until(lambda: "mail" in done)
    assert done.index("mail") < 500, "only what the worker has claimed already comes first"


def test_release_can_be_subclassed(store: Store) -> None:
    class NotMineError(Release):
        def __init__(self) -> None:
            pass

    worker = Worker(store)

    @worker.handler("mail")
    def send(task: Task) -> str:
        seen.append(task.id)
        if len(seen) == 1:
            raise NotMineError
        return "sent"

    seen: list[str] = []
    with running_worker(worker):
        assert store.result(store.create("mail").id) == "sent"


def outcome_of_group(*errors: Exception) -> Any:
    """Run a handler that raises these errors in nested groups."""
    worker = Worker()
    worker.handler("pay")(lambda _: ExceptionGroup("outer", [ExceptionGroup("inner", errors)]))
    with pytest.raises((Failure, Release)) as raised:
        run_task(worker, Task(id="a", queue="pay"))
    return raised.value


def test_failure_and_release_keep_their_meaning_in_an_exception_group() -> None:
    final = outcome_of_group(Release(5), KeyError("currency"), Failure("blocked", discard=True))
    assert (final.discard, final.error.splitlines()[0]) == (True, "blocked")
    assert "KeyError: 'currency'" in final.error
    assert outcome_of_group(KeyError(), Failure(retry_after=5), Failure(retry_after=60)).retry_after == 60
    release = outcome_of_group(Release(5), Release(60, pause_group=True))
    assert (release.delay, release.pause_group) == (60, True)


def test_error_in_an_exception_group_is_recorded_first_and_beats_a_release() -> None:
    failure = outcome_of_group(Release(5), KeyError("currency"), OSError("down"))
    assert failure.error.splitlines()[:2] == ["KeyError: 'currency'", "along with OSError: down"]


@pytest.mark.parametrize("is_coroutine", [False, True])
def test_pause_releases_the_tasks_that_were_claimed_ahead(
    store: Store, monkeypatch: pytest.MonkeyPatch, *, is_coroutine: bool
) -> None:
    queue = f"mail-{is_coroutine}"
    # Only the pause may release them.
    for module in "engine", "prefetch":
        monkeypatch.setattr(f"taskstore.worker.{module}.WAIT_SECONDS", 3_600)
    monkeypatch.setattr(PrefetchBuffer, "capacity", lambda _, free: 9 * (free > 0))
    worker, started, finish = Worker(store, concurrency=1, lease=3_600), [], threading.Event()

    def work(task: Task) -> None:
        started.append(task.group)
        finish.wait(TIMEOUT)

    async def work_async(task: Task) -> None:
        await asyncio.to_thread(work, task)

    worker.handler(queue)(work_async if is_coroutine else work)
    store.create_many(queue, [NewTask(group=group) for group in ["acme"] * 8 + ["globex"]])
    with running_worker(worker):
        try:
            until(lambda: started)
            store.pause_group(queue, "acme")
            until(lambda: store.stats(queue)["running"] == 2, "the releases")
        finally:
            finish.set()
        until(lambda: store.stats(queue)["completed"] == 2)
    assert started == ["acme", "globex"]
    assert [task.attempts for task in store.tasks(queue, states="AVAILABLE")] == [0] * 7
