"""What applications expect of a worker: prompt cancellation and progress, timeouts, routing, logs and health.

Unless a case sets `lease_ms`, no regular renewal is due before it times out.
"""

import re
import time

import pytest

from harness.case import Case
from harness.driver import LEASE_MS, Driver, as_json
from harness.faults import drop, reject, too_large
from harness.proxy import ALWAYS, Proxy
from harness.store import QUEUE, Store, parsed
from harness.wait import until

HOLD: dict[str, object] = {"hold": "cancellable"}


def test_cancellation_does_not_wait_for_a_renewal(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create("cancelled", "kept")
    start = time.monotonic()
    driver.work(HOLD, concurrency=2)
    driver.until_event("started", count=2)
    store.request("POST", "/tasks/cancelled:cancel", {})
    driver.until_event("cancelled", id="cancelled")
    assert len(proxy.seen("check_leases")) <= time.monotonic() - start, "at most one check a second"
    driver.call("finish", id="kept")
    store.until_state("kept", "COMPLETED")


def test_handler_goes_on_after_its_task_is_settled(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create("settled", "witness")
    driver.work(HOLD, concurrency=2)
    token = driver.until_event("started", id="settled")["lease_token"]
    store.request("POST", "/tasks/settled:complete", {"lease_token": token})
    proxy.until_seen("check_leases", count=len(proxy.seen("check_leases")) + 3)
    store.request("POST", "/tasks/witness:cancel", {})
    assert driver.until_event("cancelled")["id"] == "witness"
    driver.call("finish", id="settled")


def test_cancellation_reaches_a_worker_that_is_shutting_down(driver: Driver, store: Store) -> None:
    store.create("a")
    work = driver.work(HOLD)
    driver.until_event("started")
    driver.process.terminate()
    store.request("POST", "/tasks/a:cancel", {})
    driver.until_event("cancelled", id="a")
    driver.value(work)


def test_hanging_lease_check_does_not_delay_renewals(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create("a")
    proxy.inject("check_leases", drop, ALWAYS)
    driver.work(HOLD, lease_ms=LEASE_MS)
    proxy.until_seen("check_leases")
    proxy.until_seen("extend", "served", count=len(proxy.seen("extend", "served")) + 1)
    driver.call("finish", id="a")
    assert store.until_state("a", "COMPLETED")["lease_expirations"] == 0


def test_failed_lease_check_causes_no_failover(case: Case, client: str, store: Store) -> None:
    proxies = [case.proxy, case.add_proxy(store.cluster)]
    for proxy in proxies:
        proxy.inject("check_leases", reject("NOT_READY"), ALWAYS)
    store.create("a")
    case.start(client, *(proxy.endpoint for proxy in proxies)).work(HOLD)
    until(lambda: sum(len(proxy.seen("check_leases")) for proxy in proxies) >= 2, "two checks")
    assert not all(proxy.seen("check_leases") for proxy in proxies)


def test_progress_does_not_wait_for_a_renewal(driver: Driver, store: Store) -> None:
    store.create("a")
    driver.work({**HOLD, "progress": "page 40"})
    until(lambda: store.task("a")["progress"] == "page 40", "the progress")


def test_handler_sees_its_timeout_and_its_outcome_counts(driver: Driver, store: Store) -> None:
    store.request("PUT", f"/queues/{QUEUE}", {"backoff_initial_ms": 1, "backoff_max_ms": 1})
    driver.call("create", id="a", payload=as_json(1), timeout_ms=3_000)
    driver.work(HOLD)
    driver.until_event("cancelled", id="a", timeout=True)
    # On a slow machine, the store can end an attempt first, with this error.
    until(lambda: store.task("a")["error"] not in {"", "the attempt timed out"}, "the handler's error")
    if len(store.task("a")["errors"]) == 1:
        assert not re.search(r"(?i)\blost\b|renew", driver.stderr)


def test_worker_serves_100_queues(driver: Driver, store: Store) -> None:
    queues = [f"tenant-{number}" for number in range(100)]
    driver.work(queues=queues)
    for queue in queues[::33]:
        store.create(queue, queue=queue)
        store.until_state(queue, "COMPLETED")


def test_handlers_are_routed_by_kind(driver: Driver, store: Store) -> None:
    for kind in "welcome", "bounce", "other":
        store.create(kind, kind=kind, payload=kind)
    scripts = {"": {"then": "token"}, "welcome": {}, "bounce": {"then": "discard", "message": "bounced"}}
    driver.work(scripts=scripts, by_kind=True)
    assert parsed(store.until_state("welcome", "COMPLETED")["result"]) == "welcome"
    assert "bounced" in store.until_state("bounce", "DISCARDED")["error"]
    other = store.until_state("other", "COMPLETED")
    assert parsed(other["result"]) == other["lease_token"]


def test_every_failure_is_logged_once(driver: Driver, store: Store) -> None:
    ends = ["fail", "panic", "retry", "discard"]
    scripts = {
        f"kind-{then}": {"then": then, "message": f"{then} on purpose", "delay_ms": 1} for then in ends
    }
    for then in ends:
        store.create(f"id-{then}", queue="invoices", kind=f"kind-{then}", max_attempts=1)
    work = driver.work(queue="invoices", scripts=scripts)
    for then in ends:
        store.until_state(f"id-{then}", "DISCARDED")
    driver.process.terminate()
    driver.value(work)
    log = driver.stderr
    assert min(log.count("invoices"), log.count("attempt")) >= len(ends)
    for then in ends:
        assert f"id-{then}" in log
        assert f"{then} on purpose" in log
        assert sum(f"kind-{then}" in line for line in log.splitlines()) == 1


def test_worker_is_healthy_from_the_first_response_until_it_stops(
    driver: Driver, store: Store, proxy: Proxy
) -> None:
    store.create("a")
    proxy.go_down()
    work = driver.work()
    until(lambda: proxy.accepted >= 5, "failed claims")
    assert not driver.call("health")["healthy"]
    proxy.is_down = False
    until(lambda: driver.call("health")["healthy"], "a healthy worker")
    driver.process.terminate()
    driver.value(work)
    assert not driver.call("health")["healthy"]


def test_worker_names_differ_between_processes(case: Case, client: str, store: Store) -> None:
    for task_id in "ab":
        store.create(task_id)
        driver = case.start(client)
        driver.work(HOLD)
        driver.until_event("started")
    assert store.task("a")["worker"] != store.task("b")["worker"]


@pytest.mark.http_only("a call in the call stream has no HTTP status")
def test_413_from_a_proxy_is_too_large_and_not_retried(driver: Driver, proxy: Proxy) -> None:
    proxy.inject("create", too_large)
    assert driver.error("create", payload=as_json(1))["reason"] == "TOO_LARGE"
