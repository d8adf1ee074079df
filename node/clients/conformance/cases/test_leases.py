"""A worker renews its leases, and cancels a handler whose lease is lost."""

import time

import pytest

from harness.driver import LEASE_MS, Driver
from harness.faults import Gate, drop, reject, reset
from harness.proxy import ALWAYS, Proxy
from harness.store import Store
from harness.wait import until

HOLD: dict[str, object] = {"hold": "cancellable"}


def test_lease_is_renewed_during_a_long_poll(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create("a")
    proxy.inject("extend", reset)
    driver.work(HOLD, concurrency=2, lease_ms=LEASE_MS)
    # Four renewals outlast the first lease.
    proxy.until_seen("extend", "served", count=4)
    driver.call("finish", id="a")
    assert store.until_state("a", "COMPLETED")["lease_expirations"] == 0


def test_blocked_handler_keeps_its_lease(driver: Driver, store: Store) -> None:
    store.create("a", max_attempts=1)
    driver.work({"block_ms": LEASE_MS + 1_000}, lease_ms=LEASE_MS)
    until(
        lambda: store.task("a")["finished_ms"] or store.task("a")["lease_expirations"], "the attempt to end"
    )
    task = store.task("a")
    assert (task["state"], task["lease_expirations"]) == ("COMPLETED", 0)


@pytest.mark.http_only("the call stream combines concurrent renewals into one write")
def test_leases_are_renewed_in_one_call(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create(*map(str, range(10)))
    driver.work(HOLD, concurrency=10, lease_ms=LEASE_MS)
    until(lambda: any(len(one.actions) == 10 for one in proxy.seen("extend")), "a renewal of all leases")


def test_lease_is_renewed_at_once_after_a_long_wait(driver: Driver, store: Store, proxy: Proxy) -> None:
    third_ms = 6_000
    store.create("a")
    gate = Gate()
    proxy.inject("claim", gate.before())
    # The handler ends before a third of the lease has passed, counted from the response.
    driver.work({"sleep_ms": third_ms - 1_000}, lease_ms=3 * third_ms)
    until(lambda: gate.is_reached, "the claim")
    time.sleep(third_ms / 1_000 + 0.5)
    gate.open()
    store.until_state("a", "COMPLETED")
    assert proxy.seen("extend")


def test_lost_lease_cancels_only_its_handler(driver: Driver, store: Store, proxy: Proxy) -> None:
    # Without lease checks, only a regular renewal finds the loss.
    proxy.inject("check_leases", reject("NOT_READY"), ALWAYS)
    store.create("lost", "kept")
    driver.work(HOLD, concurrency=2, lease_ms=LEASE_MS)
    driver.until_event("started", count=2)
    store.request("POST", "/tasks/lost:cancel", {})
    driver.until_event("cancelled", id="lost")
    driver.call("finish", id="kept")
    assert store.until_state("kept", "COMPLETED")["lease_expirations"] == 0
    assert store.task("lost")["state"] == "CANCELLED"


def test_handler_is_cancelled_when_renewals_get_no_response(
    driver: Driver, store: Store, proxy: Proxy
) -> None:
    store.create("a")
    driver.work(HOLD, lease_ms=LEASE_MS // 2)
    driver.until_event("started")
    proxy.inject("extend", drop, ALWAYS)
    driver.until_event("cancelled", id="a")


def test_cancelled_handler_keeps_its_slot(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create("a")
    gate = Gate()
    proxy.inject("extend", gate.before())
    driver.work({"hold": "stubborn"}, lease_ms=LEASE_MS)
    driver.until_event("started")
    store.request("POST", "/tasks/a:cancel", {})
    store.create("b")
    gate.open()
    until(lambda: any(one.state != "pending" for one in proxy.seen("extend")), "the rejected renewal")
    time.sleep(1)
    assert not driver.events("started", id="b")
    driver.call("finish", id="a")
    driver.until_event("started", id="b")
