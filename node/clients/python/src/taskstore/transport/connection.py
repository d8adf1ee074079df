"""Blocking connections. The deadline covers every step, including DNS and TLS."""

import math
import os
import select
import socket
import ssl
import threading
from collections.abc import Callable
from contextlib import suppress
from urllib.parse import urlsplit

from taskstore import clock

from .coalescer import BatchKind, Coalescer
from .http1 import ParsedResponse, Parser, encode_request, parse_response
from .pool import IdlePool
from .retry import Attempt, NoResponse, Overdue, Response, Retrier, TransportFailure
from .settings import Settings
from .slots import LANES, Slots

CONNECT_SECONDS = 2.0
"""Connect timeout for each IP address."""
READ_BYTES = 64 << 10
POLL_SECONDS = 0.05
"""How long a poll reads a late response that has begun to arrive."""


class Connection:
    """A connection that carries one request at a time."""

    def __init__(self, sock: socket.socket) -> None:
        self._socket = sock
        self._seconds = 0.0
        self.is_readable = _readable_check(sock)
        self.close = sock.close
        self.idle_since = 0.0

    @classmethod
    def open(cls, attempt: Attempt, settings: Settings) -> Connection:
        """Connect to the first IP address of the member that accepts."""
        url = urlsplit(attempt.member)
        host, port = url.hostname or "", url.port or 0
        failure = OSError(f"{host} resolves to no address")
        for address in _resolve(host, port, attempt.end - clock.monotonic()):
            try:
                sock = socket.create_connection((address, port), min(CONNECT_SECONDS, _step_timeout(attempt)))
            except OSError as error:
                failure = error
                continue
            try:
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                if url.scheme == "https":
                    sock.settimeout(min(CONNECT_SECONDS, _step_timeout(attempt)))
                    # Certificates rotate, so every connection reloads them.
                    sock = _start_tls(sock, settings.ssl_context(), settings.server_name or host)
            except BaseException:
                sock.close()
                raise
            return cls(sock)
        raise failure

    def is_open(self) -> bool:
        """Return whether the connection is still open. An idle socket is readable only at EOF."""
        return not self.is_readable()

    def _set_timeout(self, attempt: Attempt) -> None:
        seconds = _step_timeout(attempt)
        if seconds != self._seconds:
            self._seconds = seconds
            self._socket.settimeout(seconds)

    def request(self, attempt: Attempt) -> ParsedResponse | Overdue:
        """Send a request and wait for the response."""
        unsent = memoryview(encode_request(attempt))
        try:
            while unsent:
                self._set_timeout(attempt)
                unsent = unsent[self._socket.send(unsent) :]
        except TimeoutError:
            raise
        except OSError:
            pass  # A member may reject a request before reading all of it, so look for a response.
        parser = parse_response()
        next(parser)
        try:
            return self.receive(parser, attempt)
        except TimeoutError:
            if clock.monotonic() >= attempt.overdue_end:
                raise
        return BlockingOverdue(self, parser, attempt)

    def receive(self, parser: Parser[ParsedResponse], attempt: Attempt) -> ParsedResponse:
        """Read the rest of a response. After a `TimeoutError`, it can be called again."""
        while True:
            self._set_timeout(attempt)
            try:
                parser.send(self._socket.recv(READ_BYTES))
            except StopIteration as end:
                return end.value  # type: ignore[no-any-return]


class BlockingOverdue(Overdue):
    """Needs no thread: the response waits in the socket until it is polled."""

    def __init__(self, connection: Connection, parser: Parser[ParsedResponse], attempt: Attempt) -> None:
        self._connection = connection
        self._parser: Parser[ParsedResponse] | None = parser
        self._attempt = attempt._replace(timeout=math.inf, end=attempt.overdue_end)
        self._response: Response | None = None

    def poll(self) -> Response | None:
        """Return the response, if it has arrived."""
        if self._parser and self._connection.is_readable():
            self._receive(self._attempt._replace(end=clock.monotonic() + POLL_SECONDS))
        return self._response

    def wait(self) -> None:
        """Block until the response or the attempt's end."""
        self._receive(self._attempt)

    def _receive(self, attempt: Attempt) -> None:
        if self._parser:
            try:
                self._response = self._connection.receive(self._parser, attempt).response
            except TimeoutError:
                return
            except OSError:
                pass  # The outcome stays unknown.
            self.close()

    def close(self) -> None:
        """Close the connection."""
        self._parser = None
        self._connection.close()


def _start_tls(sock: socket.socket, context: ssl.SSLContext, name: str) -> ssl.SSLSocket:
    # `wrap_socket` leaves a socket that was reset to the garbage collector, which warns of it.
    if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
        raise OSError(code, os.strerror(code))
    return context.wrap_socket(sock, server_hostname=name)


def _readable_check(sock: socket.socket) -> Callable[[], object]:
    if not hasattr(select, "poll"):  # Windows has no `poll`. Elsewhere `select` fails on high descriptors.
        return lambda: select.select([sock], [], [], 0)[0]
    poll = select.poll()
    poll.register(sock, select.POLLIN)
    return lambda: poll.poll(0)


class Connections:
    """The connection pool of one process."""

    def __init__(self, settings: Settings, retrier: Retrier) -> None:
        self._settings = settings
        self._idle: IdlePool[Connection] = IdlePool()
        self.close = self._idle.close
        self.disconnect = self._idle.disconnect
        self.slots = {lane: Slots(lane) for lane in LANES}
        self.coalescers = {kind: Coalescer(kind, retrier) for kind in BatchKind}

    def send(self, attempt: Attempt) -> Response | NoResponse | Overdue:
        """Send one attempt, reusing an idle connection if possible."""
        try:
            connection = self._idle.take(attempt.member) or self._connect(attempt)
        except OSError as error:
            return no_response(error, TransportFailure.NOT_SENT)
        try:
            received = connection.request(attempt)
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

    def _connect(self, attempt: Attempt) -> Connection:
        start, turn = clock.monotonic(), threading.Event()
        with self._idle.queue(attempt.member, turn.set) as may_open:
            while not (connection := self._idle.take(attempt.member)) and not may_open():
                turn.wait(queue_timeout(attempt, start))
                turn.clear()
            return connection or Connection.open(attempt, self._settings)


def queue_timeout(attempt: Attempt, start: float) -> float:
    """Return how much longer an attempt may queue for a connection, or raise if it must fail over."""
    left = start + min(CONNECT_SECONDS, attempt.timeout) / 2 - clock.monotonic()
    if left <= 0:
        raise TimeoutError("timed out waiting for other TLS handshakes")
    return left


def no_response(error: OSError, kind: TransportFailure) -> NoResponse:
    """Classify a socket error."""
    if isinstance(error, ssl.SSLError) and not isinstance(
        error, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError
    ):
        return NoResponse(TransportFailure.TLS, f"TLS failed: {error}")
    return NoResponse(kind, str(error) or type(error).__name__)


def _step_timeout(attempt: Attempt) -> float:
    left = attempt.end - clock.monotonic()
    if left <= 0:
        raise TimeoutError("the request timed out")
    return min(attempt.timeout, left)


def _resolve(host: str, port: int, seconds: float) -> list[str]:
    """Return the IP addresses of a host. `getaddrinfo` has no timeout, so it runs in a thread."""
    with suppress(socket.gaierror):
        socket.getaddrinfo(host, port, flags=socket.AI_NUMERICHOST)
        return [host]
    results: list[list[str] | OSError] = []

    def look_up() -> None:
        try:
            found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
            results.append([str(address[0]) for *_, address in found])
        except OSError as error:
            results.append(error)

    # Unlike a `SimpleQueue`, `join` always yields to other greenlets under gevent and eventlet.
    thread = threading.Thread(target=look_up, daemon=True)
    thread.start()
    thread.join(max(seconds, 0))
    if not results:
        raise TimeoutError(f"DNS lookup of {host} timed out")
    response = results[0]
    if isinstance(response, OSError):
        raise response
    return response
