"""Checks the package's types against the store's OpenAPI document."""

import json
import pickle
import urllib.request
from datetime import UTC, datetime
from typing import Any

import pytest
from conftest import Member

from taskstore import GroupSettings, QueueSettings, QueueStats, Record, Task
from taskstore.task import TaskOptions
from taskstore.v1 import DURATIONS, TIMESTAMPS

PAYLOAD = {"json", "payload"}
TRACE = {"traceparent", "tracestate"}


@pytest.mark.parametrize(
    ("message", "known", "others"),
    [
        ("NewTask", TaskOptions, PAYLOAD | TRACE),
        ("GroupSettings", GroupSettings, set()),
        ("QueueSettings", QueueSettings, set()),
        ("QueueStatsResponse", QueueStats, set()),
    ],
)
def test_every_field_of_the_store_has_its_option(
    member: Member, message: str, known: Any, others: set[str]
) -> None:
    with urllib.request.urlopen(f"http://{member.endpoint}/v1/openapi.json") as response:
        fields = json.load(response)["components"]["schemas"][message]["properties"].keys()
    known_fields = {(DURATIONS | TIMESTAMPS).get(name, name) for name in known.__annotations__}
    assert fields == known_fields | others


def test_task_is_read_from_a_store_with_fewer_or_more_fields() -> None:
    body = {
        "id": "a",
        "queue": "mail",
        "namespace": "default",
        "state": "RUNNING",
        "content_type": "application/json",
        "payload": "WzFd",
        "lease_ms": 1_500,
        "created_ms": 86_400_000,
        "revision": "7",
        "of_a_later_version": 1,
    }
    task = Task.read(body)
    assert task == Task(
        id="a",
        queue="mail",
        content_type="application/json",
        payload=[1],
        lease=1.5,
        created=datetime(1970, 1, 2, tzinfo=UTC),
        revision=7,
    )
    # Handlers in other processes get tasks in this form.
    assert pickle.loads(pickle.dumps(task)) == task  # noqa: S301


@pytest.mark.parametrize(("made", "given"), [(Task, {"id": "a"}), (Record, {"key": "a", "value": b""})])
def test_task_and_record_have_required_fields(made: Any, given: Any) -> None:
    with pytest.raises(TypeError, match="missing 1 required"):
        made(**given)
