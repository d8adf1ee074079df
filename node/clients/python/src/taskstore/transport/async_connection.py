"""Connections for programs on asyncio."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, cast
from urllib.parse import urlsplit

from .connection import DIAL_SECONDS, no_answer
from .http1 import Reading, Received, reading, written
from .pool import Idle
from .retry import Answer, NoAnswer, Send, Silence

if TYPE_CHECKING:
    from .settings import Settings

NEXT_ADDRESS_SECONDS = 0.25
"""After this time without a connection, the next address of the member is tried, too."""


class AsyncConnection(asyncio.Protocol):
    """One connection, for one attempt at a time."""

    idle_since = 0.0
    _transport: asyncio.Transport
    _asked: tuple[Reading[Received], asyncio.Future[Received]] | None = None
    """The reader of the next answer, and the future that gets the answer."""
    _heard = 0
    """How many pieces have arrived."""
    _next_look: asyncio.TimerHandle | None = None

    @classmethod
    async def open(cls, send: Send, settings: Settings) -> AsyncConnection:
        """Connect to a member."""
        url = urlsplit(send.member)
        # Mounted certificates are replaced some day, so each connection reads them again.
        trust = settings.trust() if url.scheme == "https" else None
        opening = asyncio.get_running_loop().create_connection(
            cls,
            url.hostname or "",
            url.port or 0,
            ssl=trust,
            server_hostname=(settings.server_name or url.hostname) if trust else None,
            happy_eyeballs_delay=NEXT_ADDRESS_SECONDS,
        )
        seconds = min(DIAL_SECONDS, send.timeout, send.end - time.monotonic())
        try:
            return (await asyncio.wait_for(opening, seconds))[1]
        except asyncio.TimeoutError:
            raise TimeoutError(f"{send.member} has accepted no connection in time") from None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Keep the transport."""
        self._transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        """Read a piece of the answer. Bytes after its end belong to nobody, so they close the connection."""
        self._heard += 1
        if self._asked is None or self._asked[1].done():
            self._transport.abort()
        else:
            self._read(data)

    def connection_lost(self, error: Exception | None) -> None:
        """End the answer, or the wait for it."""
        if isinstance(error, OSError):
            self._fail(error)
        else:
            self._read(b"")

    def _read(self, piece: bytes) -> None:
        if self._asked is None or self._asked[1].done():
            return
        steps, received = self._asked
        try:
            steps.send(piece)
        except StopIteration as end:
            received.set_result(end.value)
        except OSError as error:
            received.set_exception(error)

    def _fail(self, error: OSError) -> None:
        if self._asked is not None and not self._asked[1].done():
            self._asked[1].set_exception(error)

    async def ask(self, send: Send) -> Received:
        """Send a request, and wait for its answer."""
        received: asyncio.Future[Received] = asyncio.get_running_loop().create_future()
        steps = reading()
        next(steps)
        self._asked = steps, received
        if self.is_open():
            self._transport.write(written(send))
            self._look(send, before=None)
        else:
            self._read(b"")
        try:
            return await received
        finally:
            self._asked = None
            if self._next_look is not None:
                self._next_look.cancel()

    def _look(self, send: Send, before: tuple[int, int] | None) -> None:
        """End the attempt if nothing has moved since the last look, or if its time is over."""
        now = self._heard, self._transport.get_write_buffer_size()
        left = send.end - time.monotonic()
        if now == before or left <= 0:
            self._fail(TimeoutError("the member has not answered in time"))
        else:
            loop = asyncio.get_running_loop()
            self._next_look = loop.call_later(min(send.timeout, left), self._look, send, now)

    def is_open(self) -> bool:
        """Tell whether the member has not closed the connection."""
        return not self._transport.is_closing()

    def close(self) -> None:
        """Close the connection. An attempt that goes on gets no answer."""
        self._transport.abort()


class AsyncConnections:
    """The open connections of one event loop."""

    def __init__(self, loop: asyncio.AbstractEventLoop, settings: Settings) -> None:
        self.loop = loop
        self._settings = settings
        self._idle: Idle[AsyncConnection] = Idle()

    async def send(self, send: Send) -> Answer | NoAnswer:
        """Make an attempt, on an unused connection if there is one."""
        try:
            connection = self._idle.take(send.member) or await AsyncConnection.open(send, self._settings)
        except OSError as error:
            return no_answer(error, Silence.UNSENT)
        is_last = True
        try:
            answer, is_last = await connection.ask(send)
        except OSError as error:
            return no_answer(error, Silence.LOST)
        finally:
            if is_last or "connection" in send.headers:
                connection.close()
            else:
                self._idle.keep(send.member, connection)
        return answer

    async def close(self) -> None:
        """Close all connections. Those in use are closed after their attempt."""
        self._idle.close()
        await asyncio.sleep(0)  # The event loop closes the sockets in its next round.
