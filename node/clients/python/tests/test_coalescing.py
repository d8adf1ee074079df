"""Coalescing across threads, and views. The conformance suite covers `AsyncStore`."""

import asyncio
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import TIMEOUT, Member

from taskstore import AsyncStore, Create, NewTask, Store
from taskstore.testing import RecordingStore
from taskstore.transport import coalescer
from taskstore.transport.retry import Attempt, NoResponse, Response, TransportFailure

THREADS = 24


@pytest.fixture
def always_batch(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(coalescer, "DIRECT_MAX", 0)


def test_threads_share_requests_and_count_once(member: Member, namespace: str) -> None:
    shared: set[str] = set()

    class Lossy(Store):
        def _send(self, attempt: Attempt) -> Response | NoResponse:
            response, body = super()._send(attempt), json.loads(attempt.content)
            if len(body.get("writes") or body.get("keys", [])) > 1 and attempt.path not in shared:
                shared.add(attempt.path)
                return NoResponse(TransportFailure.LOST, "the first shared response is lost")
            return response

    def count(by: int) -> None:
        reader = store.from_any_member() if by % 2 else store
        for turn in range(1, 21):
            assert store.add(f"k{by}", by) == reader.record(f"k{by}").json == turn * by

    with (
        Lossy(member.endpoint, namespace=namespace, deadline=TIMEOUT) as store,
        ThreadPoolExecutor(THREADS) as pool,
    ):
        list(pool.map(count, range(THREADS)))
    assert {path.partition("?")[0].rpartition(":")[2] for path in shared} == {"batch", "get"}


@pytest.mark.usefixtures("always_batch")
def test_calls_go_alone_if_no_thread_can_start(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    def start(_: threading.Thread) -> None:
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr(threading.Thread, "start", start)
    assert [store.add("n"), store.add("n")] == [1, 2]


@pytest.mark.usefixtures("always_batch")
def test_client_works_after_all_tasks_were_cancelled(member: Member, namespace: str) -> None:
    async def run() -> int:
        async with AsyncStore(member.endpoint, namespace=namespace, deadline=TIMEOUT) as store:
            call = asyncio.create_task(store.add("n"))
            await asyncio.sleep(0)
            for task in asyncio.all_tasks() - {asyncio.current_task()}:
                task.cancel()
            await asyncio.wait([call])
            return await asyncio.wait_for(store.add("n"), TIMEOUT)

    assert asyncio.run(run()) == 1


@pytest.mark.usefixtures("always_batch")
@pytest.mark.filterwarnings("error")
def test_recording_store_gets_no_batches() -> None:
    store = RecordingStore()
    store.from_any_member().write(Create("mail", NewTask(1)))
    assert [task.payload for task in store.created] == [1]


@pytest.mark.parametrize("kind", [Store, AsyncStore])
def test_view_shares_the_connections(kind: type[Store | AsyncStore]) -> None:
    async def run() -> None:
        store = kind("127.0.0.1:1")
        assert store.from_any_member()._pool() is store._pool()

    asyncio.run(run())
