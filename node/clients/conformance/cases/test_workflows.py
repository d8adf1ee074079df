"""Workflows and the rate limit per group."""

from __future__ import annotations

from harness.driver import LONG_MS, Driver, as_json
from harness.store import QUEUE, Store


def test_workflow_stops_at_a_failed_step_and_resumes(driver: Driver, store: Store) -> None:
    parts = [f"part-{number}" for number in reversed(range(150))]
    driver.call("create_workflow", tasks=[{"id": one} for one in parts], id="ship", name="notify")
    assert [task["id"] for task in driver.claim(tasks_max=1_000)] == parts
    for one in parts[1:]:
        driver.call("complete", id=one, result=as_json(one))
    driver.call("cancel", id=parts[0])
    ship = store.task("ship")
    assert (ship["state"], ship["error"]) == (
        "CANCELLED",
        f"the workflow stopped: step {parts[0]} did not complete",
    )
    assert store.task("notify")["state"] == "AVAILABLE"
    assert driver.error("run_now", id="ship")["reason"] == "WRONG_STATE"

    assert driver.call("act_on_workflow", id="notify", action="RUN") == 2
    assert [task["id"] for task in driver.claim(tasks_max=9)] == parts[:1]
    driver.call("complete", id=parts[0], result=as_json(parts[0]))
    assert driver.call("children", id="ship") == [[one, one] for one in parts]
    for one in "ship", "notify":
        assert [task["id"] for task in driver.claim(tasks_max=9)] == [one]
        driver.call("complete", id=one, result=as_json(1))
    assert driver.call("workflow", id=parts[5]) == ["notify", "COMPLETED", 152]


def test_workflow_is_created_atomically(driver: Driver, store: Store) -> None:
    store.create("taken")
    error = driver.error("create_workflow", tasks=[{"id": "a"}, {"id": "taken"}], id="ship", name="notify")
    assert error["reason"] == "DUPLICATE"
    assert store.stats()["created_total"] == 1


def test_group_rate_limit_throttles_each_group_alone(driver: Driver, store: Store) -> None:
    driver.call("set_group_rate", every_ms=LONG_MS)
    assert store.request("GET", f"/queues/{QUEUE}", None)["rules"]["group_starts_per_ms"] == LONG_MS
    store.create("a1", "a2", group="acme")
    store.create("g1", "g2", group="globex")
    assert [task["id"] for task in driver.claim(tasks_max=9)] == ["a1", "g1"]
    assert store.task("a2")["waits_for"] == "RATE"
    driver.call("set_group_rate", every_ms=200)
    assert len(driver.claim(tasks_max=9)) == 2
