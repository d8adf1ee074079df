"""Locks and watches."""

from harness.case import Case
from harness.driver import LEASE_MS, LONG_MS, Driver
from harness.faults import Gate, drop, lose_response, reject
from harness.proxy import ALWAYS, Proxy
from harness.store import Store
from harness.wait import until


def test_lock_is_renewed_and_excludes_others(case: Case, driver: Driver, store: Store, proxy: Proxy) -> None:
    token = driver.call("lock", key="k", lease_ms=LEASE_MS)["token"]
    assert token == store.record("k")["lease_token"]
    rival = case.start(driver.client)
    waiting = rival.send("lock", key="k", lease_ms=LONG_MS)
    # Four renewals outlast the first lease.
    proxy.until_seen("extend", "served", count=4)
    assert not rival.events("response")
    assert not driver.events("lost")
    driver.call("unlock", key="k")
    assert int(rival.value(waiting)["token"]) > int(token)


def test_unlock_frees_the_lock_at_once(driver: Driver, store: Store, proxy: Proxy) -> None:
    proxy.inject("write", lose_response)
    driver.call("lock", key="k", lease_ms=LONG_MS)
    driver.call("unlock", key="k")
    record = store.record("k")
    assert record is None or record["lease_token"] == "0"


def test_revoked_lock_is_lost(driver: Driver, store: Store) -> None:
    token = driver.call("lock", key="k", lease_ms=LEASE_MS)["token"]
    store.request("POST", "/records/k:release", {"lease_token": token})
    driver.until_event("lost", key="k")


def test_lock_is_lost_without_a_response_from_the_store(driver: Driver, proxy: Proxy) -> None:
    driver.call("lock", key="k", lease_ms=LEASE_MS)
    proxy.inject("extend", drop, ALWAYS)
    driver.until_event("lost", key="k")


def test_watch_survives_a_lost_response(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.put("app.a", "other")
    proxy.inject("changes", lose_response)
    driver.send("watch", prefix="app.")
    assert driver.until_event("records")["records"] == {"app.a": "1"}
    store.put("app.b")
    driver.until_event("records", records={"app.a": "1", "app.b": "1"})


def test_watch_lists_again_after_compaction(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.put("a", "b")
    gate = Gate()
    proxy.inject("changes", gate.before(reject("COMPACTED")))
    driver.send("watch", prefix="")
    until(lambda: gate.is_reached, "the long poll")
    lists = len(proxy.seen("list_records"))
    store.request("DELETE", "/records/a")
    gate.open()
    driver.until_event("records", records={"b": "1"})
    assert len(proxy.seen("list_records")) > lists
    store.put("c")
    driver.until_event("records", records={"b": "1", "c": "1"})
