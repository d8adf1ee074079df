"""The pool of idle connections, and the queue for new ones."""

import threading
from collections import defaultdict, deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Protocol

from taskstore import clock

IDLE_SECONDS = 5.0
IDLE_MAX = 100
"""Idle connections kept per member."""
HANDSHAKES_MAX = 4
"""Concurrent TLS handshakes per member. Many would share a starved CPU, and all time out on every attempt."""


class Closable(Protocol):
    """A blocking or asyncio connection."""

    idle_since: float

    def is_open(self) -> bool:
        """Return whether the connection is still open."""

    def close(self) -> None:
        """Close the connection."""


class IdlePool[C: Closable]:
    """Idle connections by member, reused in LIFO order."""

    def __init__(self) -> None:
        self._connections: defaultdict[str, deque[C]] = defaultdict(deque)
        # The attempts without a connection, each as the function that wakes it. The first few are connecting.
        self._queued: defaultdict[str, list[Callable[[], None]]] = defaultdict(list)
        self._lock = threading.Lock()
        self._is_closed = False

    def take(self, member: str) -> C | None:
        """Return an open connection, if there is one."""
        while True:
            with self._lock:
                idle = self._connections[member]
                if not idle:
                    return None
                connection = idle.pop()
            if clock.monotonic() - connection.idle_since < IDLE_SECONDS and connection.is_open():
                return connection
            connection.close()

    def keep(self, member: str, connection: C) -> None:
        """Return a connection to the pool, and close expired ones."""
        connection.idle_since = now = clock.monotonic()
        with self._lock:
            idle = self._connections[member]
            idle.append(connection)
            while idle and (
                self._is_closed or len(idle) > IDLE_MAX or now - idle[0].idle_since > IDLE_SECONDS
            ):
                idle.popleft().close()
            self._wake(member)

    @contextmanager
    def queue(self, member: str, wake: Callable[[], None]) -> Iterator[Callable[[], bool]]:
        """Queue for a connection, and yield a check of whether the caller may open one.

        `wake` is called when it may, or when a connection is idle.
        """
        with self._lock:
            queued = self._queued[member]
            queued.append(wake)
        try:
            yield lambda: wake in queued[:HANDSHAKES_MAX] or not member.startswith("https:")
        finally:
            with self._lock:
                queued.remove(wake)
                self._wake(member)

    def _wake(self, member: str) -> None:
        for wake in self._queued[member][
            HANDSHAKES_MAX - 1 : HANDSHAKES_MAX + len(self._connections[member])
        ]:
            wake()

    def disconnect(self, member: str) -> None:
        """Close the idle connections to a member."""
        while connection := self.take(member):
            connection.close()

    def close(self) -> None:
        """Close all idle connections, and any that are returned later."""
        with self._lock:
            self._is_closed = True
            for idle in self._connections.values():
                while idle:
                    idle.pop().close()
