"""Whose turn it is: the order in which a worker asks for the tasks of its queues."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping


class QueueWeights:
    """Shares the places of a worker by weight between the queues that have tasks."""

    def __init__(self, weights: Mapping[str, float]) -> None:
        self._weights = weights
        # How many tasks each queue has had, divided by its weight.
        self._shares = dict.fromkeys(weights, 0.0)

    def order(self) -> list[str]:
        """Return the queues. The store gives the tasks of the first one that has any."""
        return sorted(self._shares, key=self._shares.__getitem__)

    def record(self, queues: Iterable[str]) -> None:
        """Note the queue of each task that the store has given for this order."""
        taken = Counter(queues)
        if not taken:
            return
        # Queues before these were empty. That gives them no right to all places later on.
        level = max(self._shares[queue] for queue in taken)
        for queue, share in self._shares.items():
            self._shares[queue] = max(share, level) + taken[queue] / self._weights[queue]
