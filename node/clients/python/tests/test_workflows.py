"""Workflows, typed results and middleware, with a store and with the test helpers."""

import pickle
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import Any

import pytest
from conftest import TIMEOUT, until
from pydantic import BaseModel
from test_worker import running_worker

from taskstore import (
    Complete,
    Create,
    DuplicateError,
    Failure,
    NewTask,
    Release,
    Settle,
    Store,
    Task,
    TypedQueue,
    Worker,
    chain,
    step,
)
from taskstore.testing import RecordingStore, run_all


class Charge(BaseModel):
    cents: int


charges: TypedQueue[int, Charge] = TypedQueue("charges", parse_result=Charge.model_validate)


def shop(store: Store, worker: Worker, declined: set[int]) -> None:
    @worker.handler(charges)
    def charge(task: Task[int]) -> Charge:
        if task.payload in declined:
            raise Failure("declined", discard=True)
        return Charge(cents=task.payload)

    @worker.handler("shipping")
    def ship(task: Task) -> list[int]:
        return [charge.cents for charge in charges.child_results(store, task.id)]

    @worker.handler("mail")
    def notify(task: Task) -> str:
        [shipped] = store.children(task.id)
        return shipped.error or shipped.state


@pytest.mark.parametrize("is_recorded", [False, True])
def test_a_workflow_stops_at_a_failed_step(store: Store, *, is_recorded: bool) -> None:
    worker = Worker(store)
    store = RecordingStore() if is_recorded else store
    shop(store, worker, {3})
    good = store.create_workflow([charges.step(2), charges.step(1)], step("shipping"))
    bad = store.create_workflow(charges.step(3, id="c"), chain(step("shipping"), step("mail", always=True)))
    if isinstance(store, RecordingStore):
        run_all(worker, store)
    else:
        with running_worker(worker):
            until(lambda: "RUNNING" not in {store.workflow(good).state, store.workflow(bad).state})
    assert store.result(good) == [2, 1]
    assert store.result(bad) == "the workflow stopped: step c did not complete"
    assert [one.state for one in store.workflow("c").steps] == ["COMPLETED", "CANCELLED", "DISCARDED"]
    assert charges.result(store, store.children(good)[0].id) == Charge(cents=2)


def throttle(_: Task) -> None:
    raise Release(600, pause_group=True)


def test_a_handler_process_pauses_its_group(store: Store) -> None:
    worker = Worker(store, processes=True, concurrency=1)
    worker.handler("mail")(throttle)
    store.create("mail", group="acme")
    with running_worker(worker):
        until(lambda: store.groups("mail", group="acme")[0].paused_until)
    store.pause_group("mail", "acme", 0)
    until(lambda: not store.groups("mail", group="acme")[0].paused)


def call_partner(task: Task) -> None:
    if task.payload:
        with Path(task.payload).open("a") as calls:
            calls.write(f"{task.id}\n")
        throttle(task)


def test_a_handler_process_starts_nothing_that_it_prefetched_for_a_paused_group(
    store: Store, tmp_path: Path
) -> None:
    worker, calls = Worker(store, processes=True, concurrency=1), tmp_path / "calls"
    worker.handler("mail")(call_partner)
    # The quick tasks make the worker prefetch.
    created = store.create_many(
        "mail", [NewTask(one, group="acme") for one in [""] * 300 + [str(calls)] * 300]
    )
    with running_worker(worker):
        until(lambda: store.groups("mail", group="acme")[0].paused and not store.stats("mail")["running"])
    assert calls.read_text().split() == [created[300].id]


def test_a_workflow_shows_and_pickles_its_status() -> None:
    store = RecordingStore()
    workflow = store.workflow(store.create_workflow(step("charges"), step("shipping")))
    assert "status='RUNNING'" in repr(workflow)
    assert pickle.loads(pickle.dumps(workflow)) == workflow  # noqa: S301


def test_taken_unique_key_rejects_a_chain_in_a_transaction_too(store: Store) -> None:
    store.create("parts", unique_key="nightly")
    steps = chain(step("parts", unique_key="nightly"), step("reports", always=True))
    with pytest.raises(DuplicateError):
        store.create_workflow(steps)
    with pytest.raises(DuplicateError):
        store.write(*steps.effects)


def test_a_purge_spares_a_result_that_the_next_step_needs(store: Store) -> None:
    last = store.create_workflow(step("charges", kind="card", labels=["nightly"]), step("shipping"))
    store.complete(store.claim("charges")[0], 7)
    assert store.act("DELETE", "charges", states="COMPLETED", kind="card") == 0
    assert store.act("DELETE", "charges", states="COMPLETED", labels="nightly") == 0
    assert (store.get(last).state, store.children(last)[0].result) == ("AVAILABLE", 7)


def test_the_helpers_run_transactions_and_keep_schedules() -> None:
    store = RecordingStore()
    worker = Worker(store)
    worker.handler("second")(lambda task: task.payload + 1)

    @worker.handler("first")
    def first(task: Task) -> None:
        store.write(Settle(task, Complete("early")), Create("second", NewTask(1, id="next")))

    created = store.create("first")
    run_all(worker, store)
    assert (store.result(created.id), store.result("next")) == ("early", 2)
    assert charges.set_schedule(store, "nightly", 7, every=60).payload == 7
    with pytest.raises(NotImplementedError):
        store.put("key", 1)


def test_context_variables_end_with_their_task(store: Store) -> None:
    tenant: ContextVar[str] = ContextVar("tenant", default="unset")
    worker = Worker(store, concurrency=1)

    @worker.handler("mail")
    def handle(task: Task) -> str:
        before = tenant.get()
        tenant.set(task.payload)
        return before

    ids = [store.create("mail", name).id for name in ("acme", "globex")]
    with running_worker(worker):
        assert [store.result(one, TIMEOUT) for one in ids] == ["unset", "unset"]


def test_middleware_wraps_functions_and_coroutines() -> None:
    seen: list[str] = []

    @contextmanager
    def record(task: Task) -> Any:
        try:
            yield
        except KeyError as error:
            raise Failure(f"{task.queue}: missing {error}") from None
        seen.append(task.queue)

    store = RecordingStore()
    worker = Worker(store, middleware=record)
    worker.handler(TypedQueue("sync", dump_result=sorted))(lambda _: {2, 1})

    @worker.handler("async")
    async def fail(_: Task) -> None:
        raise KeyError("to")

    good, bad = store.create("sync").id, store.create("async").id
    run_all(worker, store)
    assert (seen, store.result(good), store.get(bad).error) == (["sync"], [1, 2], "async: missing 'to'")
