"""What the store knows of a chord until its body is sent."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from taskstore.records import Add, Put, Unchanged

from .clients import remove

if TYPE_CHECKING:
    from taskstore.store import Store


class Chord(NamedTuple):
    """A counter that is 0 when all parts are finished, and a mark for each part that has counted."""

    store: Store
    key: str
    """The key of the counter. Those of the marks begin with it."""
    seconds: float
    """How long the records of a chord stay that never ends. 0: for ever."""

    def set_size(self, size: int) -> None:
        """Subtract the number of parts. Celery knows it only when it sends the last one."""
        self.store.add(self.key, -size, ttl=self.seconds)

    def count(self, task_id: str, *result: Put) -> bool:
        """Count a finished part once, and keep its result. Return whether all parts are finished."""
        mark = f"{self.key}/parts/{task_id}"
        effects = Put(mark, b"", self.seconds), Add(self.key, ttl=self.seconds), *result
        counted = self.store.write(*effects, when=[Unchanged(mark, revision=0)])
        if counted.done:
            return counted.added[0] == 0
        counter = self.store.record(self.key)
        if counter and result:
            self.store.write(*result)  # The part may have another result now.
        return counter is not None and counter.json == 0

    def close(self) -> list[str]:
        """Forget the chord. Return the ids of its parts."""
        self.store.delete(self.key)
        marks = remove(self.store, f"{self.key}/")
        parts = f"{self.key}/parts/"
        return [mark.removeprefix(parts) for mark in marks if mark.startswith(parts)]
