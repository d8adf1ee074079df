"""Splits large batches into requests, keeping dependencies intact."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from taskstore.task import NewTask
from taskstore.v1 import CREATE_BATCH_TASKS_MAX

BYTES_MAX = 3 << 20


def batches(groups: Iterable[Sequence[int]], sizes: Sequence[int]) -> Iterator[list[int]]:
    """Pack item indexes into requests within the count and size limits. A group is never split."""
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
    """How to split a batch of new tasks into requests."""

    requests: list[list[int]]
    """Task indexes for each request."""
    held: list[int]
    """Tasks to delay until after the last request, so that their parents wait for all children."""

    @classmethod
    def plan(cls, tasks: Sequence[NewTask]) -> CreatePlan:
        """Plan the requests.

        A parent accepts children from later requests only while it has an unfinished child. So each parent is
        sent with its first child, which is held back if more children follow in later requests.
        """
        sizes = [task.size for task in tasks]
        requests = list(batches(([item] for item in range(len(tasks))), sizes))
        children: dict[str, list[int]] = defaultdict(list)
        for item, task in enumerate(tasks):
            if task.parent:
                children[task.parent].append(item)
        if len(requests) == 1 or not children:
            return cls(requests, [])
        # A task with its own start time cannot be held back, so prefer another child.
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
