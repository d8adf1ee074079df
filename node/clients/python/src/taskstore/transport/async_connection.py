"""Connections for asyncio."""

import asyncio
import ipaddress
from typing import Any, cast
from urllib.parse import urlsplit

from taskstore import clock

from .coalescer import BatchKind, Coalescer
from .connection import CONNECT_SECONDS, no_response, queue_timeout
from .http1 import ParsedResponse, Parser, encode_request, parse_response
from .pool import IdlePool
from .retry import Attempt, NoResponse, Overdue, Response, Retrier, TransportFailure
from .settings import Settings
from .slots import LANES, Slots

HAPPY_EYEBALLS_SECONDS = 0.25
"""Delay before the member's next IP address is tried in parallel."""


class AsyncConnection(asyncio.Protocol):
    """A connection that carries one request at a time."""

    idle_since = 0.0
    _transport: asyncio.Transport
    _pending: tuple[Parser[ParsedResponse], asyncio.Future[Any]] | None = None
    """The parser and the future of the response in flight."""
    _reads = 0
    """Number of reads so far, to detect a stalled response."""
    _timer: asyncio.TimerHandle | None = None

    @classmethod
    async def open(cls, attempt: Attempt, settings: Settings) -> AsyncConnection:
        """Connect to a member."""
        url = urlsplit(attempt.member)
        # Certificates rotate, so every connection reloads them.
        ssl_context = settings.ssl_context() if url.scheme == "https" else None
        loop = asyncio.get_running_loop()
        # A cancelled race leaves its socket to the garbage collector, so one address does not race. uvloop
        # never does, and rejects the option.
        races = isinstance(loop, asyncio.BaseEventLoop) and not _is_ip_address(url.hostname or "")
        options: dict[str, Any] = {"happy_eyeballs_delay": HAPPY_EYEBALLS_SECONDS} if races else {}
        opening = loop.create_connection(
            cls,
            url.hostname or "",
            url.port or 0,
            ssl=ssl_context,
            server_hostname=(settings.server_name or url.hostname) if ssl_context else None,
            **options,
        )
        seconds = min(CONNECT_SECONDS, attempt.timeout, attempt.end - clock.monotonic())
        try:
            return (await asyncio.wait_for(opening, seconds))[1]
        except TimeoutError:
            raise TimeoutError(f"connection to {attempt.member} timed out") from None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Keep the transport."""
        self._transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        """Feed the parser. Unsolicited bytes close the connection."""
        self._reads += 1
        if self._pending is None or self._pending[1].done():
            self._transport.abort()
        else:
            self._read(data)

    def connection_lost(self, error: Exception | None) -> None:
        """Finish or fail the response in flight."""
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

    async def request(self, attempt: Attempt) -> ParsedResponse | Overdue:
        """Send a request and wait for the response."""
        received: asyncio.Future[ParsedResponse | Overdue] = asyncio.get_running_loop().create_future()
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
            if self._pending[1] is received:
                self._pending = None
            if self._timer is not None:
                self._timer.cancel()

    def _check_progress(self, attempt: Attempt, before: tuple[int, int] | None) -> None:
        """Time out if no bytes have moved since the last check, or the deadline has passed."""
        now = self._reads, self._transport.get_write_buffer_size()
        left = attempt.end - clock.monotonic()
        if now == before or left <= 0:
            self._time_out(attempt)
        else:
            loop = asyncio.get_running_loop()
            self._timer = loop.call_later(min(attempt.timeout, left), self._check_progress, attempt, now)

    def _time_out(self, attempt: Attempt) -> None:
        if self._pending and not self._pending[1].done() and clock.monotonic() < attempt.overdue_end:
            parser, received = self._pending
            self._pending = parser, received.get_loop().create_future()
            received.set_result(AsyncOverdue(self, self._pending[1], attempt.overdue_end))
        else:
            self._fail(TimeoutError("timed out waiting for a response"))

    def is_open(self) -> bool:
        """Return whether the connection is still open."""
        return not self._transport.is_closing()

    def close(self) -> None:
        """Close the connection, failing any request in flight."""
        self._transport.abort()


class AsyncOverdue(Overdue):
    """The connection keeps reading the response in the background."""

    def __init__(
        self, connection: AsyncConnection, received: asyncio.Future[ParsedResponse], end: float
    ) -> None:
        self._connection = connection
        self._received = received
        self._timer = received.get_loop().call_later(end - clock.monotonic(), self.close)
        # Otherwise asyncio would log an exception that nobody has retrieved.
        received.add_done_callback(lambda _: self.poll())

    def poll(self) -> Response | None:
        """Return the response, if it has arrived."""
        if not self._received.done() or self._received.cancelled() or self._received.exception():
            return None
        return self._received.result().response

    async def wait(self) -> None:
        """Wait for the response or the attempt's end."""
        await asyncio.wait([self._received])

    def close(self) -> None:
        """Close the connection."""
        self._timer.cancel()
        self._received.cancel()
        self._connection.close()


class AsyncConnections:
    """The connection pool of one event loop."""

    def __init__(self, settings: Settings, retrier: Retrier) -> None:
        self._settings = settings
        self._idle: IdlePool[AsyncConnection] = IdlePool()
        self.disconnect = self._idle.disconnect
        self.slots = {lane: Slots(lane) for lane in LANES}
        self.coalescers = {kind: Coalescer(kind, retrier) for kind in BatchKind}

    async def send(self, attempt: Attempt) -> Response | NoResponse | Overdue:
        """Send one attempt, reusing an idle connection if possible."""
        try:
            connection = self._idle.take(attempt.member) or await self._connect(attempt)
        except OSError as error:
            return no_response(error, TransportFailure.NOT_SENT)
        try:
            received = await connection.request(attempt)
        except BaseException as error:
            connection.close()
            if isinstance(error, OSError):
                return no_response(error, TransportFailure.LOST)
            raise
        if isinstance(received, Overdue):
            return received
        if received.must_close or received.response.is_not_serving:
            connection.close()
        else:
            self._idle.keep(attempt.member, connection)
        return received.response

    async def _connect(self, attempt: Attempt) -> AsyncConnection:
        start, turn = clock.monotonic(), asyncio.Event()
        with self._idle.queue(attempt.member, turn.set) as may_open:
            while not (connection := self._idle.take(attempt.member)) and not may_open():
                timer = asyncio.get_running_loop().call_later(queue_timeout(attempt, start), turn.set)
                await turn.wait()
                timer.cancel()
                turn.clear()
            return connection or await AsyncConnection.open(attempt, self._settings)

    async def close(self) -> None:
        """Close idle connections now, and the others when their request ends."""
        self._idle.close()
        await asyncio.sleep(0)  # The event loop closes the sockets in its next iteration.


def _is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
