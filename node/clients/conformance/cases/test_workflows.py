"""What workflows need a store for: retries, cancels, conflicts and listings."""

import pytest

from harness.driver import LEASE_MS, Driver, as_json
from harness.faults import lose_response
from harness.proxy import Proxy
from harness.store import Store
from harness.workflows import nodes, step

ALL_ALWAYS = nodes(step("charge", unique_key="cart-7"), step("report", always=True))


def test_workflow_stops_at_a_failed_step_and_resumes(driver: Driver, store: Store) -> None:
    parts = [f"part-{number}" for number in reversed(range(150))]
    driver.call("create_workflow", steps=nodes(parts, "ship", step("notify", always=True)))
    assert [task["id"] for task in driver.claim(max_tasks=1_000)] == parts
    for one in parts[1:]:
        driver.call("complete", id=one, result=as_json(one))
    driver.call("cancel", id=parts[0])
    assert driver.error("complete", id=parts[0], result=as_json(1))["reason"] == "LEASE_LOST"
    ship = store.task("ship")
    assert (ship["state"], ship["error"]) == (
        "CANCELLED",
        f"the workflow stopped: step {parts[0]} did not complete",
    )
    assert store.task("notify")["state"] == "AVAILABLE"
    assert store.task("ship")["failed_step"] == parts[0]

    assert driver.call("act_on_workflow", id="notify", action="RUN") == 2
    assert [task["id"] for task in driver.claim(max_tasks=9)] == parts[:1]
    driver.call("complete", id=parts[0], result=as_json(parts[0]))
    assert driver.call("children", id="ship") == [[one, one] for one in parts]
    for one in "ship", "notify":
        assert [task["id"] for task in driver.claim(max_tasks=9)] == [one]
        driver.call("complete", id=one, result=as_json(1))
    assert driver.call("workflow", id=parts[5]) == ["notify", "COMPLETED", 152]


def test_workflow_is_created_atomically(driver: Driver, store: Store) -> None:
    store.create("taken")
    error = driver.error("create_workflow", steps=nodes(["a", "taken"], "ship"))
    assert error["reason"] == "DUPLICATE"
    assert store.stats()["created_total"] == 1


def test_exist_ok_does_not_hide_a_taken_unique_key(driver: Driver, store: Store) -> None:
    store.create("holder", unique_key="cart-7")
    steps = nodes(step("charge", unique_key="cart-7"), "ship")
    assert driver.error("create_workflow", steps=steps, exist_ok=True)["reason"] == "DUPLICATE"
    assert store.stats()["created_total"] == 1


@pytest.mark.parametrize("exist_ok", [False, True])
def test_taken_unique_key_rejects_a_workflow_of_always_steps(
    driver: Driver, store: Store, *, exist_ok: bool
) -> None:
    store.create("holder", unique_key="cart-7")
    assert driver.error("create_workflow", steps=ALL_ALWAYS, exist_ok=exist_ok)["reason"] == "DUPLICATE"
    assert store.stats()["created_total"] == 1


def test_workflow_of_always_steps_is_resent_safely(driver: Driver, store: Store, proxy: Proxy) -> None:
    proxy.inject("write", lose_response)
    assert driver.call("create_workflow", steps=ALL_ALWAYS) == "report"
    assert [store.task(one)["always"] for one in ("charge", "report")] == [False, True]
    assert store.stats()["created_total"] == 2


def test_cleanup_waits_for_a_cancelled_handler(driver: Driver, store: Store, proxy: Proxy) -> None:
    steps = nodes(step("charge", kind="slow"), "ship", step("refund", cleanup=True))
    driver.call("create_workflow", steps=steps)
    driver.work(scripts={"": {}, "slow": {"hold": "stubborn"}}, concurrency=2, lease_ms=LEASE_MS // 3)
    driver.until_event("started", id="charge")
    driver.call("cancel", id="refund")
    # More renewals than one lease lasts.
    proxy.until_seen("extend", count=len(proxy.seen("extend")) + 5)
    assert (store.task("charge")["cancelling"], store.task("refund")["state"]) == (True, "PENDING")
    driver.call("finish", id="charge")
    store.until_state("refund", "COMPLETED")
    assert (store.task("charge")["state"], store.task("charge")["lease_expirations"]) == ("CANCELLED", 0)
    assert [event["id"] for event in driver.events("started")] == ["charge", "refund"]


def test_cancel_reaches_the_handler_of_a_step(driver: Driver, store: Store) -> None:
    driver.call("create_workflow", steps=nodes(step("charge", kind="slow"), step("refund", cleanup=True)))
    driver.work(scripts={"": {}, "slow": {"hold": "cancellable"}}, lease_ms=600_000)
    driver.until_event("started", id="charge")
    assert driver.call("cancel_workflow", id="charge") == 1
    driver.until_event("cancelled", id="charge")
    store.until_state("refund", "COMPLETED")


def test_running_workflow_is_deleted_only_by_force(driver: Driver, store: Store) -> None:
    driver.call("create_workflow", steps=nodes("charge", "ship"))
    assert driver.error("act_on_workflow", id="ship", action="DELETE")["reason"] == "WRONG_STATE"
    assert driver.call("act_on_workflow", id="ship", action="DELETE", force=True) == 2
    assert store.stats()["available"] == 0


def test_workflows_take_a_group_and_labels_and_are_listed_by_them(driver: Driver, store: Store) -> None:
    driver.call("create_workflow", steps=nodes("charge", "ship"), group="acme", labels=["order=7"])
    driver.call("create_workflow", steps=nodes({}, "other"), group="globex")
    assert (store.task("charge")["group"], store.task("charge")["labels"]) == ("acme", ["order=7"])
    assert [one["id"] for one in driver.call("workflows", group="globex")] == ["other"]
    assert [one["id"] for one in driver.call("workflows", labels=["order=7"])] == ["ship"]


def test_workflows_are_listed_by_status(driver: Driver, store: Store) -> None:
    def fail(**fields: object) -> None:
        [task] = driver.claim()
        body = {"lease_token": task["lease_token"], "error": "declined", **fields}
        store.request("POST", f"/tasks/{task['id']}:fail", body)

    driver.call("create_workflow", steps=nodes("dead", "STUCK"))
    fail(discard=True)
    driver.call("create_workflow", steps=nodes("retrying", "FAILING"))
    fail(retry_after_ms=600_000)
    driver.call("create_workflow", steps=nodes({}, "CANCELLED"))
    driver.call("cancel_workflow", id="CANCELLED")
    driver.call("create_workflow", steps=nodes({}, "RUNNING"))
    for status, failing in {"STUCK": "dead", "FAILING": "retrying", "CANCELLED": "", "RUNNING": ""}.items():
        [listed] = driver.call("workflows", status=status)
        assert (listed["id"], listed["status"], listed["failing_step"]) == (status, status, failing)
        assert driver.call("workflow_status", id=status) == [status, failing, failing and "declined"]


def test_step_cannot_be_retried_after_its_cleanup(driver: Driver) -> None:
    steps = nodes("charge", step("unlock", cleanup=True), ["ship", "invoice"], "notify")
    driver.call("create_workflow", steps=steps)

    def complete(*ids: str) -> None:
        assert {task["id"] for task in driver.claim(max_tasks=9)} == set(ids)
        for one in ids:
            driver.call("complete", id=one, result=as_json(1))

    driver.call("cancel", id="charge")
    complete("unlock")
    complete()
    assert driver.error("run_now", id="charge")["reason"] == "STEP_FINAL"
    assert driver.error("act_on_workflow", id="notify", action="RUN")["reason"] == "STEP_FINAL"
    complete()


def test_stuck_workflows_are_listed_until_cancelled(driver: Driver, store: Store) -> None:
    driver.call("create_workflow", steps=nodes("charge", "ship"))
    token = driver.claim()[0]["lease_token"]
    store.request("POST", "/tasks/charge:fail", {"lease_token": token, "discard": True})
    newer = [driver.call("create_workflow", steps=nodes({}, {})) for _ in range(110)]
    assert [one["id"] for one in driver.call("workflows")] == [*reversed(newer), "ship"]
    [stuck] = driver.call("workflows", state="DISCARDED")
    assert (stuck["id"], stuck["state"], stuck["failed_step"]) == ("ship", "DISCARDED", "charge")
    driver.call("act_on_workflow", id="ship", action="CANCEL")
    assert driver.call("workflows", state="DISCARDED") == []
    assert driver.call("act", action="RUN", state="DISCARDED") == 0
