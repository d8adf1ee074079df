"""Follower reads reflect what the client has written or read. Other reads go to the leader."""

import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from harness.case import Case
from harness.cluster import Cluster
from harness.driver import LONG_MS, Driver
from harness.faults import edit
from harness.proxy import ALWAYS, Proxy
from harness.store import Store
from harness.wait import until


def test_only_follower_reads_carry_the_highest_revision(driver: Driver, store: Store, proxy: Proxy) -> None:
    def assert_reads_reflect(revision: str) -> None:
        proxy.requests.clear()
        commands = [{"call": "record", "key": key, "any_member": key == "near"} for key in ("near", "far")]
        for call in driver.burst([*commands * 8, {"call": "records", "prefix": "near", "any_member": True}]):
            driver.value(call)
        driver.call("records", prefix="far")
        for request in proxy.requests:
            assert not request.mentions("far") or request.min_revision is None
            assert not request.mentions("near") or int(revision) <= request.min_revision

    assert_reads_reflect("0")
    # In Rust, only the view tracks revisions.
    for any_member in {True, driver.client == "rust"}:
        assert_reads_reflect(driver.call("put", key="k", value="1", any_member=any_member))
        for call in "record", "records":
            store.put("k")
            driver.call(call, key="k", prefix="k", any_member=any_member)
            assert_reads_reflect(store.record("k")["revision"])


def test_lagging_member_serves_a_client_its_own_writes(clients: list[str], tmp_path: Path) -> None:
    with Cluster(tmp_path / "cluster", size=3) as cluster, ExitStack() as cleanup:
        case = Case(Store(cluster), tmp_path, cleanup)
        lagging, *others = cluster.members
        proxies = [case.add_proxy(cluster) for _ in clients]
        drivers = [
            case.start(client, proxy.endpoint, deadline_ms=LONG_MS)
            for client, proxy in zip(clients, proxies, strict=True)
        ]
        # Only a member that has caught up once serves reads.
        stranger = case.start(clients[-1])
        stranger.call("records", prefix="", any_member=True)
        lagging.freeze()
        # Otherwise, the writes would wait for it in its open connections.
        for member in others:
            member.kill()
            member.start()
        for driver, proxy in zip(drivers, proxies, strict=True):
            proxy.member = others[0]
            driver.call("put", key=driver.client, value="1", any_member=True)
            proxy.member = lagging
        for member in others:
            member.kill()
        lagging.resume()
        assert stranger.call("records", prefix="", any_member=True) == [], "it lags, and needs no leader"

        reads = []
        for driver, proxy in zip(drivers, proxies, strict=True):
            key = driver.client
            reads.append(
                [driver.send(call, key=key, prefix=key, any_member=True) for call in ("record", "records")]
            )
            proxy.until_seen("get_records")
            proxy.until_seen("list_records")
        for member in others:
            member.start()
        for driver, (get, listing) in zip(drivers, reads, strict=True):
            assert driver.value(get)["value"] == "1"
            assert driver.value(listing) == [driver.client]


def test_client_leaves_a_leaderless_member(clients: list[str], tmp_path: Path) -> None:
    def has_left(driver: Driver, other: Proxy) -> bool:
        assert driver.call("record", key="k", any_member=True)["value"] == "1"
        return bool(other.requests)

    with Cluster(tmp_path / "cluster", size=3) as cluster, ExitStack() as cleanup:
        store = Store(cluster)
        store.put("k")
        case = Case(store, tmp_path, cleanup)
        others = [case.add_proxy(cluster) for _ in clients]
        drivers = [
            case.start(client, case.proxy.endpoint, other.endpoint)
            for client, other in zip(clients, others, strict=True)
        ]
        until(lambda: drivers[0].call("record", key="k", any_member=True), "the member to apply the write")
        for member in cluster.members[1:]:
            member.kill()
        for driver, other in zip(drivers, others, strict=True):
            until(partial(has_left, driver, other), f"the {driver.client} client to move")


@pytest.mark.parametrize(
    ("addresses", "call", "action", "field"),
    [(1, "record", "get_records", 3), (2, "records", "list_records", 4)],
)
def test_client_leaves_an_unhealthy_member_once_in_five_seconds(
    case: Case, client: str, store: Store, *, addresses: int, call: str, action: str, field: int
) -> None:
    store.put("k")
    proxies = [case.add_proxy(store.cluster) for _ in range(addresses)]
    driver = case.start(client, *(proxy.endpoint for proxy in proxies))

    def read() -> object:
        """Return where the read went. Behind one address, each connection may lead to another member."""
        assert driver.call(call, key="k", prefix="k", any_member=True)
        last = max(proxies, key=lambda proxy: proxy.requests[-1].arrived if proxy.requests else 0)
        return last if addresses > 1 else last.requests[-1].connection

    first = read()
    for proxy in proxies:
        proxy.inject(
            action, edit(lambda response: response.update(member_unhealthy=True), (field, 1)), ALWAYS
        )
    start = time.monotonic()
    assert read() == first
    second = read()
    assert second != first
    until(lambda: read() != second, "the next move")
    assert time.monotonic() - start >= 5
