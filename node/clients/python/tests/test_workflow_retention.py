"""What a workflow keeps of its steps and results, and when it frees them."""

import uuid
from collections.abc import Iterator
from typing import Any

import pytest
from conftest import TIMEOUT, Member

from taskstore import Store, Task, step

LARGE = "x" * (60 << 10)


@pytest.fixture(scope="module")
def limited(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    directory = tmp_path_factory.mktemp("limited")
    quotas = directory / "quotas.yaml"
    quotas.write_text("[{namespaces: [reports], memory: 2Mi}]")
    member = Member(directory / "member", "--quotas", str(quotas))
    yield member
    member.kill()


@pytest.fixture
def namespace() -> str:
    """Unlike the default, this differs between the variants of a test."""
    return uuid.uuid4().hex


def take(store: Store, queue: str) -> Task:
    [task] = store.claim(queue, wait=TIMEOUT / 2, lease=TIMEOUT)
    return task


def order(store: Store, **options: Any) -> str:
    """Create an order, and run its first step."""
    last = store.create_workflow(*(step(queue, **options) for queue in ("charge", "ship", "tell")))
    store.complete(take(store, "charge"), "card 4242")
    return last


def test_a_cancelled_workflow_resumes_with_its_results(store: Store) -> None:
    last = order(store)
    store.cancel(last)
    assert store.claim("ship") == []
    store.run_now(last)
    ship = take(store, "ship")
    assert [child.result for child in store.children(ship.id)] == ["card 4242"]
    store.complete(ship)
    store.complete(take(store, "tell"))
    workflow = store.workflow(last)
    assert (workflow.id, workflow.state, len(workflow.steps)) == (last, "COMPLETED", 3)


@pytest.mark.parametrize("match", [{"kind": "card"}, {"labels": ["nightly"]}], ids=["kind", "label"])
def test_a_purge_takes_only_the_steps_of_workflows_that_have_ended(store: Store, match: Any) -> None:
    order(store, **match)
    for queue in "ship", "tell":
        store.complete(take(store, queue))
    running = order(store, **match)
    store.complete(take(store, "ship"), "parcel 7")
    order(store)
    assert store.act("DELETE", "charge", states="COMPLETED", **match) == 1
    assert len(store.tasks("charge")) == 2
    assert take(store, "tell").id == running
    assert [child.result for child in store.children(running)] == ["parcel 7"]


@pytest.mark.parametrize("is_stuck", [False, True])
@pytest.mark.parametrize("match", [{"labels": ["customer=7"]}, {"group": "acme"}], ids=["label", "group"])
def test_an_erasure_after_a_cancel_leaves_nothing(store: Store, match: Any, *, is_stuck: bool) -> None:
    last = order(store, **match)
    if is_stuck:
        store.fail(take(store, "ship"), "no such street", discard=True)
    store.act_on_workflow("CANCEL", last)
    for queue in "charge", "ship", "tell":
        assert store.act("DELETE", queue, states=["COMPLETED", "CANCELLED", "DISCARDED"], **match) == 1
        assert store.tasks(queue) == []


def test_reports_on_dead_parts_free_their_results_and_ids(limited: Member) -> None:
    with Store(limited.endpoint, namespace="reports") as store:

        def report(report_id: str) -> None:
            store.create_workflow(step("parts"), step("reports", id=report_id, always=True))
            store.fail(take(store, "parts"), "unreadable", discard=True)
            task = take(store, "reports")
            assert task.children_failed == 1
            store.complete(task, LARGE)

        for day in range(100):
            report(f"day-{day}")
        store.act("DELETE", "reports", states="COMPLETED")
        report("day-99")
        assert len(store.tasks("parts", states="DISCARDED", limit=None)) == 101
