"""Holds back the tasks that a worker claimed before one of its handlers paused their group."""

import math
import threading
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass

from taskstore import clock
from taskstore.protocol.wire import milliseconds
from taskstore.task import Outcome, Release, Task

from .executors import Execution


def pause_seconds(task: Task, outcome: Outcome) -> float:
    """Return how long an outcome pauses the task's group, or 0."""
    if isinstance(outcome, Release) and outcome.pause_group and task.group:
        return milliseconds(outcome.delay) / 1_000
    return 0


@dataclass
class _Pause:
    """Times are on the monotonic clock."""

    queue: str
    group: str
    end: float
    settled: float = math.inf
    """The store decides about claims sent after this, because the group may have been resumed."""

    def covers(self, task: Task) -> bool:
        return task.group == self.group and task.queue == self.queue


class GroupPauses:
    """Starts handlers, unless their group has just been paused."""

    def __init__(self, start: Callable[[Task], Execution], *, has_queue: bool) -> None:
        self._start = start
        self._has_queue = has_queue
        """Whether the executor queues tasks, which must then be withdrawn."""
        self._runs: dict[Future[Outcome], tuple[Task, Execution]] = {}
        self._pauses: dict[Future[Outcome], _Pause] = {}
        self._lock = threading.RLock()

    def start(self, task: Task, claimed: float) -> Execution | None:
        """Start a task whose claim was first sent at `claimed`, or return None. Call it in claim order."""
        if not task.group:
            return self._start(task)
        with self._lock:
            if self._pauses:
                now, pauses = clock.monotonic(), self._pauses.items()
                self._pauses = {key: one for key, one in pauses if now < one.end and claimed <= one.settled}
                if any(pause.covers(task) for pause in self._pauses.values()):
                    return None
            run = self._start(task)
            self._runs[run.ended] = task, run
            run.ended.add_done_callback(self._on_handler_done)
            return run

    def finish(self, run: Execution) -> None:
        """Record that an attempt has been settled or abandoned."""
        with self._lock:
            self._runs.pop(run.ended, None)
            if pause := self._pauses.get(run.ended):
                pause.settled = clock.monotonic()

    def _on_handler_done(self, ended: Future[Outcome]) -> None:
        """Record a pause in the handler's thread, before that takes its next task."""
        with self._lock:
            task, _ = self._runs.pop(ended, (None, None))
            if task is None or ended.cancelled() or ended.exception():
                return
            if seconds := pause_seconds(task, ended.result()):
                self._pauses[ended] = pause = _Pause(task.queue, task.group, clock.monotonic() + seconds)
                for other, run in list(self._runs.values()):
                    if self._has_queue and pause.covers(other):
                        run.withdraw()
