"""How a worker settles tasks, survives failures and shuts down."""

import time

import pytest

from harness.case import Case
from harness.driver import LONG_MS, Driver
from harness.faults import Gate, lose_response
from harness.proxy import Proxy
from harness.store import QUEUE, Store, parsed
from harness.wait import until

HOLD: dict[str, object] = {"hold": "cancellable"}


def test_handler_outcomes_settle_the_task(driver: Driver, store: Store) -> None:
    store.request("PUT", f"/queues/{QUEUE}", {"backoff_initial_ms": LONG_MS})
    failures = ["fail", "panic", "retry", "discard"]
    scripts = {
        then: {"then": then, "message": f"{then} on purpose", "delay_ms": 100 * LONG_MS}
        for then in [*failures, "release", "echo"]
    }
    for then in scripts:
        store.create(then, kind=then, payload={"n": 7})
    driver.work(scripts=scripts)

    assert parsed(store.until_state("echo", "COMPLETED")["result"]) == {"n": 7}
    for then in failures:
        task = store.until_state(then, "DISCARDED" if then == "discard" else "RETRYABLE")
        assert f"{then} on purpose" in task["error"]
        assert task["attempts"] == 1
    until(lambda: store.task("release")["waits_until_ms"], "the release")
    assert store.task("release")["attempts"] == 0
    for delayed in "retry", "release":
        assert store.task(delayed)["waits_until_ms"] > time.time() * 1_000 + 50 * LONG_MS


def test_long_error_is_truncated(driver: Driver, store: Store) -> None:
    store.create("a", max_attempts=1)
    driver.work({"then": "fail", "message": "€" * 5_000})
    assert "€" * 1_000 in store.until_state("a", "DISCARDED")["error"]


def test_oversized_result_fails_only_its_task(driver: Driver, store: Store) -> None:
    store.create("large", payload="x" * 70_000, max_attempts=1)
    store.create("small")
    driver.work(concurrency=2)
    assert "result" in store.until_state("large", "DISCARDED")["error"]
    store.until_state("small", "COMPLETED")


def test_payload_of_another_type_is_retried(driver: Driver, store: Store) -> None:
    store.request("PUT", f"/queues/{QUEUE}", {"backoff_initial_ms": LONG_MS})
    store.create("newer", payload={"n": "seven"})
    store.create("known", payload={"n": 7})
    driver.work(typed=True)
    assert store.until_state("newer", "RETRYABLE")["error"]
    store.until_state("known", "COMPLETED")


def test_concurrency_is_limited(driver: Driver, store: Store) -> None:
    store.create(*"abcd")
    driver.work(HOLD, concurrency=3)
    running = driver.until_event("started", count=3)
    time.sleep(1)
    assert len(driver.events("started")) == 3
    driver.call("finish", id=running["id"])
    driver.until_event("started", count=4)


def test_worker_uses_at_most_four_connections(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create(*map(str, range(200)))
    driver.work({"sleep_ms": 20}, concurrency=50)
    until(lambda: store.stats()["completed_total"] == 200, "all tasks to complete")
    assert proxy.open_max <= 4


def test_lost_responses_do_not_repeat_work(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create("a")
    proxy.inject("claim", lose_response)
    proxy.inject("complete", lose_response)
    driver.work()
    proxy.until_seen("complete", "served")
    assert store.task("a")["state"] == "COMPLETED"
    assert len(driver.events("started")) == 1


def test_worker_outlasts_an_outage(case: Case, client: str, store: Store, proxy: Proxy) -> None:
    def end_outage() -> None:
        """Wait past the client's deadline, and for a retry after that."""
        time.sleep(2)
        accepted = proxy.accepted
        until(lambda: proxy.accepted > accepted, "another retry")
        proxy.is_down = False

    store.create("a")
    proxy.go_down()
    driver = case.start(client, deadline_ms=1_000)
    driver.work(HOLD)
    until(lambda: proxy.accepted and driver.stderr, "a warning")
    end_outage()
    driver.until_event("started")
    proxy.go_down()
    driver.call("finish", id="a")
    end_outage()
    store.until_state("a", "COMPLETED")
    assert len(driver.events("started")) == 1


def test_tasks_of_a_killed_worker_run_again(case: Case, driver: Driver, store: Store) -> None:
    store.create("a")
    driver.work(HOLD, lease_ms=2_000)
    driver.until_event("started")
    driver.kill()
    case.start(driver.client).work()
    assert store.until_state("a", "COMPLETED")["lease_expirations"] >= 1


def test_sigterm_stops_claims_and_lets_handlers_finish(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create("running")
    work = driver.work(HOLD, concurrency=2)
    driver.until_event("started")
    proxy.until_seen("claim", "pending")
    driver.process.terminate()
    until(lambda: not proxy.seen("claim", "pending"), "the long poll to end")
    store.create("late")
    driver.call("finish", id="running")
    driver.value(work)
    assert store.task("running")["state"] == "COMPLETED"
    assert not driver.events("started", id="late")


@pytest.mark.parametrize("hold", ["cancellable", "stubborn"])
def test_tasks_are_released_after_the_grace_period(driver: Driver, store: Store, hold: str) -> None:
    store.create("a")
    work = driver.work({"hold": hold}, grace_ms=200)
    driver.until_event("started")
    driver.process.terminate()
    driver.value(work)
    task = store.task("a")
    assert (task["state"], task["attempts"], task["lease_expirations"]) == ("AVAILABLE", 0, 0)
    if hold == "cancellable":
        driver.until_event("cancelled", id="a")


def test_tasks_of_a_last_claim_are_not_left_leased(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create("a")
    gate = Gate()
    proxy.inject("claim", gate.after)
    work = driver.work()
    until(lambda: gate.is_reached, "the store to lease the task")
    driver.process.terminate()
    # The worker can wait for this slow response, or repeat the claim with its id.
    time.sleep(1)
    gate.open()
    driver.value(work)
    assert store.task("a")["state"] in {"AVAILABLE", "COMPLETED"}
