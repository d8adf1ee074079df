"""Concurrent gets and writes share requests, yet each behaves as if it were alone.

Which calls share a request depends on timing. So a case repeats its burst, and checks every round, until a
shared request has met the fault.
"""

import itertools
import json
import uuid
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from harness.case import Case
from harness.cluster import Cluster
from harness.driver import LONG_MS, Driver
from harness.faults import Fault, Gate, Request, drop, edit, lose_response, reject, reset
from harness.proxy import ALWAYS, Proxy
from harness.store import Store, parsed
from harness.wait import until

CALLS = 16
KEYS = [f"k{number}" for number in range(CALLS)]
HTTP_ONLY = pytest.mark.http_only("the call stream needs no batches")


def is_shared(request: Request) -> bool:
    """Every gRPC call shares its stream."""
    return not request.is_json or len(request.content.get("keys") or request.content.get("writes", [])) > 1


def is_write_batch(request: Request) -> bool:
    return "writes" in request.content


def was_shared(proxy: Proxy, action: str, key: str = "") -> bool:
    return any(is_shared(one) and one.mentions(key) for one in proxy.seen(action))


def adds(*keys: str) -> list[dict[str, Any]]:
    return [{"call": "add", "key": key, "by": "1"} for key in keys]


def gets(*keys: str) -> list[dict[str, Any]]:
    return [{"call": "record", "key": key} for key in keys]


def is_holding(gate: Gate, _: Request) -> bool:
    return gate.is_reached and not gate.is_open


def until_held_or_done(driver: Driver, gate: Gate, calls: list[int]) -> bool:
    """Return whether one of the calls is held."""
    until(lambda: gate.is_reached or all(driver.events("response", n=one) for one in calls), "the calls")
    return gate.is_reached


def count_and_read(driver: Driver) -> None:
    """Give each of some new counters another value, and read them with a missing and a repeated key."""
    counts = {uuid.uuid4().hex: str(count) for count in range(1, CALLS)}
    written = driver.burst([{"call": "add", "key": key, "by": by} for key, by in counts.items()])
    assert [driver.value(one) for one in written] == list(counts.values())
    keys = [*counts, "missing", *counts]
    found = map(driver.value, driver.burst(gets(*keys)))
    assert [record and record["value"] for record in found] == [counts.get(key) for key in keys]


def count_until_shared(driver: Driver, proxy: Proxy) -> None:
    def run() -> bool:
        count_and_read(driver)
        return was_shared(proxy, "write") and was_shared(proxy, "get_records")

    until(run, "shared requests")


@HTTP_ONLY
def test_concurrent_calls_need_fewer_requests(driver: Driver, proxy: Proxy) -> None:
    def run() -> bool:
        proxy.requests.clear()
        count_and_read(driver)
        return all(len(proxy.seen(action)) <= CALLS / 2 for action in ("write", "get_records"))

    until(run, "a burst with few requests")
    driver.call("add", key="lone", by="1")
    assert all("effects" in one.content for one in proxy.requests if one.mentions("lone"))


@pytest.mark.parametrize("fault", [reset, lose_response, reject("OUTCOME_UNKNOWN")])
def test_shared_writes_apply_once(driver: Driver, proxy: Proxy, fault: Fault) -> None:
    for action in "write", "get_records":
        proxy.inject(action, fault, when=is_shared)
    count_until_shared(driver, proxy)


@pytest.mark.parametrize("action", ["write", "get_records"])
def test_shared_calls_fail_over(case: Case, client: str, store: Store, proxy: Proxy, action: str) -> None:
    gate, other = Gate(), case.add_proxy(store.cluster)
    gate.open()
    proxy.inject(action, gate.before(lose_response), when=is_shared)
    proxy.inject(action, reject("NOT_READY"), ALWAYS, when=lambda _: gate.is_reached)

    def run() -> bool:
        # A new client starts at the first address.
        count_and_read(case.start(client, proxy.endpoint, other.endpoint))
        return gate.is_reached

    until(run, "a shared request")
    assert other.seen(action, "served")


def test_new_leader_does_not_repeat_shared_writes(clients: list[str], tmp_path: Path) -> None:
    def hold_shared_write(driver: Driver, gate: Gate) -> list[int] | None:
        calls = driver.burst(adds(*(uuid.uuid4().hex for _ in KEYS)))
        return calls if until_held_or_done(driver, gate, calls) else None

    with Cluster(tmp_path / "cluster", size=3) as cluster, ExitStack() as cleanup:
        case, leader = Case(Store(cluster), tmp_path, cleanup), cluster.leader()
        held = []
        for client in clients:
            gate, proxy = Gate(), case.add_proxy(cluster)
            proxy.member = leader
            proxy.inject("write", gate.after, when=is_shared)
            # No retry may reach the old leader.
            proxy.inject("write", reject("NO_LEADER"), ALWAYS, when=partial(is_holding, gate))
            driver = case.start(client, proxy.endpoint, deadline_ms=LONG_MS)
            held.append(
                (driver, proxy, gate, until(partial(hold_shared_write, driver, gate), "a shared write"))
            )
        leader.kill()
        for driver, proxy, gate, calls in held:
            proxy.member = next(member for member in cluster.members if member is not leader)
            proxy.disconnect()
            gate.open()
            assert {driver.value(call) for call in calls} == {"1"}
            count_and_read(driver)


def doubt_every_item(response: Any) -> None:
    error = {"code": 4, "reason": "OUTCOME_UNKNOWN", "message": "edited by the proxy"}
    response["results"] = [{"error": error} for _ in response["results"]]


@HTTP_ONLY
@pytest.mark.parametrize("fault", [lose_response, edit(doubt_every_item)])
def test_rejection_after_a_batch_in_doubt_is_outcome_unknown(
    driver: Driver, proxy: Proxy, fault: Fault
) -> None:
    proxy.inject("write", fault, ALWAYS, when=is_write_batch)
    proxy.inject("write", reject("NOT_ALLOWED"), ALWAYS)

    def run() -> bool:
        keys = [uuid.uuid4().hex for _ in range(CALLS)]
        for key, call in zip(keys, driver.burst(adds(*keys)), strict=True):
            reason = driver.response(call)["error"]["reason"]
            assert reason == "OUTCOME_UNKNOWN" or not any(
                is_write_batch(one) and one.mentions(key) for one in proxy.requests
            )
        return any(map(is_write_batch, proxy.requests))

    until(run, "a batch")


@pytest.mark.parametrize(
    ("key", "reason"), [("x" * 600, "INVALID_FIELD"), ("secret", "NOT_ALLOWED")], ids=["invalid", "forbidden"]
)
def test_rejected_call_affects_no_other(driver: Driver, proxy: Proxy, key: str, reason: str) -> None:
    actions, counts = ("write", "get_records"), itertools.count(1)
    for action in actions:
        proxy.inject(action, reject("NOT_ALLOWED"), ALWAYS, when=lambda one: one.mentions("secret"))

    def run() -> bool:
        count = str(next(counts))
        *written, bad_write, last_write = driver.burst(adds(*KEYS, key, "last"))
        assert {driver.value(one) for one in (*written, last_write)} == {count}
        *read, bad_get, last_get = driver.burst(gets(*KEYS, key, "last"))
        assert {driver.value(one)["value"] for one in (*read, last_get)} == {count}
        # On a stalled machine, an attempt can time out and leave the outcome unknown.
        reasons = {driver.response(one)["error"]["reason"] for one in (bad_write, bad_get)}
        return reasons == {reason} and all(was_shared(proxy, action, key) for action in actions)

    until(run, f"{reason} after shared requests")


def test_large_values_affect_no_other_call(driver: Driver, proxy: Proxy) -> None:
    large, value = [f"large-{number}" for number in range(4)], json.dumps("v" * 800_000)
    puts = [{"call": "put", "key": key, "value": value} for key in large]
    puts.append({"call": "put", "key": "large", "value": json.dumps("v" * 20_000)})
    for call in driver.burst([*adds(*KEYS), *puts]):
        driver.value(call)
    assert driver.client == "rust" or not was_shared(proxy, "write", "large")

    def run(keys: list[str]) -> bool:
        found = [driver.value(call)["value"] for call in driver.burst(gets(*KEYS, *keys, KEYS[0]))]
        assert found == [*["1"] * CALLS, *[value] * len(keys), "1"]
        return any(all(map(one.mentions, keys)) for one in proxy.seen("get_records"))

    until(partial(run, large[:3]), "a response larger than an HTTP/2 window")
    until(partial(run, large), "a get of more than fits in one response")


def test_get_never_joins_a_request_in_flight(driver: Driver, proxy: Proxy) -> None:
    counts = itertools.count(1)

    def run() -> bool:
        gate = Gate()
        proxy.inject("get_records", gate.after, when=lambda one: is_shared(one) and not gate.is_open)
        early = driver.burst(gets(*["n", "other"] * CALLS))
        was_held = until_held_or_done(driver, gate, early)
        driver.call("add", key="n", by="1")
        late = driver.burst(gets(*["n"] * CALLS))
        driver.call("stats")  # The late gets start meanwhile.
        gate.open()
        assert {driver.value(one)["value"] for one in late} == {str(next(counts))}
        return was_held

    until(run, "a shared get in flight")


@pytest.mark.parametrize("action", ["write", "get_records"])
def test_cancelled_calls_affect_no_other(driver: Driver, store: Store, proxy: Proxy, action: str) -> None:
    def run() -> bool:
        gate, keys = Gate(), [uuid.uuid4().hex for _ in range(CALLS)]
        store.put(*keys)
        proxy.inject(action, gate.before(), ALWAYS, when=lambda _: not gate.is_open)
        commands = adds(*keys) if action == "write" else gets(*keys)
        calls = driver.burst([{**one, "abortable": at % 2 == 0} for at, one in enumerate(commands)])
        until(lambda: gate.is_reached, "a request")
        driver.burst([{"call": "abort", "target": call} for call in calls[::2]])
        for call in calls[::2]:
            assert driver.response(call)["error"]
        gate.open()
        for call in calls[1::2]:
            assert driver.value(call) == "2" if action == "write" else driver.value(call)["value"] == "1"
        assert all(parsed(store.record(key)["value"]) <= 2 for key in keys[::2])
        return was_shared(proxy, action)

    until(run, "a shared request")


def test_cancelled_write_is_not_sent_later(driver: Driver, store: Store, proxy: Proxy) -> None:
    def run() -> bool:
        gate, key = Gate(), uuid.uuid4().hex
        # Some clients do not queue it, but send it at once.
        proxy.inject("write", drop, ALWAYS, when=lambda one: one.mentions(key) and not gate.is_open)
        proxy.inject("write", gate.before(), ALWAYS, when=lambda _: not gate.is_open)
        calls = driver.burst(adds(*KEYS))
        until(lambda: gate.is_reached, "a request")
        cancelled, last = driver.burst([{**adds(key)[0], "abortable": True}, *adds("last")])
        driver.call("stats")  # Both start meanwhile.
        driver.call("abort", target=cancelled)
        assert driver.response(cancelled)["error"]
        gate.open()
        for call in *calls, last:
            driver.value(call)
        return store.record(key) is None

    until(run, "a write that was cancelled in time")
