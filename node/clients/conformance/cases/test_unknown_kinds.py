"""A task that a worker has no handler for waits for a newer worker."""

import json
import time
from typing import Any

import pytest

from harness.driver import LONG_MS, Driver
from harness.faults import edit
from harness.proxy import Proxy
from harness.store import QUEUE, Store
from harness.wait import until

HOUR_MS = 3_600_000
NO_HANDLER = 'no handler for kind "newer"'


def test_kind_without_a_handler_waits_without_using_attempts(driver: Driver, store: Store) -> None:
    store.create("a", kind="newer", max_attempts=1)
    driver.work(scripts={"welcome": {}}, by_kind=True)
    assert store.until_state("a", "RETRYABLE")["attempts"] == 0
    until(lambda: "no handler for kind" in driver.stderr, "the warning")
    assert not driver.events("started")


def test_waiting_spends_no_rate_limit_and_keeps_the_expiration(driver: Driver, store: Store) -> None:
    store.request("PUT", f"/queues/{QUEUE}", {"group_rate_limit": 1, "group_rate_period_ms": LONG_MS})
    store.create("a", kind="newer", group="acme")
    driver.work(scripts={"welcome": {}}, by_kind=True)
    store.until_state("a", "RETRYABLE")
    store.create("known", kind="welcome", group="acme")
    store.until_state("known", "COMPLETED")
    store.create("code", kind="newer", expires_ms=time.time_ns() // 1_000_000 + 3_000)
    assert store.until_state("code", "DISCARDED")["attempts"] == 0


def test_task_waits_only_once_unless_it_is_redriven(driver: Driver, store: Store) -> None:
    for task_id, error in ("waited", NO_HANDLER), ("failed", "no route"):
        store.create(task_id, kind="newer", max_attempts=2)
        body = {"lease_token": driver.claim()[0]["lease_token"], "error": error, "retry_after_ms": LONG_MS}
        store.request("POST", f"/tasks/{task_id}:fail", body)
    store.request("POST", "/tasks:act", {"action": "RUN", "ids": ["waited", "failed"]})
    driver.work(scripts={"welcome": {}}, by_kind=True)
    assert store.until_state("waited", "DISCARDED")["error"] == NO_HANDLER
    assert store.until_state("failed", "RETRYABLE")["attempts"] == 1
    driver.call("run_now", id="waited")
    assert store.until_state("waited", "RETRYABLE")["attempts"] == 0


@pytest.mark.http_only("the proxy cannot change a task inside a Protobuf list")
@pytest.mark.parametrize(
    ("age_ms", "unhandled_ms", "state"),
    [
        (2 * HOUR_MS, 0, "RETRYABLE"),
        (0, HOUR_MS, "DISCARDED"),
    ],
)
def test_hour_counts_only_the_wait_for_a_handler(
    driver: Driver, store: Store, proxy: Proxy, *, age_ms: int, unhandled_ms: int, state: str
) -> None:
    def change(response: Any) -> None:
        task = response["tasks"][0]["task"]
        task.update(created_ms=task["created_ms"] - age_ms, unhandled_ms=unhandled_ms)

    store.create("a", kind="newer", max_attempts=1)
    proxy.inject("claim", edit(change))
    driver.work(scripts={"welcome": {}}, by_kind=True)
    store.until_state("a", state)
    if state == "RETRYABLE":
        release = json.dumps(proxy.seen("release")[0].content)
        assert "unhandled" in release
        assert '"pause_group": true' not in release
