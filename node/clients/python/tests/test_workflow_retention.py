"""What a workflow keeps of its steps and results, and when it frees them."""

import uuid
from collections.abc import Iterator
from typing import Any

import pytest
from conftest import TIMEOUT, Member

from taskstore import Complete, Store, Task, chain, step

LARGE = "x" * (60 << 10)


@pytest.fixture(scope="module")
def limited(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    directory = tmp_path_factory.mktemp("limited")
    quotas = directory / "quotas.yaml"
    quotas.write_text("[{namespaces: [chains], memory: 8Mi}, {namespaces: [reports], memory: 2Mi}]")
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


def test_400_chains_with_large_results_fit_in_8_mib(limited: Member) -> None:
    with Store(limited.endpoint, namespace="chains") as store:
        last = store.create_workflow([chain(step("fetch"), step("count")) for _ in range(400)], step("sum"))
        for _ in range(40):
            store.settle((task, Complete(LARGE)) for task in store.claim("fetch", max_tasks=10))
            counts = store.claim("count", max_tasks=10)
            store.settle((task, Complete(len(store.children(task.id)[0].result))) for task in counts)
        assert take(store, "sum").id == last
        assert sum(child.result for child in store.children(last)) == 400 * len(LARGE)


def test_a_cancelled_last_step_is_held_until_it_is_retried(store: Store) -> None:
    last = order(store)
    store.cancel(last)
    store.complete(take(store, "ship"), "parcel 7")
    assert store.claim("tell") == []
    store.run_now(last)
    assert [child.result for child in store.children(last)] == ["parcel 7"]
    store.complete(take(store, "tell"))
    workflow = store.workflow(last)
    assert (workflow.id, workflow.state, len(workflow.steps)) == (last, "COMPLETED", 3)


@pytest.mark.parametrize("match", [{"kind": "card"}, {"labels": ["nightly"]}], ids=["kind", "label"])
def test_a_purge_takes_the_steps_that_nothing_needs(store: Store, match: Any) -> None:
    order(store, **match)
    for queue in "ship", "tell":
        store.complete(take(store, queue))
    running = order(store, **match)
    store.complete(take(store, "ship"), "parcel 7")
    order(store)
    assert store.act("DELETE", "charge", states="COMPLETED", **match) == 2
    assert len(store.tasks("charge")) == 1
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


def test_a_report_can_be_forced_before_its_last_part(store: Store) -> None:
    report = store.create_workflow([step("parts"), step("parts")], step("reports", always=True))
    store.complete(take(store, "parts"), 7)
    store.run_now(report)
    task = take(store, "reports")
    assert [child.result for child in store.children(task.id) if child.state == "COMPLETED"] == [7]
    store.complete(task, "partial")
    store.complete(take(store, "parts"), 8)
    assert store.result(report) == "partial"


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
