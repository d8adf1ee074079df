"""A small write or a single read leaves a dead member after two seconds, and still succeeds on a slow one."""

import time
import uuid
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from harness.case import Case
from harness.cluster import Cluster
from harness.driver import Driver, as_json
from harness.faults import Gate, delay, drop, reject
from harness.proxy import ALWAYS, Proxy
from harness.store import Store
from harness.wait import until

ONE = as_json(1)
SLOW = delay(2.5)
BEFORE_TIMEOUT = 4.5
"""Seconds. What happens within them has not waited for an attempt's timeout of five."""
CALLS: dict[str, dict[str, Any]] = {
    "create": {"call": "create", "payload": ONE},
    "get": {"call": "get", "id": "a"},
    "get_records": {"call": "record", "key": "k"},
}
"""A command for each action."""


def connect(case: Case, client: str, *proxies: Proxy, deadline_ms: int = 60_000) -> Driver:
    """Start a driver, and wait until it has called the first proxy."""
    driver = case.start(client, *(proxy.endpoint for proxy in proxies), deadline_ms=deadline_ms)
    driver.call("queues")
    return driver


def assert_served(driver: Driver, calls: list[int]) -> None:
    """Check the responses to `CALLS`."""
    created, task, record = map(driver.value, calls)
    assert (created["existed"], task["id"], record["value"]) == (False, "a", "1")


@pytest.fixture
def filled(store: Store) -> None:
    store.create("a")
    store.put("k")


@pytest.mark.usefixtures("filled")
def test_calls_leave_a_silent_member(case: Case, client: str, store: Store, proxy: Proxy) -> None:
    for action in CALLS:
        proxy.inject(action, drop, ALWAYS)
    driver = connect(case, client, proxy, case.add_proxy(store.cluster))
    *calls, missing = driver.burst([*CALLS.values(), {"call": "get", "id": "missing"}])
    assert_served(driver, calls)
    assert driver.response(missing)["error"]["reason"] == "TASK_NOT_FOUND"
    until(lambda: all(request.state != "pending" for request in proxy.requests), "the client to hang up")
    assert time.monotonic() - proxy.requests[-1].arrived < BEFORE_TIMEOUT


@pytest.mark.usefixtures("filled")
def test_second_attempt_behind_one_address_leaves_too(case: Case, client: str, proxy: Proxy) -> None:
    for action in CALLS:
        proxy.inject(action, drop, times=2)
    driver = connect(case, client, proxy)
    assert_served(driver, driver.burst([*CALLS.values()]))
    for action in CALLS:
        first, second, third, *_ = (request.arrived for request in proxy.seen(action))
        assert max(second - first, third - second) < BEFORE_TIMEOUT


def test_calls_leave_a_frozen_leader(clients: list[str], tmp_path: Path) -> None:
    with Cluster(tmp_path / "cluster", size=3) as cluster, ExitStack() as cleanup:
        store = Store(cluster)
        store.create("a")
        store.put("k")
        case, leader = Case(store, tmp_path, cleanup), cluster.leader()
        drivers = {}
        for client in clients:
            frozen, other = case.add_proxy(cluster), case.add_proxy(cluster)
            frozen.member = leader
            other.member = next(member for member in cluster.members if member is not leader)
            drivers[connect(case, client, frozen, other)] = other
        leader.freeze()
        start = time.monotonic()
        calls = {driver: driver.burst([*CALLS.values()]) for driver in drivers}
        for driver, other in drivers.items():
            _, task, record = map(driver.value, calls[driver])
            assert (task["id"], record["value"]) == ("a", "1")
            assert all(other.seen(action)[0].arrived - start < BEFORE_TIMEOUT for action in CALLS)


@pytest.mark.usefixtures("filled")
def test_slow_store_serves_calls_whose_resend_misses_the_deadline(
    case: Case, client: str, store: Store
) -> None:
    def run() -> tuple[Driver, list[int]] | None:
        proxy = case.add_proxy(store.cluster)
        for action in CALLS:
            proxy.inject(action, SLOW, ALWAYS)
        driver = connect(case, client, proxy, deadline_ms=4_000)
        calls = driver.burst([*CALLS.values(), {"call": "get", "id": "missing"}])
        for call in calls:
            driver.response(call)
        # A stalled machine can delay a first response beyond the deadline.
        return (driver, calls) if time.monotonic() - proxy.requests[1].arrived < BEFORE_TIMEOUT else None

    driver, (*calls, missing) = until(run, "a run without a stall")
    assert_served(driver, calls)
    assert driver.response(missing)["error"]["reason"] == "TASK_NOT_FOUND"


def test_slow_store_reports_new_tasks_as_new(case: Case, client: str, store: Store, proxy: Proxy) -> None:
    store.create("old")
    for action in "create", "create_batch":
        proxy.inject(action, SLOW, ALWAYS)
    driver = connect(case, client, proxy)
    # Enough of them to share requests.
    tasks = [{"id": one, "payload": ONE} for one in ["old", *(f"new-{number}" for number in range(15))]]
    batch = {"call": "create_many", "tasks": [tasks[0], {"payload": ONE}]}
    many, *singles = driver.burst([batch, *({"call": "create", **task} for task in tasks)])
    assert [created["existed"] for created in driver.value(many)] == [True, False]
    assert [driver.value(call)["existed"] for call in singles] == [True, *[False] * 15]


def test_task_is_new_if_the_first_response_comes_last(
    case: Case, client: str, store: Store, proxy: Proxy
) -> None:
    gate, other = Gate(), case.add_proxy(store.cluster)
    proxy.inject("create", gate.after)
    driver = connect(case, client, proxy, other)
    create = driver.send("create", payload=ONE)
    other.until_seen("create", "served")
    driver.call("stats")  # The client reads the response meanwhile.
    gate.open()
    assert not driver.value(create)["existed"]


def test_late_response_ends_the_retries(case: Case, client: str, proxy: Proxy) -> None:
    proxy.inject("create", SLOW)
    proxy.inject("create", reject("NO_LEADER"), ALWAYS)
    assert not connect(case, client, proxy, deadline_ms=600_000).call("create", payload=ONE)["existed"]


@pytest.mark.parametrize("is_aborted", [False, True])
def test_late_response_waits_for_the_resend_and_stops_further_ones(
    case: Case, client: str, proxy: Proxy, *, is_aborted: bool
) -> None:
    first, resend = Gate(), Gate()
    proxy.inject("create", first.after)
    proxy.inject("create", resend.before())
    # With two addresses, the resend has five seconds.
    driver = connect(case, client, proxy, proxy)
    create = driver.send("create", payload=ONE, abortable=True)
    until(lambda: resend.is_reached, "the resend")
    first.open()
    proxy.until_seen("create", "served")
    driver.call("stats")  # The client reads the response meanwhile.
    assert not driver.events("response", n=create), "the resend could overtake a later call"
    if is_aborted:
        # As by a context or a signal with a timeout. A cancelled future has no result.
        driver.call("abort", target=create)
    else:
        resend.open()
    if is_aborted and client in {"python", "rust"}:
        assert driver.response(create)["error"]["reason"] == "ABORTED"
    else:
        assert not driver.value(create)["existed"]

    proxy.inject("write", SLOW)
    driver.call("put", key="k", value="1")
    assert len(proxy.seen("write")) == 1


@pytest.mark.http_only("the call stream needs no batches")
def test_late_response_to_a_shared_request_counts(case: Case, client: str, proxy: Proxy) -> None:
    proxy.inject("write", SLOW, ALWAYS, when=lambda request: "writes" in request.content)
    proxy.inject("write", drop, ALWAYS)
    driver = connect(case, client, proxy, deadline_ms=5_000)

    def run() -> bool:
        proxy.requests.clear()
        keys = [uuid.uuid4().hex for _ in range(16)]
        calls = driver.burst([{"call": "add", "key": key, "by": "1"} for key in keys])
        responses = [driver.response(call) for call in calls]
        batch = next((request for request in proxy.requests if "writes" in request.content), None)
        for key, response in zip(keys, responses, strict=True):
            assert not (batch and batch.mentions(key)) or response.get("value") == "1"
        return batch is not None

    until(run, "a shared request")
