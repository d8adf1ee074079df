"""Records: values under keys, which change alone or together with tasks, in one write."""

from __future__ import annotations

import json
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple, TypeAlias
from urllib.parse import quote

from taskstore.errors import ConflictError, LeaseLostError
from taskstore.protocol.messages import RecordFields
from taskstore.protocol.wire import Seconds, deadline_after, encode, milliseconds, new_id, to_base64
from taskstore.task import NewTask, Outcome, Task

from .base import WAIT_SECONDS_MAX, BaseClient, Operation

if TYPE_CHECKING:
    from collections.abc import Sequence

    from taskstore.transport.retry import Flow

LEASE_SECONDS = 30.0
"""Length of a lease that is asked for without one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Record(RecordFields):
    """A value under a key. It has a holder while somebody has a lease on it."""

    key: str
    value: bytes
    revision: int

    @property
    def json(self) -> Any:
        """The value, read as JSON. None if it is empty, as before a first `put` under a lease."""
        return json.loads(self.value) if self.value else None


class Change(NamedTuple):
    """A record that has changed. Of a removed one, only key and revision are known."""

    record: Record
    removed: bool


class Position(NamedTuple):
    """A moment in the history of the records whose keys start with the prefix."""

    prefix: str
    revision: int
    key: str = ""


class Written(NamedTuple):
    """The answer to a write. If it was not done, `found` has the records that stood in the way."""

    done: bool
    revision: int
    added: list[int]
    """The new value of each `Add`."""
    found: list[Record]


@dataclass(frozen=True)
class Lease:
    """The lease on a record. Its token grows with every holder."""

    key: str
    token: int

    @property
    def body(self) -> dict[str, object]:
        """The JSON form."""
        return {"key": self.key, "lease_token": str(self.token)}


class Unchanged(NamedTuple):
    """Condition: the record has this revision, or does not exist if it is 0."""

    key: str
    revision: int


class Put(NamedTuple):
    """Set a value: bytes, or anything else as JSON. Remove it after `ttl`."""

    key: str
    value: object
    ttl: Seconds = 0


class Delete(NamedTuple):
    """Remove a record, if there is one."""

    key: str


class Add(NamedTuple):
    """Add to the number that is the value. Do nothing if the sum would be greater than `maximum`."""

    key: str
    by: int = 1
    maximum: int | None = None
    ttl: Seconds = 0


class Acquire(NamedTuple):
    """Take the lease on a record. With `drop`, the record is removed when the lease ends."""

    key: str
    holder: str = ""
    lease: Seconds = 0
    drop: bool = False


class Create(NamedTuple):
    """Create a task."""

    queue: str
    task: NewTask


class Settle(NamedTuple):
    """Settle a claimed task."""

    task: Task
    outcome: Outcome


Condition: TypeAlias = Unchanged | Lease | Task
"""A record as it was, or a lease on a record or task that is still held."""
Effect: TypeAlias = Put | Delete | Add | Acquire | Create | Settle


def _condition(condition: Condition) -> dict[str, object]:
    match condition:
        case Unchanged(key, revision):
            return {"record": {"key": key, "revision": str(revision)}}
        case Lease():
            return {"lease": condition.body}
        case Task():
            return {"lease": condition.lease_body}


def _effect(effect: Effect) -> dict[str, object]:
    match effect:
        case Put(key, value, ttl):
            return {"put": {"key": key, "value": to_base64(encode(value)), "ttl_ms": milliseconds(ttl)}}
        case Delete(key):
            return {"delete": {"key": key}}
        case Add(key, by, maximum, ttl):
            top = None if maximum is None else str(maximum)
            return {"add": {"key": key, "by": str(by), "max": top, "ttl_ms": milliseconds(ttl)}}
        case Acquire(key, holder, lease, drop):
            return {"acquire": {"key": key, "holder": holder, "lease_ms": milliseconds(lease), "drop": drop}}
        case Create(queue, task):
            return {"create": {"queue": queue, "task": task.body}}
        case Settle(task, outcome):
            return {"settle": outcome.settle(task.lease_body)}


class RecordOperations(BaseClient):
    """The calls about records."""

    @Operation
    def record(self, key: str) -> Flow[Record | None]:
        """Return a record, or None if there is none."""
        response = yield from self._post("/records:get", {"keys": [key]})
        return next(map(Record.read, response["records"]), None)

    @Operation
    def records(
        self, prefix: str = "", *, limit: int | None = 100, descending: bool = False
    ) -> Flow[list[Record]]:
        """Return the first records whose keys start like this, in the order of their keys."""
        query: dict[str, object] = {"prefix": prefix, "descending": str(descending).lower()}
        found = yield from self._paginate("/records", query, "records", limit)
        return [Record.read(record) for record in found]

    @Operation
    def write(self, *effects: Effect, when: Sequence[Condition] = (), wait: Seconds = 0) -> Flow[Written]:
        """Do all of this, or nothing: if a condition does not hold, or a record is leased by another holder.

        `wait` is how long the store may wait until it can be done.
        """
        body = {
            "request_id": new_id(),
            "conditions": [_condition(condition) for condition in when],
            "effects": [_effect(effect) for effect in effects],
        }
        response = yield from self._post_traced("/records:write", body, wait=wait)
        found = [Record.read(record) for record in response["found"]]
        return Written(
            response["done"], int(response["revision"]), [int(total) for total in response["added"]], found
        )

    def _write_one(
        self, effect: Effect, revision: int | None = None, lease: Lease | None = None, wait: Seconds = 0
    ) -> Flow[Written]:
        """Write one record. Raise `ConflictError` if that was not done."""
        key = str(effect[0])
        when: list[Condition] = [] if revision is None else [Unchanged(key, revision)]
        when += [lease] if lease else []
        written = yield from RecordOperations.write(self, effect, when=when, wait=wait)
        if written.done:
            return written
        found = next(iter(written.found), None)
        if found and found.lease_token and not lease:
            holder = found.holder or "another holder"
            raise ConflictError("LEASE_HELD", f"record {key} is leased by {holder}", written.found)
        if isinstance(effect, Add):
            detail = f"record {key} would be greater than {effect.maximum}"
        else:
            detail = f"record {key} has revision {found.revision}" if found else f"there is no record {key}"
        raise ConflictError("REVISION_MISMATCH", detail, written.found)

    @Operation
    def put(
        self,
        key: str,
        value: object,
        *,
        ttl: Seconds = 0,
        revision: int | None = None,
        lease: Lease | None = None,
    ) -> Flow[int]:
        """Set a value, and return its revision. Raise `ConflictError` if the record is in the way.

        With `revision`, the record must still have that one, or not exist if it is 0. A leased record changes
        only with its `lease`.
        """
        return (yield from self._write_one(Put(key, value, ttl), revision, lease)).revision

    @Operation
    def delete(self, key: str, *, revision: int | None = None, lease: Lease | None = None) -> Flow[None]:
        """Remove a record, if there is one. The conditions are those of `put`."""
        yield from self._write_one(Delete(key), revision, lease)

    @Operation
    def add(self, key: str, by: int = 1, *, maximum: int | None = None, ttl: Seconds = 0) -> Flow[int]:
        """Add to the number that is the value, and return the sum. `ttl` counts from the first add.

        Raise `ConflictError` if the sum would be greater than `maximum`.
        """
        return (yield from self._write_one(Add(key, by, maximum, ttl))).added[0]

    @Operation
    def acquire(
        self,
        key: str,
        *,
        holder: str = "",
        lease: Seconds = 0,
        wait: Seconds | None = 0,
        drop: bool = False,
    ) -> Flow[Lease]:
        """Take the lease on a record, which need not exist. `lock` extends and releases it, too.

        Wait up to `wait` for the lease, or without end if that is None; then raise `ConflictError`.
        """
        return (yield from self._acquire(key, holder=holder, lease=lease, wait=wait, drop=drop))[0]

    def _acquire(
        self, key: str, *, holder: str, lease: Seconds, wait: Seconds | None, drop: bool
    ) -> Flow[tuple[Lease, float]]:
        """Do what `acquire` does. Return also a moment of the monotonic clock before which no lease began."""
        end = deadline_after(wait)
        stale_after = (milliseconds(lease) / 1_000 or LEASE_SECONDS) / 3
        while True:
            sent_at = time.monotonic()
            left = max(end - sent_at, 0.0)
            try:
                effect = Acquire(key, holder, lease, drop)
                written = yield from self._write_one(effect, wait=min(left, WAIT_SECONDS_MAX))
                acquired = Lease(key, written.revision)
                while time.monotonic() - sent_at > stale_after:
                    # The lease began at an unknown moment of the wait.
                    sent_at = time.monotonic()
                    yield from RecordOperations.extend_lease(self, acquired, lease)
            except LeaseLostError:
                continue
            except ConflictError:
                if left <= WAIT_SECONDS_MAX:
                    raise
            else:
                return acquired, sent_at

    @Operation
    def extend_lease(
        self, lease: Lease, length: Seconds = 0, *, deadline: Seconds | None = None
    ) -> Flow[float]:
        """Let the lease on a record begin anew. Return its length in seconds.

        Try for `deadline`, if that is shorter than the deadline of the store.
        """
        body = {"lease_token": str(lease.token), "lease_ms": milliseconds(length)}
        path = f"/records/{quote(lease.key, safe='')}:extend"
        response = yield from self._post(path, body, deadline=deadline)
        return float(response["lease_ms"]) / 1_000

    @Operation
    def release_lease(self, lease: Lease) -> Flow[None]:
        """End the lease on a record."""
        body = {"lease_token": str(lease.token)}
        yield from self._post(f"/records/{quote(lease.key, safe='')}:release", body)

    @Operation
    def position(self, prefix: str = "") -> Flow[Position]:
        """Return the position from which `changes` are new. Read the records only after this call."""
        page = yield from self._get("/records", {"prefix": prefix, "page_size": 1})
        return Position(prefix, int(page["revision"]))

    @Operation
    def changes(self, after: Position, *, wait: Seconds = 0) -> Flow[tuple[list[Change], Position]]:
        """Return what has changed since a position, and the next one. Wait up to `wait` for a change."""
        body = {"prefix": after.prefix, "after_revision": str(after.revision), "after_key": after.key}
        response = yield from self._post("/records:changes", body, wait=wait)
        changes = [Change(Record.read(one["record"]), one["removed"]) for one in response["changes"]]
        return changes, Position(after.prefix, int(response["revision"]), response["last_key"])
