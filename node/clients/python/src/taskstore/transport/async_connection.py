"""Connections for programs on asyncio."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, cast
from urllib.parse import urlsplit

from .connection import CONNECT_SECONDS, no_response
from .http1 import ParsedResponse, Parser, encode_request, parse_response
from .pool import IdlePool
from .retry import Attempt, NoResponse, Response, TransportFailure

if TYPE_CHECKING:
    from .settings import Settings

HAPPY_EYEBALLS_SECONDS = 0.25
"""After this time without a connection, the next address of the member is tried, too."""


class AsyncConnection(asyncio.Protocol):
    """One connection, for one attempt at a time."""

    idle_since = 0.0
    _transport: asyncio.Transport
    _pending: tuple[Parser[ParsedResponse], asyncio.Future[ParsedResponse]] | None = None
    """The reader of the next answer, and the future that gets the answer."""
    _reads = 0
    """How many pieces have arrived."""
    _timer: asyncio.TimerHandle | None = None

    @classmethod
    async def open(cls, attempt: Attempt, settings: Settings) -> AsyncConnection:
        """Connect to a member."""
        url = urlsplit(attempt.member)
        # Mounted certificates are replaced some day, so each connection reads them again.
        ssl_context = settings.ssl_context() if url.scheme == "https" else None
        opening = asyncio.get_running_loop().create_connection(
            cls,
            url.hostname or "",
            url.port or 0,
            ssl=ssl_context,
            server_hostname=(settings.server_name or url.hostname) if ssl_context else None,
            happy_eyeballs_delay=HAPPY_EYEBALLS_SECONDS,
        )
        seconds = min(CONNECT_SECONDS, attempt.timeout, attempt.end - time.monotonic())
        try:
            return (await asyncio.wait_for(opening, seconds))[1]
        except asyncio.TimeoutError:
            raise TimeoutError(f"{attempt.member} has accepted no connection in time") from None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Keep the transport."""
        self._transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        """Read a piece of the answer. Bytes after its end belong to nobody, so they close the connection."""
        self._reads += 1
        if self._pending is None or self._pending[1].done():
            self._transport.abort()
        else:
            self._read(data)

    def connection_lost(self, error: Exception | None) -> None:
        """End the answer, or the wait for it."""
        if isinstance(error, OSError):
            self._fail(error)
        else:
            self._read(b"")

    def _read(self, chunk: bytes) -> None:
        if self._pending is None or self._pending[1].done():
            return
        parser, received = self._pending
        try:
            parser.send(chunk)
        except StopIteration as end:
            received.set_result(end.value)
        except OSError as error:
            received.set_exception(error)

    def _fail(self, error: OSError) -> None:
        if self._pending is not None and not self._pending[1].done():
            self._pending[1].set_exception(error)

    async def request(self, attempt: Attempt) -> ParsedResponse:
        """Send a request, and wait for its answer."""
        received: asyncio.Future[ParsedResponse] = asyncio.get_running_loop().create_future()
        parser = parse_response()
        next(parser)
        self._pending = parser, received
        if self.is_open():
            self._transport.write(encode_request(attempt))
            self._check_progress(attempt, before=None)
        else:
            self._read(b"")
        try:
            return await received
        finally:
            self._pending = None
            if self._timer is not None:
                self._timer.cancel()

    def _check_progress(self, attempt: Attempt, before: tuple[int, int] | None) -> None:
        """End the attempt if nothing has moved since the last look, or if its time is over."""
        now = self._reads, self._transport.get_write_buffer_size()
        left = attempt.end - time.monotonic()
        if now == before or left <= 0:
            self._fail(TimeoutError("the member has not answered in time"))
        else:
            loop = asyncio.get_running_loop()
            self._timer = loop.call_later(min(attempt.timeout, left), self._check_progress, attempt, now)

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
        self._idle: IdlePool[AsyncConnection] = IdlePool()

    async def send(self, attempt: Attempt) -> Response | NoResponse:
        """Make an attempt, on an unused connection if there is one."""
        try:
            connection = self._idle.take(attempt.member) or await AsyncConnection.open(
                attempt, self._settings
            )
        except OSError as error:
            return no_response(error, TransportFailure.NOT_SENT)
        must_close = True
        try:
            response, must_close = await connection.request(attempt)
        except OSError as error:
            return no_response(error, TransportFailure.LOST)
        finally:
            if must_close or "connection" in attempt.headers:
                connection.close()
            else:
                self._idle.keep(attempt.member, connection)
        return response

    async def close(self) -> None:
        """Close all connections. Those in use are closed after their attempt."""
        self._idle.close()
        await asyncio.sleep(0)  # The event loop closes the sockets in its next round.
