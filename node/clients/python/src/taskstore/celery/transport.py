"""The Kombu transport, through which Celery uses a store as its broker."""

from __future__ import annotations

import asyncio
import os
import socket
import threading
import time
from collections import deque
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from kombu.transport import virtual

from taskstore.client.store import Store
from taskstore.errors import OutcomeUnknownError, StoreError, UnavailableError
from taskstore.protocol.wire import deadline_after

from . import channel
from .bindings import EXPIRY_SECONDS_MIN, Binding, bind, expiry
from .runtime import background_loop, ignore_permission_denied, store
from .url import SCHEME, StoreUrl

if TYPE_CHECKING:
    from taskstore.task import Task

CONNECT_SECONDS = 4.0
"""Default for Celery's connect timeout."""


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
        self.address = StoreUrl.read(client.hostname or f"{SCHEME}://", client.transport_options)
        self.store = store(self.address)
        self._arrived: deque[tuple[channel.Channel, Task]] = deque()
        self._has_arrived = threading.Event()
        self._wakeup: tuple[socket.socket, socket.socket] | None = None
        self._loop: Any = None
        self._process = os.getpid()
        self._expiring: dict[str, tuple[Binding, float]] = {}
        self._renewal: Any = None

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
        seconds = self.client.connect_timeout or CONNECT_SECONDS
        with Store(**dict(self.address.store), deadline=seconds) as check, ignore_permission_denied():
            check.queues(limit=1)
        super().establish_connection()
        return self

    # Messages arrive on the background thread and are delivered on the consumer's thread.

    def on_tasks(self, receiver: channel.Channel, tasks: list[Task]) -> None:
        """Queue a channel's new tasks for delivery, all at once."""
        self._arrived.extend([(receiver, task) for task in tasks])
        self._has_arrived.set()
        self._wake()

    def _wake(self) -> None:
        wakeup = self._wakeup
        if wakeup is not None:
            with suppress(OSError):  # A full buffer also wakes the loop, and a closed one has no reader.
                wakeup[1].send(b"\0")

    def drain_events(self, connection: Any, timeout: float | None = None) -> None:  # noqa: ARG002
        """Deliver pending messages, waiting up to `timeout` for the first."""
        end = deadline_after(timeout)
        while not self._arrived:
            left = end - time.monotonic()
            if not self._has_arrived.wait(None if timeout is None else max(left, 0)):
                raise TimeoutError
            self._has_arrived.clear()
        self._deliver_all()

    def _deliver_all(self) -> None:
        while self._arrived:
            receiver, task = self._arrived.popleft()
            receiver.deliver(task)

    def register_with_event_loop(self, connection: Any, loop: Any) -> None:  # noqa: ARG002
        """Deliver messages from the Celery worker's event loop."""
        if self._wakeup is None:
            self._wakeup = socket.socketpair()
            for end in self._wakeup:
                end.settimeout(0)
            self._loop = loop
        loop.add_reader(self._wakeup[0].fileno(), self._on_wakeup)
        self._wake()

    def _on_wakeup(self) -> None:
        if self._wakeup is not None:
            with suppress(BlockingIOError):
                self._wakeup[0].recv(4_096)
        try:
            self._deliver_all()
        except BaseException:
            self._wake()  # Deliver the remaining messages in the next iteration.
            raise

    # Expiring queues.

    def keep_alive(self, binding: Binding, seconds: float) -> None:
        """Renew an expiring queue until the connection is closed."""
        self._expiring[binding.key] = binding, seconds
        if self._renewal is None:
            self._renewal = asyncio.run_coroutine_threadsafe(self._renew_bindings(), background_loop())

    def let_expire(self, binding: Binding) -> None:
        """Stop renewing a queue."""
        self._expiring.pop(binding.key, None)

    async def _renew_bindings(self) -> None:
        while True:
            await asyncio.sleep(EXPIRY_SECONDS_MIN / 4)
            for binding, seconds in list(self._expiring.values()):
                with suppress(StoreError):
                    renewed = binding._replace(used_until=expiry(seconds))
                    await asyncio.to_thread(bind, self.store, renewed)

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
        if self._renewal is not None:
            self._renewal.cancel()
            self._renewal = None
        wakeup, self._wakeup = self._wakeup, None
        if wakeup is not None:
            with suppress(Exception):
                self._loop.remove_reader(wakeup[0].fileno())
            for end in wakeup:
                end.close()
