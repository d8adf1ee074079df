"""A rolling update, during which some members reject the client's API version."""

import json
from collections import Counter

import pytest
from conftest import LEASE, TIMEOUT, Member, until
from test_worker import running_worker

from taskstore import ApiVersionError, AsyncStore, OutcomeUnknownError, Store, Task, Worker
from taskstore.errors import error_for
from taskstore.transport.retry import Attempt, NoResponse, Overdue, Response, TransportFailure

PROBLEM = {
    "reason": "INVALID_FIELD",
    "detail": "api_version is not a parameter of this path",
    "field": "api_version",
}
REJECTION = Response(400, {}, json.dumps(PROBLEM).encode())
"""The response of a member that serves version 1."""
NOT_UPGRADED = "127.0.0.1:1"


class Mixed(Store):
    """Simulates the member at `NOT_UPGRADED`."""

    loses_responses = False

    def _send(self, attempt: Attempt) -> Response | NoResponse | Overdue:
        if attempt.member.endswith(NOT_UPGRADED):
            return REJECTION
        response = super()._send(attempt)
        return NoResponse(TransportFailure.LOST, "reset") if self.loses_responses else response


def test_call_fails_and_the_next_one_tries_another_member(member: Member, namespace: str) -> None:
    with Mixed([NOT_UPGRADED, member.endpoint], namespace=namespace) as store:
        with pytest.raises(ApiVersionError, match="older than this client library and must be upgraded"):
            store.create("mail", id="a")
        assert not store.create("mail", id="a").existed


def test_rejected_retry_leaves_the_outcome_unknown(member: Member, namespace: str) -> None:
    with Mixed([member.endpoint, NOT_UPGRADED], namespace=namespace) as store:
        store.loses_responses = True
        with pytest.raises(OutcomeUnknownError, match="must be upgraded"):
            store.create("mail")


def test_newer_store_is_not_called_older() -> None:
    error = error_for("INVALID_FIELD", "api_version must be 3", {"field": "api_version"})
    assert (type(error), error.detail) == (ApiVersionError, "api_version must be 3")


def test_worker_keeps_its_progress_and_result(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    attempts: Counter[str] = Counter()
    send = AsyncStore._send

    async def reject_the_first(self: AsyncStore, attempt: Attempt) -> Response | NoResponse | Overdue:
        call = attempt.path.partition("?")[0].rpartition(":")[2]
        attempts[call] += 1
        # A worker sends an outcome twice before it looks at the error.
        is_rejected = attempts[call] <= {"claim": 1, "extend": 1, "settle": 2}.get(call, 0)
        return REJECTION if is_rejected else await send(self, attempt)

    monkeypatch.setattr(AsyncStore, "_send", reject_the_first)
    worker = Worker(store, lease=2 * LEASE)

    @worker.handler("mail")
    def handle(task: Task) -> str:
        task.progress = "page 40"
        until(lambda: store.get(task.id).progress == "page 40", "the progress")
        return "sent"

    task_id = store.create("mail", max_attempts=1).id
    with running_worker(worker):
        assert store.result(task_id, TIMEOUT) == "sent"
    assert attempts["settle"] >= 3
