"""The rules of test_defaults.py that the store enforces for a program that has no client library."""

import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from harness.driver import LONG_MS
from harness.store import QUEUE, Store
from harness.wait import until

EMPTY_VALUES: list[tuple[str, object]] = [
    ("group", ""),
    ("group", None),
    ("kind", ""),
    ("error", ""),
    ("fingerprint", ""),
    ("payload_contains", ""),
    ("labels", []),
    ("states", []),
    ("before_ms", 0),
    ("finished_before_ms", 0),
    ("finished_from_ms", None),
]


def act(action: str, **selection: object) -> tuple[str, str, object]:
    return "POST", "/tasks:act", {"action": action, "filter": {"queue": QUEUE, **selection}}


def claim(store: Store, **fields: object) -> Any:
    return store.request("POST", f"/queues/{QUEUE}/tasks:claim", {"max_tasks": 9, **fields})["tasks"]


def test_empty_filter_value_is_rejected(store: Store) -> None:
    store.create("a", group="acme")
    for name, value in EMPTY_VALUES:
        problem = store.rejection(*act("DELETE", all=True, **{name: value}))
        assert f"filter.{name}" in problem["detail"]
        assert "omit it" in problem["detail"]
    assert "omit it" in store.rejection("GET", f"/queues/{QUEUE}/tasks?group=")["detail"]
    assert store.stats()["available"] == 1


def test_delete_by_age_spares_the_backlog_unless_it_says_so(store: Store) -> None:
    store.create("a")
    now_ms = time.time_ns() // 1_000_000 + LONG_MS
    assert "unfinished" in store.rejection(*act("DELETE", before_ms=now_ms))["detail"]
    assert store.request(*act("DELETE", before_ms=now_ms, states=["COMPLETED"]))["tasks"] == 0
    assert store.request(*act("DELETE", before_ms=now_ms, all=True))["tasks"] == 1


def test_bulk_retry_runs_expired_tasks_only_if_it_names_them(store: Store) -> None:
    store.create("code", "other-code", expires_ms=time.time_ns() // 1_000_000 - 1_000)
    store.create("mail", max_attempts=1)
    (mail,) = claim(store)
    store.request("POST", "/tasks/mail:fail", {"lease_token": mail["lease_token"]})
    assert store.request("POST", "/tasks:count", act("RUN")[2])["tasks"] == 1
    retried = store.request(*act("RUN"))
    assert (retried["tasks"], retried["spared"], store.task("code")["state"]) == (1, 2, "DISCARDED")
    assert store.request("POST", "/tasks/code:run", {})["state"] == "AVAILABLE"
    assert store.request(*act("RUN", error="expired"))["tasks"] == 1


def test_concurrent_patches_all_apply(store: Store) -> None:
    changes = [{"max_concurrency": 5}, {"rate_limit": 9}, {"max_attempts": 7}]
    with ThreadPoolExecutor(len(changes)) as pool:
        for number in range(20):
            path = f"/queues/q{number}"
            list(pool.map(store.request, ["PATCH"] * len(changes), [path] * len(changes), changes))
            settings = store.request("GET", path)["settings"]
            assert all(change.items() <= settings.items() for change in changes)


def test_patch_resets_with_null_and_rejects_zero(store: Store) -> None:
    path = f"/queues/{QUEUE}"
    defaults = store.request("GET", path)["settings"]
    store.request("PUT", path, {"rate_limit": 9, "rate_period_ms": 5_000, "ordered": True, "max_length": 3})
    assert "null" in store.rejection("PATCH", path, {"max_length": 0})["detail"]
    assert "rate_limit" in store.rejection("PATCH", path, {"group_rate_period_ms": 1_000})["detail"]
    settings = store.request("PATCH", path, {"rateLimit": None, "ordered": False})["settings"]
    assert settings == {**defaults, "max_length": 3}


def test_setting_a_schedule_keeps_its_pause(store: Store) -> None:
    path, hourly = "/schedules/report", {"queue": QUEUE, "every_ms": 3_600_000}
    store.request("PUT", path, {**hourly, "every_ms": LONG_MS, "paused": True})
    kept = store.request("PUT", path, hourly)
    assert (kept["paused"], kept["every_ms"], kept["next_ms"]) == (True, 3_600_000, 0)
    resumed = store.request("POST", f"{path}:resume", {})
    assert resumed["next_ms"] == pytest.approx(time.time() * 1_000 + 3_600_000, abs=LONG_MS)
    assert store.request("POST", f"{path}:resume", {}) == resumed
    assert store.request("POST", f"{path}:pause", {}) == kept
    assert not store.request("PUT", path, {**hourly, "paused": False})["paused"]
    assert store.rejection("POST", "/schedules/missing:pause", {})["reason"] == "SCHEDULE_NOT_FOUND"


def test_ttl_of_zero_is_rejected_in_a_put(store: Store) -> None:
    assert "omit it" in store.rejection("PUT", "/records/session?ttl_ms=0", 1)["detail"]


def test_transaction_with_a_delay_can_be_resent(store: Store) -> None:
    create = {"create": {"queue": QUEUE, "task": {"id": "a", "delay_ms": LONG_MS}}}
    write = ("POST", "/records:write", {"request_id": "r", "effects": [create]})
    assert store.request(*write) == store.request(*write)
    other_time = {"id": "a", "not_before_ms": store.task("a")["not_before_ms"] + 1}
    assert store.rejection("POST", f"/queues/{QUEUE}/tasks", other_time)["reason"] == "DUPLICATE"


def test_progress_ends_crash_isolation(store: Store) -> None:
    store.request("PUT", f"/queues/{QUEUE}", {"backoff_initial_ms": 1, "backoff_max_ms": 1})
    store.create("a", "b")
    for _ in range(2):
        assert len(claim(store, worker="w", lease_ms=100)) == 2
        until(lambda: store.stats()["available"] == 2, "the leases to expire")
    (first,) = claim(store, worker="w", lease_ms=LONG_MS)
    held = ({"a", "b"} - {first["task"]["id"]}).pop()
    until(lambda: not claim(store, worker="w") and store.task(held)["waits_for"] == "ISOLATION", "the reason")
    progress = {"lease_token": first["lease_token"], "progress": "page 2"}
    store.request("POST", f"/tasks/{first['task']['id']}:extend", progress)
    assert [one["task"]["id"] for one in claim(store, worker="w", wait_ms=10_000)] == [held]
