"""Follows the records under a prefix."""

from __future__ import annotations

from typing import TYPE_CHECKING

from taskstore.errors import StoreError

from .records import Position, Record, RecordOperations

if TYPE_CHECKING:
    from taskstore.transport.retry import Flow

WAIT_SECONDS = 30.0
"""How long one request waits for a change."""


class Watch:
    """The records whose keys start with a prefix, as the store has told them."""

    def __init__(self, store: RecordOperations, prefix: str) -> None:
        self._store = store
        self._prefix = prefix
        self._records: dict[str, Record] = {}
        # The place of the next changes. None before the first list.
        self.after: Position | None = None

    def newest(self) -> Flow[dict[str, Record]]:
        """Return all records by their keys: at once, and then each time that some have changed."""
        while self.after is not None:
            try:
                request = RecordOperations.changes(self._store, self.after, wait=WAIT_SECONDS)
                changes, self.after = yield from request
            except StoreError as error:
                if error.reason != "COMPACTED":
                    raise
                # The store has forgotten what was deleted meanwhile, so only a list tells what is left.
                break
            for record, removed in changes:
                if removed:
                    self._records.pop(record.key, None)
                else:
                    self._records[record.key] = record
            if changes:
                return dict(self._records)
        after = yield from RecordOperations.position(self._store, self._prefix)
        found = yield from RecordOperations.records(self._store, self._prefix, limit=None)
        self._records, self.after = {record.key: record for record in found}, after
        return dict(self._records)
