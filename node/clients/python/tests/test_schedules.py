from datetime import timedelta

import pytest

from taskstore import ScheduleNotFoundError, Store, StoreError


def test_each_tick_creates_a_task(store: Store) -> None:
    store.set_schedule("often", "chores", {"room": 7}, every=1, kind="cleaning", max_attempts=2)
    [task] = store.claim("chores", wait=30)
    assert (task.payload, task.kind, task.max_attempts) == ({"room": 7}, "cleaning", 2)
    often = store.schedule("often")
    assert often.last_tick is not None
    assert often.next_tick is not None
    assert often.next_tick - often.last_tick >= timedelta(seconds=1)
    assert store.get(often.last_id).payload == {"room": 7}
    store.delete_schedule("often")


def test_set_schedule_replaces_the_whole_schedule(store: Store) -> None:
    noon = store.set_schedule(
        "noon", "reports", b"sales", cron="30 12 * * *", time_zone="Europe/Berlin", lease=timedelta(minutes=2)
    )
    assert (noon.payload, noon.task, noon.cron) == (b"sales", {"lease": 120}, "30 12 * * *")
    assert noon.next_tick is not None
    assert (noon.next_tick.hour, noon.next_tick.minute) in {(10, 30), (11, 30)}, "the time in UTC"
    assert (noon.every, noon.last_tick, noon.last_id) == (0, None, "")
    hourly = store.set_schedule("hourly", "reports", every=timedelta(hours=1), group="ada")
    assert store.schedules() == [hourly, noon]
    assert store.schedules(limit=1) == [hourly]
    again = store.set_schedule("noon", "reports", cron=noon.cron)
    assert (again.payload, again.task.get("lease"), again.time_zone) == (None, None, "")
    store.delete_schedule("noon")
    store.delete_schedule("noon")
    assert store.schedules() == [hourly]


def test_paused_schedule_does_not_tick(store: Store) -> None:
    hourly = store.set_schedule("hourly", "reports", {"of": "Ada"}, every=3600, group="ada")
    paused = store.pause_schedule("hourly")
    assert (paused.paused, paused.next_tick) == (True, None)
    assert store.set_schedule("hourly", "reports", "new", every=3600).paused, "a pause stays"
    store.set_schedule("hourly", "reports", {"of": "Ada"}, every=3600, group="ada")
    resumed = store.resume_schedule("hourly")
    assert (resumed.paused, resumed.payload, resumed.task) == (False, hourly.payload, hourly.task)
    assert resumed.next_tick is not None
    assert store.set_schedule("hourly", "reports", every=3600, paused=True).paused


def test_invalid_schedule_is_rejected(store: Store) -> None:
    with pytest.raises(StoreError, match="cron or every is required"):
        store.set_schedule("never", "reports")
    with pytest.raises(StoreError, match="time_zone must be an IANA time zone") as rejected:
        store.set_schedule("never", "reports", cron="0 0 * * *", time_zone="Mars")
    assert (rejected.value.reason, rejected.value.facts["field"]) == ("INVALID_FIELD", "time_zone")
    for call in (store.schedule, store.pause_schedule, store.resume_schedule):
        with pytest.raises(ScheduleNotFoundError, match="schedule never not found"):
            call("never")


def test_run_schedule_creates_a_task_that_reports_its_worker(store: Store) -> None:
    store.set_schedule("hourly", "reports", "sales", every=3600, paused=True)
    created = store.run_schedule("hourly")
    assert not created.existed
    [task] = store.claim("reports", worker="web-1")
    assert (task.id, task.payload) == (created.id, "sales")
    assert store.get(task.id).worker == "web-1"
