"""What the store knows of a chord until its body is sent.

A task that sends a header can run twice, and so can each part. So each step counts once, also after the end.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from taskstore.client.records import Add, Delete, Put, Unchanged
from taskstore.errors import LeaseLostError

from .runtime import remove

if TYPE_CHECKING:
    from collections.abc import Callable

    from taskstore.client.records import Written
    from taskstore.client.store import Store


class Chord(NamedTuple):
    """A counter that is 0 when all parts are finished, and a mark for each part that has counted."""

    store: Store
    key: str
    """The key of the counter. Those of the marks begin with it."""
    seconds: float
    """How long the records of a chord stay that never ends. 0: for ever."""

    @property
    def _ended_key(self) -> str:
        """The key of a record that says that the body was sent."""
        return f"{self.key}.ended"

    def open(self) -> None:
        """Let parts count. A chord that is sent after its end begins anew."""
        self.store.delete(self._ended_key)

    def _once(self, marker: str, *effects: Put | Add) -> Written:
        """Write this, unless the mark is there or the chord has ended."""
        key = f"{self.key}/{marker}"
        when = [Unchanged(key, revision=0), Unchanged(self._ended_key, revision=0)]
        return self.store.write(Put(key, b"", self.seconds), *effects, when=when)

    def set_size(self, size: int) -> None:
        """Subtract the number of parts. Celery knows it only when it sends the last one."""
        self._once("size", Add(self.key, -size, ttl=self.seconds))

    def count(self, task_id: str, *result: Put) -> bool:
        """Count a finished part once, and keep its result. Return whether all parts are finished."""
        counted = self._once(f"parts/{task_id}", Add(self.key, ttl=self.seconds), *result)
        if counted.done:
            return counted.added[0] == 0
        counter = self.store.record(self.key)
        if counter and result:
            self.store.write(*result)  # The part may have another result now.
        return counter is not None and counter.json == 0

    def end_with(self, send_body: Callable[[], object], lease: float) -> None:
        """Send the body, unless another part does. That one may die, so this waits for it."""
        with suppress(LeaseLostError), self.store.lock(f"{self.key}.lock", lease=lease):
            if self.store.record(self.key):
                send_body()

    def close(self, seconds: float) -> list[str]:
        """Forget the chord, and let no late part count for `seconds`. Return the ids of its parts."""
        self.store.write(Delete(self.key), Put(self._ended_key, b"", seconds))
        markers = remove(self.store, f"{self.key}/")
        parts = f"{self.key}/parts/"
        return [marker.removeprefix(parts) for marker in markers if marker.startswith(parts)]
