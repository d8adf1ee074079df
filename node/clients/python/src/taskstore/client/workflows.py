"""Workflows: chains and fan-in, written in the order in which they run."""

from __future__ import annotations

import copy
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal, NamedTuple
from urllib.parse import quote

from taskstore.task import NewTask, Task
from taskstore.v1 import GET_WORKFLOW_PAGE_SIZE_MAX

from .base import BaseClient, Operation
from .records import Create, RecordOperations

if TYPE_CHECKING:
    from collections.abc import Iterable

    from typing_extensions import Unpack

    from taskstore.task import TaskOptions
    from taskstore.transport.retry import Flow


@dataclass(frozen=True)
class Steps:
    """One or more steps of a workflow that has not been created yet. See `step` and `chain`."""

    effects: tuple[Create, ...]
    """For a transaction. A step comes before those that it waits for."""
    always: frozenset[str] = frozenset()

    @classmethod
    def of(cls, queue: str, task: NewTask, *, always: bool) -> Steps:
        """Return a single step."""
        return cls((Create(queue, task),), frozenset([task.id] if always else []))

    def _then(self, later: Steps) -> Steps:
        parents = {task.parent for _, task in later.effects}
        firsts = [task.id for _, task in later.effects if task.id not in parents]
        if len(firsts) != 1:
            raise ValueError("parallel steps must come first in a chain: only one step can wait for a step")
        [first] = firsts
        needs_success = bool(self.effects) and first not in self.always | later.always
        waiting = [
            _with(one, needs_success=True) if needs_success and one.task.id == first else one
            for one in later.effects
        ]
        earlier = [one if one.task.parent else _with(one, parent=first) for one in self.effects]
        return Steps((*waiting, *earlier), self.always | later.always)


def step(
    queue: str, payload: object = None, *, always: bool = False, **options: Unpack[TaskOptions]
) -> Steps:
    """Return a step of a workflow. With `always`, it runs even if the steps before it fail."""
    return Steps.of(queue, NewTask(payload, **options), always=always)


def chain(*steps: Steps | Iterable[Steps]) -> Steps:
    """Run steps in sequence. The first may be a list of steps or chains, which run in parallel."""
    joined = Steps(())
    for number, one in enumerate(steps):
        later = one if isinstance(one, Steps) else _parallel(list(one))
        joined = joined._then(later) if number else later
    return joined


def _parallel(parts: list[Steps]) -> Steps:
    effects = tuple(effect for part in parts for effect in part.effects)
    return Steps(effects, frozenset(task_id for part in parts for task_id in part.always))


def _with(effect: Create, **fields: Any) -> Create:
    task = copy.copy(effect.task)
    task.body, task.parent = {**task.body, **fields}, fields.get("parent", task.parent)
    return Create(effect.queue, task)


class Workflow(NamedTuple):
    """A workflow and its retained steps."""

    id: str
    """Id of the last step."""
    state: str
    """RUNNING while any step is unfinished. Then DISCARDED or CANCELLED if any step is, or else COMPLETED."""
    steps: list[Task]
    """With their payloads and results. A step comes before those that it waits for."""


class WorkflowOperations(BaseClient):
    """Operations on workflows."""

    @Operation
    def create_workflow(self, *steps: Steps | Iterable[Steps]) -> Flow[str]:
        """Create a `chain` of up to 1,000 steps atomically, and return the id of the last one.

        The workflow stops at a step that is dead-lettered or cancelled, until that step is retried.
        """
        effects = chain(*steps).effects
        if sum(not task.parent for _, task in effects) != 1:
            raise ValueError("a workflow must end with a single step")
        yield from RecordOperations.write(self, *effects)
        return effects[0].task.id

    @Operation
    def children(self, task_id: str) -> Flow[list[Task]]:
        """Return the steps that a task directly waits for, in their order and with their results."""
        return (yield from self._workflow(task_id, {"children": "true"})).steps

    @Operation
    def workflow(self, task_id: str) -> Flow[Workflow]:
        """Return the workflow that a task belongs to."""
        return (yield from self._workflow(task_id, {}))

    def _workflow(self, task_id: str, query: dict[str, object]) -> Flow[Workflow]:
        steps: list[Task] = []
        query = {**query, "view": "FULL", "page_size": GET_WORKFLOW_PAGE_SIZE_MAX}
        while True:
            page = yield from self._get(f"/workflows/{quote(task_id, safe='')}", query)
            steps += map(Task.read, page["steps"])
            if not page["next_page_token"]:
                return Workflow(page["id"], page["state"], steps)
            query["page_token"] = page["next_page_token"]

    @Operation
    def act_on_workflow(self, action: Literal["RUN", "CANCEL", "DELETE"], task_id: str) -> Flow[int]:
        """Retry, cancel or delete the workflow that a task belongs to. Return the number of steps changed."""
        return int((yield from self._post("/tasks:act", {"action": action, "workflow": task_id}))["tasks"])
