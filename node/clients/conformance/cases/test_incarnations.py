"""A client follows a store to its next incarnation, and never goes back."""

from collections.abc import Iterator

import pytest

from harness.case import Case
from harness.cluster import INCARNATION, Cluster
from harness.driver import Driver, as_json
from harness.faults import reject
from harness.proxy import ALWAYS, Proxy
from harness.store import Store
from harness.wait import until

ONE = as_json(1)


@pytest.fixture(scope="module")
def successor(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(tmp_path_factory.mktemp("successor"), incarnation=INCARNATION + 1) as cluster:
        yield cluster


def test_requests_carry_the_incarnation(driver: Driver, proxy: Proxy) -> None:
    driver.call("create", payload=ONE)
    driver.call("stats")
    assert (proxy.requests[0].incarnation, proxy.requests[-1].incarnation) == (0, INCARNATION)


def test_client_follows_a_switchover(case: Case, client: str, store: Store, successor: Cluster) -> None:
    old, new = case.proxy, case.add_proxy(successor)
    driver = case.start(client, old.endpoint, new.endpoint)
    # On a slow machine, the first call could fail over.
    new.go_down()
    driver.call("create", payload=ONE)
    new.is_down = False
    old.inject("create", reject("WRONG_INCARNATION"), ALWAYS)
    driver.call("create", payload=ONE)
    assert new.seen("create", "served")

    # The old store would serve this call if the client had forgotten the new incarnation.
    new.go_down()
    accepted = new.accepted
    put = driver.send("put", key="k", value="1")
    until(lambda: new.accepted >= accepted + 3, "the client to try both addresses")
    new.is_down = False
    driver.value(put)
    assert store.record("k") is None


def test_incarnation_of_an_error_is_not_adopted(case: Case, client: str, successor: Cluster) -> None:
    unready = case.add_proxy(successor)
    unready.inject("create", reject("NOT_READY"), ALWAYS)
    driver = case.start(client, unready.endpoint, case.proxy.endpoint)
    driver.send("create", payload=ONE)
    case.proxy.until_seen("create")
    assert case.proxy.requests[0].incarnation == 0


@pytest.mark.parametrize("reason", ["NO_LEADER", "NOT_READY", "WRONG_INCARNATION"])
@pytest.mark.parametrize("addresses", [1, 2])
def test_connection_to_a_member_that_cannot_serve_is_closed(
    case: Case, client: str, proxy: Proxy, reason: str, addresses: int
) -> None:
    # The Rust client opens three connections to a single address.
    proxy.inject("create", reject(reason), 3 if addresses == 1 else 1, is_sticky=True)
    driver = case.start(client, *[proxy.endpoint, case.closed_endpoint()][:addresses], deadline_ms=30_000)
    driver.call("create", payload=ONE)
    rejected = {request.connection for request in proxy.seen("create", reason)}
    until(lambda: rejected - proxy.open.keys(), "a connection to close")
