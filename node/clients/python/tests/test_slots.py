"""Connection limits of the blocking client. The conformance suite covers `AsyncStore`."""

import asyncio
import math
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

import pytest
from conftest import TIMEOUT, Member, until

from taskstore import AsyncStore, Put, Store, UnavailableError, Unchanged
from taskstore.transport.retry import Attempt, NoResponse, Response
from taskstore.transport.settings import Settings
from taskstore.transport.slots import CALLS, TRANSACTIONS, Lane, Slots

WAITS = 300


class Observed(Store):
    """Records the attempts in flight."""

    def __init__(self, endpoint: str, namespace: str) -> None:
        super().__init__(endpoint, namespace=namespace, deadline=TIMEOUT)
        self.sent: list[Attempt] = []
        self.in_flight: set[int] = set()
        self.in_flight_max = 0

    def _send(self, attempt: Attempt) -> Response | NoResponse:
        self.sent.append(attempt)
        self.in_flight.add(id(attempt))
        self.in_flight_max = max(self.in_flight_max, len(self.in_flight))
        try:
            return super()._send(attempt)
        finally:
            self.in_flight.remove(id(attempt))


def test_waiting_threads_block_neither_calls_nor_each_other(member: Member, store: Store) -> None:
    slow, quick = (store.create(queue, "payload").id for queue in ("slow", "quick"))
    with Observed(member.endpoint, store.settings.namespace) as shared, ThreadPoolExecutor(WAITS + 1) as pool:
        waits = [pool.submit(shared.result, slow, TIMEOUT) for _ in range(WAITS)]
        last = pool.submit(shared.result, quick, TIMEOUT)
        until(lambda: len(shared.sent) > WAITS)
        shared.complete(*shared.claim("quick", wait=30), "first")
        assert last.result(TIMEOUT) == "first"
        assert any(id(attempt) in shared.in_flight for attempt in shared.sent[:10])
        shared.complete(*shared.claim("slow", wait=30), "second")
        assert [wait.result(TIMEOUT) for wait in waits] == ["second"] * WAITS
    assert shared.in_flight_max <= 256


def test_transaction_that_can_never_commit_stops_polling(member: Member, store: Store) -> None:
    stale = store.put("key", 1)
    store.put("key", 2)
    with Observed(member.endpoint, store.settings.namespace) as shared:
        shared._pool().slots[TRANSACTIONS] = Slots(Lane("crowded", 1))
        assert not shared.try_write(Put("key", 3), when=[Unchanged("key", stale)], wait=30).done
    assert len(shared.sent) < 20


def test_queued_call_fails_at_its_deadline() -> None:
    store = Store("127.0.0.1:1", deadline=0.05)
    store._pool().slots[CALLS] = Slots(Lane("full", 0))
    with pytest.raises(UnavailableError, match="QUOTA: timed out waiting for a free connection"):
        store.create("mail")


@pytest.mark.parametrize("kind", [Store, AsyncStore])
def test_burst_starts_few_tls_handshakes(
    kind: type[Store | AsyncStore], monkeypatch: pytest.MonkeyPatch
) -> None:
    # Loading the public CAs for each connection would use up the deadline.
    monkeypatch.setattr(Settings, "ssl_context", lambda _: ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))

    async def burst() -> list[object]:
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(CALLS.slots))
        call = store.stats if kind is AsyncStore else partial(asyncio.to_thread, store.stats)
        return await asyncio.gather(*(call("mail") for _ in range(CALLS.slots)), return_exceptions=True)

    with socket.create_server(("127.0.0.1", 0), backlog=1_024) as silent:
        store = kind(f"https://127.0.0.1:{silent.getsockname()[1]}", deadline=1)
        assert all(isinstance(error, UnavailableError) for error in asyncio.run(burst()))
        silent.settimeout(0)
        with suppress(BlockingIOError):
            for _ in range(CALLS.slots):
                silent.accept()[0].close()
            pytest.fail("every call has connected")


def test_cancelled_requests_free_their_slots() -> None:
    slots = Slots(Lane("one", 1))

    async def cancel_all() -> None:
        calls = [asyncio.create_task(slots.run_async(math.inf, lambda _: asyncio.Future())) for _ in range(3)]
        await asyncio.sleep(0)
        for call in calls:
            call.cancel()
        await asyncio.wait(calls)

    asyncio.run(cancel_all())
    assert slots.run(0, lambda _: "free") == "free"
