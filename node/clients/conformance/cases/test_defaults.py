"""With default settings, no call is wider than intended, and none fails without saying so."""

from contextlib import suppress

import pytest

from harness.case import Case
from harness.driver import LONG_MS, Driver, as_json
from harness.faults import Gate
from harness.proxy import Proxy
from harness.store import QUEUE, Store, parsed
from harness.wait import until


@pytest.mark.parametrize(
    "selection", [{}, {"group": ""}, {"group": "", "state": "AVAILABLE"}], ids=["none", "empty", "with_state"]
)
@pytest.mark.parametrize("action", ["CANCEL", "DELETE"])
def test_missing_or_empty_filter_changes_nothing(
    driver: Driver, store: Store, action: str, selection: dict[str, str]
) -> None:
    store.create("a", group="acme")
    store.create("g", group="globex")
    driver.error("act", action=action, **selection)
    assert store.stats()["available"] == 2
    assert driver.call("act", action=action, group="acme") == 1
    assert driver.call("act", action=action, all=True) == 1


def test_empty_group_lists_no_other_tenant(driver: Driver, store: Store) -> None:
    store.create("a", group="acme")
    store.create("g", group="globex")
    assert driver.call("tasks", group="acme") == ["a"]
    driver.error("tasks", group="")


def test_blocked_transaction_is_an_error(driver: Driver, store: Store) -> None:
    lock = store.request("POST", "/records/sales:acquire", {"lease_ms": LONG_MS})
    commit = {"key": "sales", "value": "7", "payload": as_json(1)}
    assert driver.error("commit", **commit)["reason"] == "LEASE_HELD"
    store.request("POST", "/records/sales:release", {"lease_token": lock["lease_token"]})
    driver.call("commit", **commit)
    assert driver.error("commit", **commit, revision="0")["reason"] == "REVISION_MISMATCH"
    assert store.stats()["created_total"] == 1


def test_lists_are_complete(driver: Driver, store: Store) -> None:
    names = [f"{number:03}" for number in range(101)]
    for name in names:
        store.request("PUT", f"/schedules/{name}", {"queue": name, "every_ms": LONG_MS})
        store.create(name, queue=name)
    assert driver.call("queues") == names
    assert driver.call("schedules") == names


def test_large_integers_keep_every_digit(driver: Driver, store: Store) -> None:
    payload = {
        "id": 1234567890123456789,
        "debt": -9007199254740993,
        "small": 7,
        "text": "1234567890123456789",
    }
    store.create("a", payload=payload)
    driver.work()
    assert parsed(store.until_state("a", "COMPLETED")["result"]) == payload


def test_result_that_is_too_large_dead_letters_its_task(driver: Driver, store: Store) -> None:
    store.create("a", payload="x" * 70_000)
    driver.work()
    assert store.until_state("a", "DISCARDED")["attempts"] == 1


def test_empty_namespace_is_not_the_default(case: Case, client: str, store: Store) -> None:
    driver = case.start(client, environment={"TASKSTORE_NAMESPACE": ""})
    with suppress(BrokenPipeError):
        driver.send("create", queue=store.namespace, payload=as_json(1))
    until(lambda: driver.process.poll() or driver.events("response"), "a response or an exit")
    assert all(response.get("error") for response in driver.events("response"))
    stats = store.cluster.request("GET", f"/v1/namespaces/default/queues/{store.namespace}/stats")
    assert stats["created_total"] == 0


@pytest.mark.parametrize("call", ["queue", "group"])
def test_concurrent_updates_keep_each_other(driver: Driver, store: Store, proxy: Proxy, call: str) -> None:
    proxy.inject(f"update_{call}", (gate := Gate()).before())
    first = driver.send(f"set_{call}", group="acme", max_concurrency=5)
    until(lambda: gate.is_reached, "the first update")
    if call == "queue":
        store.request("PATCH", f"/queues/{QUEUE}", {"rate_limit": 9})
    else:
        store.request(
            "POST", f"/queues/{QUEUE}/groups:update", {"group": "acme", "settings": {"rate_limit": 9}}
        )
    gate.open()
    driver.value(first)
    found = store.request("GET", f"/queues/{QUEUE}" + ("/groups?group=acme" if call == "group" else ""))
    settings = found.get("groups", [found])[0]["settings"]
    assert (settings["max_concurrency"], settings["rate_limit"]) == (5, 9)


@pytest.mark.http_only("in a protobuf message, 0 keeps the setting")
def test_limit_of_zero_is_rejected(driver: Driver) -> None:
    driver.call("set_queue", max_concurrency=5)
    driver.error("set_queue", max_concurrency=0)
    assert driver.call("queue")["max_concurrency"] == 5


def test_limit_can_be_reset(driver: Driver, store: Store) -> None:
    store.request("PUT", f"/queues/{QUEUE}", {"max_concurrency": 5, "max_attempts": 7})
    driver.call("set_queue", max_concurrency=None)
    settings = store.request("GET", f"/queues/{QUEUE}")["settings"]
    assert (settings["max_concurrency"], settings["max_attempts"]) == (0, 7)


def test_ttl_of_zero_ends_at_once(driver: Driver, store: Store) -> None:
    driver.call("put", key="session", value="1", ttl_ms=0)
    record = store.record("session")
    assert record is None or record["expires_ms"]
    until(lambda: store.record("session") is None, "the record to expire")


@pytest.mark.http_only("Rust sends the protobuf message as it is")
def test_pause_of_zero_ends_at_once(driver: Driver, store: Store) -> None:
    store.create("a", group="acme")
    driver.call("pause_group", group="acme", delay_ms=0)
    assert [task["id"] for task in driver.claim(wait_ms=5_000)] == ["a"]


def test_create_with_a_delay_is_idempotent(driver: Driver, store: Store) -> None:
    create = {"id": "reminder", "payload": as_json(1), "delay_ms": LONG_MS}
    driver.call("create", **create)
    first = store.task("reminder")
    assert driver.call("create", **create)["existed"]
    assert store.task("reminder") == first


def test_cancelled_dead_letter_is_not_redriven(driver: Driver, store: Store) -> None:
    store.create("a", "b", max_attempts=1)
    for task in driver.claim(max_tasks=2):
        driver.call("fail", id=task["id"], message="no")
    driver.call("cancel", id="a")
    assert driver.call("act", action="RUN", state="DISCARDED") == 1
    assert (store.task("a")["state"], store.task("b")["state"]) == ("CANCELLED", "AVAILABLE")


@pytest.mark.parametrize("path", ["/groups:pause", ":pause"], ids=["group", "queue"])
def test_pause_reaches_tasks_that_were_claimed_ahead(driver: Driver, store: Store, path: str) -> None:
    # The quick tasks make the worker prefetch.
    store.create(*(f"quick-{number}" for number in range(300)), group="acme")
    store.create(*(f"slow-{number}" for number in range(300)), group="acme", kind="slow")
    driver.work(scripts={"": {}, "slow": {"hold": "stubborn"}})
    driver.until_event("started", id="slow-0")
    store.request("POST", f"/queues/{QUEUE}{path}", {"group": "acme"} if "groups" in path else {})
    until(lambda: store.stats()["running"] == 1, "the releases")
    driver.call("finish", id="slow-0")
    store.until_state("slow-0", "COMPLETED")
    assert (store.stats()["available"], len(driver.events("started"))) == (299, 301)
