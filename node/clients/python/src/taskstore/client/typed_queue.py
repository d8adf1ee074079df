"""Typed queues."""

import inspect
import uuid
from collections.abc import Callable, Coroutine
from typing import Any, Unpack, cast, overload

from taskstore.errors import TaskFailedError
from taskstore.protocol.wire import Seconds, content_type_of, decode, encode
from taskstore.task import Created, NewTask, ScheduleOptions, Task, TaskOptions
from taskstore.transport.retry import Flow

from . import outbox
from .records import Create
from .schedules import Schedule
from .store import AsyncStore, Store
from .tasks import TaskOperations
from .workflows import Steps, WorkflowOperations


class TypedQueue[Payload = Any, Result = Any]:
    """A queue name with a payload type and default task options, shared by producers and workers.

    `dump` converts a payload to a JSON value or bytes. `parse` converts it back, and raises if it is invalid.
    It runs before the handler, and on each new payload after a JSON round trip. A worker with `processes`
    needs it to be picklable. `dump_result` and `parse_result` do the same for results. A pydantic model
    needs neither `dump` nor `dump_result`.
    """

    def __init__(
        self,
        name: str,
        *,
        parse: Callable[[Any], Payload] | None = None,
        dump: Callable[[Payload], object] | None = None,
        parse_result: Callable[[Any], Result] | None = None,
        dump_result: Callable[[Result], object] | None = None,
        **defaults: Unpack[ScheduleOptions],
    ) -> None:
        self.name = name
        self.parse = parse
        self.defaults = defaults
        self.dump_result = dump_result
        self._dump = dump
        self._parse_result: Callable[[Any], Result] = parse_result or _unchanged

    def task(self, payload: Payload, **options: Unpack[TaskOptions]) -> NewTask:
        """Return a new task, for `create_many` or a transaction."""
        value, merged = self._prepare(payload, options)
        return NewTask(value, **merged)

    @overload
    def create(self, store: Store, payload: Payload, **options: Unpack[TaskOptions]) -> Created: ...
    @overload
    def create(
        self, store: AsyncStore, payload: Payload, **options: Unpack[TaskOptions]
    ) -> Coroutine[Any, Any, Created]: ...
    def create(self, store: Any, payload: Payload, **options: Unpack[TaskOptions]) -> Any:
        """Create a task. The options override the queue's defaults."""
        value, merged = self._prepare(payload, options)
        return store.create(self.name, value, **merged)

    def step(self, payload: Payload, **options: Unpack[TaskOptions]) -> Steps:
        """Return a step of a workflow. See `taskstore.step` for `cleanup` and `always`."""
        return Steps((Create(self.name, self.task(payload, **options)),))

    def result_of(self, task: Task) -> Result:
        """Return the result of a completed task, such as one from `children`."""
        return self._parse_result(task.result)

    @overload
    def child_results(self, store: Store, task_id: str) -> list[Result]: ...

    @overload
    def child_results(self, store: AsyncStore, task_id: str) -> Coroutine[Any, Any, list[Result]]: ...

    def child_results(self, store: Any, task_id: str) -> Any:
        """Return the results of the steps of this queue and kind that a task directly waits for, in order.

        Raise `TaskFailedError` if one of them did not complete.
        """

        def flow() -> Flow[list[Result]]:
            children = yield from WorkflowOperations.children(store, task_id)
            kind = self.defaults.get("kind")
            own = [one for one in children if one.queue == self.name and (not kind or one.kind == kind)]
            for child in own:
                if child.state != "COMPLETED":
                    raise TaskFailedError(child)
            return [self.result_of(child) for child in own]

        return store.run(flow())

    @overload
    def result(self, store: Store, task_id: str, timeout: Seconds | None = 30) -> Result: ...

    @overload
    def result(
        self, store: AsyncStore, task_id: str, timeout: Seconds | None = 30
    ) -> Coroutine[Any, Any, Result]: ...

    def result(self, store: Any, task_id: str, timeout: Seconds | None = 30) -> Any:
        """Like `Store.result`, and parse the result."""

        def flow() -> Flow[Result]:
            return self._parse_result((yield from TaskOperations.result(store, task_id, timeout)))

        return store.run(flow())

    @overload
    def set_schedule(self, store: Store, name: str, payload: Payload, **options: Any) -> Schedule: ...

    @overload
    def set_schedule(
        self, store: AsyncStore, name: str, payload: Payload, **options: Any
    ) -> Coroutine[Any, Any, Schedule]: ...

    def set_schedule(self, store: Any, name: str, payload: Payload, **options: Any) -> Any:
        """Like `Store.set_schedule`, with the queue's payload type and default options."""
        value, merged = self._prepare(payload, cast("TaskOptions", options))
        return store.set_schedule(name, self.name, value, **merged)

    def create_in_outbox(
        self,
        transaction: outbox.Transaction,
        payload: Payload,
        *,
        table: str = outbox.TABLE,
        **options: Unpack[TaskOptions],
    ) -> str:
        """Insert a task into the outbox within a PostgreSQL transaction, and return its id."""
        task = self._outbox_task(payload, options)
        if inspect.iscoroutine(result := outbox.insert(transaction, table, self.name, task)):
            result.close()
            raise TypeError("the transaction is asynchronous: await create_in_outbox_async instead")
        return task.id

    async def create_in_outbox_async(
        self,
        transaction: outbox.Transaction,
        payload: Payload,
        *,
        table: str = outbox.TABLE,
        **options: Unpack[TaskOptions],
    ) -> str:
        """Like `create_in_outbox`, for an asyncio driver."""
        task = self._outbox_task(payload, options)
        await outbox.insert(transaction, table, self.name, task)
        return task.id

    def _outbox_task(self, payload: Payload, options: TaskOptions) -> NewTask:
        # The store would reject a UUIDv7 whose row has waited for over a day.
        options["id"] = options.get("id") or str(uuid.uuid4())
        return self.task(payload, **options)

    def _prepare(self, payload: Payload, options: TaskOptions) -> tuple[object, dict[str, Any]]:
        merged: dict[str, Any] = {**self.defaults, **options}
        value = self._dump(payload) if self._dump else payload
        if self.parse:
            # Validate what the worker will get: JSON turns tuples into lists, and keys into strings.
            self.parse(decode(encode(value), merged.get("content_type", content_type_of(value))))
        return value, merged


def _unchanged(value: Any) -> Any:
    return value
