"""Checks the package's types against the store's OpenAPI document."""

from __future__ import annotations

import json
import pickle
import urllib.request
from datetime import datetime, timezone
from typing import TYPE_CHECKING, Any

import pytest

from taskstore import GroupLimits, QueueRules, QueueStats, Record, Task
from taskstore.protocol.names import earlier_name
from taskstore.task import TaskOptions
from taskstore.v1 import LENGTHS, STARTS

if TYPE_CHECKING:
    from conftest import Member

PAYLOAD = {"json", "payload"}
TRACE = {"traceparent", "tracestate"}


@pytest.mark.parametrize(
    ("message", "known", "others"),
    [
        ("NewTask", TaskOptions, PAYLOAD | TRACE),
        ("GroupLimits", GroupLimits, set()),
        ("QueueRules", QueueRules, set()),
        ("QueueStatsResponse", QueueStats, set()),
    ],
)
def test_every_field_of_the_store_has_its_option(
    member: Member, message: str, known: Any, others: set[str]
) -> None:
    with urllib.request.urlopen(f"http://{member.endpoint}/v1/openapi.json") as response:
        fields = json.load(response)["components"]["schemas"][message]["properties"].keys()
    names = {field: name for name, field in (LENGTHS | STARTS).items()}
    options = {names.get(field, field) for field in fields}
    assert set(map(one_name, options)) == set(map(one_name, known.__annotations__)) | others


def one_name(name: str) -> str:
    """Requests and options have both the standard and the earlier name of a field."""
    return earlier_name(name.removesuffix("_ms"))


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
        created=datetime(1970, 1, 2, tzinfo=timezone.utc),
        revision=7,
    )
    # Handlers in other processes get tasks in this form.
    assert pickle.loads(pickle.dumps(task)) == task  # noqa: S301


@pytest.mark.parametrize(("made", "given"), [(Task, {"id": "a"}), (Record, {"key": "a", "value": b""})])
def test_task_and_record_have_required_fields(made: Any, given: Any) -> None:
    with pytest.raises(TypeError, match="missing 1 required"):
        made(**given)
