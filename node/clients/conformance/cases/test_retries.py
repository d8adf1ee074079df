"""Retries are idempotent, fail over, and never claim that nothing was done when something may have been."""

import time

import pytest

from harness.case import Case
from harness.driver import LONG_MS, Driver, as_json
from harness.faults import Fault, drop, lose_response, reject, reset
from harness.proxy import ALWAYS, Proxy
from harness.store import QUEUE, Store
from harness.wait import until

ONE = as_json(1)
TRANSIENT = ["NO_LEADER", "NOT_READY", "OUTCOME_UNKNOWN", "QUOTA", "WRONG_INCARNATION"]


def assert_repeated(proxy: Proxy, action: str) -> None:
    first, *retries = proxy.seen(action)
    assert retries
    assert all(retry.content == first.content for retry in retries)


@pytest.mark.parametrize("fault", [reset, lose_response, drop])
def test_create_is_retried_with_the_same_id_and_time(
    driver: Driver, store: Store, proxy: Proxy, fault: Fault
) -> None:
    proxy.inject("create", fault)
    created = driver.call("create", payload=ONE, delay_ms=LONG_MS)
    assert_repeated(proxy, "create")
    assert store.task(created["id"])["state"] == "SCHEDULED"
    assert store.stats()["created_total"] == 1


def test_batch_is_retried_with_the_same_ids(driver: Driver, store: Store, proxy: Proxy) -> None:
    proxy.inject("create_batch", lose_response)
    driver.call("create_many", tasks=[{"payload": ONE}] * 3)
    assert_repeated(proxy, "create_batch")
    assert store.stats()["created_total"] == 3


@pytest.mark.parametrize(
    ("fault", "reason"), [(reset, "OUTCOME_UNKNOWN"), (reject("NO_LEADER"), "QUEUE_FULL")]
)
def test_full_queue_in_a_batch_is_outcome_unknown_if_an_attempt_may_still_arrive(
    driver: Driver, store: Store, proxy: Proxy, fault: Fault, reason: str
) -> None:
    store.request("PUT", f"/queues/{QUEUE}", {"max_length": 2})
    store.create("a", payload="other")
    proxy.inject("create_batch", fault)
    results = driver.call("create_many", tasks=[{"id": one, "payload": ONE} for one in "abc"])
    assert [result.get("error") or result["id"] for result in results] == ["DUPLICATE", "b", reason]


def test_lost_claim_response_yields_the_same_task(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create("a", "b")
    proxy.inject("claim", lose_response)
    assert [task["id"] for task in driver.claim()] == ["a"]
    assert_repeated(proxy, "claim")
    assert store.stats()["running"] == 1


def test_lost_settle_response_is_not_an_error(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create("a")
    driver.claim()
    proxy.inject("complete", lose_response)
    driver.call("complete", id="a", result=ONE)
    assert_repeated(proxy, "complete")
    assert store.stats()["completed_total"] == 1


def test_transaction_applies_once(driver: Driver, store: Store, proxy: Proxy) -> None:
    proxy.inject("write", lose_response)
    assert driver.call("add", key="n", by="5") == "5"
    assert_repeated(proxy, "write")
    proxy.inject("write", lose_response)
    assert driver.call("write", key="k", revision="0", value="1", payload=ONE)["done"]
    assert store.stats()["created_total"] == 1


def test_manual_schedule_run_creates_one_task(driver: Driver, store: Store, proxy: Proxy) -> None:
    driver.call("set_schedule", name="digest", payload=ONE, every_ms=365 * 86_400_000)
    proxy.inject("run_schedule", lose_response)
    driver.call("run_schedule", name="digest")
    assert_repeated(proxy, "run_schedule")
    assert store.stats()["created_total"] == 1


def test_transient_errors_are_retried(driver: Driver, proxy: Proxy) -> None:
    for reason in TRANSIENT:
        proxy.inject("create", reject(reason))
    driver.call("create", payload=ONE)
    assert_repeated(proxy, "create")
    assert {request.state for request in proxy.requests} >= {*TRANSIENT, "served"}


def test_calls_rotate_through_the_addresses(case: Case, client: str, store: Store) -> None:
    unready = case.add_proxy(store.cluster)
    unready.inject("create", reject("NOT_READY"), ALWAYS)
    driver = case.start(client, case.closed_endpoint(), unready.endpoint, case.proxy.endpoint)
    driver.call("create", payload=ONE)
    assert unready.requests


def test_unreachable_store_means_that_nothing_was_done(case: Case, client: str) -> None:
    driver = case.start(client, case.closed_endpoint(), deadline_ms=1_000)
    # A client may be in doubt about an attempt that the deadline cut short, so one definite error is enough.
    until(lambda: driver.error("create", payload=ONE)["reason"] != "OUTCOME_UNKNOWN", "a definite error")


@pytest.mark.parametrize("reason", ["NOT_ALLOWED", "QUEUE_FULL", "TOKEN_EXPIRED", "TOKEN_INVALID"])
def test_rejection_after_an_attempt_in_doubt_is_outcome_unknown(
    driver: Driver, proxy: Proxy, reason: str
) -> None:
    proxy.inject("create", lose_response)
    proxy.inject("create", reject(reason), ALWAYS)
    assert driver.error("create", payload=ONE)["reason"] == "OUTCOME_UNKNOWN"


@pytest.mark.parametrize("reason", ["NO_LEADER", "WRONG_INCARNATION"])
def test_deadline_after_an_attempt_in_doubt_is_outcome_unknown(
    case: Case, client: str, proxy: Proxy, reason: str
) -> None:
    proxy.inject("create", lose_response)
    proxy.inject("create", reject(reason), ALWAYS)
    driver = case.start(client, deadline_ms=4_000)
    assert driver.error("create", payload=ONE)["reason"] == "OUTCOME_UNKNOWN"


def test_abort_ends_the_retries_and_leaves_the_outcome_unknown(driver: Driver, proxy: Proxy) -> None:
    proxy.inject("create", drop, ALWAYS)
    create = driver.send("create", payload=ONE, abortable=True)
    proxy.until_seen("create")
    driver.call("abort", target=create)
    expected = "ABORTED" if driver.client in {"python", "rust"} else "OUTCOME_UNKNOWN"
    assert driver.response(create)["error"]["reason"] == expected
    driver.call("stats")
    until(lambda: not proxy.seen("create", "pending"), "the client to hang up")
    attempts = len(proxy.seen("create"))
    time.sleep(1)
    assert len(proxy.seen("create")) == attempts
