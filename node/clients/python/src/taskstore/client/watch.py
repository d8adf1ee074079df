"""Watches the records under a key prefix."""

from taskstore.errors import StoreError
from taskstore.transport.retry import Flow

from .records import Position, Record, RecordOperations

WAIT_SECONDS = 30.0
"""Long-poll time of one request."""


class Watch:
    """A local copy of the records under a prefix."""

    def __init__(self, store: RecordOperations, prefix: str) -> None:
        self._store = store
        self._prefix = prefix
        self._records: dict[str, Record] = {}
        # None until the first list.
        self.after: Position | None = None

    def newest(self) -> Flow[dict[str, Record]]:
        """Return all records by key: immediately on the first call, then after each change."""
        while self.after is not None:
            try:
                request = RecordOperations.changes(self._store, self.after, wait=WAIT_SECONDS)
                changes, self.after = yield from request
            except StoreError as error:
                if error.reason != "COMPACTED":
                    raise
                # The tombstones were compacted, so only a new list shows what was deleted.
                break
            for record, removed in changes:
                if removed:
                    self._records.pop(record.key, None)
                else:
                    self._records[record.key] = record
            if changes:
                return dict(self._records)
        after = yield from RecordOperations.position(self._store, self._prefix)
        found = yield from RecordOperations.records(self._store, self._prefix)
        self._records, self.after = {record.key: record for record in found}, after
        return dict(self._records)
