"""Adaptive prefetch: how many tasks to claim beyond the free slots."""

from collections import deque
from collections.abc import Callable, Iterator

from taskstore import clock

PREFETCH_SECONDS = 0.05
"""Prefetch the tasks expected to start within this time, or within two round trips if that is longer."""
WAIT_SECONDS = 1.0
"""How long a prefetched task may wait for a slot before it is released to other workers."""


class PrefetchBuffer[T]:
    """Claimed tasks waiting for a slot. With short tasks, this keeps slots busy and claims few."""

    def __init__(self) -> None:
        self._waiting: deque[tuple[T, float]] = deque()
        """Each task with the time at which it is released."""
        self._prefetch = 0
        self._ended = 0
        self._since = clock.monotonic()

    def __len__(self) -> int:
        return len(self._waiting)

    def __iter__(self) -> Iterator[T]:
        return (item for item, _ in self._waiting)

    def capacity(self, free: int) -> int:
        """Return how many tasks to claim for `free` slots, or 0 to wait for more to finish."""
        capacity = free + self._prefetch - len(self._waiting)
        return capacity if capacity > self._prefetch // 2 else 0

    def ended(self) -> None:
        """Count a finished task."""
        self._ended += 1

    def add(self, items: list[T], requested: int, sent: float, lease: float) -> None:
        """Add the tasks of a claim sent at `sent`, and size the prefetch by the recent throughput.

        A claim that returned fewer tasks than requested drained the queue, which turns prefetching off.
        """
        now = clock.monotonic()
        factor = max(PREFETCH_SECONDS, 2 * (now - sent)) / max(now - self._since, 0.001)
        self._prefetch = int(self._ended * factor) if len(items) == requested else 0
        self._ended, self._since = 0, now
        end = now + min(WAIT_SECONDS, lease / 3)
        self._waiting.extend((item, end) for item in items)

    def take(self, slots: int) -> Iterator[T]:
        """Yield up to `slots` tasks."""
        for _ in range(min(slots, len(self._waiting))):
            yield self._waiting.popleft()[0]

    def overdue(self, now: float) -> Iterator[T]:
        """Yield the tasks that have waited too long."""
        while self._waiting and self._waiting[0][1] <= now:
            self.reset()
            yield self._waiting.popleft()[0]

    def remove(self, matches: Callable[[T], bool]) -> list[T]:
        """Remove and return the matching tasks."""
        removed = list(filter(matches, self))
        self._waiting = deque(entry for entry in self._waiting if not matches(entry[0]))
        return removed

    def reset(self) -> None:
        """Stop prefetching, because tasks have become slower."""
        self._prefetch = 0
