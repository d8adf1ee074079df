import json
import pickle
from datetime import timedelta
from pathlib import Path

import pytest
from conftest import Member

from taskstore import (
    BatchError,
    Create,
    Failure,
    NewTask,
    Store,
    StoreError,
    StoreFullError,
    TaskNotFoundError,
)
from taskstore.transport.retry import Attempt, Response


def test_paused_queue_delivers_no_tasks(store: Store) -> None:
    assert store.pause("mail").paused
    task_id = store.create("mail").id
    assert store.claim("mail") == []
    assert store.get(task_id).waits_for == "PAUSE"
    assert not store.resume("mail").paused
    assert [task.id for task in store.claim("mail")] == [task_id]


def test_set_queue_keeps_other_settings(store: Store) -> None:
    store.set_queue("mail", max_concurrency=1, retention=timedelta(days=2))
    queue = store.set_queue("mail", rate_limit=100, rate_period=60)
    assert queue == store.queue("mail")
    assert {name: value for name, value in queue.settings.items() if value} == {
        "max_concurrency": 1,
        "retention": 172_800,
        "rate_limit": 100,
        "rate_period": 60,
    }
    store.create_many("mail", "ab")
    assert len(store.claim("mail", max_tasks=2)) == 1
    assert store.queue("mail").stats["running"] == 1
    with pytest.raises(StoreError, match="max_attempts must be 0 to 1000"):
        store.set_queue("mail", max_attempts=1_001)


def test_queues_are_listed_with_their_counts(store: Store) -> None:
    store.create("mail-in", 1)
    store.pause("mail-out")
    store.create("photos", 1)
    found = [(queue.name, queue.paused, queue.stats["available"]) for queue in store.queues("mail")]
    assert found == [("mail-in", False, 1), ("mail-out", True, 0)]
    assert len(store.queues(limit=2)) == 2


def test_fair_queuing_across_groups(store: Store) -> None:
    for group in ["ada", "ada", "ada", "grace"]:
        store.create("mail", group=group)
    assert [task.group for task in store.claim("mail", max_tasks=3)] == ["ada", "grace", "ada"]


def test_task_waits_for_its_children_and_learns_how_many_failed(store: Store) -> None:
    store.create_many(
        "parts", [NewTask(id="report", always=True), *(NewTask(n, parent="report") for n in range(2))]
    )
    store.write(Create("others", NewTask(id="last", parent="report")))
    waiting = store.get("report")
    assert (waiting.state, waiting.waits_for, waiting.children) == ("PENDING", "CHILDREN", 3)
    first, second, last = store.claim("parts", max_tasks=5) + store.claim("others")
    assert (first.parent, last.id) == ("report", "last")
    store.complete(first)
    store.settle([(second, Failure("no apples", discard=True)), (last, Failure("no pears", discard=True))])
    [report] = store.claim("parts")
    assert (report.id, report.children, report.children_failed) == ("report", 0, 2)


def test_queue_is_deleted_with_its_tasks_only_on_request(store: Store) -> None:
    store.set_queue("mail", max_concurrency=1)
    store.create("mail", id="a")
    with pytest.raises(StoreError, match="1 unfinished tasks"):
        store.delete_queue("mail")
    store.delete_queue("mail", with_tasks=True)
    assert store.queues() == []
    with pytest.raises(TaskNotFoundError):
        store.get("a")


class InterruptedDeletes(Store):
    """Replays delete responses. A real store needs millions of tasks to run into its deadline."""

    def __init__(self, *responses: dict[str, object]) -> None:
        super().__init__("127.0.0.1:1")
        self.responses = list(responses)

    def _send(self, attempt: Attempt) -> Response:
        assert attempt.method == "DELETE"
        empty = {
            "queue": "mail",
            "paused": False,
            "settings": {"max_concurrency": 0},
            "stats": {"created_total": 9},
        }
        return Response(200, {}, json.dumps(empty | self.responses.pop(0)).encode())


@pytest.mark.parametrize(
    "state",
    ["pending", "scheduled", "available", "running", "retryable", "completed", "discarded", "cancelled"],
)
def test_delete_queue_repeats_until_no_task_remains(state: str) -> None:
    store = InterruptedDeletes({"stats": {state: 5}}, {"stats": {state: 2}}, {})
    store.delete_queue("mail", with_tasks=True)
    assert store.responses == []


@pytest.mark.parametrize("leftover", [{"paused": True}, {"settings": {"max_concurrency": 1}}])
def test_delete_queue_repeats_until_the_settings_are_cleared(leftover: dict[str, object]) -> None:
    store = InterruptedDeletes({**leftover, "stats": {"available": 1}}, leftover, {})
    store.delete_queue("mail", with_tasks=True)
    assert store.responses == []


@pytest.mark.parametrize("remaining", [5, 6])
def test_delete_queue_raises_when_it_makes_no_progress(remaining: int) -> None:
    store = InterruptedDeletes({"stats": {"available": 5}}, {"stats": {"available": remaining}})
    with pytest.raises(StoreError, match=f"queue mail was not deleted: {remaining} tasks remain") as raised:
        store.delete_queue("mail", with_tasks=True)
    assert (raised.value.reason, raised.value.facts) == ("WRONG_STATE", {"queue": "mail"})


@pytest.mark.parametrize(("setting", "limit"), [("max_length", 2), ("max_bytes", 20)])
def test_queue_limit_rejects_creates_until_a_task_finishes(store: Store, setting: str, limit: int) -> None:
    queue, payload = setting, b"x" * 10
    store.set_queue(queue, **{setting: limit})
    assert store.set_queue(queue, max_concurrency=1).settings[setting] == limit, (
        "other updates keep the limit"
    )
    store.create_many(queue, [payload, payload])
    assert store.stats(queue)["unfinished_bytes"] == 20
    with pytest.raises(StoreFullError) as raised:
        store.create(queue, payload)
    assert (raised.value.facts["queue"], raised.value.facts["setting"]) == (queue, setting)
    store.complete(store.claim(queue)[0])
    store.create(queue, payload)
    store.set_queue(queue, **{setting: None})
    store.create(queue, payload)


def test_batch_in_a_full_store_has_the_error_of_each_task(tmp_path: Path) -> None:
    quotas = tmp_path / "quotas.yaml"
    quotas.write_text("[{namespaces: [default], storage: 1Mi}]")
    member, large = Member(tmp_path / "member", "--quotas", str(quotas)), bytes(1 << 20)
    try:
        with Store(member.endpoint) as store:
            store.stats("q")  # From here on, requests name the incarnation.
            with pytest.raises(BatchError) as full:
                store.create_many("q", [large, large])
            # Only the last request has the small task.
            with pytest.raises(BatchError) as partial:
                store.create_many("q", [large] * 6 + [b"small"])
    finally:
        member.kill()
    copy = pickle.loads(pickle.dumps(full.value))  # noqa: S301
    assert [(type(error), error.facts["cause"]) for error in copy.errors] == [(StoreFullError, "quota")] * 2
    assert len(partial.value.errors) == 6
