"""Adaptive prefetch."""

import time

import pytest

from taskstore.worker import prefetch
from taskstore.worker.prefetch import PrefetchBuffer


def test_only_short_tasks_are_prefetched(monkeypatch: pytest.MonkeyPatch) -> None:
    now = time.monotonic()
    tasks: PrefetchBuffer[int] = PrefetchBuffer()

    def claim(slots: int, ended: int, seconds: float) -> int:
        """Finish `ended` tasks in `seconds`, then claim and return the available capacity."""
        nonlocal now
        for _ in range(ended):
            tasks.ended()
        now += seconds
        monkeypatch.setattr(prefetch.clock, "monotonic", lambda: now)
        capacity = tasks.capacity(slots)
        tasks.add(list(range(capacity)), capacity, now - 0.002, lease=30)
        return len(list(tasks.take(capacity)))

    assert claim(2, 0, 1) == 2, "at first, only what can begin"
    assert claim(2, 2, 0.004) == 2
    assert claim(2, 2, 0.004) > 20, "500 tasks end in a second"
    assert claim(2, 2, 10) > 20
    assert claim(2, 2, 10) == 2, "tasks take ten seconds"


def test_overdue_prefetched_tasks_are_released() -> None:
    tasks: PrefetchBuffer[str] = PrefetchBuffer()
    before = time.monotonic()
    tasks.add(["one", "two"], 2, before, lease=30)
    assert list(tasks.take(1)) == ["one"]
    assert list(tasks.overdue(before)) == []
    assert list(tasks.overdue(time.monotonic() + prefetch.WAIT_SECONDS)) == ["two"]
    assert tasks.capacity(0) == 0
