"""The transport: connects Kombu, the messaging library of Celery, with a store."""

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
from taskstore.protocol.wire import end_of

from . import channel
from .bindings import EXPIRY_SECONDS_MIN, Binding, bind, expiry
from .runtime import background, if_allowed, store
from .url import SCHEME, Address

if TYPE_CHECKING:
    from taskstore.task import Task

CHECK_SECONDS = 4.0
"""How long a new connection may take, if Celery does not say."""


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

    def __init__(self, client: Any, **named: Any) -> None:
        super().__init__(client, **named)
        self.address = Address.read(client.hostname or f"{SCHEME}://", client.transport_options)
        self.store = store(self.address)
        self._arrived: deque[tuple[channel.Channel, Task]] = deque()
        self._has_arrived = threading.Event()
        self._signal: tuple[socket.socket, socket.socket] | None = None
        self._loop: Any = None
        self._process = os.getpid()
        self._used: dict[str, tuple[Binding, float]] = {}
        self._using: Any = None

    def driver_version(self) -> str:
        """Return the version of the API."""
        return "v1"

    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:  # noqa: ARG002, FBT001, FBT002
        """Return the URL for people. There are no passwords in it."""
        return uri if uri.startswith(SCHEME) else f"{SCHEME}+{uri}"

    def establish_connection(self) -> Transport:
        """Ask the store for something small, so that Celery learns at once if it cannot be reached.

        That needs no right, because a refusal is an answer, too.
        """
        seconds = self.client.connect_timeout or CHECK_SECONDS
        with Store(**dict(self.address.store), deadline=seconds) as check, if_allowed():
            check.queues(limit=1)
        super().establish_connection()
        return self

    # Messages arrive in the background, and are delivered in the thread of the consumer.

    def arrive(self, receiver: channel.Channel, tasks: list[Task]) -> None:
        """Note tasks that have come for a channel. The consumer sees all of them at once."""
        self._arrived.extend([(receiver, task) for task in tasks])
        self._has_arrived.set()
        self._wake()

    def _wake(self) -> None:
        signal = self._signal
        if signal is not None:
            with suppress(OSError):  # A full buffer wakes the loop as well. A closed one has no readers.
                signal[1].send(b"\0")

    def drain_events(self, connection: Any, timeout: float | None = None) -> None:  # noqa: ARG002
        """Deliver what has come, or wait up to `timeout` for a first message."""
        end = end_of(timeout)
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
        """Let the event loop of a worker deliver messages."""
        if self._signal is None:
            self._signal = socket.socketpair()
            for end in self._signal:
                end.settimeout(0)
            self._loop = loop
        loop.add_reader(self._signal[0].fileno(), self._on_signal)
        self._wake()

    def _on_signal(self) -> None:
        if self._signal is not None:
            with suppress(BlockingIOError):
                self._signal[0].recv(4_096)
        try:
            self._deliver_all()
        except BaseException:
            self._wake()  # The other messages are delivered in the next round.
            raise

    # Queues with an expiry.

    def use(self, binding: Binding, seconds: float) -> None:
        """Keep a queue with an expiry until the connection is closed."""
        self._used[binding.key] = binding, seconds
        if self._using is None:
            self._using = asyncio.run_coroutine_threadsafe(self._use_all(), background())

    def disuse(self, binding: Binding) -> None:
        """Let a queue expire."""
        self._used.pop(binding.key, None)

    async def _use_all(self) -> None:
        while True:
            await asyncio.sleep(EXPIRY_SECONDS_MIN / 4)
            for binding, seconds in list(self._used.values()):
                with suppress(StoreError):
                    renewed = binding._replace(used_until=expiry(seconds))
                    await asyncio.to_thread(bind, self.store, renewed)

    # The end.

    def close_connection(self, connection: Any) -> None:
        """Close all channels."""
        super().close_connection(connection)
        self._leave()

    def _collect(self, connection: Any) -> None:  # noqa: ARG002
        """Drop a broken connection, or in a forked process that of the parent."""
        for one in [*self._avail_channels, *self.channels]:
            one.abandon()
        self._avail_channels.clear()
        self.channels.clear()
        self._leave()

    def _leave(self) -> None:
        if self._process != os.getpid():
            return  # The event loops belong to the parent, also here.
        if self._using is not None:
            self._using.cancel()
            self._using = None
        signal, self._signal = self._signal, None
        if signal is not None:
            with suppress(Exception):
                self._loop.remove_reader(signal[0].fileno())
            for end in signal:
                end.close()
