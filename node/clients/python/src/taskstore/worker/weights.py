"""Weighted fair ordering of a worker's queues."""

from collections import Counter
from collections.abc import Iterable, Mapping


class QueueWeights:
    """Shares a worker's slots by weight among the queues that have tasks."""

    def __init__(self, weights: Mapping[str, float]) -> None:
        self._weights = weights
        # Tasks claimed from each queue, divided by its weight.
        self._shares = dict.fromkeys(weights, 0.0)

    def order(self) -> list[str]:
        """Return the queues in claim order. The store serves the first one that has tasks."""
        return sorted(self._shares, key=self._shares.__getitem__)

    def record(self, queues: Iterable[str]) -> None:
        """Record the queue of each claimed task."""
        taken = Counter(queues)
        if not taken:
            return
        # Queues earlier in the order were empty. They must not build up credit while idle.
        level = max(self._shares[queue] for queue in taken)
        for queue, share in self._shares.items():
            self._shares[queue] = max(share, level) + taken[queue] / self._weights[queue]
