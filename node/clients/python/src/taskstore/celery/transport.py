"""The Kombu transport, through which Celery uses a store as its broker."""

import asyncio
import os
from collections import deque
from contextlib import suppress
from typing import Any

from kombu.transport import virtual

from taskstore import clock
from taskstore.errors import OutcomeUnknownError, StoreError, UnavailableError
from taskstore.protocol.wire import deadline_after
from taskstore.task import Task

from . import channel
from .background import Wakeup, background_loop
from .bindings import EXPIRY_SECONDS_MIN, Binding, expiry
from .runtime import background_store, broker_store, ignore_permission_denied
from .url import SCHEME, StoreUrl

CONNECT_SECONDS = 4.0
"""Default for Celery's connect timeout."""
CONNECT_FACTOR = 1.75
"""Kombu starts a second attempt if the first ends within that timeout. One longer attempt fails sooner."""


class Transport(virtual.Transport):
    """A connection to a store."""

    Channel = channel.Channel
    can_parse_url = True
    driver_type = driver_name = SCHEME
    connection_errors = (*virtual.Transport.connection_errors, UnavailableError, OutcomeUnknownError)
    channel_errors = (*virtual.Transport.channel_errors, StoreError)
    implements = virtual.Transport.implements.extend(
        asynchronous=True, exchange_type=frozenset({"direct", "topic", "fanout"})
    )

    def __init__(self, client: Any, **kwargs: Any) -> None:
        super().__init__(client, **kwargs)
        self.address = StoreUrl.read(
            client.hostname or f"{SCHEME}://", client.transport_options, is_broker=True
        )
        self.store = broker_store(self.address)
        self._arrived: deque[tuple[channel.Channel, Task]] = deque()
        self._wakeup: Wakeup | None = None
        self._loop: Any = None
        self._process = os.getpid()
        self._expiring: dict[str, tuple[Binding, float]] = {}
        self._renewal: asyncio.Task[None] | None = None
        """Belongs to the background event loop."""

    def driver_version(self) -> str:
        """Return the version of the API."""
        return "v1"

    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:  # noqa: ARG002, FBT001, FBT002
        """Return the URL for display. It never contains a password."""
        return uri if uri.startswith(SCHEME) else f"{SCHEME}+{uri}"

    def establish_connection(self) -> Transport:
        """Send a small request, so that Celery learns immediately if the store is unreachable.

        This needs no permission, because a rejection also proves that the store is up.
        """
        seconds = (self.client.connect_timeout or CONNECT_SECONDS) * CONNECT_FACTOR
        with ignore_permission_denied():
            self.store.ping(seconds)
        super().establish_connection()
        return self

    # Messages arrive on the background thread and are delivered on the consumer's thread.

    def on_tasks(self, receiver: channel.Channel, tasks: list[Task]) -> None:
        """Queue a channel's new tasks for delivery, all at once."""
        self._arrived.extend([(receiver, task) for task in tasks])
        self._wake()

    def _wake(self) -> None:
        if wakeup := self._wakeup:
            wakeup.set()

    def drain_events(self, connection: Any, timeout: float | None = None) -> None:  # noqa: ARG002
        """Deliver pending messages, waiting up to `timeout` for the first."""
        end = deadline_after(timeout)
        wakeup = self._wakeup = self._wakeup or Wakeup()
        while not self._arrived:
            if not wakeup.wait(None if timeout is None else max(end - clock.monotonic(), 0)):
                raise TimeoutError
        self._deliver_all()

    def _deliver_all(self) -> None:
        while self._arrived:
            receiver, task = self._arrived.popleft()
            receiver.deliver(task)

    def register_with_event_loop(self, connection: Any, loop: Any) -> None:  # noqa: ARG002
        """Deliver messages from the Celery worker's event loop."""
        self._wakeup = self._wakeup or Wakeup()
        self._loop = loop
        loop.add_reader(self._wakeup.fileno, self._on_wakeup)
        self._wake()

    def _on_wakeup(self) -> None:
        if self._wakeup is not None:
            self._wakeup.wait(0)
        try:
            self._deliver_all()
        except BaseException:
            self._wake()  # Deliver the remaining messages in the next iteration.
            raise

    # Expiring queues.

    def keep_alive(self, binding: Binding, seconds: float) -> None:
        """Renew an expiring queue until the connection is closed."""
        self._expiring[binding.key] = binding, seconds
        background_loop().call_soon_threadsafe(self._start_renewal)

    def _start_renewal(self) -> None:
        if self._renewal is None or self._renewal.done():
            self._renewal = asyncio.create_task(self._renew_bindings())

    def let_expire(self, binding: Binding) -> None:
        """Stop renewing a queue."""
        self._expiring.pop(binding.key, None)

    async def _renew_bindings(self) -> None:
        async with background_store(self.address) as client:
            while self._expiring:
                await asyncio.sleep(EXPIRY_SECONDS_MIN / 4)
                for binding, seconds in list(self._expiring.values()):
                    with suppress(StoreError):
                        await client.put(binding.key, binding._replace(used_until=expiry(seconds))._asdict())

    # Shutdown.

    def close_connection(self, connection: Any) -> None:
        """Close all channels."""
        super().close_connection(connection)
        self._clean_up()

    def _collect(self, connection: Any) -> None:  # noqa: ARG002
        """Drop a broken connection, or the one that a forked process inherited."""
        for one in [*self._avail_channels, *self.channels]:
            one.abandon()
        self._avail_channels.clear()
        self.channels.clear()
        self._clean_up()

    def _clean_up(self) -> None:
        if self._process != os.getpid():
            return  # The event loops belong to the parent process.
        self._expiring.clear()
        wakeup, self._wakeup = self._wakeup, None
        if wakeup is not None:
            with suppress(Exception):
                self._loop.remove_reader(wakeup.fileno)
            wakeup.close()
