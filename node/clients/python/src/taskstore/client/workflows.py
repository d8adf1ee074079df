"""Workflows: chains, fan-out and fan-in, written in the order in which they run."""

from __future__ import annotations

import copy
from collections import Counter
from dataclasses import dataclass
from itertools import pairwise
from typing import TYPE_CHECKING, Any, Literal, NamedTuple
from urllib.parse import quote

from taskstore.errors import DuplicateError, StoreError
from taskstore.protocol.wire import moment
from taskstore.task import NewTask, Task
from taskstore.v1 import GET_WORKFLOW_PAGE_SIZE_MAX

from .base import BaseClient, Operation
from .records import Create, RecordOperations

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from datetime import datetime

    from typing_extensions import Unpack

    from taskstore.task import TaskOptions
    from taskstore.transport.retry import Flow

STEPS_MAX = 1_000
"""The number of effects that a transaction can have."""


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


def step(
    queue: str, payload: object = None, *, always: bool = False, **options: Unpack[TaskOptions]
) -> Steps:
    """Return a step of a workflow.

    With `cleanup` or `always`, it runs even if the steps before it fail. The workflow then stops after a
    `cleanup` step, and goes on after an `always` step.
    """
    return Steps.of(queue, NewTask(payload, **options), always=always)


def chain(*steps: Steps | Iterable[Steps]) -> Steps:
    """Run steps in sequence. The steps or chains in a list run in parallel, and an empty list is skipped."""
    parts = [one if isinstance(one, Steps) else _parallel(list(one)) for one in steps]
    everything = _parallel(parts)
    for task_id, uses in Counter(task.id for _, task in everything.effects).items():
        if uses > 1:
            detail = f"step {task_id} is used twice; to fan out, put a list of steps after it"
            raise StoreError("INVALID_FIELD", detail, {"id": task_id})
    stages = [list(part.effects) for part in parts if part.effects]
    for earlier, later in pairwise(stages):
        _link(earlier, later, everything.always)
    return Steps(tuple(effect for stage in reversed(stages) for effect in stage), everything.always)


def _link(earlier: list[Create], later: list[Create], always: frozenset[str]) -> None:
    """Make the first steps of `later` wait for `earlier`. One is the parent, and the others wait with it."""
    parents = {task.parent for _, task in later}
    parent = ""
    for index, (_, task) in enumerate(later):
        if task.id in parents or task.body.get("waits_with"):
            continue
        if task.id not in always and not task.body.get("cleanup"):
            later[index] = _with(later[index], needs_success=True)
        if parent:
            later[index] = _with(later[index], waits_with=parent)
        parent = parent or task.id
    earlier[:] = [one if one.task.parent else _with(one, parent=parent) for one in earlier]


def _parallel(parts: list[Steps]) -> Steps:
    effects = tuple(effect for part in parts for effect in part.effects)
    return Steps(effects, frozenset(task_id for part in parts for task_id in part.always))


def _with(effect: Create, **fields: Any) -> Create:
    task = copy.copy(effect.task)
    task.body, task.parent = {**task.body, **fields}, fields.get("parent", task.parent)
    return Create(effect.queue, task)


def _marked(effects: tuple[Create, ...]) -> tuple[Create, ...]:
    """Flag a first step if no step has a flag, or the store would take the steps for plain dependencies."""
    flags = "needs_success", "cleanup", "waits_with"
    if len(effects) == 1 or any(task.body.get(flag) for _, task in effects for flag in flags):
        return effects
    return (*effects[:-1], _with(effects[-1], needs_success=True))


class _WorkflowTuple(NamedTuple):
    id: str
    """Id of the last step."""
    state: str
    """RUNNING while any step is unfinished. Then DISCARDED or CANCELLED if any step is, or else COMPLETED."""
    steps: list[Task]
    """With their payloads and results. A step comes before those that it waits for."""


class Workflow(_WorkflowTuple):
    """A workflow and its retained steps. As a tuple, it has only `id`, `state` and `steps`."""

    # Tools such as pydantic would take annotated attributes for items of the tuple.
    status = "UNSPECIFIED"
    """FAILING, RUNNING, COMPLETED, STUCK, CANCELLED or FAILED. Requires feature level 10."""
    failing_step = ""
    """Id of a dead-lettered step, or else of a retrying one, if there is one."""
    failing_error = ""
    """The start of that step's error."""


def _summary(body: Mapping[str, Any]) -> dict[str, str]:
    """Return the fields that older stores omit."""
    return {name: body[name] for name in ("status", "failing_step", "failing_error") if name in body}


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
    status: str = "UNSPECIFIED"
    """As in `Workflow`, like the next two."""
    failing_step: str = ""
    failing_error: str = ""

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> ListedWorkflow:
        """Parse an item of a listing."""
        return cls(
            **{name: body[name] for name in ("id", "queue", "state", "failed_step", "error")},
            counts={count["state"]: count["steps"] for count in body["counts"]},
            created=moment(body["created_ms"]),
            **_summary(body),
        )


class WorkflowOperations(BaseClient):
    """Operations on workflows."""

    @Operation
    def create_workflow(self, *steps: Steps | Iterable[Steps], exist_ok: bool = False) -> Flow[str]:
        """Create a `chain` of up to 1,000 steps atomically, and return the id of the last one.

        The workflow stops at a step that is dead-lettered or cancelled, until that step is retried.

        If a step's id exists, nothing is created. That raises `DuplicateError`, unless `exist_ok` is set,
        which needs an explicit id on the last step.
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
        yield from self._create_once(effects) if exist_ok else self._write_steps(effects)
        return last.id

    def _write_steps(self, effects: tuple[Create, ...]) -> Flow[object]:
        marked = _marked(effects)
        try:
            return (yield from RecordOperations.write(self, *marked))
        except StoreError as error:
            # Stores below feature level 8 reject the flag.
            if marked is effects or error.reason not in {"FEATURE_NOT_ACTIVE", "INVALID_FIELD"}:
                raise
        return (yield from RecordOperations.write(self, *effects))

    def _create_once(self, effects: tuple[Create, ...]) -> Flow[None]:
        try:
            yield from self._write_steps(effects)
        except DuplicateError as error:
            # Any other id is that of a task which holds a step's unique key.
            if error.facts.get("id") not in {task.id for _, task in effects}:
                raise

    @Operation
    def workflows(
        self, *, states: str | Iterable[str] = (), statuses: str | Iterable[str] = (), limit: int | None = 100
    ) -> Flow[list[ListedWorkflow]]:
        """List up to `limit` workflows, newest first. `statuses`, such as STUCK, needs feature level 10."""
        query: dict[str, object] = {}
        for field, given in ("states", states), ("statuses", statuses):
            if names := given if isinstance(given, str) else ",".join(given):
                query[field] = names
        found = yield from self._paginate("/workflows", query, "workflows", limit)
        return [ListedWorkflow.read(one) for one in found]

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
                workflow = Workflow(page["id"], page["state"], steps)
                vars(workflow).update(_summary(page))
                return workflow
            query["page_token"] = page["next_page_token"]

    @Operation
    def cancel_workflow(self, task_id: str) -> Flow[int]:
        """Cancel all steps of the workflow that a task belongs to. Return the number of steps changed."""
        return (yield from WorkflowOperations.act_on_workflow(self, "CANCEL", task_id))

    @Operation
    def act_on_workflow(self, action: Literal["RUN", "CANCEL", "DELETE"], task_id: str) -> Flow[int]:
        """Retry, cancel or delete the workflow that a task belongs to. Return the number of steps changed."""
        return int((yield from self._post("/tasks:act", {"action": action, "workflow": task_id}))["tasks"])
