"""A client limits its connections, keeps waits from blocking other calls, and copes with a busy store."""

import time

import pytest

from harness.case import Case
from harness.certs import SERVER_NAME
from harness.cluster import CLIENT_PORT
from harness.driver import LONG_MS, Driver, as_json
from harness.faults import reject
from harness.proxy import ALWAYS, Proxy
from harness.store import QUEUE, Store
from harness.wait import until

ONE = as_json(1)
CONNECTIONS_MAX = 256
LONG_POLLS_MAX = 128
SHORT_POLL_MS = 1_000
WAIT_MS = 60_000
WAITS = 300
"""More than any client has slots for."""
STREAM_WAITS = 1_100
"""More than fit in the call stream of the Rust client."""
BATCH = 20
"""Waits start in batches. On a busy machine, a burst of connections would time out in the proxy."""


@pytest.fixture
def driver(case: Case, client: str) -> Driver:
    """Start a driver whose calls outlast any stall of the proxy."""
    return case.start(client, deadline_ms=LONG_MS)


def start_waits(
    driver: Driver, proxy: Proxy, action: str, count: int, call: str, **arguments: object
) -> None:
    for _ in range(count // BATCH):
        before = len(proxy.seen(action))
        for _ in range(BATCH):
            driver.send(call, **arguments)
        proxy.until_seen(action, count=before + BATCH)


def assert_other_calls_work(driver: Driver) -> None:
    task = driver.call("create", queue="other", payload=ONE)
    assert driver.claim(queue="other", wait_ms=30_000)
    driver.call("extend", queue="other", id=task["id"], lease_ms=LONG_MS)
    driver.call("complete", queue="other", id=task["id"], result=ONE)
    driver.call("lock", key="free", lease_ms=LONG_MS)


def assert_waits_take_turns(proxy: Proxy, action: str) -> None:
    """Check the lengths of the polls rather than the elapsed time, which depends on the machine."""
    polls = proxy.seen(action)
    assert any(0 < poll.wait_ms <= SHORT_POLL_MS for poll in polls)
    assert sum(poll.state == "pending" and poll.wait_ms > SHORT_POLL_MS for poll in polls) <= LONG_POLLS_MAX
    # The proxy may not have noticed yet that the client closed some.
    until(lambda: len(proxy.open) <= CONNECTIONS_MAX, f"at most {CONNECTIONS_MAX} connections")


def test_result_waits_block_neither_calls_nor_each_other(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create("quick", "slow")
    start_waits(driver, proxy, "get", STREAM_WAITS if driver.client == "rust" else WAITS, "result", id="slow")
    quick = driver.send("result", id="quick")
    assert_other_calls_work(driver)
    driver.claim()
    driver.call("complete", id="quick", result=ONE)
    assert driver.value(quick) == ONE
    assert_waits_take_turns(proxy, "get")


def test_claims_block_neither_calls_nor_each_other(driver: Driver, store: Store, proxy: Proxy) -> None:
    start = time.monotonic()
    claim = {"max_tasks": 1, "wait_ms": WAIT_MS, "lease_ms": LONG_MS}
    start_waits(driver, proxy, "claim", WAITS, "claim", queue="empty", **claim)
    assert_other_calls_work(driver)
    last = driver.send("claim", **claim)
    store.create("a")
    assert [task["id"] for task in driver.value(last)] == ["a"]
    is_wait_over = time.monotonic() - start >= WAIT_MS / 1_000
    assert is_wait_over or not driver.events("response", value=[]), "a claim returned too early"
    assert driver.claim(wait_ms=1) == [], "a queued claim ends with its wait"
    assert_waits_take_turns(proxy, "claim")


def test_lock_waits_block_neither_calls_nor_each_other(driver: Driver, store: Store, proxy: Proxy) -> None:
    tokens = {
        key: store.request("POST", f"/records/{key}:acquire", {"lease_ms": LONG_MS})["lease_token"]
        for key in ("slow", "quick")
    }
    start_waits(driver, proxy, "write", WAITS, "lock", key="slow", lease_ms=LONG_MS)
    quick = driver.send("lock", key="quick", lease_ms=LONG_MS)
    assert_other_calls_work(driver)
    store.request("POST", "/records/quick:release", {"lease_token": tokens["quick"]})
    assert driver.value(quick)["token"] == store.record("quick")["lease_token"]
    assert_waits_take_turns(proxy, "write")


def test_watches_block_neither_calls_nor_each_other(driver: Driver, store: Store, proxy: Proxy) -> None:
    for count in range(BATCH, WAITS + 1, BATCH):
        for _ in range(BATCH):
            driver.send("watch", prefix="slow")
        driver.until_event("records", count=count)
    driver.send("watch", prefix="quick")
    driver.until_event("records", count=WAITS + 1)
    assert_other_calls_work(driver)
    store.put("quick")
    driver.until_event("records", records={"quick": "1"})
    assert_waits_take_turns(proxy, "changes")


def test_burst_of_calls_and_waits_over_tls(case: Case, client: str, store: Store) -> None:
    endpoint = f"{store.cluster.members[0].host}:{CLIENT_PORT}"
    driver = case.start(client, endpoint, ca_file=store.cluster.authority.file, server_name=SERVER_NAME)
    store.create("slow")
    driver.burst([{"call": "result", "id": "slow"}] * BATCH)
    for call in driver.burst([{"call": "stats"}] * 120):
        assert driver.value(call)["available"] == 1


def test_long_poll_that_the_member_ends_is_retried(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create("a")
    for action in "get", "claim", "complete":
        proxy.inject(action, reject("QUOTA", closes=True), times=2)
    result = driver.send("result", id="a")
    driver.work()
    assert driver.value(result) == ONE
    assert len(driver.events("started")) == 1


def test_idle_connection_that_the_member_closes_is_replaced(driver: Driver, proxy: Proxy) -> None:
    driver.call("create", payload=ONE)
    proxy.disconnect()
    driver.call("create", payload=ONE)


@pytest.mark.parametrize("is_per_item", [False, True])
def test_result_that_does_not_fit_fails_the_attempt(
    driver: Driver, store: Store, proxy: Proxy, *, is_per_item: bool
) -> None:
    store.request("PUT", f"/queues/{QUEUE}", {"backoff_initial_ms": LONG_MS})
    store.create("a")
    proxy.inject("complete", reject("QUEUE_FULL", is_per_item=is_per_item), ALWAYS)
    driver.work()
    task = store.until_state("a", "RETRYABLE")
    assert "QUEUE_FULL: rejected by the proxy" in task["error"]
    assert task["attempts"] == 1
