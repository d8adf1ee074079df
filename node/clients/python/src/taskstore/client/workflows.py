"""Workflows: chains, fan-out and fan-in, written in the order in which they run."""

import copy
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise
from typing import Any, Literal, TypedDict, Unpack
from urllib.parse import quote

from taskstore.errors import DuplicateError, StoreError
from taskstore.protocol.wire import flags, moment, to_list, to_query
from taskstore.task import NewTask, Task, TaskOptions
from taskstore.transport.retry import Flow
from taskstore.v1 import GET_WORKFLOW_PAGE_SIZE_MAX

from .base import BaseClient, Operation
from .records import Create, RecordOperations

STEPS_MAX = 1_000
"""The number of effects that a transaction can have."""
_SUMMARY_FIELDS = ("id", "state", "status", "failing_step", "failing_error")


@dataclass(frozen=True)
class Steps:
    """One or more steps of a workflow that has not been created yet. See `step` and `chain`."""

    effects: tuple[Create, ...]
    """For a transaction. A step comes before those that it waits for."""


def step(queue: str, payload: object = None, **options: Unpack[TaskOptions]) -> Steps:
    """Return a step of a workflow.

    With `cleanup` or `always`, it runs even if the steps before it fail. The workflow then stops after a
    `cleanup` step, and goes on after an `always` step.
    """
    return Steps((Create(queue, NewTask(payload, **options)),))


def chain(*steps: Steps | Iterable[Steps]) -> Steps:
    """Run steps in sequence. The steps or chains in a list run in parallel, and an empty list is skipped."""
    parts = [one if isinstance(one, Steps) else _parallel(list(one)) for one in steps]
    for task_id, uses in Counter(task.id for _, task in _parallel(parts).effects).items():
        if uses > 1:
            detail = f"step {task_id} is used twice; to fan out, put a list of steps after it"
            raise StoreError("INVALID_FIELD", detail, {"id": task_id})
    stages = [list(part.effects) for part in parts if part.effects]
    for earlier, later in pairwise(stages):
        _link(earlier, later)
    return Steps(tuple(effect for stage in reversed(stages) for effect in stage))


def _link(earlier: list[Create], later: list[Create]) -> None:
    """Make the first steps of `later` wait for `earlier`. One is the parent, and the others wait with it."""
    parents = {task.parent for _, task in later}
    parent = ""
    for index, (_, task) in enumerate(later):
        if task.id in parents or task.body.get("waits_with"):
            continue
        if not (task.body.get("always") or task.body.get("cleanup")):
            later[index] = _with(later[index], needs_success=True)
        if parent:
            later[index] = _with(later[index], waits_with=parent)
        parent = parent or task.id
    earlier[:] = [one if one.task.parent else _with(one, parent=parent) for one in earlier]


def _parallel(parts: list[Steps]) -> Steps:
    return Steps(tuple(effect for part in parts for effect in part.effects))


def _with(effect: Create, **fields: Any) -> Create:
    task = copy.copy(effect.task)
    task.body, task.parent = {**task.body, **fields}, fields.get("parent", task.parent)
    return Create(effect.queue, task)


def _owned(effect: Create, group: str, labels: list[str]) -> Create:
    own: dict[str, Any] = effect.task.body
    labels = list(dict.fromkeys([*own.get("labels", ()), *labels]))
    return _with(effect, group=own.get("group") or group, labels=labels)


@dataclass(frozen=True, slots=True, kw_only=True)
class Workflow:
    """A workflow and its retained steps."""

    id: str
    """Id of the last step."""
    state: str
    """RUNNING while any step is unfinished. Then DISCARDED or CANCELLED if any step is, or else COMPLETED."""
    status: str
    """FAILING, RUNNING, COMPLETED, STUCK, CANCELLED or FAILED."""
    failing_step: str
    """Id of a dead-lettered step, or else of a retrying one, if there is one."""
    failing_error: str
    """The start of that step's error."""
    steps: list[Task]
    """With their payloads and results. A step comes before those that it waits for."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedWorkflow:
    """A workflow in a listing. `id` and `queue` are those of its last step."""

    id: str
    queue: str
    state: str
    counts: dict[str, int]
    """The number of retained steps in each state that has any."""
    created: datetime | None
    failed_step: str
    """Id of a dead-lettered step, if there is one."""
    error: str
    """The start of that step's error."""
    status: str
    """As in `Workflow`, like the next two."""
    failing_step: str
    failing_error: str

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> ListedWorkflow:
        """Parse an item of a listing."""
        return cls(
            **{name: body[name] for name in (*_SUMMARY_FIELDS, "queue", "failed_step", "error")},
            counts={count["state"]: count["steps"] for count in body["counts"]},
            created=moment(body["created_ms"]),
        )


class WorkflowFilter(TypedDict, total=False):
    """Filters for a list of workflows. An empty value is an error."""

    states: str | Iterable[str]
    statuses: str | Iterable[str]
    """Values of `Workflow.status`."""
    group: str
    """A step must be in this group."""
    labels: str | Iterable[str]
    """A step must have all of them."""


class WorkflowOperations(BaseClient):
    """Operations on workflows."""

    @Operation
    def create_workflow(
        self,
        *steps: Steps | Iterable[Steps],
        group: str = "",
        labels: str | Iterable[str] = (),
        exist_ok: bool = False,
    ) -> Flow[str]:
        """Create a `chain` of up to 1,000 steps atomically, and return the id of the last one.

        The workflow stops at a step that is dead-lettered or cancelled, until that step is retried.
        Every step gets `labels` beside its own, and `group` unless it has one.

        If a step's id exists, nothing is created, which raises `DuplicateError`. With `exist_ok`, it is no
        error if that is the last step's id, which must be explicit.
        """
        effects = chain(*steps).effects
        if sum(not task.parent for _, task in effects) != 1:
            raise ValueError("a workflow must end with a single step")
        if len(effects) > STEPS_MAX:
            raise StoreError(
                "TOO_LARGE", f"a workflow can have at most {STEPS_MAX} steps, got {len(effects)}"
            )
        last = effects[0].task
        if exist_ok and not last.has_id:
            raise ValueError("exist_ok needs an explicit id on the last step")
        if (shared := to_list(labels)) or group:
            effects = tuple(_owned(effect, group, shared) for effect in effects)
        try:
            yield from RecordOperations.write(self, *effects)
        except DuplicateError as error:
            if not exist_ok or error.facts.get("id") != last.id:
                raise
        return last.id

    @Operation
    def workflows(
        self, *, limit: int | None = None, **filters: Unpack[WorkflowFilter]
    ) -> Flow[list[ListedWorkflow]]:
        """List the workflows, newest first, up to `limit`."""
        given: dict[str, Any] = {**filters}
        query = to_query({name: to_list(names) for name, names in given.items()})
        found = yield from self._paginate("/workflows", query, "workflows", limit)
        return [ListedWorkflow.read(one) for one in found]

    @Operation
    def children(self, task_id: str) -> Flow[list[Task]]:
        """Return the steps that a task directly waits for, in their order and with their results."""
        steps, _ = yield from self._steps(task_id, {"children": "true"})
        return steps

    @Operation
    def workflow(self, task_id: str) -> Flow[Workflow]:
        """Return the workflow that a task belongs to."""
        steps, page = yield from self._steps(task_id, {})
        return Workflow(**{name: page[name] for name in _SUMMARY_FIELDS}, steps=steps)

    def _steps(self, task_id: str, query: dict[str, object]) -> Flow[tuple[list[Task], Any]]:
        """Return the steps of all pages, and the last page."""
        steps: list[Task] = []
        query = {**query, "view": "FULL", "page_size": GET_WORKFLOW_PAGE_SIZE_MAX}
        while True:
            page = yield from self._get(f"/workflows/{quote(task_id, safe='')}", query)
            steps += map(Task.read, page["steps"])
            if not page["next_page_token"]:
                return steps, page
            query["page_token"] = page["next_page_token"]

    @Operation
    def cancel_workflow(self, task_id: str) -> Flow[int]:
        """Stop the workflow of a task, and run its cleanup steps. Return the number of steps cancelled."""
        return (yield from WorkflowOperations.act_on_workflow(self, "CANCEL", task_id))

    @Operation
    def act_on_workflow(
        self, action: Literal["RUN", "CANCEL", "DELETE"], task_id: str, *, force: bool = False
    ) -> Flow[int]:
        """Retry, cancel or delete the workflow that a task belongs to. Return the number of steps changed.

        Deleting a running or stuck workflow needs `force`, and skips its cleanup steps.
        """
        body = {"action": action, "workflow": task_id, **flags(force=force)}
        return int((yield from self._post("/tasks:act", body))["tasks"])
