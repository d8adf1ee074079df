"""Chord state, kept until the body is sent.

The task that sends a header can run twice, and so can each header task, so every step is idempotent, even
after the chord has ended.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from taskstore.client.records import Add, Delete, Put, Unchanged, Written
from taskstore.client.store import Store
from taskstore.errors import LeaseLostError

from .runtime import remove, write_if


class Chord(NamedTuple):
    """A counter that reaches 0 when all header tasks have finished, and a marker for each counted task."""

    store: Store
    key: str
    """Key of the counter, and prefix of the markers."""
    seconds: float | None
    """TTL of the records of a chord that never ends. None means no expiry."""

    @property
    def _ended_key(self) -> str:
        """Key of the record that marks the body as sent."""
        return f"{self.key}.ended"

    def open(self) -> None:
        """Start counting. A chord that is sent again after it ended starts over."""
        self.store.delete(self._ended_key)

    def _once(self, marker: str, *effects: Put | Add) -> Written | None:
        """Apply the effects, unless the marker exists or the chord has ended."""
        key = f"{self.key}/{marker}"
        when = [Unchanged(key, revision=0), Unchanged(self._ended_key, revision=0)]
        return write_if(self.store, when, Put(key, b"", self.seconds), *effects)

    def set_size(self, size: int) -> None:
        """Subtract the number of header tasks. Celery knows it only when it sends the last one."""
        self._once("size", Add(self.key, -size, ttl=self.seconds))

    def count(self, task_id: str, *result: Put) -> bool:
        """Count a header task once and keep its result. Return whether all have finished."""
        counted = self._once(f"parts/{task_id}", Add(self.key, ttl=self.seconds), *result)
        if counted:
            return counted.added[0] == 0
        counter = self.store.record(self.key)
        if counter and result:
            self.store.write(*result)  # The repeated task may have a different result.
        return counter is not None and counter.json == 0

    def end_with(self, send_body: Callable[[], object], lease: float) -> None:
        """Send the body unless another task has. That task may crash, so wait for its lock."""
        with suppress(LeaseLostError), self.store.lock(f"{self.key}.lock", lease=lease):
            if self.store.record(self.key):
                send_body()

    def close(self, seconds: float) -> list[str]:
        """Delete the chord, ignore late header tasks for `seconds`, and return the header task ids."""
        self.store.write(Delete(self.key), Put(self._ended_key, b"", seconds))
        markers = remove(self.store, f"{self.key}/")
        parts = f"{self.key}/parts/"
        return [marker.removeprefix(parts) for marker in markers if marker.startswith(parts)]
