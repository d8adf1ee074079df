"""An HTTP client tells the user to upgrade a store whose JSON it would misread.

The proxy checks in every case that each request names the API version.
"""

import re

import pytest

from harness.driver import Driver, as_json
from harness.faults import unknown_api_version
from harness.proxy import ALWAYS, Proxy
from harness.store import Store
from harness.wait import until

pytestmark = pytest.mark.http_only("Protobuf identifies fields by number, so gRPC needs no API version")

ADVICE = re.compile(r"store is older than (the|this) client library.*upgrade", re.IGNORECASE)


@pytest.mark.parametrize(
    ("call", "action"), [("create", "create"), ("get", "get"), ("record", "get_records"), ("put", "write")]
)
def test_call_fails_at_once_and_asks_for_an_upgrade(
    driver: Driver, proxy: Proxy, call: str, action: str
) -> None:
    proxy.inject(action, unknown_api_version, ALWAYS)

    def fail_after_one_request() -> str | None:
        proxy.requests.clear()
        error = driver.error(call, id="a", payload=as_json(1), key="k", value="1")
        return error["message"] if (error["reason"], len(proxy.requests)) == ("INVALID_FIELD", 1) else None

    # On a slow machine, a client can resend a request before the rejection arrives.
    assert ADVICE.search(until(fail_after_one_request, "a call that is not retried"))


def test_worker_keeps_claiming_until_the_store_is_upgraded(
    driver: Driver, store: Store, proxy: Proxy
) -> None:
    store.create("a")
    proxy.inject("claim", unknown_api_version, times=3)
    driver.work()
    store.until_state("a", "COMPLETED")
    assert len(proxy.seen("claim", "INVALID_FIELD")) == 3
    until(lambda: ADVICE.search(driver.stderr), "the advice to upgrade")
