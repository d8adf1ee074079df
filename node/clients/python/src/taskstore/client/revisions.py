"""The revision that follower reads must reflect."""


class SeenRevisions:
    """Tracks the highest revision that a client and its views have written or read."""

    def __init__(self) -> None:
        # Racing threads could lower a single number, and a lock held during a fork would deadlock the child.
        self._seen = {0}

    @property
    def highest(self) -> int:
        """The highest revision so far."""
        return max(self._seen.copy())

    def observe(self, revision: int | str) -> None:
        """Record a revision from a response."""
        self._seen.add(int(revision))
        self._seen.difference_update(sorted(self._seen.copy())[:-1])
