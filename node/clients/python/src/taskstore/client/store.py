"""The blocking and asyncio clients, which perform the I/O for the operations."""

import asyncio
import copy
import os
import socket
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from functools import partial
from typing import Any, Self, cast

from taskstore.protocol.wire import Seconds, lease_ms
from taskstore.transport.async_connection import AsyncConnections
from taskstore.transport.coalescer import Call
from taskstore.transport.connection import Connections
from taskstore.transport.retry import Attempt, Disconnect, Flow, NoResponse, Overdue, Response
from taskstore.transport.settings import Settings
from taskstore.transport.slots import SlotRequest

from .groups import GroupOperations
from .locks import AsyncLock, Lock
from .namespaces import NamespaceOperations
from .queues import QueueOperations
from .records import Record, RecordOperations
from .schedules import ScheduleOperations
from .tasks import TaskOperations
from .watch import Watch
from .workflows import WorkflowOperations

DEADLINE_SECONDS = 30.0
"""How long a call is retried, in addition to its long-poll time."""
PRODUCER_DEADLINE_SECONDS = 8.0
"""The default for Celery and Django producers: longer than a failover, shorter than a web request."""
LOCK_SECONDS = 30.0


class _Client[L](
    TaskOperations,
    QueueOperations,
    GroupOperations,
    NamespaceOperations,
    ScheduleOperations,
    RecordOperations,
    WorkflowOperations,
):
    _lock_class: Callable[[Any, str, float, dict[str, Any]], L]

    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        namespace: str | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        server_name: str | None = None,
        certificate_file: str | os.PathLike[str] | None = None,
        key_file: str | os.PathLike[str] | None = None,
        token_file: str | os.PathLike[str] | None = None,
        deadline: Seconds = DEADLINE_SECONDS,
    ) -> None:
        settings = Settings.find(
            endpoints=endpoints if endpoints is None or isinstance(endpoints, str) else tuple(endpoints),
            namespace=namespace,
            ca_file=ca_file and os.fspath(ca_file),
            server_name=server_name,
            certificate_file=certificate_file and os.fspath(certificate_file),
            key_file=key_file and os.fspath(key_file),
            token_file=token_file and os.fspath(token_file),
        )
        super().__init__(settings, deadline)
        self._by_process: dict[int, Connections] = {}
        self._by_loop: dict[asyncio.AbstractEventLoop, AsyncConnections] = {}

    def from_any_member(self) -> Self:
        """Return a view with follower reads: the connected member serves its record gets and lists.

        They reflect every record that this client or its views have written or read, but may miss recent
        writes of others. The view shares this client's connections.
        """
        view = copy.copy(self)
        view._is_from_any_member = True
        return view

    def lock(
        self,
        key: str,
        *,
        wait: Seconds | None = None,
        lease: Seconds = LOCK_SECONDS,
        holder: str = "",
        ephemeral: bool = True,
    ) -> L:
        """Return a lock for a `with` or `async with` block. The lock is a lease on the record `key`.

        Entering raises `ConflictError` if the lock is not free within `wait`; None waits forever. The record
        is deleted on unlock, unless `ephemeral=False` keeps its value for the next holder.
        """
        options = {"wait": wait, "holder": holder or socket.gethostname(), "ephemeral": ephemeral}
        return self._lock_class(self, key, lease_ms(lease) / 1_000, options)


class Store(_Client[Lock]):
    """A blocking, thread-safe client.

    Omitted settings come from the environment: `TASKSTORE_ENDPOINTS`, `TASKSTORE_CA_FILE` and so on.
    Calls are retried for `deadline` seconds, which includes DNS lookups. A TLS error fails a call once every
    endpoint has had one.
    """

    _lock_class = Lock

    def run[T](self, flow: Flow[T]) -> T:
        """Run an operation's generator to completion."""

        def send(poll_max: float) -> Response | NoResponse | Overdue:
            return self._send(cast("Attempt", flow.send(poll_max)))

        response: Response | NoResponse | Overdue | None = None
        try:
            while True:
                step = flow.send(response)
                if isinstance(step, SlotRequest):
                    response = self._pool().slots[step.lane].run(step.end, send)
                elif isinstance(step, Call):
                    step.coalescer.wait(step, partial(Store.run, self))
                elif isinstance(step, Overdue):
                    step.wait()
                elif isinstance(step, Disconnect):
                    self._pool().disconnect(step.member)
                else:
                    time.sleep(cast("float", step))
        except StopIteration as end:
            return end.value  # type: ignore[no-any-return]
        finally:
            flow.close()

    def _send(self, attempt: Attempt) -> Response | NoResponse | Overdue:
        return self._pool().send(attempt)

    def _pool(self) -> Connections:
        # A forked process must not share the connections of its parent.
        process = os.getpid()
        connections = self._by_process.get(process)
        # `setdefault` makes racing threads share one pool.
        return connections or self._by_process.setdefault(process, Connections(self.settings, self._retrier))

    def watch(self, prefix: str = "") -> Iterator[dict[str, Record]]:
        """Yield all records under a prefix by key: immediately, then after each change.

        An error ends the generator. A new watch starts with a full list.
        """
        watch = Watch(self, prefix)
        while True:
            yield self.run(watch.newest())

    def close(self) -> None:
        """Close the connections. The next call opens new ones."""
        connections = self._by_process.pop(os.getpid(), None)
        if connections is not None:
            connections.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncStore(_Client[AsyncLock]):
    """An asyncio client with the same methods as `Store`."""

    _lock_class = AsyncLock

    async def run[T](self, flow: Flow[T]) -> T:
        """Run an operation's generator to completion."""

        def send(poll_max: float) -> Awaitable[Response | NoResponse | Overdue]:
            return self._send(cast("Attempt", flow.send(poll_max)))

        response: Response | NoResponse | Overdue | None = None
        try:
            while True:
                step = flow.send(response)
                if isinstance(step, SlotRequest):
                    response = await self._pool().slots[step.lane].run_async(step.end, send)
                elif isinstance(step, Call):
                    await step.coalescer.wait_async(step, partial(AsyncStore.run, self))
                elif isinstance(step, Overdue):
                    await step.wait()
                elif isinstance(step, Disconnect):
                    self._pool().disconnect(step.member)
                else:
                    await asyncio.sleep(cast("float", step))
        except StopIteration as end:
            return end.value  # type: ignore[no-any-return]
        finally:
            flow.close()

    async def _send(self, attempt: Attempt) -> Response | NoResponse | Overdue:
        return await self._pool().send(attempt)

    def _pool(self) -> AsyncConnections:
        # Connections belong to the event loop that opened them.
        loop = asyncio.get_running_loop()
        connections = self._by_loop.get(loop)
        if connections is None:
            self._by_loop.clear()
            connections = self._by_loop[loop] = AsyncConnections(self.settings, self._retrier)
        return connections

    async def watch(self, prefix: str = "") -> AsyncIterator[dict[str, Record]]:
        """Yield all records under a prefix by key: immediately, then after each change.

        An error ends the generator. A new watch starts with a full list.
        """
        watch = Watch(self, prefix)
        while True:
            yield await self.run(watch.newest())

    async def close(self) -> None:
        """Close the connections. The next call opens new ones."""
        for loop, connections in list(self._by_loop.items()):
            await connections.close()
            self._by_loop.pop(loop, None)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
