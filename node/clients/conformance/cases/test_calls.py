"""Every call does what it says, and a client covers the whole API."""

import json
import time

import pytest

from harness import operations
from harness.driver import LONG_MS, Driver, as_json
from harness.faults import edit
from harness.proxy import Proxy
from harness.store import QUEUE, Store, parsed
from harness.workflows import nodes

OMITTED = {
    "check_leases": "only workers call it: see test_applications.py",
    "count": "for operators, who have the CLI",
    "delete_namespace": "for operators, who have the CLI",
    "list_failures": "for operators, who have the CLI",
    "list_members": "for operators, who have the CLI",
    "list_queues_of_all": "a client belongs to one namespace",
    "list_workers": "for operators, who have the web UI",
    "list_workers_of_all": "the same",
    "set_group": "clients update single limits",
    "set_queue": "clients update single settings",
    "settle_batch": "optional: it counts as the operations of its items",
}
"""The operations that a client need not call."""


def use_tasks(driver: Driver, store: Store) -> None:
    created = driver.call("create", id="a", kind="welcome", priority=3, payload=as_json({"to": "ada"}))
    task = store.task("a")
    assert (created["id"], created["revision"], created["existed"]) == ("a", task["revision"], False)
    assert (task["kind"], task["priority"], parsed(task["payload"])) == ("welcome", 3, {"to": "ada"})
    assert driver.call("stats")["available"] == 1

    (claimed,) = driver.claim()
    assert int(claimed["lease_token"]) > 2**53
    assert claimed["lease_token"] == store.task("a")["lease_token"]
    driver.call("extend", id="a", lease_ms=LONG_MS)
    driver.call("release", id="a")
    assert driver.call("get", id="a")["state"] == "AVAILABLE"
    driver.claim()
    driver.call("fail", id="a", message="no route")
    assert store.task("a")["error"] == "no route"
    driver.call("cancel", id="a")
    driver.error("result", id="a")
    driver.call("run_now", id="a")
    driver.claim()
    result = driver.send("result", id="a")
    driver.call("complete", id="a", result=as_json("sent"))
    assert json.loads(driver.value(result)["json"]) == "sent"
    driver.call("delete_task", id="a")
    assert driver.error("get", id="a")["reason"] == "TASK_NOT_FOUND"

    driver.call("create_many", tasks=[{"id": one, "payload": as_json(1)} for one in "bc"])
    assert driver.call("tasks") == ["b", "c"]
    assert driver.call("act", action="DELETE", state="AVAILABLE") == 2


def use_workflows(driver: Driver, store: Store) -> None:
    assert driver.call("create_workflow", steps=nodes(["w2", "w1"], "ship", "notify")) == "notify"
    assert [one["id"] for one in driver.call("workflows")] == ["notify"]
    assert driver.call("workflow", id="w1") == ["notify", "RUNNING", 4]
    assert driver.call("act_on_workflow", id="ship", action="CANCEL") == 4
    assert driver.call("act_on_workflow", id="w1", action="DELETE") == 4
    assert store.stats()["pending"] == 0


def use_queues(driver: Driver, store: Store) -> None:
    store.request("PUT", f"/queues/{QUEUE}", {"max_attempts": 7})
    driver.call("set_queue", max_concurrency=5)
    assert store.request("GET", f"/queues/{QUEUE}")["settings"]["max_attempts"] == 7
    driver.call("pause")
    queue = driver.call("queue")
    assert (queue["paused"], queue["max_concurrency"]) == (True, 5)
    assert driver.call("queues") == [QUEUE]
    driver.call("resume")
    assert not driver.call("queue")["paused"]
    driver.call("set_group", group="acme", max_concurrency=2)
    assert driver.call("pause_group", group="acme")["paused"]
    assert driver.call("resume_group", group="acme")["max_concurrency"] == 2
    assert [one["group"] for one in driver.call("groups", overridden=True)] == ["acme"]
    driver.call("delete_queue")
    assert driver.call("queues") == []


def use_schedules(driver: Driver, store: Store) -> None:
    driver.call("set_schedule", name="digest", payload=as_json("daily"), every_ms=86_400_000)
    schedule = driver.call("schedule", name="digest")
    assert (schedule["queue"], schedule["every_ms"], schedule["paused"]) == (QUEUE, 86_400_000, False)
    assert driver.call("schedules") == ["digest"]
    assert driver.call("pause_schedule", name="digest")["paused"]
    assert not driver.call("resume_schedule", name="digest")["paused"]
    assert parsed(store.task(driver.call("run_schedule", name="digest")["id"])["payload"]) == "daily"
    driver.call("delete_schedule", name="digest")
    assert driver.error("schedule", name="digest")["reason"] == "SCHEDULE_NOT_FOUND"


def use_records(driver: Driver, store: Store) -> None:
    assert driver.call("record", key="cursor") is None
    revision = driver.call("put", key="cursor", value="1")
    assert revision == store.record("cursor")["revision"]
    assert driver.call("record", key="cursor")["revision"] == revision
    # Only the first transaction finds this revision.
    for is_done in True, False:
        written = driver.call(
            "write", key="cursor", revision=revision, value="2", queue="log", payload=as_json(2)
        )
        assert written["done"] == is_done
    assert store.request("GET", "/queues/log/stats")["created_total"] == 1
    assert driver.call("record", key="cursor")["value"] == "2"
    assert driver.call("records", prefix="cur") == ["cursor"]
    driver.send("watch", prefix="cur")
    driver.until_event("records", records={"cursor": "2"})
    driver.call("delete", key="cursor")
    driver.until_event("records", records={})


def use_namespaces(driver: Driver, store: Store) -> None:
    store.put("key")
    memory_bytes = {one["namespace"]: one["memory_bytes"] for one in driver.call("namespaces")}
    assert memory_bytes[store.namespace] > 0


def test_calls_cover_the_openapi_document(driver: Driver, store: Store, proxy: Proxy) -> None:
    for use in use_tasks, use_workflows, use_queues, use_schedules, use_records, use_namespaces:
        use(driver, store)
    paths = store.cluster.openapi["paths"].values()
    names = {operation["operationId"] for path in paths for operation in path.values()}
    offered = {operations.EQUIVALENTS.get(name, name) for name in names}
    called = {action for request in proxy.requests for action in request.actions}
    assert called == offered - OMITTED.keys()
    assert OMITTED.keys() <= offered


def test_create_is_idempotent_by_id(driver: Driver) -> None:
    assert not driver.call("create", id="a", payload=as_json(1))["existed"]
    assert driver.call("create", id="a", payload=as_json(1))["existed"]
    assert driver.error("create", id="a", payload=as_json(2))["reason"] == "DUPLICATE"


def test_delay_postpones_a_task(driver: Driver, store: Store) -> None:
    earliest_ms = time.time_ns() // 1_000_000 + LONG_MS
    driver.call("create", id="a", payload=as_json(1), delay_ms=LONG_MS)
    assert earliest_ms <= store.task("a")["not_before_ms"] <= time.time() * 1_000 + LONG_MS + 1


def test_batch_reports_each_task(driver: Driver, store: Store) -> None:
    store.create("b", payload="other")
    results = driver.call("create_many", tasks=[{"id": one, "payload": as_json(1)} for one in "abc"])
    assert [result.get("error") or result["id"] for result in results] == ["a", "DUPLICATE", "c"]


def test_lists_span_pages(driver: Driver, store: Store) -> None:
    names = [f"{number:04}" for number in range(1_020)]
    for start in range(0, len(names), 60):
        store.create(*names[start : start + 60])
        store.put(*names[start : start + 60])
    assert driver.call("tasks") == names
    assert driver.call("records", prefix="") == names


def test_ids_and_keys_stay_text(driver: Driver) -> None:
    name = "../a b/%2F+é?view=x&y#z:cancel"
    driver.call("create", id=name, payload=as_json(1))
    assert driver.call("get", id=name)["id"] == name
    driver.claim()
    driver.call("extend", id=name, lease_ms=LONG_MS)
    driver.call("complete", id=name, result=as_json(1))
    driver.call("put", key=name, value="1")
    assert driver.call("records", prefix=name) == [name]
    driver.call("lock", key=name, lease_ms=LONG_MS)
    driver.call("unlock", key=name)


def test_stale_lease_is_reported(driver: Driver, store: Store) -> None:
    store.create("a")
    driver.claim()
    store.request("POST", "/tasks/a:cancel", {})
    assert driver.error("complete", id="a", result=as_json(1))["reason"] == "LEASE_LOST"


def test_counter_is_never_rounded(driver: Driver) -> None:
    assert driver.call("add", key="n", by=str(2**53 - 1)) == str(2**53 - 1)
    response = driver.response(driver.send("add", key="n", by="2"))
    assert response.get("value") == str(2**53 + 1) or (driver.client == "typescript" and response["error"])


def test_schedule_can_be_set_at_every_start(driver: Driver, store: Store) -> None:
    def set_schedule() -> None:
        driver.call("set_schedule", name="digest", payload=as_json(1), every_ms=365 * 86_400_000)

    set_schedule()
    before = store.request("GET", "/schedules/digest")
    set_schedule()
    assert store.request("GET", "/schedules/digest") == before
    store.request(
        "PUT", "/schedules/digest", {"queue": QUEUE, "every_ms": LONG_MS, "task": {}, "paused": True}
    )
    set_schedule()
    assert store.request("GET", "/schedules/digest")["paused"]


def test_unknown_fields_and_states_are_not_errors(driver: Driver, store: Store, proxy: Proxy) -> None:
    store.create("a")
    state, unknown = (11, 99), (1_000, "new")
    proxy.inject("get", edit(lambda task: task.update(state="FROZEN", new={"a": [1]}), state, unknown))
    task = driver.call("get", id="a")
    assert task["id"] == "a"
    assert task["state"] != "AVAILABLE"


@pytest.mark.parametrize("to", [QUEUE, "copy"])
def test_settings_can_be_read_changed_and_put_back(driver: Driver, store: Store, to: str) -> None:
    counts = {
        "max_attempts": 7,
        "max_lease_expirations": 4,
        "max_concurrency": 5,
        "max_group_concurrency": 2,
        "group_rate_limit": 3,
        "retention_count": 500,
        "max_bytes": 1 << 30,
    }
    durations = {
        "backoff_initial_ms": 1_500,
        "backoff_max_ms": 90_000,
        "rate_period_ms": 60_000,
        "group_rate_period_ms": 30_000,
        "retention_ms": 3_600_000,
    }
    before = store.request("PUT", f"/queues/{QUEUE}", {**counts, **durations, "rate_limit": 1})["settings"]
    driver.call("copy_settings", to=to, rate_limit=10)
    assert store.request("GET", f"/queues/{to}")["settings"] == {**before, "rate_limit": 10}


def test_idle_client_lets_the_process_exit(driver: Driver) -> None:
    driver.call("create", payload=as_json(1))
    assert driver.finish() == 0
