"""Generated from the `.proto` files by `cargo xtask generate`. Do not edit."""

from base64 import b64decode
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Self, TypedDict

from .wire import FailedAttempt, Seconds, decode, failed_attempts, moment


class ScheduleOptions(TypedDict, total=False):
    """Options for the tasks that a schedule creates. All are optional."""

    kind: str
    """Application-defined task type. At most 128 bytes, no control characters."""
    content_type: str
    """Media type of the payload, such as application/json. At most 128 bytes, no control characters."""
    priority: int
    """Priority: lower values are claimed first. At most 9."""
    lease: Seconds
    """Lease duration; unset means the default of 30 s. 100 to 86,400,000 ms."""
    max_attempts: int
    """Maximum attempts before the task is dead-lettered; unset means the queue's setting (by default
    40, over about 28 hours). At most 1,000."""
    unique_key: str
    """Deduplication key: if a task with this key is already waiting in the queue, nothing is created
    and the response has that task's id. At most 128 bytes, no control characters."""
    unique_running: bool
    """Also deduplicate against a running task with the same unique key."""
    replace: bool
    """Cancel a waiting task with the same unique key, and create this one instead (debouncing)."""
    group: str
    """Group for fair queuing, such as a tenant id. A queue serves its groups round-robin, and can
    limit their concurrency or keep each in FIFO order. At most 128 bytes, no control characters."""
    labels: list[str]
    """Labels for listing tasks and for bulk actions, such as "customer=7". At most 8 items. Each at
    most 128 bytes, no control characters."""
    timeout: Seconds
    """Timeout: an attempt that runs longer fails, even if its lease is extended; unset means no
    timeout."""


class TaskOptions(ScheduleOptions, total=False):
    """Options for a new task. All are optional. A time can also be given as seconds from now."""

    id: str
    """Task id, which makes the create idempotent: 1 to 128 bytes, no control characters. Defaults to a
    new UUIDv7."""
    not_before: datetime
    """Time until which the task is delayed; unset means no delay."""
    parent: str
    """Dependency: the id of a task that runs once this task and its other children have completed. The
    parent must already be pending, or come earlier in the same request."""
    expires: datetime | Seconds
    """Time of the task's expiration: it is dead-lettered if no worker has started it by then; unset
    means never."""
    needs_success: bool
    """Ignored from feature level 11 on, where it is the default: run only if all children complete."""
    cleanup: bool
    """Cleanup step: run even if a child fails or the workflow is cancelled, and pass that failure on
    to the parent. Excludes always and an expiration."""
    waits_with: str
    """Fan-out: the id of a parallel step of the same workflow, whose children this task also waits
    for. That step must come earlier in the same transaction, and its children later."""
    delay: Seconds
    """Delay, counted from the first create with this id, so a repeated create is idempotent. Excludes
    not_before. At most 3,650 days."""
    always: bool
    """Run even if a child fails, and handle that failure, so that the parent runs too."""
    held: bool
    """Keep the parent waiting while its other children are created. Run releases the task, and it is
    dead-lettered if its delay ends first. Requires parent and a delay."""


class QueueSettings(TypedDict, total=False):
    """Queue settings. None selects the default."""

    max_attempts: int | None
    """Maximum attempts before a task is dead-lettered, for new tasks that don't set their own.
    Defaults to 40. At most 1,000."""
    max_lease_expirations: int | None
    """Maximum lease expirations before a task is dead-lettered. Defaults to 5, or to the task's
    maximum attempts if that is higher. At most 1,000."""
    backoff_initial: Seconds | None
    """Initial backoff: the delay after the first failure, doubled after each further one. Defaults to
    1 second. At most 3,650 days."""
    backoff_max: Seconds | None
    """Maximum backoff between attempts. Defaults to 1 hour. At most 3,650 days."""
    max_concurrency: int | None
    """Concurrency limit: the maximum number of running tasks, across all workers."""
    max_group_concurrency: int | None
    """Concurrency limit per group: the maximum number of running tasks in each group."""
    rate_limit: int | None
    """Rate limit: the maximum number of attempts started per period, in a sliding window. At most
    1,000,000."""
    rate_period: Seconds | None
    """Rate limit period. Defaults to 1 second. At most 1 day."""
    retention: Seconds | None
    """Retention: how long completed tasks are kept. Defaults to 1 day. A nearly full store removes
    them sooner. At most 90 days."""
    retention_count: int | None
    """Retention count: how many completed tasks are kept for longer than a minute. Defaults to the
    maximum. At most 1,000,000."""
    ordered: bool
    """FIFO groups: run each group's tasks one at a time, in creation order. A failed task blocks its
    group until it finishes. Can be changed only while the queue has no unfinished tasks."""
    max_length: int | None
    """Queue length limit: the maximum number of unfinished tasks, including running ones. A create
    that would exceed it is rejected with QUEUE_FULL; retries and redrives never are."""
    max_bytes: int | None
    """Queue size limit: the maximum total payload size of the unfinished tasks. A create that would
    exceed it is rejected with QUEUE_FULL, or with TOO_LARGE if its payload alone does."""
    group_rate_limit: int | None
    """Rate limit per group: the maximum number of attempts that each group starts per period, in a
    sliding window. At most 1,000,000."""
    group_rate_period: Seconds | None
    """Period of the rate limit per group. Defaults to 1 second. At most 1 day."""
    keep_payloads: bool
    """Keep the payloads of tasks that complete from now on, so that they can be searched and run
    again. They take only spare storage, and are the first history to be evicted."""


class GroupSettings(TypedDict, total=False):
    """The settings of one group. None selects the queue's setting."""

    max_concurrency: int | None
    """Concurrency limit: the maximum number of running tasks. A FIFO group always runs one."""
    rate_limit: int | None
    """Rate limit: the maximum number of attempts started per period, in a sliding window. At most
    1,000,000."""
    rate_period: Seconds | None
    """Rate limit period. Requires a rate limit. Defaults to the queue's period per group, or else to 1
    second. At most 1 day."""


class QueueStats(TypedDict):
    """A queue's task counts by state, and its totals since it was created."""

    scheduled: int
    available: int
    running: int
    retryable: int
    completed: int
    """Completed tasks that are still retained."""
    discarded: int
    """Dead-lettered tasks that are still retained."""
    created_total: int
    """Tasks created since the queue was first used. The other totals cover the same period."""
    completed_total: int
    failed_total: int
    """Failed attempts."""
    lease_expirations_total: int
    """Lease expirations."""
    discarded_total: int
    payload_bytes: int
    oldest_available_ms: int
    """Queue latency: how long the oldest available task has been claimable."""
    cancelled: int
    pending: int
    unfinished_bytes: int
    """Total payload size of the unfinished tasks, which the queue's `max_bytes` limits."""
    startable: int
    """Available tasks that more workers could start now. It excludes those that a pause, a concurrency
    limit, a rate limit or the order of their group holds back. Scale workers by this count."""


@dataclass(slots=True, kw_only=True)
class TaskFields:
    """The fields of the `Task` message. Durations are in seconds."""

    namespace: str = ""
    queue: str = ""
    id: str = ""
    kind: str = ""
    payload: Any = None
    content_type: str = ""
    priority: int = 0
    not_before: datetime | None = None
    """Time until which the task is delayed."""
    lease: float = 0.0
    """Lease duration."""
    max_attempts: int = 0
    """Maximum attempts before the task is dead-lettered."""
    state: str = ""
    """Current state. DISCARDED is the dead-letter state."""
    attempts: int = 0
    """Number of failed attempts, plus the one that is running or has succeeded."""
    lease_expirations: int = 0
    """Number of lease expirations."""
    created: datetime | None = None
    """Time at which the task was created."""
    finished: datetime | None = None
    """Time at which the task finished."""
    lease_token: int = 0
    """Fencing token of the current or most recent lease."""
    result: Any = None
    error: str = ""
    """Error of the last failed attempt."""
    payload_bytes: int = 0
    revision: int = 0
    """Log position of the task's last change. It increases with every change."""
    group: str = ""
    parent: str = ""
    """Id of the task that depends on this one."""
    children: int = 0
    """Dependencies: the number of unfinished tasks that name this one as their parent."""
    children_failed: int = 0
    """Number of children that were dead-lettered, cancelled or deleted."""
    waits_for: str = ""
    """Why an unfinished task is not running, such as PAUSE or RATE."""
    waits_until: datetime | None = None
    """Time before which the task cannot run, if known."""
    errors: list[FailedAttempt] = field(default_factory=list)
    """The last five errors, oldest first. All but the one in `error` are truncated to 1 KiB. When a
    store has very many failed tasks, the oldest lose this history."""
    worker: str = ""
    """Name of the worker that holds the lease. Empty unless the task is running."""
    progress: str = ""
    """Last reported progress. The next attempt receives it, and can resume from there."""
    labels: list[str] = field(default_factory=list)
    timeout: float = 0.0
    """Timeout of each attempt; 0 means no timeout."""
    expires: datetime | None = None
    """Time of the task's expiration: it is dead-lettered if no worker has started it by then; unset
    means never."""
    needs_success: bool = False
    """Whether the task runs only if all its children complete."""
    started: datetime | None = None
    """Time at which the latest attempt started, if known."""
    last_worker: str = ""
    """Name of the worker of the latest attempt, once that has ended."""
    namespace_full: bool = False
    """Whether the task waits because its namespace has no space for another lease, until a running
    task ends."""
    cleanup: bool = False
    """Whether the task is a cleanup step, which passes the failure of a child on to its parent."""
    waits_with: str = ""
    """Id of the parallel step whose children this task shares."""
    step: bool = False
    """Whether the task is a workflow step: it has a parent or children."""
    unhandled: float | None = None
    """How long the task has been delayed because workers had no handler for its kind. A store that
    supports `unhandled` releases sets it on every claimed task."""
    always: bool = False
    """Whether the task runs even if a child fails, and handles that failure."""
    cancelling: bool = False
    """Whether the step has been cancelled, and still waits for its worker to let go or for its
    children to end."""
    cause: str = ""
    """Why the task was cancelled, or else what caused its `error`."""
    failed_step: str = ""
    """With the cause FAILED_STEP, the id of the step that failed."""
    step_final: bool = False
    """Whether the step has failed for good, because a later step has started or its workflow has
    closed."""
    traceparent: str = ""
    tracestate: str = ""

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Self:
        """Parse the JSON form. Missing fields get their defaults, and unknown fields are ignored."""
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
            max_attempts=get("max_attempts", 0),
            state=get("state", ""),
            attempts=get("attempts", 0),
            lease_expirations=get("lease_expirations", 0),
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
            timeout=get("timeout_ms", 0) / 1_000,
            expires=moment(get("expires_ms", 0)),
            needs_success=get("needs_success", False),
            started=moment(get("started_ms", 0)),
            last_worker=get("last_worker", ""),
            namespace_full=get("namespace_full", False),
            cleanup=get("cleanup", False),
            waits_with=get("waits_with", ""),
            step=get("step", False),
            unhandled=None if (ms := get("unhandled_ms")) is None else ms / 1_000,
            always=get("always", False),
            cancelling=get("cancelling", False),
            cause=get("cause", ""),
            failed_step=get("failed_step", ""),
            step_final=get("step_final", False),
            traceparent=get("traceparent", ""),
            tracestate=get("tracestate", ""),
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordFields:
    """The fields of the `Record` message. Durations are in seconds."""

    key: str = ""
    """1 to 512 bytes of UTF-8, no control characters. Keys that start with $ are reserved."""
    value: bytes = b""
    revision: int = 0
    """Increases with every change to the record, except a lease extension."""
    expires: datetime | None = None
    """Time at which the record expires; unset means never. A leased record is kept until its lease
    ends."""
    holder: str = ""
    """Name of the lease holder, for display only."""
    lease_token: int = 0
    """Fencing token of the lease; 0 if the record is not leased."""
    lease: float = 0.0
    """Remaining lease duration; 0 if the record is not leased."""

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Self:
        """Parse the JSON form. Missing fields get their defaults, and unknown fields are ignored."""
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
