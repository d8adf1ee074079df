"""Splits items into requests, and finds the tasks that have to wait until all requests are made."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, NamedTuple

from taskstore.v1 import CREATE_BATCH_TASKS_MAX

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from taskstore.task import NewTask

BYTES_MAX = 3 << 20


def batches(groups: Iterable[Sequence[int]], sizes: Sequence[int]) -> Iterator[list[int]]:
    """Put items into requests, by their numbers and sizes. The items of a group stay together."""
    batch: list[int] = []
    size = 0
    for group in groups:
        more = sum(sizes[item] for item in group)
        if batch and (len(batch) + len(group) > CREATE_BATCH_TASKS_MAX or size + more > BYTES_MAX):
            yield batch
            batch, size = [], 0
        batch += group
        size += more
    if batch:
        yield batch


class CreatePlan(NamedTuple):
    """The plan by which many tasks are created."""

    requests: list[list[int]]
    """The tasks of each request, by their numbers."""
    held: list[int]
    """Tasks that may start only after the last request, so that their parents wait for all children."""

    @classmethod
    def plan(cls, tasks: Sequence[NewTask]) -> CreatePlan:
        """Plan the requests.

        A parent can wait only for children of its own request, or for more as long as it waits for one. So
        each parent goes with a first child, and that one is held if others follow in later requests.
        """
        sizes = [task.size for task in tasks]
        requests = list(batches(([item] for item in range(len(tasks))), sizes))
        children: dict[str, list[int]] = defaultdict(list)
        for item, task in enumerate(tasks):
            if task.parent:
                children[task.parent].append(item)
        if len(requests) == 1 or not children:
            return cls(requests, [])
        # A task with a start of its own cannot be held, so another child is better.
        first = {
            parent: min(items, key=lambda item: tasks[item].has_start) for parent, items in children.items()
        }
        last: dict[int, int] = {}
        chains = []
        for item in range(len(tasks)):
            chain: list[int] = []
            child: int | None = item
            while child is not None and child not in last:
                chain.append(child)
                last[child] = child
                child = first.get(tasks[child].id)
            for one in chain:
                last[one] = chain[-1]
            chains.append(chain)
        requests = list(batches(filter(None, chains), sizes))
        request_of = {item: number for number, request in enumerate(requests) for item in request}
        held = {
            last[first[parent]]
            for parent, items in children.items()
            if len({request_of[item] for item in items}) > 1
        }
        return cls(requests, sorted(item for item in held if not tasks[item].has_start))
