"""Limits and pauses for the groups of a queue."""

import time

from harness.driver import LONG_MS, Driver
from harness.faults import Gate, no_fault
from harness.proxy import Proxy
from harness.store import QUEUE, Store
from harness.wait import until

ACME = "acme/é &?:pause"
THROTTLED = {"then": "release", "delay_ms": LONG_MS, "pause_group": True}


def test_group_rate_limit_throttles_each_group_alone(driver: Driver, store: Store) -> None:
    driver.call("set_group_rate", every_ms=LONG_MS)
    assert store.request("GET", f"/queues/{QUEUE}", None)["settings"]["group_rate_period_ms"] == LONG_MS
    store.create("a1", "a2", group="acme")
    store.create("g1", "g2", group="globex")
    assert [task["id"] for task in driver.claim(max_tasks=9)] == ["a1", "g1"]
    assert store.task("a2")["waits_for"] == "RATE"
    driver.call("set_group_rate", every_ms=200)
    assert len(driver.claim(max_tasks=9)) == 2


def test_group_limits_override_those_of_the_queue(driver: Driver, store: Store) -> None:
    store.request("PUT", f"/queues/{QUEUE}", {"max_group_concurrency": 1})
    store.create("a1", "a2", "a3", "a4", group=ACME)
    store.create("g1", "g2", group="globex")
    driver.call("set_group", group=ACME, max_concurrency=9, rate_limit=3, every_ms=LONG_MS)
    assert {task["id"] for task in driver.claim(max_tasks=9)} == {"a1", "a2", "a3", "g1"}
    largest = store.request("GET", f"/queues/{QUEUE}/groups")["groups"][0]
    assert largest["settings"]["rate_period_ms"] == LONG_MS
    groups = [(one["group"], one["max_concurrency"], one["unfinished"]) for one in driver.call("groups")]
    assert groups == [(ACME, 9, 4), ("globex", 0, 2)]
    driver.call("set_group", group=ACME, max_concurrency=None, rate_limit=None)
    assert driver.call("groups", overridden=True) == []


def test_group_is_paused_until_resumed_or_for_a_time(driver: Driver, store: Store) -> None:
    store.create("a1", "a2", group=ACME)
    store.create("g1", group="globex")
    assert driver.call("pause_group", group=ACME)["paused"]
    assert [task["id"] for task in driver.claim(max_tasks=9)] == ["g1"]
    assert not driver.call("resume_group", group=ACME)["paused"]
    assert driver.claim()[0]["id"] == "a1"
    start = time.monotonic()
    driver.call("pause_group", group=ACME, delay_ms=1_000)
    assert driver.claim(wait_ms=60_000)[0]["id"] == "a2"
    assert time.monotonic() - start > 0.9


def test_overridden_groups_span_pages(driver: Driver) -> None:
    names = [f"{number:03}" for number in range(110)]
    for name in names:
        driver.call("pause_group", group=name)
    assert [one["group"] for one in driver.call("groups", overridden=True)] == names


def test_handler_pauses_its_own_group(driver: Driver, store: Store) -> None:
    store.create("a1", group=ACME, kind="throttled")
    driver.work(scripts={"": {}, "throttled": THROTTLED})
    assert store.until_state("a1", "RETRYABLE")["attempts"] == 0
    store.create("a2", group=ACME)
    store.create("g1", group="globex")
    store.until_state("g1", "COMPLETED")
    assert store.task("a2")["waits_for"] == "PAUSE"


def test_worker_releases_what_it_prefetched_for_a_group_that_it_pauses(driver: Driver, store: Store) -> None:
    # The quick tasks make the worker prefetch.
    store.create(*(f"quick-{number}" for number in range(300)), group=ACME)
    store.create(*(f"call-{number}" for number in range(300)), group=ACME, kind="throttled")
    driver.work(scripts={"": {}, "throttled": THROTTLED})
    store.until_state("call-0", "RETRYABLE")
    until(lambda: store.stats()["running"] == 0, "the releases")
    assert (store.stats()["available"], store.task("call-1")["attempts"]) == (299, 0)
    assert [event["id"] for event in driver.events("started")][300:] == ["call-0"]


def test_pause_covers_a_claim_in_flight_until_it_is_resumed(
    driver: Driver, store: Store, proxy: Proxy
) -> None:
    proxy.inject("claim", no_fault)
    proxy.inject("claim", (gate := Gate()).after)
    store.create("a1", group=ACME, kind="throttled")
    driver.work(concurrency=3, scripts={"": {}, "throttled": {**THROTTLED, "hold": "stubborn"}})
    driver.until_event("started", id="a1")
    tasks = [{"id": "a2", "group": ACME, "json": 1}, {"id": "g1", "group": "globex", "json": 1}]
    store.request("POST", f"/queues/{QUEUE}/tasks:batch", {"tasks": tasks})
    store.until_state("a2", "RUNNING")
    driver.call("finish", id="a1")
    store.until_state("a1", "RETRYABLE")
    gate.open()
    store.until_state("g1", "COMPLETED")
    released = store.until_state("a2", "AVAILABLE")
    assert (released["attempts"], released["waits_for"]) == (0, "PAUSE")
    assert not driver.events("started", id="a2")
    driver.call("resume_group", group=ACME)
    store.until_state("a2", "COMPLETED")
