import asyncio
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
from conftest import LEASE, TIMEOUT, Member, WorkerProcess, until

from taskstore import (
    AsyncStore,
    Delete,
    Failure,
    NewTask,
    Release,
    Store,
    StoreError,
    Task,
    TaskFailedError,
    Worker,
)
from taskstore.transport.retry import Attempt, NoResponse, Response

HEAD = """
import os, signal, sys, time
from taskstore import Task, Worker
"""
TAIL = """
if __name__ == "__main__":
    worker.run()
    print("ended cleanly")
"""


@contextmanager
def running_worker(worker: Worker) -> Iterator[None]:
    """Run a worker in a thread for as long as the block takes, and let it end cleanly."""
    raised: list[BaseException] = []

    def run() -> None:
        try:
            worker.run()
        except BaseException as error:
            raised.append(error)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        worker.stop()
        thread.join(TIMEOUT)
    assert not thread.is_alive(), "the worker did not stop"
    if raised:
        raise raised[0]


def test_functions_and_coroutines_handle_their_queues(store: Store) -> None:
    worker = Worker(store, name="tester")

    @worker.handler("sums")
    def add(task: Task) -> int:
        return sum(task.payload)

    @worker.handler("echo")
    async def echo(task: Task) -> bytes:
        await asyncio.sleep(0.01)
        return bytes(task.payload)

    with running_worker(worker):
        sums = store.create_many("sums", [[number, 1] for number in range(300)])
        echoed = store.create("echo", b"hello")
        assert [store.result(one.id) for one in sums] == [number + 1 for number in range(300)]
        assert store.result(echoed.id) == b"hello"


def test_handler_controls_retry_and_dead_lettering(store: Store) -> None:
    worker = Worker(store)
    seen: list[int] = []

    @worker.handler("mail")
    def send(task: Task) -> str:
        seen.append(task.attempts)
        match task.payload:
            case "broken":
                raise Failure("no such address", discard=True)
            case "busy" if task.attempts == 1:
                raise Failure("try later", retry_after=0.1)
            case "not mine" if len(seen) < 3:
                raise Release
            case "large":
                return "x" * 100_000
            case "odd":
                return 1 // 0  # type: ignore[return-value]
        return "sent"

    with running_worker(worker):
        broken = store.create("mail", "broken").id
        with pytest.raises(TaskFailedError, match="no such address"):
            store.result(broken)
        assert store.result(store.create("mail", "busy").id) == "sent"
        assert store.result(store.create("mail", "not mine").id) == "sent"
        odd = store.create("mail", "odd", max_attempts=1).id
        with pytest.raises(
            TaskFailedError, match=r"ZeroDivisionError: .*by zero\n  File .*test_worker.py"
        ) as failed:
            store.result(odd)
        assert failed.value.task.error.startswith("ZeroDivisionError: ")
        # Only the oversized result is rejected, although others are settled in the same batch.
        with pytest.raises(TaskFailedError, match="TOO_LARGE"):
            store.result(store.create("mail", "large", max_attempts=1).id)


def test_long_task_keeps_its_lease_even_if_its_coroutine_blocks_the_loop(store: Store) -> None:
    worker = Worker(store)

    @worker.handler("blocking")
    async def block(_: Task) -> str:
        time.sleep(LEASE + 1)  # noqa: ASYNC251
        return "done"

    @worker.handler("long")
    def work(_: Task) -> str:
        time.sleep(LEASE + 1)
        return "done"

    with running_worker(worker):
        ids = [store.create(queue, lease=LEASE).id for queue in ("blocking", "long")]
        for task_id in ids:
            assert store.result(task_id) == "done"
            assert store.get(task_id).lease_expirations == 0


def test_one_request_extends_the_leases_of_many_tasks(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    worker = Worker(store, concurrency=50)
    sent: list[str] = []
    send = AsyncStore._send

    async def count(self: AsyncStore, request: Attempt) -> Response | NoResponse:
        sent.append(request.url.rpartition("/")[2])
        return await send(self, request)

    monkeypatch.setattr(AsyncStore, "_send", count)

    @worker.handler("mail")
    async def work(_: Task) -> None:
        await asyncio.sleep(LEASE + 1)

    with running_worker(worker):
        created = store.create_many("mail", [NewTask(lease=LEASE) for _ in range(50)])
        for one in created:
            store.result(one.id)
    assert {task.lease_expirations for task in store.tasks("mail")} == {0}
    assert len(sent) < 50, sent


@pytest.mark.parametrize("kind", ["thread", "coroutine"])
def test_handler_whose_lease_is_lost_is_cancelled(store: Store, kind: str) -> None:
    worker = Worker(store, concurrency=1)
    started = threading.Event()
    ended: list[str] = []

    @worker.handler("thread")
    def work(task: Task) -> str:
        if task.payload == "next":
            return "done"
        started.set()
        until(lambda: task.cancelled)
        ended.append("thread")
        return "too late"

    @worker.handler("coroutine")
    async def wait(task: Task) -> str:
        if task.payload == "next":
            return "done"
        started.set()
        try:
            await asyncio.sleep(600)
        finally:
            ended.append("coroutine")
        return "too late"

    with running_worker(worker):
        task_id = store.create(kind, lease=LEASE).id
        assert started.wait(TIMEOUT)
        # The token is enough to end the lease.
        store.complete(store.get(task_id), "by another")
        until(lambda: ended == [kind])
        assert store.result(task_id) == "by another"
        assert store.result(store.create(kind, "next").id) == "done"


def test_shutdown_releases_tasks_after_the_grace_period(store: Store) -> None:
    worker = Worker(store, grace=LEASE / 2)
    started = threading.Barrier(3, timeout=TIMEOUT)
    may_end = {"quick": threading.Event(), "slow": threading.Event()}

    @worker.handler("mail")
    def work(task: Task) -> str:
        started.wait()
        may_end[task.payload].wait()
        return "done"

    with running_worker(worker):
        quick, slow = (store.create("mail", name).id for name in may_end)
        started.wait()
        worker.stop()
        may_end["quick"].set()
    may_end["slow"].set()
    assert store.get(quick).result == "done"
    left = store.get(slow)
    assert (left.state, left.attempts, left.lease_expirations) == ("AVAILABLE", 0, 0)


def test_idle_worker_stops_immediately_and_leaves_no_claim(store: Store) -> None:
    worker = Worker(store, wait=60)
    worker.handler("mail")(lambda _: None)
    with running_worker(worker):
        store.result(store.create("mail").id)
        begin = time.monotonic()
    assert time.monotonic() - begin < 30, "the worker does not wait for the end of its claim"
    # The store learns a moment later that the connection of the claim is closed.
    until(lambda: store.create("mail") and store.claim("mail"))


def test_misconfigured_worker_raises(store: Store) -> None:
    worker = Worker(store)
    with pytest.raises(ValueError, match="has no handler"):
        worker.run()
    worker.handler("No Queue")(lambda _: None)
    with pytest.raises(StoreError, match="INVALID_FIELD"):
        worker.run()


def test_embedded_worker_stops_with_its_asyncio_task(store: Store) -> None:
    worker = Worker(store)

    @worker.handler("mail")
    async def work(task: Task) -> int:
        started.set()  # A handler may use what belongs to the program's loop.
        await asyncio.sleep(task.payload)
        return 1

    started = asyncio.Event()

    async def program() -> None:
        serving = asyncio.create_task(worker.serve())
        created = store.create("mail", 0.5)
        await asyncio.wait_for(started.wait(), TIMEOUT)
        serving.cancel()
        with pytest.raises(asyncio.CancelledError):
            await serving
        assert store.result(created.id) == 1

    asyncio.run(program())


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.parametrize("processes", ["False", "True"])
def test_signal_ends_a_worker_cleanly(
    store: Store, program: Callable[[str], WorkerProcess], processes: str, number: signal.Signals
) -> None:
    assert_ends_cleanly(store, program, processes, lambda worker: worker.signal(number))


def assert_ends_cleanly(
    store: Store,
    program: Callable[[str], WorkerProcess],
    processes: str,
    stop: Callable[[WorkerProcess], None],
) -> None:
    worker = program(f"""{HEAD}
worker = Worker(processes={processes}, concurrency=2)

@worker.handler("mail")
def work(task: Task) -> str:
    print("working", flush=True)
    time.sleep(1)
    return "done"
{TAIL}""")
    task_id = store.create("mail").id
    until(worker.output.read_text)
    stop(worker)
    assert worker.wait() == 0
    assert worker.output.read_text() == "working\nended cleanly\n"
    assert store.get(task_id).result == "done"


def test_worker_outlives_a_restart_of_the_store(own_member: Member) -> None:
    store = Store(own_member.endpoint)
    worker = Worker(store, concurrency=4)
    is_back = threading.Event()
    runs: list[int] = []

    @worker.handler("mail")
    def work(task: Task) -> int:
        runs.append(task.payload)
        if task.payload == 0:
            is_back.wait(TIMEOUT)
        return int(task.payload)

    with running_worker(worker):
        first = store.create("mail", 0).id
        until(lambda: runs)
        own_member.kill()
        time.sleep(1)
        assert own_member.start()
        is_back.set()
        more = store.create_many("mail", range(1, 50))
        assert store.result(first) == 0
        assert [store.result(one.id) for one in more] == list(range(1, 50))
    assert sorted(runs) == list(range(50)), "no task ran twice"
    store.close()


def test_nothing_is_lost_when_worker_and_store_stop_and_start_again(own_member: Member) -> None:
    store = Store(own_member.endpoint)
    created = store.create_many("mail", range(10))
    for grace, pause in ((0, 30), (25, 0)):
        started = threading.Event()
        worker = Worker(store, concurrency=3, grace=grace)

        @worker.handler("mail")
        def work(task: Task, started: threading.Event = started, pause: int = pause) -> int:
            started.set()
            until(lambda: task.cancelled or not pause)
            if task.cancelled:
                raise Release
            return int(task.payload)

        with running_worker(worker):
            assert started.wait(TIMEOUT)
            if not pause:
                assert [store.result(one.id) for one in created] == list(range(10))
        own_member.stop()
        assert own_member.start()
    tasks = store.tasks("mail")
    assert {(task.state, task.lease_expirations) for task in tasks} == {("COMPLETED", 0)}
    store.close()


@pytest.mark.parametrize("processes", [False, True])
@pytest.mark.parametrize("daemon", [False, True])
def test_worker_on_a_thread_outlives_the_main_thread(
    store: Store, program: Callable[[str], WorkerProcess], *, daemon: bool, processes: bool
) -> None:
    store.write(Delete("started"), Delete("ended"))
    worker = program(f"""{HEAD}
import threading
from taskstore import Store

# Each new connection resolves the name.
store = Store(os.environ["TASKSTORE_ENDPOINTS"].replace("127.0.0.1", "localhost"))
worker = Worker(store, processes={processes}, concurrency=1)

@worker.handler("mail")
def work(task: Task) -> str:
    store.put("started", True)
    next(records for records in store.watch("ended") if records)
    return "sent"

@worker.handler("stop")
async def stop(task: Task) -> None:
    worker.stop()

def after_main() -> None:
    threading.main_thread().join()
    store.put("ended", True)
    if not {daemon}:
        worker.run()

if __name__ == "__main__":
    if {daemon}:
        threading.Thread(target=worker.run, daemon=True).start()
        next(records for records in store.watch("started") if records)
    threading.Thread(target=after_main).start()
""")
    task = store.get(store.create("mail").id, wait=60)
    assert (task.state, task.lease_expirations) == ("COMPLETED", 0)
    if not daemon:
        store.create("stop")
    assert (worker.wait(), worker.output.read_text()) == (0, "")


@pytest.mark.parametrize("kind", [Store, AsyncStore])
def test_handlers_get_the_store_of_their_worker(store: Store, kind: type[Store | AsyncStore]) -> None:
    store.write(Delete("function"), Delete("coroutine"))
    given = kind(store.settings.endpoints, namespace=store.settings.namespace)
    worker = Worker(given)

    @worker.handler("functions")
    def function(task: Task) -> bool:
        task.store.put("function", task.id)
        return task.store is given

    @worker.handler("coroutines")
    async def coroutine(task: Task) -> bool:
        await task.async_store.put("coroutine", task.id)
        if isinstance(given, AsyncStore):
            await given.close()
        return task.async_store is given

    with running_worker(worker):
        results = [store.result(store.create(queue).id, TIMEOUT) for queue in ("functions", "coroutines")]
    assert results == [kind is Store, kind is AsyncStore]
    assert [record.key for record in store.records()] == ["coroutine", "function"]
    if isinstance(given, Store):
        given.close()
    with pytest.raises(AttributeError, match="only a task that a worker passes"):
        _ = store.tasks("functions")[0].store
