"""Generated from the `.proto` files by `cargo program --bin protogen`; a test compares them."""

from __future__ import annotations

from base64 import b64decode
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, TypedDict

from .wire import FailedAttempt, Seconds, decode, failed_attempts, moment

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime

    from typing_extensions import Self


class ScheduleOptions(TypedDict, total=False):
    """Options of each task that a schedule creates. The store has a default for each."""

    kind: str
    """Your word for the kind of work. At most 128 bytes, no control characters."""
    content_type: str
    """The format of the payload, such as application/json. At most 128 bytes, no control characters."""
    priority: int
    """Tasks with priority 0 are claimed first. At most 9."""
    lease: Seconds
    """The length of the task's leases; 0 means the store's default (30 s). 0, or 100 to 86,400,000 ms."""
    attempts_max: int
    """Failures after which the task is discarded; 0 means the store's default (40, which last 28 hours).
    At most 1,000."""
    unique_key: str
    """At most one task of the queue waits with this key. If there is one already, the answer names it, and
    this one is not created. At most 128 bytes, no control characters."""
    unique_running: bool
    """A running task with the key counts, too."""
    replace: bool
    """A waiting task with the key is cancelled, and this one takes its place."""
    group: str
    """Tasks of one group, such as those of one customer. The groups of a queue take turns, and rules of
    the queue limit how many tasks of each run. At most 128 bytes, no control characters."""
    labels: list[str]
    """Texts by which tasks are listed, run again, cancelled and deleted, such as "customer=7". At most 8
    items. Each at most 128 bytes, no control characters."""
    run_max: Seconds
    """The longest time that an attempt may take, however often its lease is extended; 0 means no limit. An
    attempt that takes longer has failed."""


class TaskOptions(ScheduleOptions, total=False):
    """Options of a new task. The store has a default for each. A time may be given as seconds from now."""

    id: str
    """An id makes the create safe to repeat. It has 1 to 128 bytes without control characters. A task
    without one gets a new UUIDv7."""
    start: datetime | Seconds
    """The time before which no worker gets the task; no time means now."""
    parent: str
    """The id of a task that waits until this one is finished, and all others that name it. That task must
    be pending already, or stand before this one in the same call."""
    start_by: datetime | Seconds
    """The time at which the task is discarded if no worker has started it; no time means never."""


class QueueRules(TypedDict, total=False):
    """What a queue does with its tasks. The value 0 stands for the store's default."""

    attempts_max: int
    """Attempts of tasks that name none. The default is 40. This holds for tasks that are created from now
    on. At most 1,000."""
    crashes_max: int
    """How many leases of a task may run out before it is discarded. The default is 5, or the attempts of
    the task if it has more. At most 1,000."""
    retry_first: Seconds
    """The wait after a first failure, which doubles with each further one. The default is a second. At
    most 3,650 days."""
    retry_max: Seconds
    """The longest such wait. The default is an hour. At most 3,650 days."""
    running_max: int
    """Tasks that run at a time."""
    group_running_max: int
    """Tasks of one group that run at a time."""
    starts_max: int
    """Tasks that start within a period. At most 1,000,000."""
    starts_per: Seconds
    """The length of this period. The default is a second. At most 1 day."""
    keep: Seconds
    """How long completed tasks are kept. The default is a day. A store that is nearly full keeps them for
    less. At most 90 days."""
    keep_tasks: int
    """How many completed tasks are kept for longer than a minute. By default, as many as the bound allows.
    At most 1,000,000."""
    ordered: bool
    """The tasks of a group run one by one, in the order of their creation. One that has failed keeps its
    place, and those behind it wait until it is finished. This can change only while the queue has no
    unfinished tasks."""
    max_length: int
    """Queue length limit: the maximum number of unfinished tasks, including running ones. A create that
    would exceed it is rejected with QUEUE_FULL."""
    max_bytes: int
    """Queue size limit: the maximum total payload size of the unfinished tasks, in bytes."""


class QueueStats(TypedDict):
    """How many tasks of a queue are in each state, and what has happened since the queue exists."""

    scheduled: int
    available: int
    running: int
    retryable: int
    completed: int
    """Finished tasks whose rows are still kept."""
    discarded: int
    created_total: int
    """This and the other totals count since the queue was first used."""
    completed_total: int
    failed_total: int
    abandoned_total: int
    discarded_total: int
    payload_bytes: int
    oldest_available_ms: int
    """How long the task that has been available longest could have been claimed."""
    cancelled: int
    pending: int
    unfinished_bytes: int
    """Total payload size of the unfinished tasks, which the queue's `max_bytes` limits."""


@dataclass(slots=True, kw_only=True)
class TaskFields:
    """The fields of `Task` in the protocol. Lengths of time are seconds."""

    namespace: str = ""
    queue: str = ""
    id: str = ""
    kind: str = ""
    payload: Any = None
    content_type: str = ""
    priority: int = 0
    not_before: datetime | None = None
    """The time before which no worker gets the task."""
    lease: float = 0.0
    """The length of the task's leases."""
    attempts_max: int = 0
    state: str = ""
    attempts: int = 0
    """Counts attempts that ended in Fail, and the one that runs or has succeeded."""
    abandonments: int = 0
    """Counts leases that expired."""
    created: datetime | None = None
    """The time of the create."""
    finished: datetime | None = None
    """The time at which the task was finished."""
    lease_token: int = 0
    """The fencing token of the current lease, or of the last one."""
    result: Any = None
    error: str = ""
    payload_bytes: int = 0
    revision: int = 0
    """Log position of the task's last change; it grows with every change."""
    group: str = ""
    parent: str = ""
    """The id of the task that waits for this one."""
    children: int = 0
    """The number of unfinished tasks that name this one as their parent."""
    children_failed: int = 0
    """The number of such tasks that were discarded, cancelled or deleted."""
    waits_for: str = ""
    """Why no worker has an unfinished task, such as PAUSE or RATE."""
    waits_until: datetime | None = None
    """The time until which the task waits at least, where that is known."""
    errors: list[FailedAttempt] = field(default_factory=list)
    """The last five errors, oldest first. Only the text that is also in `error` is whole, the others are
    cut to 1 KiB. Where very many tasks of a store have failed, the oldest of them keep none."""
    worker: str = ""
    """The worker that has the task, as it named itself. Empty while the task does not run."""
    progress: str = ""
    """The progress that a worker has reported last. The next attempt gets it, too."""
    labels: list[str] = field(default_factory=list)
    run_max: float = 0.0
    """The longest time that an attempt may take; 0 means no limit."""
    start_by: datetime | None = None
    """The time at which the task is discarded if no worker has started it; no time means never."""
    traceparent: str = ""
    tracestate: str = ""

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Self:
        """Read the JSON form. A store of an earlier version lacks some fields, and a later one has more."""
        get = body.get
        return cls(
            namespace=get("namespace", ""),
            queue=get("queue", ""),
            id=get("id", ""),
            kind=get("kind", ""),
            payload=decode(b64decode(get("payload", "")), body["content_type"]),
            content_type=get("content_type", ""),
            priority=get("priority", 0),
            not_before=moment(get("not_before_ms", 0)),
            lease=get("lease_ms", 0) / 1_000,
            attempts_max=get("attempts_max", 0),
            state=get("state", ""),
            attempts=get("attempts", 0),
            abandonments=get("abandonments", 0),
            created=moment(get("created_ms", 0)),
            finished=moment(get("finished_ms", 0)),
            lease_token=int(get("lease_token", 0)),
            result=decode(b64decode(get("result", "")), body["content_type"]),
            error=get("error", ""),
            payload_bytes=get("payload_bytes", 0),
            revision=int(get("revision", 0)),
            group=get("group", ""),
            parent=get("parent", ""),
            children=get("children", 0),
            children_failed=get("children_failed", 0),
            waits_for=get("waits_for", ""),
            waits_until=moment(get("waits_until_ms", 0)),
            errors=failed_attempts(get("errors", [])),
            worker=get("worker", ""),
            progress=get("progress", ""),
            labels=get("labels", []),
            run_max=get("run_ms_max", 0) / 1_000,
            start_by=moment(get("start_by_ms", 0)),
            traceparent=get("traceparent", ""),
            tracestate=get("tracestate", ""),
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordFields:
    """The fields of `Record` in the protocol. Lengths of time are seconds."""

    key: str = ""
    """1 to 512 bytes of UTF-8 without control characters. Keys that start with $ belong to the store."""
    value: bytes = b""
    revision: int = 0
    """The revision grows with every change of the record, but for the extension of its lease."""
    expires: datetime | None = None
    """The time at which the record is deleted; no time means never. A leased record is kept until its
    lease ends."""
    holder: str = ""
    """The name that the holder of the lease gave itself. It is only shown."""
    lease_token: int = 0
    """The fencing token of the lease; 0 while the record is free."""
    lease: float = 0.0
    """What is left of the lease; 0 while the record is free."""

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Self:
        """Read the JSON form. A store of an earlier version lacks some fields, and a later one has more."""
        get = body.get
        return cls(
            key=get("key", ""),
            value=b64decode(get("value", "")),
            revision=int(get("revision", 0)),
            expires=moment(get("expires_ms", 0)),
            holder=get("holder", ""),
            lease_token=int(get("lease_token", 0)),
            lease=get("lease_ms", 0) / 1_000,
        )
