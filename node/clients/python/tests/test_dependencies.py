"""Parents and children created in one call that takes several requests."""

from pathlib import Path

import pytest
from conftest import Member
from rbac import RbacMember

from taskstore import BatchError, Complete, NewTask, NotAllowedError, Store
from taskstore.client.batching import CreatePlan
from taskstore.transport.retry import Attempt, NoResponse, Response


class Interrupted(Store):
    """Completes available tasks between batches, and can crash the producer between two requests."""

    requests_max = 1_000

    def _send(self, attempt: Attempt) -> Response | NoResponse:
        if "/tasks:batch?" in attempt.path:
            if self.requests_max == 0:
                raise KeyboardInterrupt
            self.requests_max -= 1
            finish(self)
        return super()._send(attempt)


def finish(store: Store) -> list[str]:
    """Complete all available tasks."""
    done = []
    while tasks := store.claim("parts", max_tasks=1_000):
        store.settle([(task, Complete()) for task in tasks])
        done += [task.id for task in tasks]
    return done


def family(name: str, count: int) -> list[NewTask]:
    parts = [NewTask(number, id=f"{name}-{number}", parent=name) for number in range(count)]
    return [NewTask(id=name), *parts]


def test_parent_waits_for_the_children_of_all_requests(member: Member, namespace: str) -> None:
    with Interrupted(member.endpoint, namespace=namespace) as store:
        # The last parent would end the first request, and its children begin the next one.
        tasks = [*family("a", 997), *family("b", 1_100)]
        created = store.create_many("parts", tasks)
        assert [one.id for one in created] == [task.id for task in tasks]
        assert (store.get("a").children, store.get("b").state) == (0, "PENDING")
        done = finish(store)
        assert done[-1] == "b"
        assert store.get("b").children_failed == 0
        assert store.stats("parts")["completed"] == len(tasks)


def test_crashed_producer_can_repeat_the_batch(member: Member, namespace: str) -> None:
    with Interrupted(member.endpoint, namespace=namespace) as store:
        store.requests_max = 2
        with pytest.raises(KeyboardInterrupt):
            store.create_many("parts", family("report", 2_500))
        finish(store)
        assert store.get("report").state == "PENDING"
        store.requests_max = 100
        again = store.create_many("parts", family("report", 2_500))
        assert [one.existed for one in again] == [True] * 2_000 + [False] * 501
        assert finish(store)[-1] == "report"
        assert all(one.existed for one in store.create_many("parts", family("report", 2_500)))


def test_nothing_is_created_without_the_manage_permission(tmp_path: Path) -> None:
    rules = """[
      {to: [{token: web}], may: [Create, Read], queues: [parts]},
      {to: [{token: web}], may: [Manage], queues: [others]},
      {to: [{token: planner}], may: [Create, Manage], queues: [parts]}]"""
    rbac_member = RbacMember(tmp_path, rules)
    try:
        with Store(rbac_member.endpoint, token_file=rbac_member.token_file("web")) as store:
            with pytest.raises(
                NotAllowedError, match=r"Manage permission on queue parts.*children span several"
            ):
                store.create_many("parts", family("large", 1_000))
            assert store.stats("parts")["created_total"] == 0
            store.create_many("parts", family("small", 999))
            with Store(rbac_member.endpoint, token_file=rbac_member.token_file("planner")) as planner:
                planner.create_many("parts", family("large", 1_000))
            assert store.stats("parts")["available"] == 1_999
    finally:
        rbac_member.kill()


def test_held_child_that_cannot_be_released_is_reported(member: Member, namespace: str) -> None:
    class Disturbed(Store):
        def _send(self, attempt: Attempt) -> Response | NoResponse:
            if b'"ids"' in (attempt.content or b""):
                self.delete_task("report-0", force=True)
            return super()._send(attempt)

    with Disturbed(member.endpoint, namespace=namespace) as store, pytest.raises(BatchError) as rejected:
        store.create_many("parts", family("report", 1_000))
    assert rejected.value.errors == [rejected.value.results[1]]
    assert rejected.value.errors[0].reason == "TASK_NOT_FOUND"


def test_parent_does_not_run_without_the_children_that_a_full_queue_rejects(store: Store) -> None:
    store.set_queue("parts", max_length=1_200)
    with pytest.raises(BatchError):
        store.create_many("parts", family("report", 1_500))
    assert "report" not in finish(store)
    store.create_many("parts", family("report", 1_500))
    assert finish(store)[-1] == "report"
    assert store.stats("parts")["completed"] == 1_501


def test_end_of_a_chain_of_first_children_is_held() -> None:
    line = [NewTask(id="a"), NewTask(id="b", parent="a"), NewTask(id="c", parent="b")]
    others = [NewTask(parent="a") for _ in range(1_000)]
    assert CreatePlan.plan([*line, *others]).held == [2]
    assert CreatePlan.plan([*line, *others[:997]]).held == []
    requests, held = CreatePlan.plan([line[0], *others, line[1], NewTask(parent="b", delay=60), line[2]])
    assert requests[1][-3:] == [1_001, 1_003, 1_002]
    assert held == [1]
