"""Connections that wait for their next request."""

from __future__ import annotations

import threading
import time
from collections import defaultdict, deque
from typing import Generic, Protocol, TypeVar

IDLE_SECONDS = 5.0
"""How long an unused connection stays open."""
IDLE_MAX = 100
"""How many unused connections to one member stay open."""


class Closable(Protocol):
    """A connection of either client."""

    idle_since: float

    def is_open(self) -> bool:
        """Tell whether the member has not closed the connection."""

    def close(self) -> None:
        """Close the connection."""


C = TypeVar("C", bound=Closable)


class IdlePool(Generic[C]):
    """The unused connections of a client, by member. The one that was used last is used next."""

    def __init__(self) -> None:
        self._connections: defaultdict[str, deque[C]] = defaultdict(deque)
        self._lock = threading.Lock()
        self._is_closed = False

    def take(self, member: str) -> C | None:
        """Return a connection, if there is one that is open."""
        while True:
            with self._lock:
                idle = self._connections[member]
                if not idle:
                    return None
                connection = idle.pop()
            if time.monotonic() - connection.idle_since < IDLE_SECONDS and connection.is_open():
                return connection
            connection.close()

    def keep(self, member: str, connection: C) -> None:
        """Keep a connection, and close those that nobody has used for long."""
        connection.idle_since = now = time.monotonic()
        with self._lock:
            idle = self._connections[member]
            idle.append(connection)
            while idle and (
                self._is_closed or len(idle) > IDLE_MAX or now - idle[0].idle_since > IDLE_SECONDS
            ):
                idle.popleft().close()

    def close(self) -> None:
        """Close all, and from now on each that comes back."""
        with self._lock:
            self._is_closed = True
            for idle in self._connections.values():
                while idle:
                    idle.pop().close()
