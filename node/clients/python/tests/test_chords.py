"""Slow, large and duplicated chords. The tests perform the workers' steps in a fixed order."""

import threading
import uuid
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from celery import Celery, chord
from celery.app.task import Context
from conftest import TIMEOUT, Member

from taskstore import ConflictError, Put, Store, Task
from taskstore.celery.chords import Chord

RESULT_SECONDS = 600


@pytest.fixture
def app(member: Member, namespace: str) -> Iterator[Any]:
    url = f"taskstore+http://{member.endpoint}/{namespace}"
    with Celery("shop", broker=url, backend=url) as app:
        app.conf.result_expires = RESULT_SECONDS
        yield app
        app.backend.client.close()


def frozen(app: Any, parts: int) -> Any:
    """Return a chord with its ids, as a chain has it."""
    header = [app.signature("part", args=(number,)) for number in range(parts)]
    whole = chord(header, app.signature("total"), app=app)
    whole.freeze()
    return whole


def take(store: Store) -> list[Task]:
    return store.claim("celery", max_tasks=100, lease=3_600)


def finish(app: Any, part: Task) -> None:
    """Finish a header task as a worker would, with its argument as the result."""
    (number,), _, canvas = app.backend.decode(part.payload["body"])
    request = Context(part.payload["headers"], chord=canvas["chord"])
    app.backend.mark_as_done(request.id, number, request)


def bodies(app: Any, store: Store) -> list[list[int]]:
    """Return the arguments of each body that was sent."""
    return [app.backend.decode(task.payload["body"])[0][0] for task in take(store)]


def lives(store: Store) -> dict[str, timedelta]:
    """Return the TTL of each backend record."""
    now = datetime.now(UTC)
    return {record.key: record.expires - now for record in store.records(limit=None) if record.expires}


def test_chord_results_do_not_expire_before_the_chord_ends(app: Any, store: Store) -> None:
    frozen(app, 2).apply_async()
    first, last = take(store)
    finish(app, first)
    kept = lives(store)
    assert app.backend.get_key_for_task(first.payload["headers"]["id"]) in kept
    assert min(kept.values()) > timedelta(days=29), kept
    finish(app, last)
    assert bodies(app, store) == [[0, 1]]
    assert max(lives(store).values()) <= timedelta(seconds=RESULT_SECONDS + 1)


def test_chord_expiry_is_configurable(app: Any, store: Store) -> None:
    app.conf.result_chord_expires = timedelta(days=90)
    frozen(app, 2).apply_async()
    finish(app, take(store)[0])
    assert min(lives(store).values()) > timedelta(days=89)


@pytest.mark.parametrize("order", [(0, 1, 2, 3), (0, 2, 1, 3), (2, 0, 3, 1)])
def test_header_that_is_sent_twice_has_one_body(app: Any, store: Store, order: tuple[int, ...]) -> None:
    whole = frozen(app, 2)
    whole.apply_async()
    whole.apply_async()
    parts = take(store)
    assert len({part.payload["headers"]["id"] for part in parts}) == 2
    for number in order:
        finish(app, parts[number])
    assert bodies(app, store) == [[0, 1]]
    assert max(lives(store).values()) <= timedelta(seconds=RESULT_SECONDS + 1), "late parts leave nothing"


def test_chord_that_is_sent_after_its_end_runs_again(app: Any, store: Store) -> None:
    whole = frozen(app, 2)
    for _ in range(2):
        whole.apply_async()
        for part in take(store):
            finish(app, part)
        assert bodies(app, store) == [[0, 1]]


def test_part_that_ends_twice_at_the_same_time_sends_one_body(
    app: Any, store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    frozen(app, 1).apply_async()
    (part,) = take(store)
    both = threading.Barrier(2, timeout=TIMEOUT)
    count = Chord.count

    def count_and_wait(*given: Any) -> bool:
        is_last = count(*given)
        both.wait()
        return is_last

    monkeypatch.setattr(Chord, "count", count_and_wait)
    other = threading.Thread(target=finish, args=(app, part))
    other.start()
    finish(app, part)
    other.join()
    assert bodies(app, store) == [[0]]


def test_chord_may_have_more_parts_than_a_record_holds(app: Any, store: Store) -> None:
    """All header tasks but the last are finished in bulk, because one by one would take minutes."""
    backend = app.backend
    parts = [app.AsyncResult(str(uuid.uuid4())) for _ in range(10_000)]
    body = app.signature("total")
    backend.apply_chord(("large", parts), body)
    results = [
        Put(backend.get_key_for_task(part.id), {"task_id": part.id, "status": "SUCCESS", "result": number})
        for number, part in enumerate(parts)
    ]
    for start in range(0, len(results), 1_000):
        store.write(*results[start : start + 1_000])
    backend.set_chord_size("large", 1)
    backend.on_chord_part_return(Context(id=parts[-1].id, group="large", chord=body), "SUCCESS", None)
    assert bodies(app, store) == [list(range(10_000))]
    assert store.records(backend.group_keyprefix) == []


@pytest.mark.parametrize("more", [-1, 0, 1])
def test_saved_group_round_trips(app: Any, more: int) -> None:
    key = app.backend.get_key_for_group("group")
    for size in (3 * (256 << 10), (256 << 10) + more):
        app.backend.set(key, b"x" * size)
        assert len(app.backend.get(key)) == size


def test_leased_counter_is_an_error_and_not_a_lost_count(store: Store) -> None:
    with store.lock("chord"), pytest.raises(ConflictError, match="LEASE_HELD"):
        Chord(store, "chord", 60).count("part")
