"""Skips time for `DevStore`, by ending timers early in the order in which they are due.

The store's clock stays real, because other clients compute delays and ids from theirs. Time is skipped only
after reading all timers, so a timer that is new to this clock was set after the previous skip.
"""

import math
from collections import Counter
from collections.abc import Collection
from datetime import datetime
from typing import Literal, NamedTuple

from . import clock
from .client.store import Store
from .task import Task
from .v1 import ACT_IDS_MAX

TOGETHER_SECONDS = 0.1
"""Timers that are this close end together. One this close to now ends by itself."""
JITTER = 0.1
"""Retries that differ only by the store's jitter also end together. Otherwise each would need a skip."""
STALL_SECONDS = 5.0
"""After this long without a change, `drain` assumes that the running handlers wait for a timer."""
UNFINISHED = ("SCHEDULED", "AVAILABLE", "RUNNING", "RETRYABLE", "PENDING")
REASONS = {
    "": "a running handler",
    "WORKER": "a worker",
    "TIME": "a delay",
    "RETRY": "a retry",
    "CHILDREN": "earlier steps",
    "PAUSE": "a paused queue or group",
    "QUEUE_LIMIT": "a concurrency limit",
    "GROUP_LIMIT": "a concurrency limit",
    "RATE": "a rate limit",
    "ISOLATION": "crash isolation",
    "TURN": "the tasks ahead",
}


type _Kind = Literal["delay", "retry", "pause", "ttl"]


class _Counts(NamedTuple):
    created: int
    running: int
    available: int
    unfinished: int


class _Timer(NamedTuple):
    kind: _Kind
    queue: str
    """Empty for a record."""
    name: str
    """A task's id, a group or a record's key."""
    real_due: float
    due: float
    """Includes skipped time. Both are in Unix seconds."""


class DevClock:
    """Each of its steps skips at most once, and only if the workers of the given queues are idle."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self.skipped = 0.0
        self._skipped_before: dict[object, float] = {}
        """For each timer, the seconds that had been skipped when it was set."""
        self._counts: dict[str, _Counts] = {}
        self._changed = 0.0
        self.restart_timeout()

    def restart_timeout(self, timers: float = math.inf) -> None:
        """Start the timeout again. So does each skip with fewer timers left, as a thousand take a while."""
        self.timeout_start, self._fewest_timers = clock.monotonic(), timers

    def drain_step(self, queues: Collection[str]) -> bool:
        """End the queues' next timers, and return whether they have no unfinished task."""
        self._read_counts()
        if not any(counts.unfinished for queue, counts in self._counts.items() if queue in queues):
            return True
        is_stalled = clock.monotonic() - self._changed > STALL_SECONDS
        timers = self._timers_if_idle(queues, ignore_running=is_stalled) or []
        self._end_first([timer for timer in timers if timer.queue in queues])
        return False

    def advance_step(self, queues: Collection[str], skipped: float) -> bool:
        """End the store's next timers, and return whether `skipped` has been reached."""
        self._read_counts()
        timers = self._timers_if_idle(queues, ignore_running=False)
        if timers is None:
            return False
        end = _now() + skipped
        if due := [timer for timer in timers if timer.due <= end]:
            self._end_first(due)
        else:
            self.skipped = skipped
        return not due

    def explain(self, queues: Collection[str]) -> tuple[list[str], list[str]]:
        """Return what the queues' unfinished tasks wait for, and which queues have any."""
        tasks = [task for queue in sorted(queues) for task in self._unfinished(queue)]
        first = {(task.queue, task.waits_for): task for task in reversed(tasks)}
        reasons = []
        for (queue, wait), count in Counter((task.queue, task.waits_for) for task in tasks).items():
            task = first[queue, wait]
            example = f"task {task.id}" + (task.group and f" of group {task.group}")
            reasons.append(f"{queue} has {count} waiting for {REASONS.get(wait, wait)} ({example})")
        return reasons, sorted({task.queue for task in tasks})

    def _read_counts(self) -> bool:
        """Read the counts, and return whether they have changed."""
        counts = {}
        # One read for all queues, because a handler may create a task in another.
        for queue in self._store.queues():
            stats = queue.stats
            running, available = stats["running"], stats["available"]
            unfinished = running + available + stats["scheduled"] + stats["retryable"] + stats["pending"]
            counts[queue.name] = _Counts(stats["created_total"], running, available, unfinished)
        if counts == self._counts:
            return False
        self._counts, self._changed = counts, clock.monotonic()
        return True

    def _unfinished(self, queue: str) -> list[Task]:
        return self._store.tasks(queue, states=UNFINISHED)

    def _timers_if_idle(self, queues: Collection[str], *, ignore_running: bool) -> list[_Timer] | None:
        """Return the store's timers in order, or None if a task of the queues can run without a skip."""
        if not ignore_running and any(
            counts.running for queue, counts in self._counts.items() if queue in queues
        ):
            return None
        timers = []
        for queue in self._counts:
            for task in self._unfinished(queue):
                can_run = (
                    not ignore_running if task.state == "RUNNING" else task.waits_for in {"WORKER", "RATE"}
                )
                if can_run and queue in queues:
                    return None
                if task.state in {"SCHEDULED", "RETRYABLE"} and task.waits_until:
                    kind: _Kind = "delay" if task.state == "SCHEDULED" else "retry"
                    timers.append(self._timer(kind, queue, task.id, task.waits_until))
                elif task.state == "PENDING" and task.not_before:
                    # A step's delay counts from its creation, but it also waits for the steps before it.
                    self._timer("delay", queue, task.id, task.not_before)
            groups = self._store.groups(queue, overridden=True)
            timers += [
                self._timer("pause", queue, one.name, one.paused_until) for one in groups if one.paused_until
            ]
        records = [record for record in self._store.records() if not record.lease_token]
        timers += [self._timer("ttl", "", record.key, record.expires) for record in records if record.expires]
        return None if self._read_counts() else sorted(timers, key=lambda timer: timer.due)

    def _timer(self, kind: _Kind, queue: str, name: str, real_due: datetime) -> _Timer:
        skipped = self._skipped_before.setdefault((kind, queue, name, real_due), self.skipped)
        return _Timer(kind, queue, name, real_due.timestamp(), real_due.timestamp() + skipped)

    def _end_first(self, timers: list[_Timer]) -> None:
        now = _now()
        # A task that became due by itself may have failed since, and running it would redrive it.
        if not timers or any(timer.real_due < now + TOGETHER_SECONDS for timer in timers):
            return
        if len(timers) < self._fewest_timers:
            self.restart_timeout(len(timers))
        first = timers[0]
        jitter = JITTER * max(first.due - self.skipped - now, 0) if first.kind == "retry" else 0
        ids, pauses = [], []
        for timer in timers[:ACT_IDS_MAX]:
            if timer.due > first.due + TOGETHER_SECONDS + (jitter if timer.kind == "retry" else 0):
                break
            self.skipped = max(self.skipped, timer.due - now)
            if timer.kind == "ttl":
                self._store.delete(timer.name)
            elif timer.kind == "pause":
                pauses.append(timer)
            else:
                ids.append(timer.name)
        if ids:  # One request, because a handler may cancel another of these tasks.
            self._store.run(self._store._post("/tasks:act", {"action": "RUN", "ids": ids}))
        for pause in pauses:
            self._store.resume_group(pause.queue, pause.name)


def _now() -> float:
    return clock.time_ns() / 1e9
