"""Typed queues, their outbox helper, and the test helpers."""

import asyncio
import json
import uuid
from datetime import date
from typing import Any, get_args
from unittest.mock import AsyncMock, Mock

import pytest
from conftest import TIMEOUT
from pydantic import BaseModel, Field
from test_worker import running_worker

from taskstore import Failure, Release, Store, StoreError, Task, TaskFailedError, TypedQueue, Worker
from taskstore.testing import AsyncRecordingStore, RecordingStore, run_all, run_task, run_task_async

DAY = date(2024, 2, 29)
days = TypedQueue[date]("days", kind="day", priority=3, parse=date.fromisoformat, dump=date.isoformat)


def year(task: Task[date]) -> int:
    return task.payload.year


async def year_async(task: Task[date]) -> int:
    return task.payload.year


def test_defaults_apply_and_payloads_are_parsed(store: Store) -> None:
    worker = Worker(store)
    worker.handler(days)(year)
    worker.handler(days, kind="async")(year_async)
    ids = [days.create(store, DAY).id, days.create(store, DAY, kind="async", priority=0).id]
    assert [(task.kind, task.priority) for task in store.tasks("days")] == [("day", 3), ("async", 0)]
    with running_worker(worker):
        assert [store.result(one, TIMEOUT) for one in ids] == [2024, 2024]
        with pytest.raises(TaskFailedError, match="TypeError: fromisoformat"):
            store.result(store.create("days", None, kind="day", max_attempts=1).id, TIMEOUT)


def test_payload_that_the_worker_cannot_read_is_rejected() -> None:
    with pytest.raises(KeyError):
        TypedQueue("counts", parse=lambda counts: {7: counts[7]}).task({7: 1})
    for payload in DAY, {1}:
        with pytest.raises(TypeError, match="not JSON serializable"):
            TypedQueue("any").task(payload)


def test_handlers_are_unique_and_queues_limited() -> None:
    worker = Worker(RecordingStore())
    for number in range(128):
        worker.handler(str(number))(year)
    worker.handler("0", kind="day")(year)
    with pytest.raises(ValueError, match="queue 0 already has a handler for kind day"):
        worker.handler("0", kind="day")(year)
    with pytest.raises(ValueError, match="at most 128 queues"):
        worker.handler(days)(year)


def test_outbox_row_is_the_body_of_a_create(store: Store) -> None:
    cursor = Mock()
    task_id = days.create_in_outbox(cursor, DAY, delay=60.0005, table="shop.order")
    sql, (queue, body) = cursor.execute.call_args.args
    assert sql.startswith('INSERT INTO "shop"."order" ')
    assert uuid.UUID(task_id).version == 4
    store.run(store._post(f"/queues/{queue}/tasks", json.loads(body)))
    task = store.get(task_id)
    assert (task.queue, task.kind, task.payload, task.state) == ("days", "day", "2024-02-29", "SCHEDULED")


def test_outbox_insert_is_never_left_unawaited() -> None:
    cursor = AsyncMock()
    with pytest.raises(TypeError, match="await create_in_outbox_async"):
        days.create_in_outbox(cursor, DAY)
    assert asyncio.run(days.create_in_outbox_async(cursor, DAY, id="a")) == "a"
    cursor.execute.assert_awaited_once()


def test_outbox_rejects_an_invalid_table() -> None:
    with pytest.raises(StoreError, match="INVALID_FIELD: table"):
        days.create_in_outbox(Mock(), DAY, table='a"b')


@pytest.mark.parametrize("handler", [year, year_async])
def test_recorded_tasks_run_without_a_store(handler: Any) -> None:
    store = RecordingStore()
    worker = Worker(store)
    worker.handler(days)(handler)
    worker.handler("days", kind="later")(lambda _: Release(5))
    store.create_many("days", [days.task(DAY, kind=kind) for kind in ("day", "later", "new")])
    known, later, unknown = store.created
    assert run_task(worker, known) == 2024
    with pytest.raises(Release):
        run_task(worker, later)
    with pytest.raises(Failure, match='no handler for kind "new"'):
        run_task(worker, unknown)
    with pytest.raises(NotImplementedError):
        store.tasks("days")

    async def main() -> None:
        store = AsyncRecordingStore()
        await days.create(store, DAY)
        assert await run_task_async(worker, store.created[0]) == 2024

    asyncio.run(main())


def test_pydantic_payloads_need_no_dump(store: Store) -> None:
    class Trip(BaseModel):
        first_day: date = Field(alias="firstDay")

    trip, trips = Trip(firstDay=DAY), TypedQueue[Trip]("trips", parse=Trip.model_validate)
    ids = [
        trips.create(store, trip).id,
        store.create("trips", trip).id,
        store.create_workflow(trips.step(trip)),
    ]
    assert [store.get(one).payload for one in ids] == [{"firstDay": "2024-02-29"}] * 3
    trips.set_schedule(store, "yearly", trip, cron="0 0 1 1 *")
    store.put("trip", trip)
    with pytest.raises(TypeError, match="date is not JSON serializable"):
        store.create("trips", DAY)


def test_both_clients_of_a_handler_reach_the_recording() -> None:
    worker, store = Worker(), RecordingStore()

    @worker.handler("first")
    async def first(task: Task) -> None:
        await task.async_store.create("second")

    @worker.handler("second")
    def second(task: Task) -> str:
        return task.store.create("third").id

    store.create("first")
    run_all(worker, store)
    assert [task.queue for task in store.created] == ["first", "second", "third"]
    assert run_task(worker, store.created[1], store=store) == store.created[3].id


def test_result_type_is_optional() -> None:
    class Urgent[T](TypedQueue[T]):
        pass

    assert Urgent[str]("mail").name == "mail"
    assert get_args(TypedQueue[str]) == (str, Any)


def test_list_of_created_tasks_can_be_replaced() -> None:
    store = RecordingStore()
    store.create("mail", 1)
    store.created = []
    store.create("mail", 2)
    assert [task.payload for task in store.created] == [2]


def test_unknown_kinds_can_fail_at_once() -> None:
    with pytest.raises(Failure, match="no handler"):
        run_task(Worker(fail_unknown_kinds=True), Task(id="a", queue="mail", unhandled=0))
