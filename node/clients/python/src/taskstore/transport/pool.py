"""The pool of idle connections."""

from __future__ import annotations

import threading
from collections import defaultdict, deque
from typing import Generic, Protocol, TypeVar

from taskstore import clock

IDLE_SECONDS = 5.0
IDLE_MAX = 100
"""Idle connections kept per member."""


class Closable(Protocol):
    """A blocking or asyncio connection."""

    idle_since: float

    def is_open(self) -> bool:
        """Return whether the connection is still open."""

    def close(self) -> None:
        """Close the connection."""


C = TypeVar("C", bound=Closable)


class IdlePool(Generic[C]):
    """Idle connections by member, reused in LIFO order."""

    def __init__(self) -> None:
        self._connections: defaultdict[str, deque[C]] = defaultdict(deque)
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

    def close(self) -> None:
        """Close all idle connections, and any that are returned later."""
        with self._lock:
            self._is_closed = True
            for idle in self._connections.values():
                while idle:
                    idle.pop().close()
