"""How many tasks a worker claims beyond those that it can begin at once."""

from __future__ import annotations

import time
from collections import deque
from typing import TYPE_CHECKING, Generic, TypeVar

if TYPE_CHECKING:
    from collections.abc import Iterator

T = TypeVar("T")

PREFETCH_SECONDS = 0.05
"""A claim gets the tasks that will begin in this time, or in that of two claims if they take longer."""
WAIT_SECONDS = 1.0
"""How long a claimed task may wait for a place before other workers get it."""


class PrefetchBuffer(Generic[T]):
    """Claimed tasks that wait for a place.

    While tasks take milliseconds, no place is idle until the next claim is answered, and claims are few.
    """

    def __init__(self) -> None:
        self._waiting: deque[tuple[T, float]] = deque()
        """Each task with the time at which it is given back."""
        self._prefetch = 0
        self._ended = 0
        self._since = time.monotonic()

    def __len__(self) -> int:
        return len(self._waiting)

    def capacity(self, free: int) -> int:
        """Return how many tasks to claim for `free` places. 0: wait until more have ended."""
        capacity = free + self._prefetch - len(self._waiting)
        return capacity if capacity > self._prefetch // 2 else 0

    def ended(self) -> None:
        """Count a task that has ended."""
        self._ended += 1

    def add(self, items: list[T], requested: int, sent: float, lease: float) -> None:
        """Add the tasks of a claim, and see how fast tasks have ended since the one before.

        After a claim that was sent at this time and got fewer tasks than it has asked for, there are no more.
        """
        now = time.monotonic()
        factor = max(PREFETCH_SECONDS, 2 * (now - sent)) / max(now - self._since, 0.001)
        self._prefetch = int(self._ended * factor) if len(items) == requested else 0
        self._ended, self._since = 0, now
        end = now + min(WAIT_SECONDS, lease / 3)
        self._waiting.extend((item, end) for item in items)

    def take(self, slots: int) -> Iterator[T]:
        """Yield tasks for this number of places."""
        for _ in range(min(slots, len(self._waiting))):
            yield self._waiting.popleft()[0]

    def overdue(self, now: float) -> Iterator[T]:
        """Yield the tasks that have waited for too long."""
        while self._waiting and self._waiting[0][1] <= now:
            self.reset()
            yield self._waiting.popleft()[0]

    def reset(self) -> None:
        """Claim nothing ahead, because tasks take longer than before."""
        self._prefetch = 0
