"""Typed queues."""

from __future__ import annotations

import inspect
import uuid
from typing import TYPE_CHECKING, Any, Generic, overload

from taskstore.protocol.wire import content_type_of, decode, encode
from taskstore.task import NewTask, Payload

from . import outbox

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from typing_extensions import Unpack

    from taskstore.task import Created, ScheduleOptions, TaskOptions

    from .store import AsyncStore, Store


class TypedQueue(Generic[Payload]):
    """A queue name with a payload type and default task options, shared by producers and workers.

    `dump` converts a payload to a JSON value or bytes. `parse` converts it back, and raises if it is invalid.
    It runs before the handler, and on each new payload after a JSON round trip. A worker with `processes`
    needs it to be picklable.
    """

    def __init__(
        self,
        name: str,
        *,
        parse: Callable[[Any], Payload] | None = None,
        dump: Callable[[Payload], object] | None = None,
        **defaults: Unpack[ScheduleOptions],
    ) -> None:
        self.name = name
        self.parse = parse
        self.defaults = defaults
        self._dump = dump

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
