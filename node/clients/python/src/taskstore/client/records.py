"""Key-value records, their leases, and transactions over records and tasks."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple
from urllib.parse import quote

from taskstore import clock
from taskstore.errors import ConflictError, LeaseLostError
from taskstore.protocol.messages import RecordFields
from taskstore.protocol.wire import Seconds, deadline_after, encode, lease_ms, lifetime_ms, new_id, to_base64
from taskstore.task import NewTask, Outcome, Task
from taskstore.transport.coalescer import BatchKind
from taskstore.transport.retry import Flow

from .base import WAIT_SECONDS_MAX, BaseClient, Operation

LEASE_SECONDS = 30.0
"""The store's default lease duration."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Record(RecordFields):
    """A key-value record. `holder` is set while it is leased."""

    key: str
    value: bytes
    revision: int

    @property
    def json(self) -> Any:
        """The value parsed as JSON, or None if it is empty, as it is after `acquire` creates the record."""
        return json.loads(self.value) if self.value else None


class Change(NamedTuple):
    """A changed record. A deleted one has only its key and revision."""

    record: Record
    removed: bool


class Position(NamedTuple):
    """A position in the change history of a key prefix."""

    prefix: str
    revision: int
    key: str = ""


class Written(NamedTuple):
    """The result of a transaction. One that is not `done` is falsy, and has the conflicts in `found`."""

    done: bool
    revision: int
    added: list[int]
    """The new value of each `Add`."""
    found: list[Record]

    def __bool__(self) -> bool:
        return self.done


@dataclass(frozen=True)
class Lease:
    """A lease on a record. `token` is a fencing token: it increases with every holder."""

    key: str
    token: int

    @property
    def body(self) -> dict[str, object]:
        """The request fields that identify the lease."""
        return {"key": self.key, "lease_token": str(self.token)}


class Unchanged(NamedTuple):
    """Condition: the record has this revision, or does not exist if it is 0."""

    key: str
    revision: int


class Put(NamedTuple):
    """Set a value: bytes, or anything else as JSON. The record expires after `ttl`, if given."""

    key: str
    value: object
    ttl: Seconds | None = None


class Delete(NamedTuple):
    """Delete a record, if it exists."""

    key: str


class Add(NamedTuple):
    """Increment a counter. The transaction fails if the sum would exceed `maximum`."""

    key: str
    by: int = 1
    maximum: int | None = None
    ttl: Seconds | None = None


class Acquire(NamedTuple):
    """Acquire a lease on a record. With `ephemeral`, the record is deleted when the lease ends."""

    key: str
    holder: str = ""
    lease: Seconds | None = None
    ephemeral: bool = False


class Create(NamedTuple):
    """Create a task."""

    queue: str
    task: NewTask


class Settle(NamedTuple):
    """Settle a claimed task."""

    task: Task
    outcome: Outcome


type Condition = Unchanged | Lease | Task
"""An unchanged revision, or a record or task lease that is still held."""
type Effect = Put | Delete | Add | Acquire | Create | Settle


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
            return {"put": {"key": key, "value": to_base64(encode(value)), "ttl_ms": lifetime_ms(ttl)}}
        case Delete(key):
            return {"delete": {"key": key}}
        case Add(key, by, maximum, ttl):
            top = None if maximum is None else str(maximum)
            return {"add": {"key": key, "by": str(by), "max": top, "ttl_ms": lifetime_ms(ttl)}}
        case Acquire(key, holder, lease, ephemeral):
            length = lease_ms(lease)
            return {"acquire": {"key": key, "holder": holder, "lease_ms": length, "ephemeral": ephemeral}}
        case Create(queue, task):
            return {"create": {"queue": queue, "task": task.body}}
        case Settle(task, outcome):
            return {"settle": outcome.settle(task.lease_body)}


def _conflict(effects: Sequence[Effect], when: Sequence[Condition], found: list[Record]) -> ConflictError:
    """Explain why a transaction did not commit, given its conflicting records."""
    held = {one.key for one in when if isinstance(one, Lease)}
    changed = {one.key for one in effects if isinstance(one, Put | Delete | Add | Acquire)} - held
    for record in found:
        if record.lease_token and record.key in changed:
            holder = record.holder or "another holder"
            return ConflictError("LEASE_HELD", f"record {record.key} is leased by {holder}", found)
    revisions = {record.key: record.revision for record in found}
    expected = [one for one in when if isinstance(one, Unchanged)]
    stale = [one.key for one in expected if revisions.get(one.key, one.revision) != one.revision]
    if stale:
        detail = f"record {stale[0]} has revision {revisions[stale[0]]}"
    else:
        # The store does not name a record that is missing, so list what it can have been.
        causes = [f"there is no record {one.key}" for one in expected if one.revision]
        limited = [one for one in effects if isinstance(one, Add) and one.maximum is not None]
        causes += [f"record {one.key} would exceed {one.maximum}" for one in limited]
        detail = ", or ".join(causes) or "a record conflicts with the transaction"
    return ConflictError("REVISION_MISMATCH", detail, found)


class RecordOperations(BaseClient):
    """Operations on records."""

    _is_from_any_member = False

    def _min_revision(self) -> dict[str, object]:
        return {"min_revision": str(self._revisions.highest)} if self._is_from_any_member else {}

    @Operation
    def record(self, key: str) -> Flow[Record | None]:
        """Return a record, or None if it does not exist."""
        batch = BatchKind.FOLLOWER_GET if self._is_from_any_member else BatchKind.GET
        response = yield from self._post("/records:get", {"keys": [key], **self._min_revision()}, batch=batch)
        self._revisions.observe(response["revision"])
        return next(map(Record.read, response["records"]), None)

    @Operation
    def records(
        self, prefix: str = "", *, limit: int | None = None, descending: bool = False
    ) -> Flow[list[Record]]:
        """List the records with this key prefix, sorted by key, up to `limit`."""
        query = {"prefix": prefix, "descending": str(descending).lower(), **self._min_revision()}
        found = yield from self._paginate("/records", query, "records", limit)
        return [Record.read(record) for record in found]

    @Operation
    def write(self, *effects: Effect, when: Sequence[Condition] = (), wait: Seconds = 0) -> Flow[Written]:
        """Apply all effects atomically, or none of them.

        Raise `ConflictError` if a condition fails, a record has another lease holder, or a counter would
        exceed its maximum. `wait` is how long the store may wait for the transaction to become possible.
        """
        written = yield from RecordOperations.try_write(self, *effects, when=when, wait=wait)
        if not written:
            raise _conflict(effects, when, written.found)
        return written

    @Operation
    def try_write(self, *effects: Effect, when: Sequence[Condition] = (), wait: Seconds = 0) -> Flow[Written]:
        """Like `write`, but return a falsy result instead of raising `ConflictError`."""
        body = {
            "request_id": new_id(),
            "conditions": [_condition(condition) for condition in when],
            "effects": [_effect(effect) for effect in effects],
        }
        response = yield from self._post("/records:write", body, wait=wait, batch=BatchKind.WRITE)
        for seen in response, *response["found"]:
            self._revisions.observe(seen["revision"])
        found = [Record.read(record) for record in response["found"]]
        return Written(
            response["done"], int(response["revision"]), [int(total) for total in response["added"]], found
        )

    def _write_one(
        self, effect: Effect, revision: int | None = None, lease: Lease | None = None, wait: Seconds = 0
    ) -> Flow[Written]:
        """Write one record, and raise `ConflictError` if that fails."""
        key = str(effect[0])
        when: list[Condition] = [] if revision is None else [Unchanged(key, revision)]
        when += [lease] if lease else []
        return RecordOperations.write(self, effect, when=when, wait=wait)

    @Operation
    def put(
        self,
        key: str,
        value: object,
        *,
        ttl: Seconds | None = None,
        revision: int | None = None,
        lease: Lease | None = None,
    ) -> Flow[int]:
        """Set a value and return its revision. Raise `ConflictError` if a condition fails.

        The record expires after `ttl`, or at once if that is 0 or negative. None keeps it forever.

        `revision` makes it a compare-and-swap; 0 means that the record must not exist. A leased record can
        only be changed with its `lease`.
        """
        return (yield from self._write_one(Put(key, value, ttl), revision, lease)).revision

    @Operation
    def delete(self, key: str, *, revision: int | None = None, lease: Lease | None = None) -> Flow[None]:
        """Delete a record, if it exists. Takes the same conditions as `put`."""
        yield from self._write_one(Delete(key), revision, lease)

    @Operation
    def add(
        self, key: str, by: int = 1, *, maximum: int | None = None, ttl: Seconds | None = None
    ) -> Flow[int]:
        """Increment a counter and return its new value. `ttl` starts at the first increment.

        Raise `ConflictError` if the sum would exceed `maximum`.
        """
        return (yield from self._write_one(Add(key, by, maximum, ttl))).added[0]

    @Operation
    def acquire(
        self,
        key: str,
        *,
        holder: str = "",
        lease: Seconds | None = None,
        wait: Seconds | None = 0,
        ephemeral: bool = False,
    ) -> Flow[Lease]:
        """Acquire a lease on a record, which need not exist. `lock` also renews and releases it.

        Raise `ConflictError` if the lease is not free within `wait`. None waits forever. With `ephemeral`,
        the record is deleted when the lease ends.
        """
        return (yield from self._acquire(key, holder=holder, lease=lease, wait=wait, ephemeral=ephemeral))[0]

    def _acquire(
        self, key: str, *, holder: str, lease: Seconds | None, wait: Seconds | None, ephemeral: bool
    ) -> Flow[tuple[Lease, float]]:
        """Acquire a lease. Also return the earliest monotonic time at which it can have started."""
        end = deadline_after(wait)
        stale_after = (lease_ms(lease) / 1_000 or LEASE_SECONDS) / 3
        while True:
            sent_at = clock.monotonic()
            left = max(end - sent_at, 0.0)
            try:
                effect = Acquire(key, holder, lease, ephemeral)
                written = yield from self._write_one(effect, wait=min(left, WAIT_SECONDS_MAX))
                acquired = Lease(key, written.revision)
                while clock.monotonic() - sent_at > stale_after:
                    # The lease started at an unknown point in the long poll, so renew it.
                    sent_at = clock.monotonic()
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
        self, lease: Lease, length: Seconds | None = None, *, deadline: Seconds | None = None
    ) -> Flow[float]:
        """Renew a record's lease and return its duration in seconds.

        `deadline` can shorten the client's retry deadline for this call.
        """
        body = {"lease_token": str(lease.token), "lease_ms": lease_ms(length)}
        path = f"/records/{quote(lease.key, safe='')}:extend"
        response = yield from self._post(path, body, deadline=deadline)
        return float(response["lease_ms"]) / 1_000

    @Operation
    def release_lease(self, lease: Lease) -> Flow[None]:
        """Release a record's lease."""
        body = {"lease_token": str(lease.token)}
        response = yield from self._post(f"/records/{quote(lease.key, safe='')}:release", body)
        self._revisions.observe(response["revision"])

    @Operation
    def position(self, prefix: str = "") -> Flow[Position]:
        """Return the current position for `changes`. Call this before reading the records."""
        page = yield from self._get("/records", {"prefix": prefix, "page_size": 1})
        self._revisions.observe(page["revision"])
        return Position(prefix, int(page["revision"]))

    @Operation
    def changes(self, after: Position, *, wait: Seconds = 0) -> Flow[tuple[list[Change], Position]]:
        """Return the changes after a position, and the next position. Long-poll for up to `wait`."""
        body = {"prefix": after.prefix, "after_revision": str(after.revision), "after_key": after.key}
        response = yield from self._post("/records:changes", body, wait=wait)
        self._revisions.observe(response["revision"])
        changes = [Change(Record.read(one["record"]), one["removed"]) for one in response["changes"]]
        return changes, Position(after.prefix, int(response["revision"]), response["last_key"])
